//! gRPC on a Unix socket. All calls of CSI are unary: one message in, one out, and a status.

use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use tokio::net::UnixListener;

use crate::service::Service;
use crate::status::{Answer, Code};

/// Far more than CSI allows for the fields of one request.
const REQUEST_MAX_BYTES: usize = 1 << 20;

const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');

/// Serves until it is dropped.
pub async fn serve(listener: UnixListener, service: Service) -> io::Result<Infallible> {
    let service = Arc::new(service);
    tokio::select! {
        ended = accept(listener, &service) => ended,
        ended = sweep(&service) => ended,
    }
}

async fn sweep(service: &Arc<Service>) -> io::Result<Infallible> {
    loop {
        let service = Arc::clone(service);
        let pause = tokio::task::spawn_blocking(move || service.sweep()).await?;
        tokio::time::sleep(pause).await;
    }
}

async fn accept(listener: UnixListener, service: &Arc<Service>) -> io::Result<Infallible> {
    loop {
        let ((stream, _), service) = (listener.accept().await?, Arc::clone(service));
        let respond = service_fn(move |request| {
            let service = Arc::clone(&service);
            async move {
                let (body, trailers) = frames(call(service, request).await);
                // This hides the length, at which some clients stop and so miss the status.
                let body = Full::new(body).map_frame(|frame| frame);
                let mut response = Response::new(body.with_trailers(ready(Some(Ok(trailers)))));
                let kind = HeaderValue::from_static("application/grpc");
                response.headers_mut().insert(CONTENT_TYPE, kind);
                Ok::<_, Infallible>(response)
            }
        });
        tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), respond));
    }
}

async fn call(service: Arc<Service>, request: Request<Incoming>) -> Answer<Vec<u8>> {
    let method = request.uri().path().to_owned();
    let body = Limited::new(request.into_body(), REQUEST_MAX_BYTES).collect().await;
    let body = body.map_err(|error| Code::InvalidArgument.because(error))?.to_bytes();
    // A flag for compression, and the length.
    let message = match body.split_first_chunk() {
        Some((&[0, a, b, c, d], rest)) if u32::from_be_bytes([a, b, c, d]) as usize == rest.len() => body.slice(5..),
        _ => return Err(Code::InvalidArgument.because("that is not one uncompressed message")),
    };
    // It goes on when the caller gives up, whose next attempt then finds the work done.
    let work = tokio::task::spawn_blocking(move || {
        let answer = service.call(&method, &message);
        answer.inspect_err(|status| tracing::warn!(method, code = ?status.code, "{}", status.message))
    });
    work.await.map_err(|error| Code::Internal.because(error))?
}

fn frames(answer: Answer<Vec<u8>>) -> (Bytes, HeaderMap) {
    let mut trailers = HeaderMap::new();
    let code = answer.as_ref().map_or_else(|status| status.code as u32, |_| 0);
    trailers.insert("grpc-status", code.into());
    match answer {
        Ok(message) => (
            [&[0][..], &(message.len() as u32).to_be_bytes(), &message]
                .concat()
                .into(),
            trailers,
        ),
        Err(status) => {
            let text = HeaderValue::try_from(utf8_percent_encode(&status.message, ESCAPED).to_string());
            trailers.insert("grpc-message", text.unwrap_or(HeaderValue::from_static("")));
            (Bytes::new(), trailers)
        }
    }
}
