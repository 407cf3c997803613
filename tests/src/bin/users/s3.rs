//! Signed S3 requests with any key, over a pool of connections.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac;
use dfs_common::TokenId;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// A gateway closes a connection that was idle for twice as long.
const IDLE_MAX: Duration = Duration::from_secs(10);
const SIGNED: &str = "host;x-amz-content-sha256;x-amz-date";

/// An access key and its secret.
pub(crate) type Key = (TokenId, String);

pub(crate) struct Gateway {
    address: String,
    /// Of all signatures. A gateway accepts it for 15 minutes.
    time: String,
    idle: Mutex<Vec<(Instant, BufReader<TcpStream>)>>,
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    tag.as_ref().to_vec()
}

impl Gateway {
    pub(crate) fn new(address: &str) -> Self {
        Self {
            address: address.to_owned(),
            time: dfs_tests::shell("date -u +%Y%m%dT%H%M%SZ").trim().to_owned(),
            idle: Mutex::default(),
        }
    }

    fn head(&self, (id, secret): &Key, (method, path): (&str, &str), length: usize) -> String {
        let (Self { address, time, .. }, day) = (self, &self.time[..8]);
        let headers = format!("host:{address}\nx-amz-content-sha256:UNSIGNED-PAYLOAD\nx-amz-date:{time}\n");
        let request = format!("{method}\n{path}\n\n{headers}\n{SIGNED}\nUNSIGNED-PAYLOAD");
        let scope = format!("{day}/us-east-1/s3/aws4_request");
        let hash = hex::encode(digest(&SHA256, request.as_bytes()));
        let key = scope
            .split('/')
            .fold(format!("AWS4{secret}").into_bytes(), |key, part| mac(&key, part));
        let signature = hex::encode(mac(&key, &format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{hash}")));
        format!(
            "{method} {path} HTTP/1.1\r\n{}content-length:{length}\r\nauthorization:AWS4-HMAC-SHA256 \
             Credential={id}/{scope}, SignedHeaders={SIGNED}, Signature={signature}\r\n\r\n",
            headers.replace('\n', "\r\n")
        )
    }

    /// Returns the status and the body.
    pub(crate) async fn call(&self, key: &Key, line: (&str, &str), body: &[u8]) -> Result<(u16, Vec<u8>)> {
        let idle = self.idle.lock().ok().and_then(|mut idle| idle.pop());
        let mut stream = match idle.filter(|(since, _)| since.elapsed() < IDLE_MAX) {
            Some((_, stream)) => stream,
            None => BufReader::new(TcpStream::connect(&self.address).await?),
        };
        stream
            .write_all(&[self.head(key, line, body.len()).as_bytes(), body].concat())
            .await?;
        let (mut text, mut length, mut stays_open) = (String::new(), 0, true);
        stream.read_line(&mut text).await?;
        let status = text
            .split(' ')
            .nth(1)
            .context("the gateway has closed a connection")?
            .parse()?;
        while text.len() > 2 {
            text.clear();
            stream.read_line(&mut text).await?;
            if let Some(value) = text.strip_prefix("content-length:") {
                length = value.trim().parse()?;
            }
            stays_open &= !text.starts_with("connection: close");
        }
        let mut answer = vec![0; length];
        stream.read_exact(&mut answer).await?;
        if stays_open && let Ok(mut idle) = self.idle.lock() {
            idle.push((Instant::now(), stream));
        }
        Ok((status, answer))
    }
}
