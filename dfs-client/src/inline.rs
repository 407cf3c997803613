//! Seals small contents for a commit, which then needs no staged file and no storage node, and
//! reads them without an open.

use dfs_common::inline::{INLINE_MAX_BYTES, InlineContent, SealedBlock};
use dfs_common::wire::inline::{FoundFile, InlineAnswer, InlineRequest};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer};
use dfs_common::wire::visit::VisitRequest;
use dfs_common::{BlockIndex, ChunkIndex, Error, ErrorCode, InodeId, Level, Result, RetryClass, ValidName};
use dfs_net::BoxFuture;

use crate::client::Client;
use crate::data::inline::open_inline;
use crate::leader::mismatch;
use crate::mount::inline_limits::{InlineLimit, Region};

#[doc(hidden)]
/// A file, and the value of an extended attribute.
type FileAndValue = (FoundFile, Option<Vec<u8>>);

impl Client {
    /// The limit of the directory's volume.
    pub(crate) async fn inline_limit(&self, directory: InodeId) -> Result<InlineLimit> {
        let (mount, session) = (self.mount(), &self.mount().session);
        let volume = session.keys.claim(session.id(), directory).volume;
        if let Some(known) = mount.inline_limits.get(Region::Volume(volume)) {
            return Ok(known);
        }
        let limit = match session.ask_inline(InlineRequest::Limit(volume), mount.deadline()).await {
            Ok(InlineAnswer::Limit(bytes)) => InlineLimit::Bytes(bytes),
            Ok(_) => return Err(mismatch()),
            Err(error) if error.code == ErrorCode::BadMessage => InlineLimit::Unsupported,
            // The ordinary requests wait for the next session.
            Err(error) if error.code == ErrorCode::SessionExpired => return Ok(InlineLimit::Unsupported),
            Err(error) => return Err(error),
        };
        mount.inline_limits.put(Region::Volume(volume), limit);
        Ok(limit)
    }

