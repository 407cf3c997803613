//! `dfs verify`: reads every block of the files on every replica and opens it with the files' keys.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::Context;
use dfs_client::AdminClient;
use dfs_client::verify::FileReport;
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, UserId};
use dfs_crypto::Keyring;
use serde::Serialize;

use crate::args::VerifyArgs;

use crate::failure::{Code, Failure, Outcome};
use crate::names::storage_name;
use crate::namespace::place::{Place, Use};
use crate::output;
use crate::system::runtime::runtime;

/// How many lines a table has about one replica of a file; JSON has all.
const SHOWN: usize = 10;

/// Files that are checked at a time.
const WORKERS: usize = 16;

/// Files whose attributes are fetched in one session.
const BATCH: usize = 1_024;

#[derive(Debug, Serialize)]
struct FileView {
    path: String,
    sound: bool,
    replicas: Vec<ReplicaView>,
    /// Chunks that could not be checked on every replica.
    missing: Vec<String>,
    /// Why the file could not be opened.
    error: Option<String>,
}

#[derive(Debug, Serialize)]
struct ReplicaView {
    name: String,
    chunks: u64,
    blocks: u64,
    bad: Vec<String>,
}

pub(crate) fn run(arguments: &VerifyArgs) -> Outcome {
    let place = Place::of(&arguments.path)?;
    let views = verify(&place, arguments)?;
    output::print(arguments.show.output, &views, || print(&place.path, &views))?;
    if views.iter().any(|view| !view.sound) {
        return Ok(Code::Failed);
    }
    Ok(if views.iter().any(|view| !view.missing.is_empty()) {
        Code::Degraded
    } else {
        Code::Ok
    })
}

/// The file, or every regular file of the directory.
fn files_below(place: &Place) -> Outcome<Vec<(PathBuf, InodeId)>> {
    let (found, mut files) = (std::fs::symlink_metadata(&place.path)?, Vec::new());
    if found.is_file() {
        files.push((place.path.clone(), InodeId(found.ino())));
    } else if !found.is_dir() {
        return Err(Failure::new(format!(
            "{} is neither a regular file nor a directory: it has no blocks",
            place.path.display()
        )));
    }
    place.walk(|path, _| {
        // It may have been removed meanwhile.
        let found = std::fs::symlink_metadata(path).ok().filter(std::fs::Metadata::is_file);
        files.extend(found.map(|found| (path.to_owned(), InodeId(found.ino()))));
        Ok(())
    })?;
    files.sort();
    Ok(files)
}

fn verify(place: &Place, arguments: &VerifyArgs) -> Outcome<Vec<FileView>> {
    let runtime = runtime()?;
    let cluster = runtime.block_on(place.connect(&arguments.show.cluster, Use::Read))?;
    if UserId::of(cluster.loaded.strongest_credentials()?.name()).is_some() {
        return Err(Failure::new(
            "storage nodes let only an administrator or a host compare replicas; ask one to run this",
        ));
    }
    let (client, config) = (&cluster.client, &cluster.loaded.config);
    let keys =
        client.keys(Keyring::of_member(config).with_context(|| format!("keys in {}", config.credentials.display()))?);
    let files = files_below(place)?;
    let (mut views, progress) = (Vec::new(), dfs_console::Progress::new("verifying"));
    for batch in files.chunks(BATCH) {
        let reads: Vec<_> = batch
            .iter()
            .map(|&(_, inode)| NamespaceRead::GetAttributes { inode })
            .collect();
        let (answers, next) = (runtime.block_on(client.read_all(&reads))?, AtomicUsize::new(0));
        let work = || {
            let mut done = Vec::new();
            while let at = next.fetch_add(1, Ordering::Relaxed)
                && let Some(((path, _), answer)) = batch.get(at).zip(answers.get(at))
            {
                progress.show((views.len() + at) as u64, files.len() as u64);
                let known = match answer {
                    Ok(NamespaceAnswer::Attributes(found)) => Some(found.clone()),
                    _ => None,
                };
                let file = Place {
                    path: path.clone(),
                    mount: place.mount.clone(),
                };
                done.extend(runtime.block_on(one(client, &keys, &file, known))?);
            }
            Outcome::Ok(done)
        };
        let done: Vec<_> = std::thread::scope(|scope| {
            let workers: Vec<_> = (0..WORKERS.min(batch.len())).map(|_| scope.spawn(work)).collect();
            workers.into_iter().map(std::thread::ScopedJoinHandle::join).collect()
        });
        for done in done {
            views.extend(done.map_err(|_| Failure::new("the check has met a bug in dfs"))??);
        }
    }
    runtime.block_on(client.close());
    views.sort_by(|a: &FileView, b| a.path.cmp(&b.path));
    Ok(views)
}

