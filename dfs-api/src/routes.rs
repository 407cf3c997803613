//! Answers the requests below `/v1`.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Query, Request, State};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use dfs_admin::operation::{Kind, Operation};
use dfs_admin::report::Transcript;
use dfs_admin::table::OPERATIONS;
use dfs_command::{now, output};
use serde_json::{Value, json};

use crate::callers::{Caller, Callers};
use crate::fields::{self, Fields};
use crate::jobs::Jobs;
use crate::paging::Page;
use crate::problem::{Problem, ProblemCode};
use crate::tls::Peer;
use crate::token;

const DESCRIPTION: &str = include_str!("../../docs/reference/openapi.json");

const BODY_MAX_BYTES: usize = 64 << 10;

const BODY_TIME: Duration = Duration::from_secs(30);
pub(crate) const KEY_MAX_BYTES: usize = 255;
pub(crate) const WAIT_MAX_S: u64 = 60;

#[derive(Debug)]
pub struct Api {
    pub callers: Arc<Callers>,
    pub jobs: Jobs,
}
pub(crate) fn route_of(operation: &Operation) -> String {
    format!("/v1/{}", operation.name.replace(' ', "/"))
}

fn respond(status: u16, text: String) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "application/json"),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (StatusCode::from_u16(status).unwrap_or_default(), headers, text).into_response()
}

fn reply(status: u16, body: &Value) -> Response {
    respond(status, format!("{body}\n"))
}

fn refuse(problem: &Problem, notes: &[String]) -> Response {
    let advice = match problem.code {
        ProblemCode::Unauthenticated => Some([(header::WWW_AUTHENTICATE, "Bearer")]),
        ProblemCode::Busy | ProblemCode::Unavailable => Some([(header::RETRY_AFTER, "2")]),
        _ => None,
    };
    (
        advice,
        reply(problem.code.status(), &json!({"error": problem, "notes": notes})),
    )
        .into_response()
}

/// `page` cuts a list that the operation has returned whole.
fn answer(mut result: Value, page: Option<Page>, transcript: &Transcript) -> Response {
    let next = page.map_or_else(|| transcript.next_page(), |it| it.cut(&mut result));
    reply(
        200,
        &json!({"result": result, "notes": transcript.notes(), "next": next}),
    )
}

async fn read_fields(head: &Parts, body: Body) -> Result<Fields, Problem> {
    let invalid = |why: &str| ProblemCode::Invalid.because(why);
    if head.method == Method::GET {
        let Query(pairs) = Query::try_from_uri(&head.uri).map_err(|_| invalid("the query cannot be read"))?;
        return Ok(fields::of_query(pairs));
    }
    if head.uri.query().is_some_and(|it| !it.is_empty()) {
        return Err(invalid("a POST has its fields in the body, not in the query"));
    }
    let bytes = tokio::time::timeout(BODY_TIME, axum::body::to_bytes(body, BODY_MAX_BYTES))
        .await
        .map_err(|_| invalid("the body has not come in time"))?;
    let bytes = bytes.map_err(|_| ProblemCode::TooLarge.because("a body has at most 64 KiB"))?;
    match bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).trim_ascii() {
        [] => Ok(Fields::new()),
        text => serde_json::from_slice(text).map_err(|error| invalid(&format!("the body is no JSON object: {error}"))),
    }
}

impl Api {
    pub fn router(self: Arc<Self>) -> Router {
        let handle = async |State(api): State<Arc<Self>>, request: Request| {
            let (head, body) = request.into_parts();
            api.route(&head, body)
                .await
                .unwrap_or_else(|problem| refuse(&problem, &[]))
        };
        Router::new()
            .route("/v1", any(handle))
            .route("/v1/{*route}", any(handle))
            .with_state(self)
    }

    async fn route(&self, head: &Parts, body: Body) -> Result<Response, Problem> {
        let path = head.uri.path().trim_end_matches('/');
        let operation = OPERATIONS.iter().find(|it| route_of(it) == path);
        let method = match (operation.map(|it| it.kind), path) {
            (Some(Kind::Read), _) | (_, "/v1/openapi.json" | "/v1/jobs") => "GET",
            (Some(_), _) | (_, "/v1/login") => "POST",
            _ if path.starts_with("/v1/jobs/") => "GET",
            _ => return Err(ProblemCode::NotFound.because("there is no such route; see /v1/openapi.json")),
        };
        if head.method != method {
            let problem = ProblemCode::WrongMethod.because(format!("this route takes {method}"));
            return Ok(([(header::ALLOW, method)], refuse(&problem, &[])).into_response());
        }
        match path {
            "/v1/openapi.json" => return Ok(respond(200, DESCRIPTION.to_owned())),
            "/v1/login" => return self.log_in(&read_fields(head, body).await?).await,
            _ => {}
        }
        let (caller, fields) = (self.authenticate(head).await?, read_fields(head, body).await?);
        match operation {
            Some(operation) => self.call(caller, operation, head, fields).await,
            None => self.poll(&caller, path.strip_prefix("/v1/jobs/"), fields).await,
        }
    }

