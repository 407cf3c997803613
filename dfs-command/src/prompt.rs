//! Asks for a passphrase, or for consent to a step that cannot be taken back.

use std::io::{IsTerminal, Read, Write};

use anyhow::Context;
use dfs_common::wire::members::Confidential;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use crate::failure::{Failure, Outcome};
use crate::{files, output};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    Given,
    Ask,
}

impl Consent {
    pub fn obtain(self) -> Outcome<()> {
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

/// Like [`read_passphrase`]. A terminal asks twice.
pub fn read_new_passphrase(prompt: &str) -> Outcome<Confidential> {
    let first = read_passphrase(prompt)?;
    if std::io::stdin().is_terminal() && read_passphrase("Again: ")? != first {
        return Err(Failure::usage("the two passphrases differ"));
    }
    Ok(first)
}

/// Reads one line of standard input. A terminal does not show it.
pub fn read_passphrase(prompt: &str) -> Outcome<Confidential> {
    let line = if std::io::stdin().is_terminal() {
        read_unseen(prompt)?
    } else {
        files::read_line().context("the passphrase cannot be read")?
    };
    line.map(Confidential)
        .ok_or_else(|| Failure::usage("standard input has no passphrase"))
}

/// `None`: the user has typed Ctrl-C or Ctrl-D. Ctrl-C ends the line instead of the process, which
/// would leave the terminal without echo.
fn read_unseen(prompt: &str) -> Outcome<Option<String>> {
    let mut input = std::io::stdin();
    let before = tcgetattr(&input)?;
    let mut quiet = before.clone();
    quiet.local_modes = (quiet.local_modes - LocalModes::ECHO - LocalModes::ISIG) | LocalModes::ECHONL;
    quiet.special_codes[SpecialCodeIndex::VEOL] = before.special_codes[SpecialCodeIndex::VINTR];
    tcsetattr(&input, OptionalActions::Flush, &quiet)?;
    // A terminal returns one line, of at most this length.
    let mut line = [0; 4_096];
    let read = std::io::stderr()
        .write_all(prompt.as_bytes())
        .and_then(|()| input.read(&mut line));
    tcsetattr(&input, OptionalActions::Now, &before)?;
    let text = std::str::from_utf8(&line[..read?]).context("the passphrase is not UTF-8")?;
    Ok(text.strip_suffix('\n').map(str::to_owned))
}
