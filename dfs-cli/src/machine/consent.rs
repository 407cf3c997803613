//! Asks before a step that cannot be taken back.

use crate::failure::{Failure, Outcome};
use crate::{files, output};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consent {
    Given,
    Ask,
}

impl Consent {
    pub(super) fn obtain(self) -> Outcome<()> {
        if self == Self::Given {
            return Ok(());
        }
        output::complain("type yes to go on");
        match files::read_line()?.unwrap_or_default().trim().to_lowercase().as_str() {
            "yes" | "y" => Ok(()),
            _ => Err(Failure::usage(
                "nothing is changed; to go on without this question, add --yes",
            )),
        }
    }
}
