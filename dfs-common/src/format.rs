//! Upgrades a server's data directory from any earlier format (docs/internals/compatibility.md).
//!
//! The directory gets the next format's number before anything else changes, so the older program
//! refuses it from then on. The steps run in order, and each is durable before it is recorded as
//! done. After a crash, the next start repeats the step that was interrupted, and no earlier one.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::error::{ErrorCode, Reason};

/// One step of an upgrade, which gets the directory's path. It must cope with whatever a crash has
/// left of its own work. So one step writes new files, and a later one removes their sources.
pub type UpgradeStep<'a> = &'a dyn Fn(&Path) -> io::Result<()>;

/// The format that a program writes, and the way to it from every earlier one. The version is the
/// length of that way, so there is no format without an upgrade.
#[derive(Clone, Copy, derive_more::Debug)]
#[debug("Format({})", self.version())]
pub struct Format<'a> {
    /// The first format that is opened in place. It never rises.
    pub oldest: u32,
    /// For each later format, the steps that lead to it from the one before. A released list never
    /// changes, because a directory may have recorded how many of its steps are done.
    pub upgrades: &'a [&'a [UpgradeStep<'a>]],
}

/// What a directory records about its format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormatMark {
    pub format: u32,
    /// Present while the upgrade to `format` is unfinished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_steps_done: Option<usize>,
}

/// A locked data directory.
pub trait Upgradable {
    fn path(&self) -> &Path;
    /// Makes everything in the directory durable.
    fn sync(&self) -> io::Result<()>;
    /// Replaces the mark, atomically and durably.
    fn record(&self, mark: FormatMark) -> io::Result<()>;
}

/// Why a directory does not have the program's format. The text follows the directory's name.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    #[error("has format {found}, this program knows up to {known}: use a newer dfs")]
    Newer { found: u32, known: u32 },
    #[error(
        "has format {found}, and this program cannot read formats before {oldest}: start a new cluster, and copy the \
         files into it with: dfs import --old-program OLD_DFS CLUSTER_DIRECTORY MOUNT"
    )]
    Older { found: u32, oldest: u32 },
    #[error("is partly upgraded to format {0}: start the dfs that began the upgrade, so that it finishes")]
    Unfinished(u32),
    #[error("cannot be upgraded to format {to}: {source}; fix that, and the next start continues the upgrade")]
    Upgrade { to: u32, source: io::Error },
}

impl Reason for FormatError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Newer { .. } | Self::Older { .. } | Self::Unfinished(_) => ErrorCode::Incompatible,
            Self::Upgrade { source, .. } if source.kind() == io::ErrorKind::StorageFull => ErrorCode::NoSpace,
            Self::Upgrade { .. } => ErrorCode::Internal,
        }
    }
}

impl<'a> Format<'a> {
    pub const fn version(&self) -> u32 {
        self.oldest + self.upgrades.len() as u32
    }

    /// The mark of a directory that is completely in this format.
    pub const fn mark(&self) -> FormatMark {
        FormatMark {
            format: self.version(),
            upgrade_steps_done: None,
        }
    }

    /// Checks that a directory with the mark `found` has this format, or can be upgraded to it.
    pub fn accepts(&self, found: FormatMark) -> Result<(), FormatError> {
        let (done, found) = (found.upgrade_steps_done, found.format);
        let (oldest, known) = (self.oldest, self.version());
        if found > known {
            return Err(FormatError::Newer { found, known });
        }
        if found < oldest {
            return Err(FormatError::Older { found, oldest });
        }
        let is_known = |(mark, _): (FormatMark, _)| (mark.format, mark.upgrade_steps_done) == (found, done);
        if done.is_some() && !self.steps().any(is_known) {
            return Err(FormatError::Unfinished(found));
        }
        Ok(())
    }

    /// This format without its last `waiting` upgrades. A directory stays in that one until the
    /// cluster's upgrade is finalized, so that the release before can still open it.
    #[must_use]
    pub const fn before_finalizing(self, waiting: usize) -> Self {
        Self {
            oldest: self.oldest,
            upgrades: self.upgrades.split_at(self.upgrades.len() - waiting).0,
        }
    }

    /// The mark with which a running server gives a directory of format `from` this one. Steps that
    /// rewrite files run at its next start.
    pub fn finalized(&self, from: u32) -> FormatMark {
        let first_step = self.steps().find(|(mark, _)| mark.format > from);
        first_step.map_or(self.mark(), |(mark, _)| mark)
    }

    /// Every step in order, with the mark that a directory has while the step runs.
    fn steps(&self) -> impl Iterator<Item = (FormatMark, UpgradeStep<'a>)> {
        (self.oldest + 1..).zip(self.upgrades).flat_map(|(format, steps)| {
            steps.iter().enumerate().map(move |(done, &step)| {
                let upgrade_steps_done = Some(done);
                let mark = FormatMark {
                    format,
                    upgrade_steps_done,
                };
                (mark, step)
            })
        })
    }

