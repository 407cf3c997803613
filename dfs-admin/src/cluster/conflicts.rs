//! Conflicts between two versions of a file.

use clap::Args;
use dfs_client::Client;
use dfs_client::conflicts::Choice;
use dfs_command::failure::{Failure, Outcome};
use dfs_command::output::{self, utc};
use dfs_common::conflict::ConflictEntry;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::{ChunkVector, ConflictId, ConflictPolicy, ConflictState, ErrorCode, HybridClock, Layout, Resolution};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::Receipt;
use crate::names::storage_name;

#[derive(Debug, Serialize, JsonSchema)]
pub struct ConflictView {
    pub id: u64,
    /// `null`: the file has no name any more.
    pub path: Option<String>,
    pub inode: u64,
    pub policy: String,
    /// found (the other version is still being copied), open, resolved
    pub state: &'static str,
    pub found: String,
    pub differing_bytes: u64,
    pub chain: u32,
    pub chunk: u32,
    /// The node that returned with the other version.
    pub node: String,
    pub current: VersionView,
    pub other: VersionView,
    /// What the offsets of the ranges refer to: the file, or the chunk if the file is gone and its
    /// chunk size unknown.
    pub ranges_of: &'static str,
    pub ranges: Vec<RangeView>,
    pub resolved: Option<ResolutionView>,
    /// The same as `resolved`, for programs that know it by this name.
    pub settled: Option<ResolutionView>,
    pub next: String,
}

/// One of the two versions.
#[derive(Debug, Serialize, JsonSchema)]
pub struct VersionView {
    /// Version vector: the last version of each epoch.
    pub vector: String,
    pub written: String,
    /// Distinguishes writes with the same wall-clock time.
    pub logical: u32,
}

#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct RangeView {
    pub offset: u64,
    pub length: u64,
}

#[derive(Clone, Debug, Serialize, JsonSchema)]
pub struct ResolutionView {
    #[schemars(with = "String")]
    pub how: Resolution,
    pub by: String,
    pub at: String,
}

#[derive(Debug, Args)]
pub struct ConflictFilter {
    /// Also list resolved ones, as far as they are remembered
    #[arg(long)]
    pub all: bool,
}

#[derive(Debug, Args)]
pub struct ConflictRequest {
    /// Number of the conflict, from `dfs conflicts list`
    pub id: String,
}

#[derive(Debug, Args)]
pub struct ConflictChoice {
    #[command(flatten)]
    pub conflict: ConflictRequest,
    /// Which version to keep: current, other or both
    #[arg(long)]
    pub keep: String,
}
pub(crate) async fn list(admin: &Admin, request: &ConflictFilter) -> Outcome<Vec<ConflictView>> {
    let mut listed = admin.client().await?.conflicts().await?;
    listed.retain(|entry| request.all || !entry.conflict.state.is_resolved());
    Ok(listed.iter().map(|entry| view(entry, None)).collect())
}
pub(crate) async fn show(admin: &Admin, request: &ConflictRequest) -> Outcome<ConflictView> {
    let (id, client) = (number(&request.id)?, admin.client().await?);
    let entry = find(client.conflicts().await?, id)?;
    let Some(path) = &entry.path else {
        return Ok(view(&entry, None));
    };
    match client.resolve(path).await {
        // The file was moved or removed meanwhile. Ranges are then given within the chunk.
        Err(error) if error.code == ErrorCode::NotFound => Ok(view(&entry, None)),
        found => Ok(view(&entry, found?.file.map(|file| file.layout).as_ref())),
    }
}
pub(crate) async fn resolve(admin: &Admin, request: &ConflictChoice) -> Outcome<Receipt> {
    let (id, choice) = (number(&request.conflict.id)?, choice(&request.keep)?);
    let entry = find(admin.client().await?.conflicts().await?, id)?;
    let by = admin.loaded()?.strongest_credentials()?.name().to_string();
    keep(admin.files().await?, &entry, choice, &by).await.map(Receipt::new)
}

/// Escapes control characters in a path, which could break the line.
pub fn readable(path: &[u8]) -> String {
    output::escaped(&String::from_utf8_lossy(path))
}

fn version_view(vector: &ChunkVector, at: HybridClock) -> VersionView {
    VersionView {
        vector: vector.to_string(),
        written: utc(at.wall),
        logical: at.logical,
    }
}

