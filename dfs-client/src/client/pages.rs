//! Answers the kernel when it checks its pages of a file (see `data::page_time`).

use std::time::Duration;

use dfs_common::wire::namespace::{Attributes, FileKind};

use super::Client;

/// This long after the last write, the kernel gets the true mtime, which it may keep for a moment.
/// Until then it asks before each read.
const QUIET: Duration = Duration::from_secs(1);

impl Client {
    /// To be called before the kernel is told attributes that programs may see.
    pub fn shows(&self, attributes: &Attributes) {
        if attributes.kind == FileKind::Regular
            && let Some(file) = self.mount().open_file(attributes.inode)
        {
            let mut inner = file.inner.lock();
            let foreign = inner.foreign;
            inner.page_time.show(attributes.mtime, foreign);
        }
    }

    /// Whether the kernel may have pages of this file from before a change by another mount. It
    /// must not keep the attributes then, nor get them for its pages before
    /// [`Client::drop_outdated_pages`].
    #[must_use]
    pub fn has_outdated_pages(&self, attributes: &Attributes) -> bool {
        let is_file = attributes.kind == FileKind::Regular;
        let Some(file) = is_file.then(|| self.mount().open_file(attributes.inode)).flatten() else {
            return false;
        };
        let (now_ms, mut inner) = (self.mount().now_ms(), file.inner.lock());
        let foreign = inner.foreign;
        inner.page_time.needs_drop(now_ms, attributes.length_bytes, foreign)
    }

    /// Waits until a reader that gets these attributes can rely on the kernel's pages.
    pub async fn drop_outdated_pages(&self, attributes: &Attributes) {
        let Some(file) = self.mount().open_file(attributes.inode) else {
            return;
        };
        let pause_ms = file.inner.lock().page_time.pause_ms(self.mount().now_ms());
        if pause_ms > 0 {
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
        if self.has_outdated_pages(attributes) {
            self.mount().drop_outdated_pages(&file).await;
        }
    }

    /// The kernel asks for attributes only to check its pages. Changes the mtime accordingly, and
    /// returns whether it did. No program may see them then.
    pub fn answers_for_pages(&self, attributes: &mut Attributes) -> bool {
        let Some(file) = self.mount().open_file(attributes.inode) else {
            return false;
        };
        let now = self.mount().session.file_clock.now();
        let mut inner = file.inner.lock();
        let answer = inner.answer_for_pages(self.mount().now_ms(), attributes.mtime, now, QUIET);
        attributes.mtime = answer.unwrap_or(attributes.mtime);
        answer.is_some()
    }
}
