//! `dfs mount` and `dfs umount`, also as the helper of mount(8).
//!
//! A separate process serves the mount: this program again, with `--foreground`. It prints `ready`
//! to stdout once the mount exists. If it fails, the last line of its log has the reason. This
//! avoids a fork in a threaded process.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context;
use dfs_client::{Client, ClientOptions};
use dfs_common::{Level, Profile, Role, UserId};
use dfs_crypto::Keyring;
use dfs_crypto::certificate::Credentials;
use dfs_fuse::{
    AccessTimes, Checks, IfInUse, MountError, MountOptions, check_mount_point, resolve_mount_point, unmount,
};

use crate::args::{LogArgs, MountArgs, TraceArgs, UmountArgs};
use crate::config::{self, Loaded};
use crate::failure::{Code, Failure, Outcome};
use crate::guard::Guard;
use crate::{files, lateness, metrics, output, process, runtime, serve, swap};

const METRICS_OPTION: &str = "metrics=";

/// What the serving process prints once the mount exists.
const READY: &str = "ready";

/// How long a mount's process may take to write its remaining data after the unmount: the client's
/// own deadline for its last write, and a margin.
const CLOSE_DEADLINE: Duration = Duration::from_secs(35);

/// How long `dfs umount` waits for the mount's process to send its last changes and to end.
const UMOUNT_WAIT: Duration = Duration::from_secs(5);

pub(crate) fn mount(arguments: &MountArgs, logs: &LogArgs, tracing: &TraceArgs) -> Outcome {
    let loaded = config::find(&arguments.cluster)?;
    let (options, levels) = mount_options(arguments, &loaded)?;
    let token = arguments.token.as_deref().map(files::read_text).transpose()?;
    let metrics_at = metrics_address(arguments)?;
    mount_client(&loaded, &options, levels, token.clone())?;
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
        if arguments.own_session {
            process::leave_session();
        }
        metrics::begin_tracing(tracing, "mount", &label(&options));
        return serve(&loaded, &options, levels, token, metrics_at);
    }
    let mut command = foreground_command(&loaded.path, &options.mount_point)?;
    if !arguments.options.is_empty() {
        command.arg("-o").arg(arguments.options.join(","));
    }
    if let Some(token) = &arguments.token {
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
    let mut child = log
        .attach(&mut command)?
        .spawn()
        .context("cannot start the mount's process")?;
    wait_ready(&mut child, &log)?;
    Ok(Code::Ok)
}

/// `~/.local/state/dfs/mount-srv-data.log` for a mount on `/srv/data`.
fn default_log_file(mount_point: &Path) -> PathBuf {
    let name = mount_point.to_string_lossy().trim_matches('/').replace('/', "-");
    files::state_directory().join(format!("mount-{name}.log"))
}

/// The log file of a daemon, and where its new lines begin.
#[derive(Debug)]
pub(crate) struct Log {
    path: PathBuf,
    file: File,
    from: u64,
}

impl Log {
    pub(crate) fn open(path: &Path) -> anyhow::Result<Self> {
        if let Some(parent) = path.parent() {
            files::make_directory(parent)?;
        }
        let open = || -> std::io::Result<(File, u64)> {
            let file = File::options().create(true).append(true).open(path)?;
            let from = file.metadata()?.len();
            Ok((file, from))
        };
        let (file, from) = open().with_context(|| format!("log file {}", path.display()))?;
        Ok(Self {
            // The process that writes the log runs in another directory.
            path: std::path::absolute(path)?,
            file,
            from,
        })
    }

    /// Makes the command, which runs this program, log to this file. Its stderr goes there too,
    /// with panics and the reason for a failed start.
    pub(crate) fn attach<'a>(&self, command: &'a mut Command) -> anyhow::Result<&'a mut Command> {
        Ok(command.arg("--log-file").arg(&self.path).stderr(self.file.try_clone()?))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Everything that was logged since the file was opened.
    pub(crate) fn said(&self) -> String {
        let mut text = Vec::new();
        let read = File::open(&self.path).and_then(|mut file| {
            file.seek(SeekFrom::Start(self.from))?;
            file.read_to_end(&mut text)
        });
        read.map_or_else(|_| String::new(), |_| String::from_utf8_lossy(&text).into_owned())
    }
}

/// A command that runs this program to serve a mount, in the foreground of its own session.
pub(crate) fn foreground_command(cluster: &Path, mount_point: &Path) -> Outcome<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(["mount", "--foreground", "--own-session", "--cluster"])
        .arg(cluster)
        .arg(mount_point)
        .env_remove("DFS_CLUSTER")
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    Ok(command)
}

