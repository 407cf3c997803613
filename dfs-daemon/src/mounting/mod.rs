//! `dfs mount` and `dfs umount`, also as the helper of mount(8).
//! A separate process serves the mount: this program again, with `--foreground`.

pub(crate) mod client;
pub mod guard;
pub mod helper;
pub mod keeper;
pub mod options;
pub mod parcel;
pub mod rendezvous;
pub mod replacing;
pub(crate) mod serving;
mod start;
mod succession;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use dfs_command::client_options::client_credentials;
use dfs_command::system::daemon::{self, Log};
use dfs_command::system::process;
use dfs_command::{Code, Failure, Outcome, config, files, output};
use dfs_common::UserId;
use dfs_fuse::{Checks, MountError, check_mount_point, resolve_mount_point, unmount};

use self::client::{label, mount_client};
use self::rendezvous::Rendezvous;
use self::start::Start;
use crate::args::{LogArgs, MountArgs, TraceArgs, UmountArgs};
use crate::server::metrics;

pub use self::helper::helper_arguments;
pub use self::options::Settings;

/// How long `dfs umount` waits for the mount's process to send its last changes and to end.
const UMOUNT_WAIT: Duration = Duration::from_secs(5);

pub fn mount(arguments: &MountArgs, logs: &LogArgs, tracing: &TraceArgs) -> Outcome {
    let mut settings = Settings::of(arguments)?;
    if settings.is_remount {
        return remount(settings, arguments);
    }
    let mut loaded = config::find(&arguments.cluster)?;
    if let Some(credentials) = &arguments.managed.credentials {
        loaded.config.credentials.clone_from(credentials);
    }
    let (start, rendezvous) = begin(arguments)?;
    settings.kernel.mount_point = match &start {
        Start::New => check_mount_point(&arguments.mount_point)?,
        Start::Resumed(handover, _) => handover.mount_point.clone(),
        // Nothing may touch a mount that this process has to serve.
        Start::Rehearsal | Start::Successor | Start::Recovered(..) => std::path::absolute(&arguments.mount_point)?,
    };
    if let Some(cache) = &settings.near.cache
        && cache.starts_with(&settings.kernel.mount_point)
    {
        return Err(Failure::usage(
            "the cache must be on a local disk, outside the mount point",
        ));
    }
    settings.kernel.source = loaded.path.display().to_string();
    let is_users = UserId::of(client_credentials(&loaded)?.name()).is_some();
    settings.kernel.checks = if is_users { Checks::Cluster } else { Checks::Kernel };
    // Without root, other users get access only if /etc/fuse.conf permits it, so it has to be
    // requested. On the mount of a user of the cluster, they would act as that user.
    settings.kernel.allow_other = settings
        .allow_other
        .unwrap_or(rustix::process::geteuid().is_root() && !is_users);
    let token = settings.token.as_deref().map(files::read_text).transpose()?;
    let (options, metrics_at) = (&settings.kernel, settings.metrics);
    mount_client(&loaded, &settings, token.clone())?;
    if let Some(admin) = loaded.admin_key_for_clients() {
        output::complain(&format!(
            "{} has the administrator's key, which no mount needs: remove it from this machine",
            admin.display()
        ));
    }
    if arguments.fake {
        return Ok(Code::Ok);
    }
    if arguments.foreground {
        metrics::begin_tracing(tracing, "mount", &label(options));
        return serving::serve((&loaded, &settings, token.as_deref()), arguments, (start, rendezvous));
    }
    let mut command = foreground_command(&loaded.path, &options.mount_point)?;
    if !arguments.options.is_empty() {
        command.arg("-o").arg(arguments.options.join(","));
    }
    // The last one counts, and the other process has another working directory.
    if let Some(cache) = &settings.near.cache {
        command.arg("-o").arg(format!("cache=\"{}\"", cache.display()));
    }
    if let Some(token) = &settings.token {
        command.arg("--token").arg(std::path::absolute(token)?);
    }
    if let Some(address) = metrics_at {
        command.arg("--metrics").arg(address.to_string());
    }
    if let Some(filter) = &logs.filter {
        command.arg("--log").arg(filter);
    }
    if logs.json {
        command.arg("--log-json");
    }
    if let Some(url) = &tracing.otlp {
        command.arg("--otlp").arg(url);
    }
    if let Some(share) = tracing.trace_share {
        command.arg("--trace-share").arg(share.to_string());
    }
    let default = default_log_file(&options.mount_point);
    let log = Log::open(logs.file.as_ref().unwrap_or(&default))?;
    let mut child = log.spawn(&mut command, "the mount's process")?;
    daemon::wait_ready(&mut child, &log)?;
    Ok(Code::Ok)
}

