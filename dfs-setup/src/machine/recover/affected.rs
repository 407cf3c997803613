//! Reads every file after a recovery, and lists those that are damaged or may be old.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use dfs_client::{AdminClient, Keys};
use dfs_command::{Failure, Outcome, output};
use dfs_common::config::ClusterConfig;
use dfs_common::erasure::{DATA_SHARDS, SHARDS};
use dfs_common::inline::Placement;
use dfs_common::units::blocks_for;
use dfs_common::wire::namespace::{Attributes, ENTRIES_MAX, FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, RetryClass};
use dfs_crypto::Keyring;
use futures_util::future::join_all;

use super::record::Record;

/// A mount reports a write, and a chain passes it on, well within this time.
const RECENT_NS: i64 = 60 * 1_000_000_000;

const PAGE_ENTRIES: u32 = (ENTRIES_MAX / TOGETHER) as u32;
/// Directories that are listed at a time, and files that are read.
const TOGETHER: usize = 16;
/// Of each kind. The file has all.
const SHOWN: u64 = 10;

#[derive(Clone, Copy, Debug)]
enum Harm {
    Damaged,
    /// A node that has it does not answer, or no copy is left.
    Unreadable,
    MayBeOld,
    /// Data that a lost change has removed or moved looks like a hole.
    HasHoles,
}

pub(crate) struct Counts {
    pub(crate) damaged: u64,
    pub(crate) unreadable: u64,
}

const WORDS: [&str; 4] = ["damaged", "unreadable", "may be old", "has holes"];

async fn can_be_decoded(client: &AdminClient, file: &Attributes) -> dfs_common::Result<bool> {
    let Some(layer) = file.file.as_ref().and_then(|it| it.layers.cold()) else {
        return Ok(true);
    };
    let routing = client.status().await?.routing;
    let chunks = layer.length_bytes.div_ceil(layer.layout.chunk_size_bytes.into()) as usize;
    let chains = routing
        .tables
        .get(&layer.layout.table)
        .into_iter()
        .flat_map(|it| layer.layout.chains(it));
    let mut sets = chains
        .step_by(SHARDS)
        .take(chunks)
        .filter_map(dfs_common::ChainId::shard);
    Ok(sets.all(|(set, _)| set.serving(&routing) >= DATA_SHARDS))
}

async fn harm(
    client: &AdminClient,
    keys: &Keys,
    record: &Record,
    file: &Attributes,
) -> dfs_common::Result<Option<Harm>> {
    // Only a question about the file itself finds the length that its writer has not reported.
    let fresh = match file.change {
        0 => client
            .read_all(&[NamespaceRead::GetAttributes { inode: file.inode }])
            .await?
            .pop(),
        _ => None,
    };
    let file = match fresh {
        Some(Ok(NamespaceAnswer::Attributes(ref found))) => found,
        Some(Err(error)) if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => return Ok(None),
        Some(_) => return Ok(Some(Harm::Unreadable)),
        None => file,
    };
    let mut places = client.locate(file).await?;
    let data = file.file.as_ref();
    let is_coded = data.is_some_and(|it| it.layers.cold().is_some());
    if data.is_some_and(|it| it.placement == Placement::Cold) {
        places.clear();
    }
    if places.iter().any(|it| it.chain.head().is_none()) {
        return Ok(Some(Harm::Unreadable));
    }
    match client.verify_file(file, keys).await {
        // Shards have no holes, and need not all be there.
        Ok(report) if report.is_sound() && is_coded => {
            if !report.missing.is_empty() && !can_be_decoded(client, file).await? {
                return Ok(Some(Harm::Unreadable));
            }
        }
        Ok(report) if report.is_sound() => {
            let chunk_bytes = file.file.as_ref().map_or(0, |it| u64::from(it.layout.chunk_size_bytes));
            let expected = places.iter().map(|place| {
                let rest = file.length_bytes.saturating_sub(u64::from(place.index.0) * chunk_bytes);
                blocks_for(rest.min(chunk_bytes)) * place.chain.serving().count() as u64
            });
            if report.replicas.values().map(|it| it.blocks).sum::<u64>() < expected.sum::<u64>() {
                return Ok(Some(Harm::HasHoles));
            }
        }
        Err(error) if error.retry_class() != RetryClass::Fatal => return Err(error),
        _ => return Ok(Some(Harm::Damaged)),
    }
    // A clone shows data that lies in the chains of its sources.
    let is_clone = file
        .file
        .as_ref()
        .is_some_and(|it| it.layers.visible().any(|(layer, _)| !layer.base.is_cold()));
    let has_old_chain =
        places.iter().any(|it| record.old_chains.contains(&it.chain.id)) || (is_clone && !record.old_chains.is_empty());
    let is_recent = record
        .last_change
        .is_none_or(|last| file.ctime.nanos >= last.nanos - RECENT_NS);
    // A move leaves the ctime alone. If its end is lost, the row hides the writes that followed.
    let is_moving = file
        .file
        .as_ref()
        .is_some_and(|it| matches!(it.placement, Placement::Moving | Placement::Leaving));
    Ok((has_old_chain || is_recent || is_moving || fresh.is_some()).then_some(Harm::MayBeOld))
}