    /// Makes sure that a directory with the mark `found` has this format. A directory that is
    /// refused stays unchanged.
    pub fn ensure(&self, found: FormatMark, directory: &impl Upgradable) -> Result<(), FormatError> {
        self.accepts(found)?;
        if found == self.mark() {
            return Ok(());
        }
        let position = |mark: FormatMark| (mark.format, mark.upgrade_steps_done.unwrap_or(usize::MAX));
        let upgrade = || {
            for (mark, step) in self.steps().filter(|(mark, _)| position(*mark) >= position(found)) {
                // Also before the first step: a killed server may have left unsynced data.
                directory.sync()?;
                directory.record(mark)?;
                step(directory.path())?;
            }
            directory.sync()?;
            directory.record(self.mark())
        };
        let to = self.version();
        upgrade().map_err(|source| FormatError::Upgrade { to, source })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const OLD: Format<'_> = Format {
        oldest: 7,
        upgrades: &[],
    };

    /// A directory with two files, each a number, on a machine that loses power.
    struct Model {
        mark: Cell<FormatMark>,
        live: Cell<[u32; 2]>,
        durable: Cell<[u32; 2]>,
        calls_left: Cell<u32>,
    }

    impl Model {
        fn new() -> Self {
            Self {
                mark: OLD.mark().into(),
                live: [21, 0].into(),
                durable: [21, 0].into(),
                calls_left: 0.into(),
            }
        }

        fn call(&self, effect: impl FnOnce()) -> io::Result<()> {
            self.calls_left
                .set(self.calls_left.get().checked_sub(1).ok_or(io::ErrorKind::Other)?);
            effect();
            Ok(())
        }

        /// Starts the made-up program of a version. Format 8 stores twice the number in the second
        /// file, 9 needs no step, and 10 stores one more than that in the first file. Power fails
        /// after `calls`; the bits of `kept` say which unsynced files survive.
        fn start(&self, version: usize, calls: u32, kept: u32) -> Result<(), FormatError> {
            let double = |_: &Path| self.call(|| self.live.update(|[old, _]| [old, old * 2]));
            let remove_first = |_: &Path| self.call(|| self.live.update(|[_, new]| [0, new]));
            let add_one = |_: &Path| self.call(|| self.live.update(|[_, old]| [old + 1, old]));
            let remove_second = |_: &Path| self.call(|| self.live.update(|[new, _]| [new, 0]));
            let upgrades: [&[UpgradeStep<'_>]; 3] = [&[&double, &remove_first], &[], &[&add_one, &remove_second]];
            let next = Format {
                upgrades: &upgrades[..version - 7],
                ..OLD
            };
            self.calls_left.set(calls);
            let outcome = next.ensure(self.mark.get(), self);
            let left = [0, 1].map(|file| {
                if kept >> file & 1 == 1 {
                    &self.live
                } else {
                    &self.durable
                }
                .get()[file]
            });
            self.live.set(left);
            self.durable.set(left);
            outcome
        }
    }

    impl Upgradable for Model {
        fn path(&self) -> &Path {
            Path::new("")
        }

        fn sync(&self) -> io::Result<()> {
            self.call(|| self.durable.set(self.live.get()))
        }

        fn record(&self, mark: FormatMark) -> io::Result<()> {
            self.call(|| self.mark.set(mark))
        }
    }

    /// Two programs lose their power at any points, and a later one finishes their work.
    #[test]
    fn upgrades_add_up_and_survive_two_power_cuts_at_any_points() {
        let content = |version| [[21, 0], [0, 42], [0, 42], [43, 0]][version - 7];
        let cuts = || {
            (8..=10).flat_map(|version| (0..16).flat_map(move |calls| (0..4).map(move |kept| (version, calls, kept))))
        };
        for both in cuts().flat_map(|first| cuts().map(move |second| [first, second])) {
            let model = Model::new();
            for (version, calls, kept) in both {
                if model.start(version, calls, kept).is_ok() {
                    assert_eq!(model.live.get(), content(version), "{both:?}");
                }
                if OLD.ensure(model.mark.get(), &model).is_ok() {
                    assert_eq!(model.live.get(), content(7), "{both:?}");
                }
            }
            model.start(10, u32::MAX, 0).unwrap();
            assert_eq!(model.live.get(), content(10), "{both:?}");
            model.start(10, 0, 0).unwrap();
        }
    }

    #[test]
    fn what_no_upgrade_leads_from_is_refused_untouched() {
        for (format, upgrade_steps_done, expected) in [
            (9, None, "use a newer dfs"),
            (6, None, "formats before 7"),
            (6, None, "dfs import --old-program"),
            (7, Some(1), "partly upgraded to format 7"),
            (8, Some(2), "partly upgraded to format 8"),
        ] {
            let model = Model::new();
            model.mark.set(FormatMark {
                format,
                upgrade_steps_done,
            });
            let error = model.start(8, 100, 0).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains('\n'), "{error}");
            assert_eq!(model.calls_left.get(), 100);
        }
    }
}
