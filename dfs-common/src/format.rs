//! Upgrades a server's data directory from the previous format (decision 44).
//!
//! The directory gets the new format's number before anything else changes, so the older program
//! refuses it from then on. The steps run in order, and each is durable before it is recorded as
//! done. After a crash, the next start repeats the step that was interrupted, and no earlier one.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::error::{ErrorCode, Reason};

/// One step of an upgrade, which gets the directory's path. It must cope with whatever a crash has
/// left of its own work. So one step writes new files, and a later one removes their sources.
pub type UpgradeStep<'a> = &'a dyn Fn(&Path) -> io::Result<()>;

/// The format that a program writes.
#[derive(Clone, Copy)]
pub struct Format<'a> {
    pub version: u32,
    /// The steps that lead here from the previous version. `None`: that version is refused.
    pub upgrade: Option<&'a [UpgradeStep<'a>]>,
}

impl std::fmt::Debug for Format<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Format({})", self.version)
    }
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
        "has format {found}, and this program cannot read formats before {oldest}: use an older dfs, or give an empty \
         directory"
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

impl Format<'_> {
    /// The mark of a directory that is completely in this format.
    pub const fn mark(&self) -> FormatMark {
        FormatMark {
            format: self.version,
            upgrade_steps_done: None,
        }
    }

    /// Makes sure that a directory with the mark `found` has this format. A directory that is
    /// refused stays unchanged.
    pub fn ensure(&self, found: FormatMark, directory: &impl Upgradable) -> Result<(), FormatError> {
        let (done, found, known) = (found.upgrade_steps_done, found.format, self.version);
        let (steps, done) = match (known.checked_sub(found), done, self.upgrade) {
            (None, ..) => return Err(FormatError::Newer { found, known }),
            (Some(0), None, _) => return Ok(()),
            (Some(0), Some(done), Some(steps)) if done < steps.len() => (steps, done),
            (Some(1), None, Some(steps)) => (steps, 0),
            (_, Some(_), _) => return Err(FormatError::Unfinished(found)),
            (_, None, upgrade) => {
                let oldest = known - u32::from(upgrade.is_some());
                return Err(FormatError::Older { found, oldest });
            }
        };
        let upgrade = || {
            for (number, step) in steps.iter().enumerate().skip(done) {
                // Also before the first step: a killed server may have left unsynced data.
                directory.sync()?;
                directory.record(FormatMark {
                    format: known,
                    upgrade_steps_done: Some(number),
                })?;
                step(directory.path())?;
            }
            directory.sync()?;
            directory.record(self.mark())
        };
        upgrade().map_err(|source| FormatError::Upgrade { to: known, source })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const OLD: Format<'_> = Format {
        version: 7,
        upgrade: None,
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

        /// Starts a made-up next version, which stores twice the number in the second file. Power
        /// fails after `calls`; the bits of `kept` say which unsynced files survive.
        fn start(&self, calls: u32, kept: u32) -> Result<(), FormatError> {
            let convert = |_: &Path| self.call(|| self.live.update(|[old, _]| [old, old * 2]));
            let remove = |_: &Path| self.call(|| self.live.update(|[_, new]| [0, new]));
            let next = Format {
                version: 8,
                upgrade: Some(&[&convert, &remove]),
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

    #[test]
    fn an_upgrade_survives_two_power_cuts_at_any_points() {
        let cuts = || (0..10).flat_map(|calls| (0..4).map(move |kept| (calls, kept)));
        for both in cuts().flat_map(|first| cuts().map(move |second| [first, second])) {
            let model = Model::new();
            for (calls, kept) in both {
                if model.start(calls, kept).is_ok() {
                    assert_eq!(model.live.get(), [0, 42], "{both:?}");
                }
                if OLD.ensure(model.mark.get(), &model).is_ok() {
                    assert_eq!(model.live.get(), [21, 0], "{both:?}");
                }
            }
            model.start(u32::MAX, 0).unwrap();
            assert_eq!(model.live.get(), [0, 42], "{both:?}");
            model.start(0, 0).unwrap();
        }
    }

    #[test]
    fn what_no_upgrade_leads_from_is_refused_untouched() {
        for (format, upgrade_steps_done, expected) in [
            (9, None, "use a newer dfs"),
            (6, None, "formats before 7"),
            (7, Some(1), "partly upgraded to format 7"),
            (8, Some(2), "partly upgraded to format 8"),
        ] {
            let model = Model::new();
            model.mark.set(FormatMark {
                format,
                upgrade_steps_done,
            });
            let error = model.start(100, 0).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains('\n'), "{error}");
            assert_eq!(model.calls_left.get(), 100);
        }
    }
}