/// `layout` is the file's, if it is known.
pub fn view(entry: &ConflictEntry, layout: Option<&Layout>) -> ConflictView {
    let conflict = &entry.conflict;
    let divergence = &conflict.divergence;
    let start = layout.map_or(0, |layout| layout.chunk_start(divergence.chunk.index));
    let block = BLOCK_SIZE_BYTES as u64;
    let ranges: Vec<_> = divergence
        .blocks
        .iter()
        .map(|&(first, count)| RangeView {
            offset: start + u64::from(first.0) * block,
            length: u64::from(count) * block,
        })
        .collect();
    let resolved = match &conflict.state {
        ConflictState::Found | ConflictState::Open => None,
        ConflictState::Resolved { at, how, by } => Some(ResolutionView {
            how: *how,
            by: by.clone(),
            at: utc(*at),
        }),
    };
    ConflictView {
        id: conflict.id.0,
        path: entry.path.as_deref().map(readable),
        inode: conflict.inode.get(),
        policy: conflict.policy.to_string(),
        state: match conflict.state {
            ConflictState::Found => "found",
            ConflictState::Open => "open",
            ConflictState::Resolved { .. } => "resolved",
        },
        found: utc(conflict.found_at),
        differing_bytes: ranges.iter().map(|range| range.length).sum(),
        chain: divergence.chain.get(),
        chunk: divergence.chunk.index.get(),
        node: storage_name(divergence.node),
        current: version_view(&divergence.chains, divergence.chains_at),
        other: version_view(&divergence.theirs, divergence.theirs_at),
        ranges_of: if layout.is_some() { "file" } else { "chunk" },
        ranges,
        settled: resolved.clone(),
        resolved,
        next: next(entry),
    }
}

/// What the user should do next.
fn next(entry: &ConflictEntry) -> String {
    let id = entry.conflict.id;
    let by_hand = format!("dfs conflicts resolve {id} --keep current|other|both");
    match (&entry.conflict.state, entry.conflict.policy) {
        (ConflictState::Resolved { .. }, _) => "nothing: it is resolved".into(),
        _ if entry.path.is_none() => "nothing: the file is gone".into(),
        (ConflictState::Found, _) => "wait: the other version is still being copied".into(),
        (ConflictState::Open, ConflictPolicy::KeepBoth) => {
            format!("a mount keeps both within seconds; without one: dfs conflicts resolve {id} --keep both")
        }
        (ConflictState::Open, ConflictPolicy::Application) => {
            format!("merge them: dfs conflicts resolve {id} --run COMMAND; or choose: {by_hand}")
        }
        (ConflictState::Open, ConflictPolicy::LastWriteWins) => format!("choose: {by_hand}"),
    }
}

impl ConflictView {
    pub fn file(&self) -> String {
        let path = self.path.clone();
        path.unwrap_or_else(|| format!("inode {} (gone)", self.inode))
    }

    pub fn state_text(&self) -> String {
        let resolved = self.resolved.as_ref().map(|resolved| resolved.how.to_string());
        resolved.unwrap_or_else(|| self.state.to_owned())
    }
}

pub fn number(text: &str) -> Outcome<ConflictId> {
    text.parse()
        .map_err(|error: dfs_common::Error| Failure::usage(error.detail))
}

/// Finds the conflict with this number.
pub fn find(conflicts: Vec<ConflictEntry>, id: ConflictId) -> Outcome<ConflictEntry> {
    let found = conflicts.into_iter().find(|entry| entry.conflict.id == id);
    found.ok_or_else(|| {
        Failure::new(format!(
            "there is no conflict {id}; conflicts of removed files, and old resolved ones, are forgotten; see: dfs conflicts list --all" )).because(ErrorCode::NotFound)
    })
}

pub fn choice(text: &str) -> Outcome<Choice> {
    match text {
        "current" => Ok(Choice::Current),
        "other" => Ok(Choice::Other),
        "both" => Ok(Choice::Both),
        _ => Err(Failure::usage(format!(
            "--keep {text:?} is none of current, other, both"
        ))),
    }
}

pub fn file(entry: &ConflictEntry) -> String {
    let path = entry.path.as_deref().map(readable);
    path.unwrap_or_else(|| format!("inode {}", entry.conflict.inode))
}

/// Resolves a conflict, and says what has become of the file.
pub async fn keep(client: &Client, entry: &ConflictEntry, choice: Choice, by: &str) -> Outcome<String> {
    let (id, file) = (entry.conflict.id, file(entry));
    let sibling = client.resolve(entry, choice, by).await.map_err(Failure::plain)?;
    Ok(match (choice, sibling) {
        (Choice::Both, Some(path)) => {
            format!("conflict {id}: {file} stays, the other version is {}", readable(&path))
        }
        (Choice::Other, _) => format!("conflict {id}: {file} is the other version now"),
        _ => format!("conflict {id}: {file} stays as it is"),
    })
}