    async fn authenticate(&self, head: &Parts) -> Result<Caller, Problem> {
        let refused = |why: &str| ProblemCode::Unauthenticated.because(why);
        let identity = if let Some(value) = head.headers.get(header::AUTHORIZATION) {
            let bearer = value
                .to_str()
                .ok()
                .and_then(|it| it.split_once(' '))
                .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
            bearer
                .and_then(|(_, text)| token::verify(text.trim(), self.callers.authority(), now()))
                .ok_or_else(|| refused("the token has expired, or is not from `dfs api token` in this cluster"))?
        } else if head
            .headers
            .get("sec-fetch-site")
            .is_some_and(|site| site != "same-origin" && site != "none")
        {
            // A browser shows its certificate for any page that asks.
            return Err(refused("a request from another site needs a token"));
        } else {
            let peer = head.extensions.get::<Peer>().and_then(|it| it.0);
            peer.ok_or_else(|| refused("show a certificate of the cluster, or a bearer token from: dfs api token"))?
        };
        self.callers.identify(identity).await
    }

    async fn log_in(&self, fields: &Fields) -> Result<Response, Problem> {
        let field = |name| fields::text_of(name, fields.get(name).unwrap_or(&Value::Null));
        let (credentials, _) = self
            .callers
            .log_in(&field("user")?, &field("passphrase")?)
            .await
            .map_err(|it| match it.code {
                ProblemCode::Forbidden => ProblemCode::Unauthenticated.because(it.message),
                _ => it,
            })?;
        let until = credentials.identity().term.until;
        let result = json!({"token": token::issue_token(&credentials, until)?, "until": output::utc(until)});
        Ok(answer(result, None, &Transcript::default()))
    }

    async fn call(
        &self,
        caller: Caller,
        operation: &'static Operation,
        head: &Parts,
        mut fields: Fields,
    ) -> Result<Response, Problem> {
        let (page, owner) = (Page::take(operation.order, &mut fields)?, caller.identity.name);
        let values = fields::parse(operation, &fields)?;
        let key = head
            .headers
            .get("idempotency-key")
            .filter(|_| operation.kind != Kind::Read);
        if key.is_some_and(|key| !(1..=KEY_MAX_BYTES).contains(&key.len())) {
            return Err(ProblemCode::Invalid.because("an idempotency key has 1 to 255 bytes"));
        }
        // A former operator does not get an answer again.
        let key = key.map(|key| {
            (
                key.as_bytes().to_vec(),
                blake3::hash(
                    json!([operation.name, fields, caller.standing as u8])
                        .to_string()
                        .as_bytes(),
                ),
            )
        });
        if operation.kind != Kind::Read {
            tracing::info!(caller = %owner, operation = operation.name, "a request to the API");
        }
        let work = |transcript| self.callers.run(caller, operation, values, transcript);
        let (ending, transcript) = if key.is_some() || operation.kind == Kind::Job {
            let job = self.jobs.start(owner, operation.name, key, work)?;
            if operation.kind == Kind::Job {
                return Ok((
                    [(header::LOCATION, format!("/v1/jobs/{}", job.id))],
                    reply(202, &job.view()),
                )
                    .into_response());
            }
            (job.end().await, job.transcript.clone())
        } else {
            let transcript = Transcript::default();
            (work(transcript.clone()).await, transcript)
        };
        Ok(ending.map_or_else(
            |problem| refuse(&problem, &transcript.notes()),
            |result| answer(result, page, &transcript),
        ))
    }

    async fn poll(&self, caller: &Caller, id: Option<&str>, mut fields: Fields) -> Result<Response, Problem> {
        let mut own = self.jobs.of(caller.identity.name);
        // The answer of a change may have a secret, which only its idempotency key brings back.
        own.retain(|job| {
            OPERATIONS
                .iter()
                .any(|it| it.name == job.operation && it.kind == Kind::Job)
        });
        let Some(id) = id else {
            let page = Page::take(&["began", "id"], &mut fields)?;
            return Ok(answer(
                own.iter().map(|it| it.view()).collect(),
                page,
                &Transcript::default(),
            ));
        };
        let wait = fields
            .get("wait")
            .map_or(Some(0), |it| it.as_str()?.parse().ok())
            .filter(|&it| it <= WAIT_MAX_S);
        let wait = wait.ok_or_else(|| fields::invalid("wait", "must be from 0 to 60 seconds"))?;
        let job = own.iter().find(|it| it.id == id).ok_or_else(|| {
            ProblemCode::NotFound.because("you have no such job here; a restart of this server ends all jobs")
        })?;
        let _ = tokio::time::timeout(Duration::from_secs(wait), job.end()).await;
        Ok(reply(200, &job.view()))
    }
}
