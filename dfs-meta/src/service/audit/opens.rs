//! Opens for reading on their way to the audit trail. Each waits until its batch is committed, so
//! neither a flood nor the death of the leader lets somebody read without a record.

use std::collections::BTreeMap;

use dfs_common::{NodeName, Result};
use dfs_namespace::command::Open;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

const BATCH_MAX: usize = 2_048;

/// Opens of one certificate in a batch, so that its flood does not delay those of others.
const OF_ONE_MAX: usize = 256;

#[derive(Debug, thiserror::Error)]
#[error("too many opens wait for the audit trail")]
struct TooMany;

dfs_common::error_code!(TooMany => Overloaded);

/// Tells an open whether it is recorded.
type Answer = oneshot::Sender<Result<()>>;

#[derive(Debug, Default)]
pub(crate) struct Opens {
    waiting: Mutex<Backlog>,
    news: Notify,
}

#[derive(Debug, Default)]
struct Backlog {
    opens: Vec<(Open, Answer)>,
    counts: BTreeMap<NodeName, usize>,
}

impl Opens {
    pub(crate) fn note(&self, open: Open) -> Result<oneshot::Receiver<Result<()>>> {
        let waiting = &mut *self.waiting.lock();
        let count = waiting.counts.entry(open.asker).or_default();
        if waiting.opens.len() >= BATCH_MAX || *count >= OF_ONE_MAX {
            return Err(TooMany.into());
        }
        *count += 1;
        let (answer, answered) = oneshot::channel();
        waiting.opens.push((open, answer));
        self.news.notify_one();
        Ok(answered)
    }

    /// Waits until there is something to record.
    pub(crate) async fn wait(&self) {
        self.news.notified().await;
    }

    pub(crate) fn take(&self) -> (Vec<Open>, Vec<Answer>) {
        std::mem::take(&mut *self.waiting.lock()).opens.into_iter().unzip()
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{InodeId, Role, SessionId};

    use super::*;

    #[test]
    fn a_flood_is_refused_and_hides_nothing() {
        let open = |client| Open {
            session: SessionId(client),
            asker: NodeName::new(Role::Client, client),
            inode: InodeId(9),
            uid: None,
        };
        let queue = Opens::default();
        let accepted = (0..10_000).filter(|_| queue.note(open(1)).is_ok()).count();
        assert!(accepted == OF_ONE_MAX && queue.note(open(2)).is_ok());
        let (opens, _) = queue.take();
        assert_eq!((opens.last(), opens.len()), (Some(&open(2)), accepted + 1));
    }
}