/// Returns when the child has mounted, or fails with the reason from its log.
pub(crate) fn wait_ready(child: &mut Child, log: &Log) -> Outcome<()> {
    let mut said = String::new();
    if let Some(stdout) = child.stdout.take() {
        let _ = BufReader::new(stdout).read_line(&mut said);
    }
    if said.trim() == READY {
        return Ok(());
    }
    let status = child.wait()?;
    let reason = log.said();
    let last = reason.lines().rev().find_map(|line| line.trim().strip_prefix("dfs: "));
    let last = last.map_or_else(
        || format!("the mount's process ended ({status}); see {}", log.path().display()),
        str::to_owned,
    );
    let mut failure = Failure::new(last);
    if status.code() == Some(Code::Unreachable as i32) {
        failure.code = Code::Unreachable;
    }
    Err(failure)
}

/// A mount is a client, and its certificate must say so. An error here is clearer than a failed
/// handshake.
fn client_credentials(loaded: &Loaded) -> Outcome<Credentials> {
    let credentials = loaded.credentials()?;
    let bearer = credentials.name();
    if matches!(bearer.role, Role::Client | Role::Admin) {
        return Ok(credentials);
    }
    Err(Failure::new(format!(
        "credentials in {} are {bearer}'s; reading files needs a client's, as dfs init writes them to credentials/",
        loaded.config.credentials.display()
    )))
}

/// The levels at which a mount reads and writes every file, whatever the file's policy, and how
/// durable its changes of names are.
#[derive(Clone, Copy, Debug, Default)]
struct Levels {
    read: Option<Level>,
    write: Option<Level>,
    syncs_names: bool,
}

/// This machine's name, for labels.
pub(crate) fn host_name() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    host.trim().to_owned()
}

/// Options for a client that can read the contents of files, not only their metadata. `what` is the
/// part of its label after the host name.
pub(crate) fn client_options(loaded: &Loaded, what: &str) -> Outcome<ClientOptions> {
    let credentials = client_credentials(loaded)?;
    let ring = Keyring::of_member(&loaded.config);
    let ring = ring.with_context(|| format!("keys in {}", loaded.config.credentials.display()))?;
    let label = format!("{}:{what}", host_name());
    Ok(ClientOptions::new(loaded.config.clone(), credentials, ring, label))
}

fn mount_client(
    loaded: &Loaded,
    mount: &MountOptions,
    levels: Levels,
    token: Option<String>,
) -> Outcome<ClientOptions> {
    let mut options = client_options(loaded, &mount.mount_point.display().to_string())?;
    // The metadata group does not show conflicts to users of the cluster.
    options.keeps_both = !mount.read_only && mount.checks == Checks::Kernel;
    options.token = token;
    options.read_level = levels.read;
    options.write_level = levels.write;
    options.syncs_names = levels.syncs_names;
    Ok(options)
}

fn mount_options(arguments: &MountArgs, loaded: &Loaded) -> Outcome<(MountOptions, Levels)> {
    let root = rustix::process::geteuid().is_root();
    let is_users = UserId::of(client_credentials(loaded)?.name()).is_some();
    let mut options = MountOptions {
        mount_point: check_mount_point(&arguments.mount_point)?,
        source: loaded.path.display().to_string(),
        read_only: false,
        // Without root, other users get access only if /etc/fuse.conf permits it, so it has to be
        // requested. On the mount of a user of the cluster, they would act as that user.
        allow_other: root && !is_users,
        checks: if is_users { Checks::Cluster } else { Checks::Kernel },
        // The usual defaults for a file system that others than this machine's root write to.
        devices: false,
        suid: false,
        exec: true,
        access_times: AccessTimes::Kept,
        sync: false,
        acl: true,
    };
    let mut levels = Levels::default();
    for option in &arguments.options {
        apply_option(&mut options, &mut levels, option)?;
    }
    Ok((options, levels))
}

/// Where to export metrics. The option is for fstab.
pub(crate) fn metrics_address(arguments: &MountArgs) -> Outcome<Option<SocketAddr>> {
    let option = arguments
        .options
        .iter()
        .find_map(|option| option.strip_prefix(METRICS_OPTION));
    let Some(text) = option.filter(|_| arguments.metrics.is_none()) else {
        return Ok(arguments.metrics);
    };
    let address = text.parse().map_err(|_| {
        Failure::usage(format!(
            "mount option {METRICS_OPTION}{text}: not an address with a port, such as 127.0.0.1:9400"
        ))
    });
    address.map(Some)
}

