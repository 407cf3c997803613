//! What each read needs, and what is left out of a user's answers.

use dfs_common::grants::{GRANTS_ATTRIBUTE, LIFECYCLE_ATTRIBUTE};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, Permissions};

use super::Checker;
use super::view::StoredView;
use crate::acl::is_acl;
use crate::obstacle::OpResult;
use crate::read;
use crate::store::Rows;

impl<R: Rows + ?Sized> Checker<'_, StoredView<'_, R>> {
    /// Checks a question, answers it, and leaves out what the user may not know.
    pub(crate) fn read(&self, read: &NamespaceRead) -> OpResult<NamespaceAnswer> {
        self.check_read(read)?;
        let mut answer = read::read(self.view.rows, self.view.hasher, self.view.session, read)?;
        match &mut answer {
            NamespaceAnswer::Attributes(attributes) => self.show(attributes)?,
            NamespaceAnswer::Directory { entries, .. } => {
                for entry in entries {
                    self.show(&mut entry.attributes)?;
                }
            }
            NamespaceAnswer::XattrNames(names) if !self.actor.is_confined_host() => {
                names.retain(|name| !name.starts_with(b"trusted."));
            }
            _ => {}
        }
        Ok(answer)
    }

    pub(crate) fn check_read(&self, read: &NamespaceRead) -> OpResult<()> {
        self.or_granted(self.check_ordinary_read(read), &|| self.grants_read(read))
    }

    fn check_ordinary_read(&self, read: &NamespaceRead) -> OpResult<()> {
        const READ: Permissions = Permissions::READ;
        self.reach(read.subject())?;
        match read {
            NamespaceRead::Lookup { parent, .. } => self.need("search", *parent, Some(|it| it.execute), READ),
            NamespaceRead::ReadEntries { inode, .. } | NamespaceRead::Parent { inode } => {
                self.need("search", *inode, Some(|it| it.execute), READ)
            }
            NamespaceRead::ReadDirectory { inode, .. } => {
                self.need("list with attributes", *inode, Some(|it| it.read && it.execute), READ)
            }
            NamespaceRead::ReadNames { inode, .. } => self.need("list", *inode, Some(|it| it.read), READ),
            NamespaceRead::ReadLink { inode } => self.need("read", *inode, None, READ),
            NamespaceRead::GetXattr { inode, name } => match name.as_slice() {
                name if is_acl(name) || name.starts_with(b"security.") => Ok(()),
                GRANTS_ATTRIBUTE => Ok(()),
                _ if self.actor.is_confined_host() => Ok(()),
                name if name.starts_with(b"trusted.") && name != LIFECYCLE_ATTRIBUTE => {
                    Err(ErrorCode::NoAttribute.into())
                }
                _ => self.need("read attributes of", *inode, Some(|it| it.read), READ),
            },
            NamespaceRead::TestLock { inode, .. } | NamespaceRead::Locks { inode } => self.need_lock(*inode),
            // Everybody who can reach a file may see its attributes; `show` removes the key.
            NamespaceRead::GetAttributes { .. } | NamespaceRead::ListXattr { .. } | NamespaceRead::StatFs { .. } => {
                Ok(())
            }
            NamespaceRead::Access { user, .. } if user.as_ref().is_none_or(|name| *name == self.user.name) => Ok(()),
            NamespaceRead::Access { inode, .. } => {
                self.need("ask about others' access to", *inode, None, Permissions::SHARE)
            }
        }
    }
}