fn begin(arguments: &MountArgs) -> Outcome<(Start, Option<Rendezvous>)> {
    let Some(directory) = &arguments.managed.rendezvous else {
        return Ok((replacing::start()?.unwrap_or(Start::New), None));
    };
    let rendezvous = Rendezvous::open(directory)?;
    Ok((
        succession::arrive(&rendezvous, &arguments.mount_point)?,
        Some(rendezvous),
    ))
}

/// Changes what the kernel enforces. mount(8) repeats all other options, and those stay as they
/// are.
fn remount(mut settings: Settings, arguments: &MountArgs) -> Outcome {
    settings.kernel.mount_point = resolve_mount_point(&arguments.mount_point)?;
    if !arguments.fake {
        dfs_fuse::remount(&settings.kernel)?;
        if settings.kernel.read_only {
            dfs_command::files::make_durable(&settings.kernel.mount_point)?;
        }
    }
    if settings.read.or(settings.write).is_some() {
        output::complain("a remount changes no levels; for that, unmount and mount again");
    }
    Ok(Code::Ok)
}

/// `~/.local/state/dfs/mount-srv-data.log` for a mount on `/srv/data`.
fn default_log_file(mount_point: &Path) -> PathBuf {
    let name = mount_point.to_string_lossy().trim_matches('/').replace('/', "-");
    files::state_directory().join(format!("mount-{name}.log"))
}

/// A command that runs this program to serve a mount, in the foreground of its own session.
pub fn foreground_command(cluster: &Path, mount_point: &Path) -> Outcome<Command> {
    let mut command = daemon::command(&["mount", "--foreground", "--own-session", "--cluster"])?;
    command.arg(cluster).arg(mount_point).env_remove("DFS_CLUSTER");
    Ok(command)
}

pub fn umount(arguments: &UmountArgs) -> Outcome {
    let path = resolve_mount_point(&arguments.mount_point)?;
    let entry = dfs_fuse::mounts::mounted_on(&path)?;
    let device = match entry {
        Some(entry) if entry.file_system == dfs_fuse::mounts::FILE_SYSTEM_TYPE => entry.device,
        Some(entry) => {
            return Err(Failure::new(format!(
                "{} is not a mount of dfs but of {}",
                path.display(),
                entry.file_system
            )));
        }
        None => return Err(MountError::NotMounted(path).into()),
    };
    // A bind mount keeps the process alive.
    let mounts = dfs_fuse::mounts::mounted()?;
    let is_last = mounts.iter().filter(|entry| entry.device == device).count() == 1;
    let server = (is_last && !arguments.force)
        .then(|| process::server_of(&path))
        .flatten();
    match unmount(&path, arguments.force.into()) {
        Err(MountError::InUse(path)) => return Err(in_use(&path)),
        other => other?,
    }
    if let Some(server) = server.filter(|server| !server.wait_gone(UMOUNT_WAIT)) {
        output::complain(&format!(
            "{} is unmounted, but its process {} still runs: it has changes to send, or a container has the mount \
             too; let it end before you switch this machine off",
            path.display(),
            server.pid
        ));
    }
    Ok(Code::Ok)
}

/// The error for a busy mount, with the processes that use it.
pub fn in_use(path: &Path) -> Failure {
    let users = process::users_of(path);
    if users.is_empty() {
        return MountError::InUse(path.to_path_buf()).into();
    }
    Failure::new(format!(
        "{} is busy: used by {}; stop that, or detach it: --force",
        path.display(),
        users.join(", ")
    ))
}