/// The directories that are still to be listed, each with its path and the next cookie.
struct Walk(Vec<(InodeId, Vec<u8>, u64)>);

impl Walk {
    async fn next_files(&mut self, client: &AdminClient) -> Outcome<Vec<(Vec<u8>, Attributes)>> {
        let directories = self.0.split_off(self.0.len().saturating_sub(TOGETHER));
        let reads = directories
            .iter()
            .map(|&(inode, _, cookie)| NamespaceRead::ReadDirectory {
                inode,
                cookie,
                limit: PAGE_ENTRIES,
            });
        let (answers, mut files) = (client.read_all(&reads.collect::<Vec<_>>()).await?, Vec::new());
        for ((inode, path, _), answer) in directories.into_iter().zip(answers) {
            let (entries, end) = match answer {
                Ok(NamespaceAnswer::Directory { entries, end }) => (entries, end),
                Err(error) if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => continue,
                Err(error) => return Err(error.into()),
                Ok(_) => return Err(Failure::new("the metadata server has given an unexpected answer")),
            };
            self.0.extend(
                entries
                    .last()
                    .filter(|_| !end)
                    .map(|last| (inode, path.clone(), last.cookie)),
            );
            for entry in entries {
                let path = [&path[..], b"/", entry.name.as_bytes()].concat();
                if entry.attributes.kind == FileKind::Directory {
                    self.0.push((entry.attributes.inode, path, 0));
                } else if entry.attributes.file.is_some() {
                    files.push((path, entry.attributes));
                }
            }
        }
        Ok(files)
    }
}

/// One line, whatever bytes the path has.
fn escaped(path: &[u8]) -> String {
    let mut text = String::new();
    for part in path.utf8_chunks() {
        for letter in part.valid().chars() {
            if letter.is_control() || letter == '\\' {
                text.extend(letter.escape_default());
            } else {
                text.push(letter);
            }
        }
        text.extend(part.invalid().escape_ascii().map(char::from));
    }
    text
}

pub(crate) async fn list(client: &AdminClient, config: &ClusterConfig, record: &Record, to: &Path) -> Outcome<Counts> {
    let keys = client.keys(Keyring::of_member(config)?);
    let mut list = BufWriter::new(
        File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(to)?,
    );
    let (mut walk, mut counts, mut checked) = (Walk(vec![(InodeId::ROOT, Vec::new(), 0)]), [0_u64; 4], 0);
    let (progress, inodes) = (
        dfs_admin::report::Progress::new("checking files"),
        client.status().await?.inodes,
    );
    let mut shown = Vec::new();
    while !walk.0.is_empty() {
        let mut files = walk.next_files(client).await?;
        files.retain(|(_, file)| file.inode < record.first_new_inode);
        for files in files.chunks(TOGETHER) {
            let found = join_all(files.iter().map(|(_, file)| harm(client, &keys, record, file))).await;
            for ((path, _), harm) in files.iter().zip(found) {
                if let Some(harm) = harm.map_err(|error| error.context(escaped(path)))? {
                    let line = format!("{}: {}", WORDS[harm as usize], escaped(path));
                    writeln!(list, "{line}")?;
                    counts[harm as usize] += 1;
                    shown.extend((counts[harm as usize] <= SHOWN).then_some(line));
                }
            }
            checked += files.len() as u64;
            progress.show(checked, inodes);
        }
    }
    drop(progress);
    list.flush()?;
    list.get_ref().sync_all()?;
    let [damaged, unreadable, old, holed] = counts;
    output::paragraph(&format!(
        "Of {checked} files, {damaged} are damaged, {unreadable} unreadable, {old} may be old, and \
         {holed} have holes. {} lists them all.",
        to.display()
    ));
    for line in shown {
        output::line(&format!("  {line}"));
    }
    Ok(Counts { damaged, unreadable })
}