/// Parses `read=ONE` and similar options. `false`: it is another option.
fn apply_level(levels: &mut Levels, option: &str) -> Outcome<bool> {
    let Some((name, value)) = option.split_once('=') else {
        return Ok(false);
    };
    let wrong = |error: dfs_common::Error| Failure::usage(format!("mount option {option:?}: {}", error.detail));
    match name {
        "read" => levels.read = Some(value.parse().map_err(wrong)?),
        "write" => levels.write = Some(value.parse().map_err(wrong)?),
        "profile" => {
            let (read, write) = value.parse::<Profile>().map_err(wrong)?.levels();
            (levels.read, levels.write) = (Some(read), Some(write));
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn apply_option(options: &mut MountOptions, levels: &mut Levels, option: &str) -> Outcome<()> {
    if apply_level(levels, option)? {
        return Ok(());
    }
    match option {
        "ro" => options.read_only = true,
        "rw" => options.read_only = false,
        // mount(8) does not pass `dev` and `suid` on, because they are its own defaults.
        "dev" | "allow_dev" => options.devices = true,
        "nodev" => options.devices = false,
        "suid" | "allow_suid" => options.suid = true,
        "nosuid" => options.suid = false,
        "exec" => options.exec = true,
        "noexec" => options.exec = false,
        "atime" | "relatime" | "strictatime" => options.access_times = AccessTimes::Relative,
        "noatime" => options.access_times = AccessTimes::Kept,
        "sync" => (options.sync, levels.syncs_names) = (true, true),
        "async" => options.sync = false,
        "dirsync" => levels.syncs_names = true,
        "acl" => options.acl = true,
        "noacl" => options.acl = false,
        "allow_other" => options.allow_other = true,
        "noallow_other" => options.allow_other = false,
        "defaults" | "diratime" | "nodiratime" | "lazytime" | "nolazytime" | "auto" | "noauto" | "nofail"
        | "_netdev" | "user" | "nouser" | "users" | "" => {}
        // Options in fstab that are meant for other programs.
        other if other.starts_with("x-") || other.starts_with("comment=") => {}
        other if other.starts_with(METRICS_OPTION) => {}
        other => {
            return Err(Failure::usage(format!(
                "mount option {other:?} is not known; see: dfs mount --help"
            )));
        }
    }
    Ok(())
}

/// Mounts and serves in this process, until the mount is unmounted or a signal stops the process.
fn serve(
    loaded: &Loaded,
    options: &MountOptions,
    levels: Levels,
    token: Option<String>,
    metrics_at: Option<SocketAddr>,
) -> Outcome {
    // Do not restart after a panic: the programs that use the mount would not survive that. See
    // `dfs_tasks`.
    dfs_tasks::watch(|_| {});
    let protection = swap::protect();
    let runtime = runtime::runtime()?;
    runtime.block_on(async {
        lateness::watch(lateness::MOUNT_PAUSE);
        let descriptors = runtime::raise_descriptors();
        let shutdown = serve::on_signal()?;
        let client = Client::connect(mount_client(loaded, options, levels, token)?).await?;
        let mut options = options.clone();
        if client.mapped_host().is_some() {
            options.checks = Checks::Both;
            options.allow_other |= rustix::process::geteuid().is_root();
        }
        let mut mounted = dfs_fuse::mount(&client, runtime.handle(), &options)?;
        let guard = Guard::start(&options.mount_point).inspect_err(|_| {
            let _ = unmount(&options.mount_point, IfInUse::Detach);
        })?;
        runtime::log_descriptors(descriptors);
        protection.log();
        tracing::info!(mount_point = %options.mount_point.display(), "mounted");
        metrics::export(Role::Client, metrics_at, client.readings());
        crate::mount_work::begin(client.clone(), label(&options), &shutdown);
        say_ready();
        tokio::select! {
            result = mounted.ended() => result?,
            () = shutdown.cancelled() => {
                // Programs that still use the mount get errors. Others can no longer enter it.
                let mount_point = options.mount_point.clone();
                let unmounted = tokio::task::spawn_blocking(move || unmount(&mount_point, IfInUse::Detach)).await;
                tracing::info!(?unmounted, "unmounted because of a signal");
            }
        }
        shutdown.cancel();
        drop(guard);
        let closed = tokio::time::timeout(CLOSE_DEADLINE, client.close()).await;
        match closed {
            Ok(Ok(())) => tracing::info!("unmounted, everything is written"),
            Ok(Err(error)) => return Err(error.context("unmounted, but not everything could be written").into()),
            Err(_) => return Err(Failure::new("unmounted, but not everything could be written in time")),
        }
        Ok(Code::Ok)
    })
}

fn label(options: &MountOptions) -> String {
    format!("{}:{}", host_name(), options.mount_point.display())
}

/// Ignores errors, because the starting process may be gone.
fn say_ready() {
    let mut stdout = std::io::stdout().lock();
    let _ = writeln!(stdout, "{READY}").and_then(|()| stdout.flush());
}

pub(crate) fn umount(arguments: &UmountArgs) -> Outcome {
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
pub(crate) fn in_use(path: &Path) -> Failure {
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

/// Translates the arguments of `mount.dfs SOURCE DIR [-sfnv] [-N namespace] [-o options] [-t
/// type]`, as mount(8) calls it, for clap.
pub(crate) fn helper_arguments(arguments: &[OsString]) -> Outcome<Vec<OsString>> {
    let mut positional = Vec::new();
    let mut options = Vec::new();
    let mut is_fake = false;
    let mut rest = arguments.iter().skip(1);
    while let Some(argument) = rest.next() {
        match argument.to_str() {
            Some("-o") => options.extend(rest.next().cloned()),
            Some("-t" | "-N") => {
                rest.next();
            }
            // Sloppy, verbose, no mtab: these change nothing here.
            Some("-s" | "-v" | "-n" | "-sv" | "-vs") => {}
            Some("-f") => is_fake = true,
            Some("-r") => options.push("ro".into()),
            Some("-w") => options.push("rw".into()),
            Some(option) if option.starts_with('-') && option.len() > 1 => {
                return Err(Failure::usage(format!("mount.dfs: option {option} is not known")));
            }
            _ => positional.push(argument.clone()),
        }
    }
    let [source, mount_point] = positional.as_slice() else {
        return Err(Failure::usage(
            "mount.dfs: usage: mount.dfs CLUSTER.TOML MOUNTPOINT [-o OPTIONS]",
        ));
    };
    let mut translated: Vec<OsString> = ["dfs", "mount", "--cluster"].map(OsString::from).into();
    translated.extend([source.clone(), mount_point.clone()]);
    for option in options {
        translated.extend([OsStr::new("-o").to_owned(), option]);
    }
    if is_fake {
        translated.push("--fake".into());
    }
    Ok(translated)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_helper_understands_mount() {
        let translate = |line: &str| {
            let arguments: Vec<_> = line.split(' ').map(OsString::from).collect();
            helper_arguments(&arguments).map(|list| list.join(OsStr::new(" ")).into_string().unwrap())
        };
        assert_eq!(
            translate("mount.dfs /etc/dfs/cluster.toml /mnt -o rw,noatime").unwrap(),
            "dfs mount --cluster /etc/dfs/cluster.toml /mnt -o rw,noatime"
        );
        assert_eq!(
            translate("/sbin/mount.dfs c.toml /mnt -s -v -n -t dfs").unwrap(),
            "dfs mount --cluster c.toml /mnt"
        );
        assert_eq!(
            translate("mount.dfs c.toml /mnt -f").unwrap(),
            "dfs mount --cluster c.toml /mnt --fake"
        );
        assert_eq!(translate("mount.dfs c.toml").unwrap_err().code, Code::Usage);
        assert_eq!(translate("mount.dfs c.toml /mnt --odd").unwrap_err().code, Code::Usage);
    }

    #[test]
    fn options_of_fstab_and_of_every_release() {
        let mut levels = Levels::default();
        let mut options = MountOptions {
            mount_point: "/mnt".into(),
            source: "x".into(),
            read_only: false,
            allow_other: true,
            checks: Checks::Kernel,
            devices: true,
            suid: true,
            exec: true,
            access_times: AccessTimes::Relative,
            sync: false,
            acl: true,
        };
        for option in [
            "ro",
            "nodev",
            "nosuid",
            "noexec",
            "noatime",
            "noacl",
            "_netdev",
            "x-systemd.automount",
            "defaults",
            "profile=call-records",
            "write=all",
        ] {
            apply_option(&mut options, &mut levels, option).unwrap();
        }
        assert!(options.read_only && !options.devices && !options.suid && !options.exec);
        assert_eq!(options.access_times, AccessTimes::Kept);
        for option in ["colour", "read=TWO", "profile=fast"] {
            let failure = apply_option(&mut options, &mut levels, option).unwrap_err();
            assert_eq!(failure.code, Code::Usage, "{option}");
        }
        assert_eq!((levels.read, levels.write), (Some(Level::One), Some(Level::All)));

        let mut accepted = dfs_interface::listed("mount option");
        accepted.retain(|option| apply_option(&mut options, &mut levels, option).is_ok());
        dfs_interface::check("mount option", &accepted);
    }
}