/// `None`: the file was removed meanwhile.
async fn one(
    client: &AdminClient,
    keys: &dfs_client::Keys,
    file: &Place,
    known: Option<Attributes>,
) -> Outcome<Option<FileView>> {
    let check = async {
        // The lookup makes a mount report a file that it has only just made.
        let attributes = match known {
            Some(known) => known,
            None => client.resolve(file.bytes()).await?,
        };
        client.verify_file(&attributes, keys).await
    };
    match check.await {
        Ok(report) => Ok(Some(view(&file.path, report))),
        Err(error) if error.code == ErrorCode::NotFound && !file.path.exists() => Ok(None),
        Err(error) if error.retry_class() == dfs_common::RetryClass::Fatal => Ok(Some(FileView {
            sound: false,
            error: Some(error.to_string()),
            ..view(&file.path, FileReport::default())
        })),
        Err(error) => Err(error.context(file.path.display()).into()),
    }
}

fn view(path: &Path, report: FileReport) -> FileView {
    FileView {
        path: path.display().to_string(),
        sound: report.is_sound(),
        replicas: report
            .replicas
            .into_iter()
            .map(|(node, replica)| ReplicaView {
                name: storage_name(node),
                chunks: replica.chunks,
                blocks: replica.blocks,
                bad: replica.bad,
            })
            .collect(),
        missing: report.missing,
        error: None,
    }
}

/// Of a tree, it prints only what is wrong.
fn print(named: &Path, views: &[FileView]) {
    let is_named = |view: &FileView| Path::new(&view.path) == named;
    for view in views
        .iter()
        .filter(|view| is_named(view) || !view.sound || !view.missing.is_empty())
    {
        if let Some(error) = &view.error {
            output::line(&format!("{}: cannot be read: {error}", view.path));
            continue;
        }
        let replicas = view.replicas.iter();
        let opened: Vec<String> = replicas
            .map(|replica| format!("{} {} blocks", replica.name, replica.blocks))
            .collect();
        let verdict = match (view.sound, view.missing.is_empty()) {
            (false, _) => "damaged",
            (true, false) => "no damage found, but not everything was checked",
            (true, true) => "sound",
        };
        let opened = if opened.is_empty() {
            "no data".to_owned()
        } else {
            opened.join(", ")
        };
        output::line(&format!("{}: {verdict}: {opened}", view.path));
        for replica in &view.replicas {
            for line in replica.bad.iter().take(SHOWN) {
                output::line(&format!("  {}: {line}", replica.name));
            }
            if replica.bad.len() > SHOWN {
                output::line(&format!("  {}: and {} more", replica.name, replica.bad.len() - SHOWN));
            }
        }
        for line in view.missing.iter().take(SHOWN) {
            output::line(&format!("  {line}"));
        }
    }
    if views.is_empty() {
        output::line("no regular file there");
    } else if !views.iter().any(is_named) {
        let bad = views.iter().filter(|view| !view.sound).count();
        let partly = views
            .iter()
            .filter(|view| view.sound && !view.missing.is_empty())
            .count();
        let blocks: u64 = views
            .iter()
            .flat_map(|view| &view.replicas)
            .map(|replica| replica.blocks)
            .sum();
        let good = views.len() - bad - partly;
        let rest = [(bad, "damaged or unreadable"), (partly, "not checked on every replica")];
        let rest: String = rest
            .iter()
            .filter(|(count, _)| *count > 0)
            .flat_map(|(count, what)| [format!(", {count} "), (*what).to_owned()])
            .collect();
        output::line(&format!(
            "{} files with {blocks} blocks on all replicas: {good} sound{rest}",
            views.len()
        ));
    }
}
