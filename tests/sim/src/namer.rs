//! The state of a mount that changes names, and what it does next.

use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::namespace::{Caller, NamespaceOp};
use dfs_common::{InodeId, SequenceNumber, SessionId, ValidName};
use dfs_namespace::command::CommandKind;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Doing {
    OpenSession,
    /// A name that nobody else uses.
    Create(String),
    /// A name that all mounts want. The answer tells whether this mount got it.
    Want(String),
    Unlink(String),
}

#[derive(Debug)]
pub(crate) struct Namer {
    number: usize,
    pub(crate) wanted: u64,
    pub(crate) attempt: u64,
    pub(crate) session: Option<SessionId>,
    sequence: u64,
    pub(crate) doing: Option<Doing>,
    /// Names that must exist at the end.
    pub(crate) has: Vec<String>,
    made: u64,
}

impl Namer {
    pub(crate) const fn new(number: usize) -> Self {
        Self {
            number,
            wanted: 0,
            attempt: 0,
            session: None,
            sequence: 0,
            doing: None,
            has: Vec::new(),
            made: 0,
        }
    }

    pub(crate) const fn is_idle(&self) -> bool {
        self.doing.is_none() && self.wanted == 0
    }

    /// Chooses the next operation. `None` if nothing is left to do.
    pub(crate) fn choose(&mut self, draw: u64) -> Option<Doing> {
        if self.session.is_none() {
            return Some(Doing::OpenSession);
        }
        self.wanted = self.wanted.checked_sub(1)?;
        self.sequence += 1;
        Some(match draw {
            0..=2 if !self.has.is_empty() => {
                let place = (self.sequence % self.has.len() as u64) as usize;
                Doing::Unlink(self.has.remove(place))
            }
            3..=4 => Doing::Want(format!("all-{}", self.sequence / 2)),
            _ => {
                self.made += 1;
                Doing::Create(format!("mine-{}-{}", self.number, self.made))
            }
        })
    }

    /// The command for the operation in progress.
    pub(crate) fn command(&self) -> Option<CommandKind> {
        let parent = InodeId::ROOT;
        let op = match self.doing.as_ref()? {
            Doing::OpenSession => {
                return Some(CommandKind::OpenSession {
                    label: format!("mount-{}", self.number),
                });
            }
            Doing::Unlink(text) => NamespaceOp::Unlink {
                parent,
                name: name(text),
            },
            Doing::Create(text) | Doing::Want(text) => NamespaceOp::Symlink {
                parent,
                name: name(text),
                target: vec![b'x'],
            },
        };
        Some(CommandKind::Change(ChangeRequest {
            session: self.session.unwrap_or_default(),
            sequence: SequenceNumber(self.sequence),
            answered_below: SequenceNumber(self.sequence),
            caller: Caller { uid: 0, gid: 0 },
            op,
            hold: None,
            shown: None,
        }))
    }
}

pub(crate) fn name(text: &str) -> ValidName {
    match ValidName::new(text.as_bytes()) {
        Ok(name) => name,
        Err(error) => panic!("{text}: {error}"),
    }
}
