//! Finds out whether other mounts have changed an open file.

use std::time::Duration;

use tokio::time::Instant;

use crate::mount::Mount;
use crate::mount::state::FileState;

/// How long a read waits for the metadata group. Then it returns what the chains have.
pub(crate) const PATIENCE: Duration = Duration::from_secs(2);

impl Mount {
    /// Whether this mount will be told before another one changes the file.
    pub(crate) fn hears_of_changes(&self, file: &FileState) -> bool {
        self.may_buffer(file) || self.session.vouches(file.inner.lock().attributes())
    }

    /// Learns what other mounts have changed, if the metadata group answers soon.
    pub(crate) async fn look_for_changes(&self, file: &FileState, deadline: Instant) {
        if !self.hears_of_changes(file) && !self.session.is_leader_away() {
            let until = deadline.min(Instant::now() + PATIENCE);
            if let Err(error) = self.refresh(file, until).await {
                tracing::info!(inode = file.inode.0, "a read may be outdated: {error}");
                self.session.note_leader_away();
            }
        }
    }
}
