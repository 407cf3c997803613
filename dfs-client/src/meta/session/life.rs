//! One session with the metadata group.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use dfs_common::wire::meta::{MetaResponse, Update};
use dfs_common::{InodeId, MappedHost, Result, SessionId, TokenId, VolumeId};
use dfs_net::wall_clock;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::clock::FileClock;
use crate::leader::Leader;
use crate::leader::unexpected;
use crate::meta::sequence::SequenceWindow;

/// How this mount introduces itself.
pub(crate) struct Introduction {
    /// Host and mount point, for people.
    pub(crate) label: String,
    pub(crate) token: Option<String>,
    /// The group checks its permissions.
    pub(crate) is_user: bool,
    /// A gateway acts for the holder of this token.
    pub(crate) visitor: Option<TokenId>,
    /// A gateway acts for many callers in this session.
    pub(crate) is_shared: bool,
}

/// One session, from its opening to its expiry.
pub(super) struct Life {
    pub(super) id: SessionId,
    /// Where the mount begins.
    pub(super) root: InodeId,
    pub(super) host: Option<Box<MappedHost>>,
    /// The volumes whose opens are recorded.
    pub(super) recorded: Mutex<BTreeSet<VolumeId>>,
    pub(super) lease_ms: u64,
    /// When the last answered keep-alive was sent, or the request that opened the session.
    pub(super) heard_ms: AtomicU64,
    pub(super) window: Mutex<SequenceWindow>,
    pub(super) room: Notify,
}

pub(super) async fn open_session(
    leader: &Leader,
    own: &Introduction,
    file_clock: &FileClock,
    deadline: Instant,
) -> Result<Arc<Life>> {
    let sent_ms = leader.lease_now_ms();
    let asked = wall_clock();
    let label = own.label.clone();
    let request = match own.visitor {
        Some(token) => Update::OpenGatewaySession { label, token },
        None => Update::OpenSession {
            label,
            token: own.token.clone(),
        },
    }
    .once();
    let what = || "opening a session".to_owned();
    match leader.ask(&request, deadline, Duration::from_secs(1), &what).await? {
        MetaResponse::SessionOpened {
            session,
            lease_ms,
            time,
            root,
            host,
            notices,
        } => {
            leader.network.hear(&notices);
            file_clock.learn((asked, wall_clock()), time);
            Ok(Arc::new(Life {
                id: session,
                root,
                host,
                recorded: Mutex::new(notices.recorded),
                lease_ms: u64::from(lease_ms),
                heard_ms: AtomicU64::new(sent_ms),
                window: Mutex::new(SequenceWindow::new()),
                room: Notify::new(),
            }))
        }
        _ => Err(unexpected("the opening of a session")),
    }
}
