//! Paths in the cluster for the verbs that work through the kernel. They mount it for themselves.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use dfs_admin::Admin;
use dfs_admin::paths::place::{CLUSTER_PREFIX, Place};
use dfs_admin::paths::target::Target;
use dfs_command::args::ClusterArgs;
use dfs_command::failure::{Failure, Outcome};
use dfs_command::system::daemon::{Log, wait_ready};
use rustix::process::{Pid, Signal, kill_process};

/// It ends with this process, also if that is killed.
#[derive(Debug, Default)]
pub(crate) struct OwnMount {
    /// In a directory that only this user may enter.
    mount_point: Option<PathBuf>,
    process: Option<Child>,
}

impl OwnMount {
    /// Gives `work` the paths as the kernel knows them. Only a path in the cluster causes a mount.
    pub(crate) fn with<const N: usize, T>(
        cluster: &ClusterArgs,
        paths: [&Path; N],
        work: impl FnOnce([PathBuf; N], &Self) -> Outcome<T>,
    ) -> Outcome<T> {
        let (admin, mut own, mut paths) = (Admin::for_command(cluster), Self::default(), paths.map(Path::to_owned));
        for path in paths.iter_mut().filter(|it| it.starts_with(CLUSTER_PREFIX)) {
            let target = Target::new(&admin, path, Place::planned)?;
            let mounted = own.start(&admin.loaded()?.path)?.join(target.path.strip_prefix("/")?);
            if mounted.ancestors().any(Path::is_symlink) {
                return Err(Failure::usage(format!("{} leads through a symlink", path.display())));
            }
            let is_directory = path.to_string_lossy().ends_with('/');
            *path = if is_directory { mounted.join("") } else { mounted };
        }
        work(paths, &own).map_err(|it| Failure {
            error: anyhow::Error::msg(own.as_typed(it.line())),
            ..it
        })
    }

    /// Spells the paths in a text as the user has.
    pub(crate) fn as_typed(&self, text: String) -> String {
        match &self.mount_point {
            Some(path) => text.replace(&*path.to_string_lossy(), CLUSTER_PREFIX),
            None => text,
        }
    }

    fn start(&mut self, cluster: &Path) -> Outcome<PathBuf> {
        if let Some(known) = &self.mount_point {
            return Ok(known.clone());
        }
        // Nothing may remove this directory with what is in it.
        let home = tempfile::Builder::new()
            .prefix("dfs-")
            .tempdir()?
            .keep()
            .canonicalize()?;
        let (mount_point, log) = (self.mount_point.insert(home.join("mnt")), Log::open(&home.join("log"))?);
        fs::create_dir(&mount_point)?;
        let mount = dfs_daemon::mounting::foreground_command(cluster, mount_point)?;
        let mut tied = Command::new(mount.get_program());
        tied.args(["run-tied", &std::process::id().to_string()]);
        tied.arg(mount.get_program())
            .arg("--")
            .args(mount.get_args())
            .arg("--temporary");
        let mut child = log.spawn(tied.stdin(Stdio::null()).stdout(Stdio::piped()), "a mount")?;
        wait_ready(&mut child, &log)?;
        self.process = Some(child);
        Ok(mount_point.clone())
    }
}

impl Drop for OwnMount {
    fn drop(&mut self) {
        if let Some(child) = &mut self.process
            && kill_process(Pid::from_child(child), Signal::TERM).is_ok()
        {
            let _ = child.wait();
        }
        if let Some(path) = &self.mount_point {
            clear_away(path);
        }
    }
}

/// The mount's process does this too, since its caller may be dead, or in a mount namespace.
pub(crate) fn clear_away(mount_point: &Path) {
    let _ = fs::remove_file(mount_point.with_file_name("log"));
    let _ = mount_point.ancestors().take(2).try_for_each(fs::remove_dir);
}
