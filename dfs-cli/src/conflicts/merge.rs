//! Runs a program that merges two versions. It gets both as whole files in a private directory,
//! which is removed in any case.

use std::ffi::OsStr;
use std::fs::Permissions;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use anyhow::Context;
use dfs_client::Client;
use dfs_client::conflicts::{Version, Versions};
use dfs_command::{Failure, Outcome};
use dfs_common::ConflictId;
use dfs_common::conflict::ConflictEntry;
use tokio::fs::File;
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

/// Merges one conflict. If anything fails, the conflict stays open.
pub(super) async fn run(
    client: &Client,
    entry: &ConflictEntry,
    command: &str,
    by: &str,
    stop: &CancellationToken,
) -> Outcome<()> {
    let id = entry.conflict.id;
    let versions = client.versions(entry).await.map_err(Failure::plain)?;
    let mut builder = tempfile::Builder::new();
    builder.prefix("dfs-conflict-");
    // The directory holds plaintext, possibly of a file that others may not read.
    builder.permissions(Permissions::from_mode(0o700));
    let directory = builder.tempdir().context("cannot create a temporary directory")?;
    let outcome = async {
        let work = merge(client, &versions, command, directory.path());
        let mut result = tokio::select! {
            () = stop.cancelled() => Err(interrupted(id)),
            merged = work => merged,
        }?;
        let resolved = client.resolve_merged(&versions, &mut result, by).await;
        resolved.map_err(Failure::plain)
    }
    .await;
    let closed = directory.close().context("cannot remove the temporary directory");
    outcome?;
    Ok(closed?)
}

/// Runs the program and opens its result for reading.
async fn merge(client: &Client, versions: &Versions, command: &str, directory: &Path) -> Outcome<File> {
    let files = ["current", "other", "result"].map(|name| directory.join(name));
    let [current, other, result] = &files;
    for (which, path) in [(Version::Current, current), (Version::Other, other)] {
        let named = || format!("copy of a version at {}", path.display());
        let mut copy = File::create_new(path).await.with_context(named)?;
        client
            .copy_version(versions, which, &mut copy)
            .await
            .map_err(Failure::plain)?;
    }
    let id = versions.id();
    let started = program(command, id, versions.path(), &files).status();
    let status = started.await.context("cannot start sh")?;
    let written = if result.is_file() {
        MergeOutput::Result
    } else {
        MergeOutput::Nothing
    };
    if let Some(why) = refusal(id, status, written) {
        return Err(Failure::new(why));
    }
    Ok(File::open(result).await.context("cannot read the program's result")?)
}

/// The program as the shell runs it: with the three files as arguments and in its environment.
fn program(command: &str, id: ConflictId, path: &[u8], files: &[PathBuf; 3]) -> Command {
    let [current, other, result] = files;
    let mut program = Command::new("sh");
    program
        .arg("-c")
        .arg(format!("{command} \"$@\""))
        .arg("sh")
        .args(files)
        .env("DFS_PATH", OsStr::from_bytes(path))
        .env("DFS_CONFLICT", id.to_string())
        .env("DFS_CURRENT", current)
        .env("DFS_OTHER", other)
        .env("DFS_RESULT", result)
        .kill_on_drop(true);
    program
}

pub(super) fn interrupted(id: ConflictId) -> Failure {
    Failure::new(format!("conflict {id}: interrupted; it stays open"))
}

/// What the program left in its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MergeOutput {
    Result,
    Nothing,
}

/// Why the program's result is not accepted, or `None` if it is.
fn refusal(id: ConflictId, status: ExitStatus, written: MergeOutput) -> Option<String> {
    if !status.success() {
        return Some(format!("conflict {id}: the program ended with {status}; it stays open"));
    }
    (written == MergeOutput::Nothing).then(|| {
        format!(
            "conflict {id}: the program ended well but wrote no result (its third argument, $DFS_RESULT); it stays open"
        )
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn only_success_with_a_result_counts() {
        let status = |code: i32| ExitStatus::from_raw(code << 8);
        assert_eq!(refusal(ConflictId(3), status(0), MergeOutput::Result), None);
        let silent = refusal(ConflictId(3), status(0), MergeOutput::Nothing).unwrap();
        assert!(silent.contains("wrote no result"), "{silent}");
        let failed = refusal(ConflictId(3), status(7), MergeOutput::Result).unwrap();
        assert!(failed.contains("exit status: 7"), "{failed}");
        let killed = refusal(ConflictId(3), ExitStatus::from_raw(9), MergeOutput::Result).unwrap();
        assert!(killed.contains("signal: 9"), "{killed}");
    }

    #[tokio::test]
    async fn a_program_has_the_files_as_arguments_and_in_its_environment() {
        let scratch = tempfile::tempdir().unwrap();
        let files = ["it's current", "other", "result"].map(|name| scratch.path().join(name));
        std::fs::write(&files[0], "a ").unwrap();
        std::fs::write(&files[1], "b").unwrap();
        let commands = [
            "merge() { cat \"$1\" \"$2\" > \"$3\"; }; merge",
            "cat \"$DFS_CURRENT\" \"$DFS_OTHER\" > \"$DFS_RESULT\"; test $DFS_CONFLICT,$DFS_PATH = 3,/x && true",
        ];
        for command in commands {
            let status = program(command, ConflictId(3), b"/x", &files).status().await.unwrap();
            assert!(status.success(), "{command}");
            assert_eq!(std::fs::read_to_string(&files[2]).unwrap(), "a b");
            std::fs::remove_file(&files[2]).unwrap();
        }
    }
}
