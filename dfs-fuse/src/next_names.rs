//! Asks for the next names of a large directory while a program reads the present ones.

use std::sync::Arc;
use std::time::Instant;

use dfs_client::Client;
use dfs_common::InodeId;
use dfs_common::units::DIRECTORY_ENTRY_BYTES;
use dfs_common::wire::namespace::{ListedName, NAMES_MAX};
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// The names of a smaller directory are not worth a request that may be in vain.
const LARGE_ENTRIES: u64 = 1_024;

/// Names, and whether the directory ends with them.
type Names = (Vec<ListedName>, bool);

/// A request on its way. Of its clones, the first that asks gets the answer.
#[derive(Clone, Debug)]
pub(crate) struct NextNames {
    /// The cookie after which the names begin.
    pub(crate) after: u64,
    pub(crate) asked: Instant,
    answer: Arc<Mutex<Option<oneshot::Receiver<Names>>>>,
}

impl NextNames {
    /// The kernel begins each listing with attributes, but most programs then want only names.
    pub(crate) fn first(client: &Client, inode: InodeId) -> Option<Self> {
        let directory = client.known_attributes(inode)?;
        // A refusal would enter the audit trail twice.
        let may_list = directory.rights.is_none_or(|rights| rights.read);
        let is_large = directory.length_bytes / DIRECTORY_ENTRY_BYTES > LARGE_ENTRIES;
        (may_list && is_large).then(|| Self::ask(client, inode, 0))
    }

    pub(crate) fn ask(client: &Client, inode: InodeId, after: u64) -> Self {
        let (client, asked, (sender, answer)) = (client.clone(), Instant::now(), oneshot::channel());
        dfs_tasks::spawn(async move {
            if let Ok(names) = client.read_names(inode, after, NAMES_MAX as u32).await {
                let _ = sender.send(names);
            }
        });
        let answer = Arc::new(Mutex::new(Some(answer)));
        Self { after, asked, answer }
    }

    /// `None`: the caller must ask itself, and so learns of any error.
    pub(crate) async fn take(&self) -> Option<Names> {
        let answer = self.answer.lock().take()?;
        answer.await.ok()
    }
}
