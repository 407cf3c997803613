//! Authenticates a request, normalizes it, checks it, admits it, and hands it to `s3s`, in that
//! order. `s3s` checks no permission, so there must be no other way to it.

use http_body_util::BodyExt;
use hyper::header::{CONTENT_RANGE, ETAG, IF_RANGE, LAST_MODIFIED, RANGE};
use hyper::{Method, Response, StatusCode};
use s3s::service::S3Service;
use s3s::{Body, S3Result, s3_error};

use super::head::Head;
use super::operations::{Operation, Payload};
use super::signature::{self, Caller, Scheme, v2};
use super::{form, payload, xml};
use crate::edge::{Edge, Work};
use crate::s3::access::Admission;
use crate::{body, s3, sts};

/// Enough for an ID token and a policy. Anybody can send it.
const STS_MAX_BYTES: u64 = 64 << 10;

pub(super) struct Pipeline<'a> {
    pub(super) edge: &'a Edge,
    pub(super) service: &'a S3Service,
    pub(super) region: &'a str,
    /// Clients reach the gateway over HTTPS.
    pub(super) is_private: bool,
}

impl Pipeline<'_> {
    pub(super) async fn answer(&self, mut head: Head, body: Body) -> S3Result<Response<Body>> {
        // Steps are boxed, so that a slow transfer does not keep the memory of the others.
        if head.method == Method::POST && head.bucket.is_empty() {
            let answer = Box::pin(self.answer_sts(head, body)).await;
            return Ok(answer.unwrap_or_else(|error| sts::refusal(&error)));
        }
        if head.method == Method::POST && head.key.is_empty() && head.query.is_empty() && form::is_form(&head.headers) {
            return Box::pin(self.answer_form(head, body)).await;
        }
        self.guard_customer_keys(&mut head)?;
        let scheme = Scheme::of(&head)?;
        if scheme == Scheme::Bearer && !self.is_private {
            return Err(s3_error!(
                AccessDenied,
                "A bearer token is accepted only over HTTPS; revoke this one"
            ));
        }
        let caller = Box::pin(signature::authenticate(self.edge, &head, scheme, self.region)).await?;
        head.normalize()?;
        let operation = Operation::resolve(&mut head);
        if scheme == Scheme::Anonymous && !operation.as_ref().is_ok_and(|it| it.is_public(&head)) {
            return Err(s3_error!(AccessDenied, "A signature or a bearer token is required"));
        }
        let operation = operation?;
        if scheme == Scheme::V2Query {
            v2::check_selector(operation.selector)?;
        }
        self.run(operation, caller, head, body).await
    }

    async fn answer_sts(&self, head: Head, body: Body) -> S3Result<Response<Body>> {
        let body = body::read(body, payload::bound(&head, STS_MAX_BYTES)?).await?;
        let signer = signature::authenticate_sts(self.edge, &head, &body).await?;
        let mut parameters: Vec<_> = head.query.into_iter().collect();
        parameters.retain(|it| !it.0.to_ascii_lowercase().starts_with("x-amz-"));
        parameters.extend(form_urlencoded::parse(&body).into_owned());
        Ok(sts::answer(self.edge, signer, &parameters).await)
    }

    async fn answer_form(&self, mut head: Head, body: Body) -> S3Result<Response<Body>> {
        let protocol = if self.is_private { "https" } else { "http" };
        let (signer, file, receipt) = Box::pin(form::open(self.edge, &mut head, body, self.region, protocol)).await?;
        self.guard_customer_keys(&mut head)?;
        head.normalize()?;
        let operation = Operation::resolve(&mut head)?;
        let mut response = self.run(operation, signer.into(), head, file).await?;
        if response.status().is_success() {
            receipt.apply(&mut response);
        }
        Ok(response)
    }

    fn guard_customer_keys(&self, head: &mut Head) -> S3Result<()> {
        let is_key = |name: &str| [s3::OWN, s3::OF_SOURCE].iter().any(|start| name.starts_with(start));
        // Proxies and browsers record URLs.
        if head.query.keys().any(|name| is_key(&name.to_ascii_lowercase())) {
            return Err(s3_error!(InvalidRequest, "A customer's key belongs into headers"));
        }
        for (_, value) in head.headers.iter_mut().filter(|(name, _)| is_key(name.as_str())) {
            if !self.is_private {
                return Err(s3_error!(
                    InvalidRequest,
                    "A customer's key is accepted only over HTTPS"
                ));
            }
            // `s3s` can log headers.
            value.set_sensitive(true);
        }
        Ok(())
    }

    async fn run(&self, operation: &Operation, caller: Caller, mut head: Head, body: Body) -> S3Result<Response<Body>> {
        s3::checksum::check_kinds(&head.headers)?;
        if let Some(limits) = &caller.limits {
            limits.check(&sts::Call {
                operation: operation.name,
                bucket: &head.bucket,
                key: &head.key,
                prefix: head.query.get("prefix").map(String::as_str),
                delimiter: head.query.get("delimiter").map(String::as_str),
                headers: &head.headers,
            })?;
        }
        let body = payload::decode(&mut head, body, caller.chunk_signer)?;
        let memory = payload::memory(&head, operation.payload)?;
        let work = head.header("x-amz-copy-source").map_or(Work::Usual, |_| Work::Copy);
        let admission = Admission::acquire(self.edge, &caller.identity, caller.limits, (work, memory));
        let admission = Box::pin(admission).await?;
        head.extensions.insert(admission);
        let body = payload::receive(&mut head, body, operation.payload).await?;
        if matches!(operation.name, "GetObject" | "HeadObject") {
            let overrides = head.take_overrides()?;
            let mut response = self.read(head).await?;
            if response.status().is_success() {
                response.headers_mut().extend(overrides);
            }
            return Ok(response);
        }
        let response = self.call(head, body).await?;
        Ok(response.map(|body| match body.bytes() {
            // A policy is JSON.
            Some(document) if document.starts_with(b"<") => Body::from(xml::sanitize(document)),
            None if operation.payload == Payload::PartList => {
                Body::http_body(body.map_frame(|frame| frame.map_data(xml::sanitize_piece)))
            }
            _ => body,
        }))
    }

    /// Honours `If-Range`, without which a browser would resume a download with another content.
    async fn read(&self, mut head: Head) -> S3Result<Response<Body>> {
        if let Some(version) = head.headers.remove(IF_RANGE) {
            let response = self.call(head.clone(), Body::empty()).await?;
            let is_ranged = response.headers().contains_key(CONTENT_RANGE)
                || response.status() == StatusCode::RANGE_NOT_SATISFIABLE;
            if !is_ranged
                || [ETAG, LAST_MODIFIED]
                    .into_iter()
                    .any(|it| response.headers().get(it) == Some(&version))
            {
                return Ok(response);
            }
            head.headers.remove(RANGE);
        }
        self.call(head, Body::empty()).await
    }

    async fn call(&self, head: Head, body: Body) -> S3Result<Response<Body>> {
        let request = head.into_request(body)?;
        Box::pin(self.service.call(request))
            .await
            .map_err(|_| s3_error!(InternalError))
    }
}
