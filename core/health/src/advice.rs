//! What to do about each error that a program can get, for `dfs why`.

use std::fmt::Write;

use dfs_common::ErrorCode;

/// The next step after this error.
#[must_use]
pub const fn advice(code: ErrorCode) -> &'static str {
    use ErrorCode as E;
    match code {
        E::NoSpace => "remove files, empty the trash or add a node; `dfs status` shows which disk is full",
        E::QuotaExceeded => {
            "remove files, empty the trash (`dfs trash list PATH`), or raise the limit: `dfs volume show PATH`, `dfs quota list PATH`"
        }
        E::NameTooLong => "use a name of at most 255 bytes",
        E::AccessDenied | E::NotPermitted | E::NoCapability => "`dfs acl explain PATH --as USER` names the rule",
        E::Unauthorized => {
            "get a new token, or run `dfs login`; `dfs cert status` and `dfs user list` show what has ended"
        }
        E::SessionExpired => "open the file again; `dfs audit search --since 1h` shows who has ended the session",
        E::HoldLost => "check what the program changed just before; this mount was cut off or paused for over a second",
        E::LeaseLost => "the node has lost contact with the metadata group; `dfs health detail` shows why",
        E::TooFewReplicas => "start the nodes that `dfs health detail` names; writes wait for enough replicas",
        E::StaleEpoch | E::NotInChain | E::OutOfOrder | E::Behind | E::NeedsResync | E::Poisoned => {
            "the chain was changing; try again when `dfs chain watch --until-healthy` has ended"
        }
        E::NotLeader | E::Unreachable | E::Timeout => {
            "`dfs health detail` names the servers that do not answer; if it names none, check this machine's network"
        }
        E::Overloaded => "try again; `dfs top` shows who causes the load",
        E::UnsyncedLost => {
            "write the data again; to keep it in such a failure, use fsync or `dfs policy set --write all`"
        }
        E::Corrupt => {
            "`dfs verify PATH` and `dfs scrub errors` show the damage; if no replica is sound, restore the file"
        }
        E::NoKey | E::KeyMisbound => {
            "`dfs keys status` shows the key servers; `dfs audit search --path PATH` a shredding"
        }
        E::LockConflict | E::Deadlock | E::NoLocks | E::LocksUnknown => "`dfs lock list PATH` shows who has the locks",
        E::OtherVolume => "copy the file instead, as mv does",
        E::ReadOnly => "copy the file out of the snapshot; a standby becomes writable with `dfs backup promote`",
        E::TextBusy => "end the program that runs from the file, on any mount; or replace the file by a rename",
        E::StaleInode => "another mount has removed it; look up the path again",
        E::ConditionFailed | E::StaleCut => "another mount kept changing the file; try again",
        E::Incompatible | E::BadMessage => {
            "upgrade the older program; `dfs upgrade status` shows what each process runs"
        }
        E::Internal => "this is a bug; please report it with the file that `dfs debug bundle` writes",
        E::NotFound
        | E::Exists
        | E::NotDirectory
        | E::IsDirectory
        | E::NotEmpty
        | E::InvalidArgument
        | E::TooManyLinks
        | E::FileTooBig
        | E::NoAttribute
        | E::RangeTooSmall
        | E::Busy
        | E::NotSupported
        | E::ArgumentTooBig
        | E::Interrupted
        | E::BadHandle
        | E::Overflow
        | E::TooDeep
        | E::Cancelled => {
            "nothing is wrong with the cluster; docs/concepts/semantics.md lists what programs may ask for"
        }
    }
}

/// The last part of docs/reference/health.md.
pub(crate) fn document() -> String {
    let mut text =
        "\n# Errors of programs\n\n`dfs why` prints the cause of an error, and this next step.\n\n".to_owned();
    text.push_str("| code (errno) | next step |\n|---|---|\n");
    let mut rows: Vec<(&str, Vec<String>)> = Vec::new();
    for &code in ErrorCode::EVERY {
        let name = format!("{code:?} ({})", code.errno());
        match rows.iter_mut().find(|(next, _)| *next == advice(code)) {
            Some((_, codes)) => codes.push(name),
            None => rows.push((advice(code), vec![name])),
        }
    }
    for (next, codes) in rows {
        let _ = writeln!(text, "| {} | {next} |", codes.join(", "));
    }
    text
}
