//! Requests between metadata servers that need no answer. They follow each other on one stream,
//! which saves each a stream, a task and a datagram back.

use std::time::Duration;

use dfs_common::codec;
use quinn::{Connection, VarInt, WriteError};
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;

use crate::frame::{self, ResetOnDrop};

/// The sending end, with the connection that it belongs to.
#[derive(Default)]
pub(crate) struct Line(Mutex<Option<(usize, ResetOnDrop)>>);

impl Line {
    pub(crate) async fn post(
        &self,
        connection: &Connection,
        header: &[u8],
        deadline: Duration,
    ) -> Result<(), WriteError> {
        let mut line = self.0.lock().await;
        // It is taken out, so that a write which is cancelled halfway ends the stream.
        let mut stream = match line.take().filter(|(of, _)| *of == connection.stable_id()) {
            Some((_, stream)) => stream,
            None => ResetOnDrop(connection.open_uni().await?),
        };
        let deadline_ms = u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX);
        frame::write(&mut stream.0, deadline_ms, &[], header, &[]).await?;
        *line = Some((connection.stable_id(), stream));
        Ok(())
    }
}

/// Serves one request at a time, until the connection ends.
pub(crate) async fn attend<R: DeserializeOwned, F: Future>(connection: &Connection, serve: impl Fn(R, Duration) -> F) {
    connection.set_max_concurrent_uni_streams(VarInt::from_u32(1));
    while let Ok(mut stream) = connection.accept_uni().await {
        while let Ok(prefix) = frame::read_prefix(&mut stream).await
            && prefix.payload == 0
            && let Ok(header) = frame::read_header(&mut stream, prefix).await
        {
            let Ok(served) = codec::decode(&header).map(|request| serve(request, prefix.deadline())) else {
                break;
            };
            let _ = tokio::time::timeout(prefix.deadline(), served).await;
        }
    }
}
