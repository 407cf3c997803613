//! The steps of a transaction, as operations with their usual checks.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::inline::InlineContent;
use dfs_common::wire::namespace::{NamespaceOp, NamespaceRead, NewMode, RenameMode, WriteCommit, XattrMode};
use dfs_common::wire::transaction::{Action, Content, Step};
use dfs_common::{ErrorCode, InodeId, Place, ValidName};

use super::refusal::Refusal;
use super::{Effect, unheld};
use crate::access::standing::UPLOADS;
use crate::access::{Checker, StoredView};
use crate::audit::is_denial;
use crate::obstacle::{OpError, OpResult};
use crate::route::Route;
use crate::rows::{Body, InodeRow};
use crate::store::{Overlay, Rows, keys};
use crate::transaction::Transaction;
use crate::{conditions, ops};

/// Directories that the paths and the checks of one transaction may pass, in total.
const LEVELS_MAX: usize = 250_000;

type PathTarget = Option<(InodeId, InodeRow)>;

enum Source<'p> {
    /// With its name, if it has one.
    File(InodeId, Box<InodeRow>, Option<Place<'p>>),
    Inline(&'p InlineContent),
}

pub(super) struct Commit<'t, 's, S: Rows + ?Sized> {
    pub(super) tx: Transaction<'t, 's, S>,
    root: InodeId,
    levels: usize,
    /// Directories that modes and lists let the user search, and the levels that each check counts.
    /// New content of a file cannot change that. Every other operation empties the map.
    searchable: BTreeMap<InodeId, usize>,
    /// The present step is in a directory of unfinished uploads.
    is_in_uploads: bool,
    effects: Vec<Effect>,
    /// Unchanged directories whose names mounts must forget.
    stale: BTreeSet<InodeId>,
}

impl<'t, 's, S: Rows + ?Sized> Commit<'t, 's, S> {
    pub(super) const fn new(tx: Transaction<'t, 's, S>, root: InodeId) -> Self {
        Self {
            tx,
            root,
            levels: 0,
            searchable: BTreeMap::new(),
            is_in_uploads: false,
            effects: Vec::new(),
            stale: BTreeSet::new(),
        }
    }

    pub(super) fn finish(self) -> (Vec<Effect>, BTreeSet<InodeId>) {
        (self.effects, self.stale)
    }

    /// Does nothing for a host.
    pub(super) fn check(
        &mut self,
        check: impl FnOnce(&Checker<'_, StoredView<'_, Overlay<'s, S>>>) -> OpResult<()>,
    ) -> OpResult<()> {
        self.levels += 1;
        if let Some(user) = self.tx.context.user {
            let checker = Checker::new(&*self.tx.rows, self.tx.hasher, self.tx.session(), user);
            let verdict = check(&checker);
            self.levels += checker.climbed_levels();
            self.tx.route = checker.route();
            verdict?;
        }
        self.check_levels()
    }

    fn check_levels(&self) -> OpResult<()> {
        Ok((self.levels <= LEVELS_MAX).then_some(()).ok_or(Refusal::TooLarge)?)
    }

    pub(super) fn check_lookup(&mut self, (parent, name): Place<'_>) -> OpResult<()> {
        if let Some(levels) = self.searchable.get(&parent) {
            self.levels += levels;
            self.tx.route = Route::Ordinary;
            return self.check_levels();
        }
        let before = self.levels;
        self.check(|checker| {
            checker.check_read(&NamespaceRead::Lookup {
                parent,
                name: name.clone(),
            })
        })?;
        // A grant may cover only this name.
        if self.tx.route == Route::Ordinary {
            self.searchable.insert(parent, self.levels - before);
        }
        Ok(())
    }

    fn look_up(&mut self, (parent, name): Place<'_>) -> OpResult<Option<InodeId>> {
        self.check_lookup((parent, name))?;
        unheld(self.tx.rows, parent)?;
        self.tx.directory(parent)?;
        Ok(self.tx.find(parent, name)?.map(|found| found.entry.inode))
    }

    fn walk(&mut self, path: &[ValidName]) -> OpResult<InodeId> {
        path.iter().try_fold(self.root, |at, name| {
            Ok(self.look_up((at, name))?.ok_or(ErrorCode::NotFound)?)
        })
    }

    /// The last name of a path, and what is there.
    fn place<'p>(&mut self, path: &'p [ValidName]) -> OpResult<(Place<'p>, PathTarget)> {
        let (name, above) = path.split_last().ok_or(ErrorCode::InvalidArgument)?;
        let place = (self.walk(above)?, name);
        let found = match self.look_up(place)? {
            Some(inode) => unheld(self.tx.rows, inode)?.map(|row| (inode, row)),
            None => None,
        };
        Ok((place, found))
    }

    fn inode(&mut self, path: &[ValidName]) -> OpResult<(InodeId, InodeRow)> {
        let inode = self.walk(path)?;
        Ok((inode, unheld(self.tx.rows, inode)?.ok_or(ErrorCode::NotFound)?))
    }

    fn run(&mut self, op: NamespaceOp) -> OpResult<()> {
        match &op {
            NamespaceOp::Unlink { parent, name } | NamespaceOp::Rmdir { parent, name } if self.is_in_uploads => {
                self.check(|checker| checker.may_discard(*parent, name))?;
            }
            _ => self.check(|checker| checker.check_change(&op))?,
        }
        self.run_checked(op)
    }

    fn run_checked(&mut self, op: NamespaceOp) -> OpResult<()> {
        self.searchable.clear();
        let tx = &mut self.tx;
        let context = conditions::check_caller(&*tx.rows, tx.hasher, tx.context, &op)?;
        let mut own = Transaction::new(tx.rows, tx.counters, tx.hasher, context).by(tx.route);
        // A rename may replace something elsewhere.
        own.skips_trash = tx.skips_trash && !matches!(op, NamespaceOp::Rename { .. });
        let change = ops::apply(&mut own, &op)?;
        self.effects.push((op, change));
        Ok(())
    }

    pub(super) fn take(&mut self, Step { path, action }: &Step) -> OpResult<()> {
        self.is_in_uploads = path
            .first()
            .is_some_and(|name| name.as_bytes().starts_with(UPLOADS.as_bytes()));
        self.tx.skips_trash = self.is_in_uploads && crate::release::has_protocol_37(&*self.tx.rows)?;
        match action {
            Action::Put {
                content,
                length_bytes,
                mode,
            } => self.put(path, content, *length_bytes, *mode),
            Action::Extend { length_bytes } => {
                let (inode, row) = self.inode(path)?;
                let commit = WriteCommit {
                    closes: false,
                    ..written(&row, *length_bytes)?
                };
                self.run(NamespaceOp::CommitWrite { inode, commit })
            }
            Action::SetAttributes(set) => {
                let (inode, row) = self.inode(path)?;
                // A kernel believes the owner that came with the name.
                self.stale.extend(row.above().filter(|_| set.uid.is_some()));
                self.run(NamespaceOp::SetAttributes {
                    inode,
                    set: *set,
                    commit: None,
                })
            }
            Action::SetXattr { name, value } => {
                let (inode, name) = (self.inode(path)?.0, name.clone());
                match value.clone() {
                    Some(value) => self.run(NamespaceOp::SetXattr {
                        inode,
                        name,
                        value,
                        mode: XattrMode::Either,
                    }),
                    None if self.has_xattr(inode, &name)? => self.run(NamespaceOp::RemoveXattr { inode, name }),
                    None => Ok(()),
                }
            }
            Action::RemoveIfThere | Action::Prune { .. } => match self.place(path) {
                Ok((place, Some(found))) => self.tidy(place, &found, action),
                Err(OpError::Answer(error)) if matches!(error.code, ErrorCode::NotFound | ErrorCode::NotDirectory) => {
                    Ok(())
                }
                other => other.map(drop),
            },
            _ => self.change_name(path, action),
        }
    }

    fn has_xattr(&self, inode: InodeId, name: &[u8]) -> OpResult<bool> {
        Ok(self
            .tx
            .rows
            .get(&keys::xattr(inode, &self.tx.hasher.hash(inode, name)))?
            .is_some())
    }

    fn tidy(&mut self, (parent, name): Place<'_>, (inode, row): &(InodeId, InodeRow), action: &Action) -> OpResult<()> {
        let name = name.clone();
        match (action, &row.body) {
            (Action::RemoveIfThere, _) if !row.is_directory() => self.run(NamespaceOp::Unlink { parent, name }),
            (Action::Prune { mark }, Body::Directory { entries: 0, .. })
                if self.has_xattr(*inode, mark)? && row.volume == self.tx.directory(parent)?.volume =>
            {
                match self.run(NamespaceOp::Rmdir { parent, name }) {
                    Err(OpError::Answer(error)) if is_denial(error.code) => Ok(()),
                    other => other,
                }
            }
            _ => Ok(()),
        }
    }

    fn change_name(&mut self, path: &[ValidName], action: &Action) -> OpResult<()> {
        let ((parent, name), found) = self.place(path)?;
        let (name, is_directory) = (name.clone(), found.as_ref().map(|(_, row)| row.is_directory()));
        match action {
            Action::Remove => self.run(NamespaceOp::Unlink { parent, name }),
            Action::Rmdir => self.run(NamespaceOp::Rmdir { parent, name }),
            &Action::Mkdir(mode) => self.run(NamespaceOp::Mkdir { parent, name, mode }),
            Action::MkdirIfMissing { .. } if is_directory == Some(true) => Ok(()),
            Action::MkdirIfMissing { .. } if is_directory.is_some() => Err(ErrorCode::NotDirectory.into()),
            Action::MkdirIfMissing { mode, mark } => {
                self.run(NamespaceOp::Mkdir {
                    parent,
                    name,
                    mode: *mode,
                })?;
                // A grant may allow nothing in a directory that only leads to its path.
                if self.tx.route != Route::Ordinary && mark.starts_with(b"user.") {
                    let inode = self.walk(path)?;
                    return self.run_checked(NamespaceOp::SetXattr {
                        inode,
                        name: mark.clone(),
                        value: Vec::new(),
                        mode: XattrMode::Either,
                    });
                }
                let action = Action::SetXattr {
                    name: mark.clone(),
                    value: Some(Vec::new()),
                };
                self.take(&Step {
                    path: path.to_vec(),
                    action,
                })
            }
            Action::Symlink { target } => self.run(NamespaceOp::Symlink {
                parent,
                name,
                target: target.clone(),
            }),
            Action::Rename { .. } if is_directory == Some(true) => Err(Refusal::MovesDirectory.into()),
            Action::Rename { to } => {
                let ((new_parent, new_name), _) = self.place(to)?;
                self.run(NamespaceOp::Rename {
                    parent,
                    name,
                    new_parent,
                    new_name: new_name.clone(),
                    mode: RenameMode::Replace,
                })
            }
            _ => Err(ErrorCode::InvalidArgument.into()),
        }
    }

    /// A file with the content must be the caller's alone.
    fn source<'p>(&mut self, content: &'p Content) -> OpResult<Source<'p>> {
        let (inode, row, from) = match content {
            Content::Inline(content) => return Ok(Source::Inline(content)),
            &Content::Staged(inode) => {
                let is_own =
                    |row: &InodeRow| row.nlink == 0 && row.data().is_some_and(|data| data.origin == self.tx.session());
                (
                    inode,
                    unheld(self.tx.rows, inode)?
                        .filter(is_own)
                        .ok_or(Refusal::NotStaged(inode))?,
                    None,
                )
            }
            Content::Named(path) => {
                let (from, found) = self.place(path)?;
                let (inode, row) = found.ok_or(ErrorCode::NotFound)?;
                self.check(|checker| checker.may_give_content(from, inode))?;
                (inode, row, Some(from))
            }
        };
        if row.nlink > 1 || row.guard == Some(inode) {
            return Err(Refusal::NotStaged(inode).into());
        }
        Ok(Source::File(inode, Box::new(row), from))
    }

    /// Checks that a path may get new content.
    fn destination<'p>(&mut self, path: &'p [ValidName]) -> OpResult<(Place<'p>, PathTarget)> {
        let (to, old) = self.place(path)?;
        match &old {
            Some((_, old)) if old.is_directory() => return Err(ErrorCode::IsDirectory.into()),
            Some((_, old)) if old.data().is_none() => return Err(Refusal::NotRegular.into()),
            Some((_, old)) if old.nlink > 1 => return Err(Refusal::SeveralNames.into()),
            _ => {}
        }
        self.check(|checker| checker.may_put(to, old.as_ref().map(|(inode, _)| *inode)))?;
        Ok((to, old))
    }

    /// The inodes that the steps change, if all they do is to put inline content and to set its
    /// attributes. Takes no step.
    pub(super) fn predict(&mut self, steps: &[Step]) -> OpResult<Option<BTreeSet<InodeId>>> {
        let (mut changed, mut last_put) = (BTreeSet::new(), None);
        for Step { path, action } in steps {
            match action {
                Action::Put {
                    content: Content::Inline(_),
                    ..
                } => {
                    let ((parent, _), old) = self.destination(path)?;
                    changed.insert(parent);
                    changed.extend(old.map(|(inode, _)| inode));
                    last_put = Some(path);
                }
                Action::SetXattr { .. } | Action::SetAttributes(_) if last_put == Some(path) => {}
                Action::MkdirIfMissing { .. } if self.inode(path)?.1.is_directory() => {}
                _ => return Ok(None),
            }
        }
        Ok(Some(changed))
    }

    fn put(&mut self, path: &[ValidName], content: &Content, length_bytes: u64, mode: NewMode) -> OpResult<()> {
        let source = self.source(content)?;
        let (to, old) = self.destination(path)?;
        let (tx, old) = (&mut self.tx, old.as_ref().map(|(inode, row)| (*inode, row)));
        let (inode, commit, change) = match source {
            Source::File(inode, row, from) => {
                let commit = written(&row, length_bytes)?;
                ops::apply(tx, &NamespaceOp::CommitWrite { inode, commit })?;
                (inode, commit, ops::replace(tx, (inode, from), (to, old), mode)?)
            }
            Source::Inline(content) => {
                let (inode, row) = ops::inline::create(tx, (to.0, old.map(|(_, row)| row)), content, length_bytes)?;
                let commit = written(&row, length_bytes)?;
                (inode, commit, ops::install(tx, (inode, row), (to, old), mode)?)
            }
        };
        if old.is_none() {
            self.effects.push((
                NamespaceOp::Link {
                    inode,
                    parent: to.0,
                    name: to.1.clone(),
                },
                change.clone(),
            ));
        }
        self.effects.push((NamespaceOp::CommitWrite { inode, commit }, change));
        Ok(())
    }
}

fn written(row: &InodeRow, length_bytes: u64) -> OpResult<WriteCommit> {
    let Body::Regular { cut, .. } = row.body else {
        return Err(Refusal::NotRegular.into());
    };
    Ok(WriteCommit {
        extend_to_bytes: Some(length_bytes),
        mtime: None,
        clear_suid: false,
        growing: false,
        cut,
        sparse: false,
        closes: true,
    })
}
