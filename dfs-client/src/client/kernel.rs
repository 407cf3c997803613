//! The calls that only an adapter with a kernel needs; see [`crate::kernel`].

use std::sync::Arc;
use std::time::Duration;

use dfs_common::InodeId;
use dfs_common::wire::namespace::{Attributes, FileKind};

use super::Client;
use crate::kernel::{Kernel, KernelCache, Showing};

/// This long after the last write, the kernel gets the true mtime, which it may keep for a moment.
/// Until then it asks before each read.
const QUIET: Duration = Duration::from_secs(1);

impl Client {
    /// Waits until the kernel has dropped what it has of an inode that this mount has changed
    /// without the kernel's knowledge.
    pub async fn forgotten_by_kernel(&self, inode: InodeId) {
        self.mount().session.forgotten_by_kernel(&[inode]).await;
    }

    /// Without this, the mount waits until the kernel has forgotten attributes by itself, which
    /// delays changes by other mounts.
    pub fn connect_kernel(&self, kernel: Arc<dyn KernelCache>) {
        self.shared.kernel.connect(self.mount(), kernel);
    }

    /// Must be called before an answer is sent that the kernel may keep for a moment. If another
    /// mount then changes the inode, this one first waits until the kernel has dropped the answer.
    #[must_use]
    pub fn showing(&self) -> Showing<'_> {
        self.shared.kernel.showing(&self.mount().session)
    }

    /// To be called before the kernel is told attributes that programs may see.
    pub fn shows(&self, attributes: &Attributes) {
        if attributes.kind == FileKind::Regular
            && let Some(file) = self.mount().open_file(attributes.inode)
        {
            file.inner.lock().show_mtime(attributes.mtime);
        }
    }

    /// Whether the kernel may have pages of this file from before a change by another mount. It
    /// must not keep the attributes then, nor get them for its pages before
    /// [`Client::drop_outdated_pages`].
    #[must_use]
    pub fn has_outdated_pages(&self, attributes: &Attributes) -> bool {
        let is_file = attributes.kind == FileKind::Regular;
        let file = is_file.then(|| self.mount().open_file(attributes.inode)).flatten();
        file.is_some_and(|file| Kernel::has_outdated_pages(&file))
    }

    /// Waits until a reader that gets these attributes can rely on the kernel's pages.
    pub async fn drop_outdated_pages(&self, attributes: &Attributes) {
        let file = self.mount().open_file(attributes.inode);
        if let Some(file) = file.filter(|file| Kernel::has_outdated_pages(file)) {
            self.shared
                .kernel
                .refresh_kernel(&file, Some(attributes.length_bytes))
                .await;
        }
    }

    /// To be called before the kernel is told that a file is open. From then on, other mounts call
    /// this one back when they change it. `known` are the [`Client::known_attributes`] from before
    /// the open: without them, the kernel may have an older length.
    pub async fn watch(&self, inode: InodeId, known: Option<&Attributes>) {
        let mount = self.mount();
        let Some(file) = mount.open_file(inode) else { return };
        if mount.hears_of_changes(&file) {
            if known.is_some() || mount.session.is_alone() {
                return;
            }
        } else {
            mount.session.report_opens(&[inode]).await;
        }
        self.shared.kernel.show_present(mount, &file).await;
    }

    /// The length of a file that is open here, without asking anybody.
    #[doc(hidden)]
    #[must_use]
    pub fn open_length(&self, inode: InodeId) -> Option<u64> {
        Some(self.mount().open_file(inode)?.length())
    }

    /// The kernel may have an older length or older pages of this open file than a callback gave
    /// it.
    pub async fn refresh_kernel(&self, inode: InodeId) {
        if let Some(file) = self.mount().open_file(inode) {
            self.shared.kernel.show_present(self.mount(), &file).await;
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
