//! `dfs warm`: reads files through their mount, which keeps them in its disk cache.

use std::fs::OpenOptions;
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;

use dfs_admin::paths::place::is_gone;
use dfs_admin::{Place, Target};
use dfs_command::{ClusterArgs, Code, Failure, Outcome, output};
use dfs_common::clone::SHARED_ATTRIBUTE;
use dfs_common::policy::CACHE_ATTRIBUTE;
use dfs_common::wire::namespace::FileKind;
use parking_lot::Mutex;
use rustix::fs::OFlags;

use crate::args::gateway::WarmArgs;
use crate::calling;

const READERS: usize = 8;

#[derive(Debug, Default)]
struct Totals {
    files: u64,
    bytes: u64,
    failed: u64,
    clones: u64,
}

pub(crate) fn run(arguments: &WarmArgs) -> Outcome {
    let places = arguments
        .paths
        .iter()
        .map(|path| Place::of_directory(path).and_then(|place| Ok((limit_of(&place)?, place))));
    let mut code = Code::Ok;
    for (limit, place) in places.collect::<Outcome<Vec<_>>>()? {
        let (totals, named) = (warm(&place)?, place.path.display());
        let size = output::bytes(totals.bytes);
        output::line(&format!("{named}: read {} files, {size}", totals.files));
        if let clones @ 1.. = totals.clones {
            output::complain(&format!("{clones} of them are clones, whose shared data is not cached"));
        }
        if totals.bytes > limit {
            output::complain(&format!(
                "the cache holds only {}; see the mount option cache_size",
                output::bytes(limit)
            ));
        }
        if totals.failed > 0 {
            code = Code::Failed;
        }
    }
    Ok(code)
}

fn limit_of(place: &Place) -> Outcome<u64> {
    let mut value = [0; 64];
    let length = rustix::fs::getxattr(&place.path, CACHE_ATTRIBUTE, &mut value[..]).unwrap_or(0);
    let limit = String::from_utf8_lossy(&value[..length])
        .split(' ')
        .nth(1)
        .and_then(|limit| limit.parse().ok());
    limit.ok_or_else(|| {
        Failure::new(format!(
            "{} has no disk cache; mount it with -o cache=DIR",
            place.mount.mount_point.display()
        ))
    })
}

fn warm(place: &Place) -> Outcome<Totals> {
    let (sender, receiver) = mpsc::sync_channel::<PathBuf>(READERS);
    let (receiver, totals) = (Mutex::new(receiver), Mutex::new(Totals::default()));
    std::thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(|| {
                let mut buffer = vec![0; 1 << 20];
                for path in std::iter::from_fn(|| receiver.lock().recv().ok()) {
                    match read(&path, &mut buffer) {
                        Ok(bytes) => {
                            let clones = u64::from(is_clone(&path));
                            let mut totals = totals.lock();
                            totals.files += 1;
                            totals.clones += clones;
                            totals.bytes += bytes;
                        }
                        Err(error) if is_gone(&error) => {}
                        Err(error) => {
                            totals.lock().failed += 1;
                            output::complain(&format!("{}: {error}", path.display()));
                        }
                    }
                }
            });
        }
        if place.path.is_file() {
            sender.send(place.path.clone())?;
        }
        calling::with_admin(&ClusterArgs { cluster: None }, async move |admin| {
            let send = async |entry: &Target<'_>, kind| match kind {
                FileKind::Regular => Ok(sender.send(entry.path.clone())?),
                _ => Ok(()),
            };
            Target::new(admin, &place.path, Place::of)?
                .walk(send)
                .await
                .map(|()| Code::Ok)
        })
    })?;
    Ok(totals.into_inner())
}

fn read(path: &Path, buffer: &mut [u8]) -> io::Result<u64> {
    // The mount would not see a read that the kernel answers from its own cache.
    let mut file = OpenOptions::new()
        .read(true)
        .custom_flags(OFlags::DIRECT.bits().cast_signed())
        .open(path)?;
    let mut bytes = 0;
    loop {
        match file.read(buffer)? {
            0 => return Ok(bytes),
            more => bytes += more as u64,
        }
    }
}

fn is_clone(path: &Path) -> bool {
    let mut value = [0; 20];
    rustix::fs::getxattr(path, SHARED_ATTRIBUTE, &mut value[..]).is_ok_and(|length| &value[..length] != b"0")
}
