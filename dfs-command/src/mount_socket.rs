//! A mount answers commands on its own machine through a Unix socket. So `dfs why` also works when
//! the cluster does not, or when the mount point hangs.
//!
//! The socket is abstract and named after the mount's pid. Each side checks who the other is.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::codec;
use dfs_common::units::MAX_HEADER_SIZE_BYTES;
use dfs_common::wire::observe::{Answer, Question};
use dfs_fuse::Follower;
use dfs_tasks::recorder::{self, Reason};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(2);

/// Connections of others than root and the mount's own user.
const OTHERS_MAX: usize = 4;

/// An answer takes a lock that every request needs, so others get few of them.
const AFTER_OTHER: Duration = Duration::from_millis(20);

const QUESTION_MAX_BYTES: usize = 128;

fn address(pid: u32) -> String {
    format!("\0dfs-mount-{pid}")
}

async fn send(stream: &mut UnixStream, message: &(impl Serialize + Sync)) -> io::Result<()> {
    let bytes = codec::encode(message).map_err(io::Error::other)?;
    stream.write_u32_le(bytes.len() as u32).await?;
    stream.write_all(&bytes).await
}

async fn receive<T: DeserializeOwned>(stream: &mut UnixStream, most: usize) -> io::Result<T> {
    let length = stream.read_u32_le().await? as usize;
    if length > most {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    codec::decode(&bytes).map_err(io::Error::other)
}

/// Asks the mount with this pid. It follows the asker until the stream is dropped.
pub async fn ask(pid: u32, question: Question) -> io::Result<(Answer, UnixStream)> {
    let asked = async {
        let mut stream = UnixStream::connect(address(pid)).await?;
        if stream.peer_cred()?.pid() != Some(pid.cast_signed()) {
            return Err(io::Error::other("another process has taken its socket"));
        }
        send(&mut stream, &question).await?;
        Ok((receive(&mut stream, MAX_HEADER_SIZE_BYTES).await?, stream))
    };
    timeout(DEADLINE, asked).await?
}

pub async fn serve() {
    let mut bound = UnixListener::bind(address(std::process::id()));
    if let Err(error) = &bound {
        tracing::warn!(%error, "dfs why cannot ask this mount directly while its socket is taken");
    }
    let listener = loop {
        if let Ok(listener) = bound {
            break listener;
        }
        tokio::time::sleep(DEADLINE).await;
        bound = UnixListener::bind(address(std::process::id()));
    };
    let (others, own) = (
        Arc::new(Semaphore::new(OTHERS_MAX)),
        rustix::process::geteuid().as_raw(),
    );
    loop {
        let accepted = listener
            .accept()
            .await
            .and_then(|(stream, _)| Ok((stream.peer_cred()?, stream)));
        let Ok((peer, stream)) = accepted else {
            // Usually there are no descriptors left.
            tokio::time::sleep(DEADLINE).await;
            continue;
        };
        if [0, own].contains(&peer.uid()) {
            dfs_tasks::spawn(answer_owner(stream, peer.pid().unwrap_or(0).cast_unsigned()));
        } else if let Ok(place) = Arc::clone(&others).try_acquire_owned() {
            dfs_tasks::spawn(async move { (timeout(DEADLINE, answer_other(stream, peer.uid())).await, drop(place)) });
        }
        if ![0, own].contains(&peer.uid()) {
            tokio::time::sleep(AFTER_OTHER).await;
        }
    }
}

async fn answer_owner(mut stream: UnixStream, pid: u32) -> io::Result<()> {
    let question = timeout(DEADLINE, receive(&mut stream, QUESTION_MAX_BYTES)).await??;
    let following = match question {
        Question::Follow(trace) => Some(Follower::start(pid, trace).ok_or(io::ErrorKind::ResourceBusy)?),
        _ => None,
    };
    timeout(DEADLINE, send(&mut stream, &dfs_tasks::observe(question))).await??;
    if following.is_some() {
        stream.read_u8().await?;
    }
    Ok(())
}

/// Other users see the spans of their own requests, and nothing else.
async fn answer_other(mut stream: UnixStream, uid: u32) -> io::Result<()> {
    let answer = match receive(&mut stream, QUESTION_MAX_BYTES).await? {
        Question::Spans { trace, after } => {
            let own = recorder::spans(&Reason::EVERY, 0, |span| span.about.uid == Some(uid));
            let own: BTreeSet<_> = own
                .iter()
                .map(|span| span.trace)
                .filter(|&id| trace.is_none_or(|it| it == id))
                .collect();
            let is_own = |span: &dfs_common::wire::observe::Span| {
                own.contains(&span.trace) && span.about.uid.is_none_or(|it| it == uid)
            };
            Answer::Spans(recorder::spans(&Reason::EVERY, after, is_own))
        }
        Question::Follow(_) => return Err(io::ErrorKind::PermissionDenied.into()),
        _ => Answer::Nothing,
    };
    send(&mut stream, &answer).await
}