    /// The content of a file in this directory, or in a new one below. `None`: it has to be staged.
    pub fn seal_inline<'a>(
        &'a self,
        directory: InodeId,
        content: &'a [u8],
    ) -> BoxFuture<'a, Result<Option<InlineContent>>> {
        Box::pin(async move {
            let mount = self.mount();
            let fits = |limit: u32| (1..=limit as usize).contains(&content.len());
            if !fits(INLINE_MAX_BYTES)
                || mount.bounds.write_level == Some(Level::All)
                || mount.inline_limits.get(Region::Directory(directory)).is_some()
                || !matches!(self.inline_limit(directory).await?, InlineLimit::Bytes(limit) if fits(limit))
            {
                return Ok(None);
            }
            let prepared = mount.session.prepare_keys(directory, mount.deadline()).await;
            let (keys, session) = (&mount.session.keys, mount.session.id());
            let key = match prepared.and_then(|()| keys.for_unnumbered(session, directory)) {
                // Staging finds the right volume and version, or the reason.
                Err(error) if error.retry_class() == RetryClass::Fatal => return Ok(None),
                key => key?,
            };
            let (data, mut sealed) = (key.data.id(session, InodeId(0)), Vec::new());
            let Some(cipher) = keys.cipher_of_new(&key, data) else {
                return Ok(None);
            };
            cipher.seal(ChunkIndex(0), BlockIndex(0), content, &mount.nonces, &mut sealed)?;
            Ok(Some(InlineContent {
                volume: key.volume,
                data,
                key: key.wrapped,
                block: SealedBlock(sealed),
            }))
        })
    }

    /// Asks the leader for a name, and in the same request for its file's block and the value of
    /// one extended attribute. Either may be left out. `None`: use [`Client::lookup`].
    pub async fn lookup_inline(
        &self,
        parent: InodeId,
        name: &ValidName,
        xattr: &[u8],
    ) -> Result<Option<(FoundFile, Option<Vec<u8>>)>> {
        let mount = self.mount();
        if mount.inline_limits.get(Region::Cluster).is_some() {
            return Ok(None);
        }
        let answers = if let Some(token) = self.visitor {
            let (name, xattr) = (name.clone(), xattr.to_vec());
            let lookup = VisitRequest::Lookup {
                parent,
                above: Vec::new(),
                name,
                xattr,
                opens: false,
            };
            mount.session.visit(token, lookup, mount.deadline()).await
        } else {
            mount.session.lookup_inline(parent, name, xattr, mount.deadline()).await
        };
        match answers.and_then(|answers| self.found_inline(answers.into_iter())) {
            Err(error) if error.code == ErrorCode::BadMessage => {
                mount.inline_limits.put(Region::Cluster, InlineLimit::Unsupported);
                Ok(None)
            }
            Err(error) if error.code == ErrorCode::SessionExpired => Ok(None),
            found => found.map(Some),
        }
    }

    /// The same for a visitor and a path of at least two names, also in one request. Returns what
    /// the first name leads to, and the outcome for the last. `None`: this is no visitor.
    /// A file that the visitor may read needs no [`Self::check_open`] afterwards.
    #[doc(hidden)]
    pub async fn lookup_path_inline(
        &self,
        parent: InodeId,
        path: &[ValidName],
        xattr: &[u8],
    ) -> Result<Option<(Attributes, Result<FileAndValue>)>> {
        let (Some(token), [above @ .., name]) = (self.visitor, path) else {
            return Ok(None);
        };
        let (mount, directories) = (self.mount(), above.len());
        let lookup = VisitRequest::Lookup {
            parent,
            above: above.to_vec(),
            name: name.clone(),
            xattr: xattr.to_vec(),
            opens: true,
        };
        let mut answers = mount.session.visit(token, lookup, mount.deadline()).await?.into_iter();
        let Some(NamespaceAnswer::Attributes(first)) = answers.next().transpose()? else {
            return Err(mismatch());
        };
        let passed = answers
            .by_ref()
            .take(directories.saturating_sub(1))
            .try_for_each(|it| it.map(drop));
        Ok(Some((first, passed.and_then(|()| self.found_inline(answers)))))
    }

    fn found_inline(&self, mut answers: impl Iterator<Item = Result<NamespaceAnswer>>) -> Result<FileAndValue> {
        let Some(NamespaceAnswer::Attributes(attributes)) = answers.next().transpose()? else {
            return Err(mismatch());
        };
        let mut next_value = || match answers.next() {
            Some(Ok(NamespaceAnswer::Xattr(bytes))) => Some(bytes),
            _ => None,
        };
        let (value, block) = (next_value(), next_value().map(SealedBlock));
        let attributes = self.mount().view(attributes);
        Ok((FoundFile { attributes, block }, value))
    }

    /// The content of a file whose attributes are current. `None`: an open has to read it, or to
    /// say why it cannot. The caller reports the open.
    pub async fn unseal_inline(&self, attributes: &Attributes, block: &SealedBlock) -> Result<Option<Vec<u8>>> {
        let (mount, may_read) = (self.mount(), attributes.rights.is_none_or(|may| may.read));
        let Some(file) = attributes
            .file
            .as_ref()
            .filter(|it| may_read && it.placement.is_in_metadata())
        else {
            return Ok(None);
        };
        let cipher = match mount.session.cipher(attributes, file, mount.deadline()).await {
            Err(error) if error.retry_class() == RetryClass::Fatal => return Ok(None),
            cipher => cipher?,
        };
        let content = open_inline(&cipher, block).ok();
        Ok(content.filter(|it| it.len() as u64 == attributes.length_bytes))
    }

    /// Takes the error of a commit with inline content for these directories. `true`: nothing has
    /// changed, and the same commit may succeed with staged files.
    pub fn note_inline_refusal(&self, directories: &[InodeId], error: &Error) -> bool {
        if error.code == ErrorCode::NotSupported {
            for &directory in directories {
                self.mount()
                    .inline_limits
                    .put(Region::Directory(directory), InlineLimit::Bytes(0));
            }
        }
        // Staging waits for the inodes of removed files.
        matches!(
            error.code,
            ErrorCode::QuotaExceeded | ErrorCode::NotSupported | ErrorCode::KeyMisbound | ErrorCode::NoKey
        )
    }
}
