//! Policies as bytes and as text. Without a class, both are those of earlier releases.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{ConflictPolicy, Policy};
use crate::class::ClassName;
use crate::level::Level;
use crate::trash::TrashTime;

/// The variants of [`ConflictPolicy`], and one that also carries a class.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Conflict<T> {
    LastWriteWins,
    KeepBoth,
    Application,
    Classed(T),
}

impl<T> Conflict<T> {
    const fn of(policy: ConflictPolicy) -> Self {
        match policy {
            ConflictPolicy::LastWriteWins => Self::LastWriteWins,
            ConflictPolicy::KeepBoth => Self::KeepBoth,
            ConflictPolicy::Application => Self::Application,
        }
    }

    fn plain(self) -> Result<ConflictPolicy, T> {
        match self {
            Self::LastWriteWins => Ok(ConflictPolicy::LastWriteWins),
            Self::KeepBoth => Ok(ConflictPolicy::KeepBoth),
            Self::Application => Ok(ConflictPolicy::Application),
            Self::Classed(both) => Err(both),
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename = "Policy")]
struct StoredPolicy {
    read: Level,
    write: Level,
    conflict: Conflict<(ConflictPolicy, ClassName)>,
    trash: TrashTime,
}

impl From<Policy> for StoredPolicy {
    fn from(it: Policy) -> Self {
        let classed = it.class.map(|class| Conflict::Classed((it.conflict, class)));
        Self {
            read: it.read,
            write: it.write,
            conflict: classed.unwrap_or(Conflict::of(it.conflict)),
            trash: it.trash,
        }
    }
}

impl From<StoredPolicy> for Policy {
    fn from(it: StoredPolicy) -> Self {
        let (conflict, class) = match it.conflict.plain() {
            Ok(conflict) => (conflict, None),
            Err((conflict, class)) => (conflict, Some(class)),
        };
        Self {
            read: it.read,
            write: it.write,
            conflict,
            trash: it.trash,
            class,
        }
    }
}

impl fmt::Debug for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Policy");
        fields
            .field("read", &self.read)
            .field("write", &self.write)
            .field("conflict", &self.conflict)
            .field("trash", &self.trash);
        if let Some(class) = &self.class {
            fields.field("class", class);
        }
        fields.finish()
    }
}

impl Serialize for Policy {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        StoredPolicy::from(*self).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Policy {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        StoredPolicy::deserialize(from).map(Self::from)
    }
}
