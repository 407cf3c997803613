//! `dfs clone`: copy_file_range(2) through the mount, so it needs no credentials.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_admin::Place;
use dfs_command::{Failure, Outcome, output};
use dfs_common::clone::SHARED_ATTRIBUTE;
use rustix::fs::OFlags;
use serde::Serialize;

use crate::args::snapshot::CloneArgs;
use crate::own_mount::OwnMount;

#[derive(Debug, Serialize)]
struct View {
    path: String,
    shared_bytes: u64,
    copied_bytes: u64,
}

pub(crate) fn run(arguments: &CloneArgs) -> Outcome {
    OwnMount::with(
        &arguments.cluster,
        [&arguments.source, &arguments.target],
        |paths, own| clone(arguments, paths, own),
    )
}

fn clone(arguments: &CloneArgs, [source, target]: [PathBuf; 2], own: &OwnMount) -> Outcome {
    let (source, named) = (Place::of_directory(&source)?, arguments.source.display());
    let metadata = fs::metadata(&source.path).with_context(|| named.to_string())?;
    if !metadata.is_file() {
        return Err(Failure::usage(format!(
            "{named} is not a regular file; cp -a clones the large files of a tree"
        )));
    }
    let target = match arguments.source.file_name().filter(|_| target.is_dir()) {
        Some(name) => target.join(name),
        None => target,
    };
    if Place::planned(&target)?.mount != source.mount {
        return Err(Failure::usage(format!(
            "{} is on another mount than {named}; use cp",
            target.display()
        )));
    }
    let from = File::open(&source.path).with_context(|| named.to_string())?;
    // With O_DIRECT, the mount also shares a file that it would rather copy.
    let to = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .custom_flags(OFlags::DIRECT.bits().cast_signed())
        .open(&target);
    let to = to.with_context(|| target.display().to_string())?;
    let view = fill(&from, &to, &target).inspect_err(|_| drop(fs::remove_file(&target)));
    let mut view = view.with_context(|| format!("{} is not made", target.display()))?;
    view.path = own.as_typed(view.path);
    output::print(arguments.output, &view, || {
        let [shared, copied] = [view.shared_bytes, view.copied_bytes].map(output::bytes);
        output::line(&match view.copied_bytes {
            0 => format!("{}: shares {shared}", view.path),
            _ => format!(
                "{}: shares {shared}, and {copied} are copied: the source is inline or in another volume, was changed meanwhile, or is a clone of four clones, or the cluster has too many",
                view.path
            ),
        });
    })
}

fn fill(from: &File, to: &File, path: &Path) -> io::Result<View> {
    let mut length = 0;
    loop {
        match rustix::fs::copy_file_range(from, None, to, None, 1 << 40)? {
            0 => break,
            bytes => length += bytes as u64,
        }
    }
    to.set_permissions(Permissions::from_mode(from.metadata()?.permissions().mode() & 0o777))?;
    to.sync_all()?;
    let mut value = [0; 20];
    let size = rustix::fs::fgetxattr(to, SHARED_ATTRIBUTE, &mut value[..]).unwrap_or(0);
    let shared_bytes = String::from_utf8_lossy(&value[..size]).parse().unwrap_or(0);
    Ok(View {
        path: path.to_string_lossy().into_owned(),
        shared_bytes,
        copied_bytes: length.saturating_sub(shared_bytes),
    })
}
