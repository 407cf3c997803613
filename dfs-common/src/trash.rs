//! The trash: removed files and directories that can still be restored.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::{Error, ErrorCode};
use crate::id::InodeId;
use crate::time::{Timestamp, read_seconds, write_seconds};

/// How long files and directories that are removed from a directory stay in the trash. 0: they are
/// not kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct TrashTime {
    pub seconds: u32,
}

impl TrashTime {
    #[must_use]
    pub const fn is_off(self) -> bool {
        self.seconds == 0
    }
}

impl fmt::Display for TrashTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_off() {
            return f.write_str("off");
        }
        f.write_str(&write_seconds(self.seconds))
    }
}

impl FromStr for TrashTime {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if text.eq_ignore_ascii_case("off") {
            return Ok(Self::default());
        }
        let seconds = read_seconds(text).ok_or_else(|| {
            Error::new(
                ErrorCode::InvalidArgument,
                format!("time in the trash {text:?} is neither off nor a time like 30m, 12h or 7d"),
            )
        })?;
        Ok(Self { seconds })
    }
}

/// Something in the trash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TrashId {
    /// When it is removed for good.
    pub until: Timestamp,
    pub inode: InodeId,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_as_they_are_read() {
        for (text, seconds) in [
            ("off", 0),
            ("45s", 45),
            ("90m", 5_400),
            ("12h", 43_200),
            ("7d", 604_800),
        ] {
            let time = TrashTime { seconds };
            assert_eq!((text.parse(), time.to_string()), (Ok(time), text.to_owned()));
        }
        for (typed, shown) in [("24h", "1d"), ("1w", "7d"), ("7 d", "7d")] {
            assert_eq!(typed.parse::<TrashTime>().unwrap().to_string(), shown);
        }
        for bad in ["", "7", "d", "-1d", "1x", "99999999d"] {
            assert!(bad.parse::<TrashTime>().is_err(), "{bad}");
        }
    }
}
