//! The options of a mount, as `-o` and fstab give them.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use dfs_command::{Failure, Outcome};
use dfs_common::{Level, Profile};
use dfs_fuse::{AccessTimes, Checks, MountOptions};

use crate::args::{MountArgs, NearArgs};

/// How long a mount at boot waits for its cluster. systemd gives up after 90 seconds.
const BOOT_WAIT: Duration = Duration::from_secs(80);

/// The option into which the helper turns `mount -s`.
pub(crate) const SLOPPY: &str = "sloppy";

#[derive(Debug)]
pub struct Settings {
    /// The mount point, the source and who has access are added when the cluster is known.
    pub kernel: MountOptions,
    pub allow_other: Option<bool>,
    /// The levels for every file, whatever its policy.
    pub read: Option<Level>,
    pub write: Option<Level>,
    pub syncs_names: bool,
    pub near: NearArgs,
    pub is_remount: bool,
    is_for_boot: bool,
    wait: Option<Duration>,
    pub token: Option<PathBuf>,
    pub metrics: Option<SocketAddr>,
}

impl Default for Settings {
    fn default() -> Self {
        let kernel = MountOptions {
            mount_point: PathBuf::new(),
            root: None,
            source: String::new(),
            read_only: false,
            allow_other: false,
            checks: Checks::Kernel,
            // The usual defaults for a file system that others than this machine's root write to.
            devices: false,
            suid: false,
            exec: true,
            access_times: AccessTimes::Kept,
            sync: false,
            acl: true,
            contexts: Vec::new(),
        };
        Self {
            kernel,
            allow_other: None,
            read: None,
            write: None,
            syncs_names: false,
            near: NearArgs::default(),
            is_remount: false,
            is_for_boot: false,
            wait: None,
            token: None,
            metrics: None,
        }
    }
}

/// An SELinux context may have commas between quotes.
fn split(list: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    list.split(move |character| {
        is_quoted ^= character == '"';
        character == ',' && !is_quoted
    })
}

impl Settings {
    pub fn of(arguments: &MountArgs) -> Outcome<Self> {
        let mut settings = Self::parse(&arguments.options)?;
        settings.token = arguments.token.clone().or(settings.token);
        settings.metrics = arguments.metrics.or(settings.metrics);
        Ok(settings)
    }

    /// From the values of `-o`.
    pub fn parse(options: &[String]) -> Outcome<Self> {
        let all: Vec<_> = options.iter().flat_map(|list| split(list)).collect();
        let mut settings = Self::default();
        for option in &all {
            if !settings.apply(option)? && !all.contains(&SLOPPY) {
                return Err(Failure::usage(format!(
                    "mount option {option:?} is not known; see: dfs mount --help"
                )));
            }
        }
        if settings.near.cache_size.is_some() && settings.near.cache.is_none() {
            return Err(Failure::usage("mount option cache_size needs cache=DIR"));
        }
        Ok(settings)
    }

    /// For a cluster that does not answer.
    pub fn wait(&self) -> Duration {
        self.wait.or(self.is_for_boot.then_some(BOOT_WAIT)).unwrap_or_default()
    }

    /// `false`: the option is not known.
    fn apply(&mut self, option: &str) -> Outcome<bool> {
        let kernel = &mut self.kernel;
        match option {
            "ro" => kernel.read_only = true,
            "rw" => kernel.read_only = false,
            // mount(8) does not pass `dev` and `suid` on, because they are its own defaults.
            "dev" | "allow_dev" => kernel.devices = true,
            "nodev" => kernel.devices = false,
            "suid" | "allow_suid" => kernel.suid = true,
            "nosuid" => kernel.suid = false,
            "exec" => kernel.exec = true,
            "noexec" => kernel.exec = false,
            "atime" | "relatime" | "strictatime" => kernel.access_times = AccessTimes::Relative,
            "noatime" => kernel.access_times = AccessTimes::Kept,
            "sync" => (kernel.sync, self.syncs_names) = (true, true),
            "async" => kernel.sync = false,
            "dirsync" => self.syncs_names = true,
            "acl" => kernel.acl = true,
            "noacl" => kernel.acl = false,
            "allow_other" => self.allow_other = Some(true),
            "noallow_other" => self.allow_other = Some(false),
            "remount" => self.is_remount = true,
            "nofail" | "_netdev" => self.is_for_boot = true,
            "defaults"
            | "diratime"
            | "nodiratime"
            | "lazytime"
            | "nolazytime"
            | "auto"
            | "noauto"
            | "user"
            | "nouser"
            | "users"
            | "default_permissions"
            | "seclabel"
            | SLOPPY
            | "" => {}
            // Options in fstab that are meant for other programs.
            _ if option.starts_with("x-") || option.starts_with("X-") => {}
            _ => {
                return option
                    .split_once('=')
                    .map_or(Ok(false), |(name, value)| self.apply_value(name, value));
            }
        }
        Ok(true)
    }

    fn apply_value(&mut self, name: &str, value: &str) -> Outcome<bool> {
        let wrong = |why: &str| Failure::usage(format!("mount option {name}={value}: {why}"));
        let refused = |error: dfs_common::Error| wrong(&error.detail);
        match name {
            "read" => self.read = Some(value.parse().map_err(refused)?),
            "write" => self.write = Some(value.parse().map_err(refused)?),
            "profile" => {
                let (read, write) = value.parse::<Profile>().map_err(refused)?.levels();
                (self.read, self.write) = (Some(read), Some(write));
            }
            "metrics" => {
                let address = value
                    .parse()
                    .map_err(|_| wrong("not an address with a port, such as 127.0.0.1:9400"));
                self.metrics = Some(address?);
            }
            "cache" => {
                let directory = dfs_command::files::expand(value.trim_matches('"').into());
                self.near.cache = Some(std::path::absolute(directory).map_err(|_| wrong("not a directory"))?);
            }
            "cache_size" => self.near.cache_size = Some(crate::args::cache_size(value).map_err(|why| wrong(&why))?),
            "rack" => self.near.rack = Some(crate::args::domain_name(value).map_err(|why| wrong(&why))?),
            "site" => self.near.site = Some(crate::args::domain_name(value).map_err(|why| wrong(&why))?),
            "token" => self.token = Some(value.trim_matches('"').into()),
            "wait" => {
                let seconds = dfs_command::args::seconds(value).map_err(|why| wrong(&why))?;
                self.wait = Some(Duration::from_secs(seconds.into()));
            }
            "context" | "fscontext" | "defcontext" | "rootcontext" => {
                let context = value.trim_matches('"');
                if context.contains('"') {
                    return Err(wrong("a context has no quotes inside"));
                }
                self.kernel.contexts.push(format!("{name}=\"{context}\""));
            }
            // For a remount, mount(8) repeats what the kernel shows.
            "comment" | "user_id" | "group_id" | "user" => {}
            _ => return Ok(false),
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dfs_command::Code;

    fn settings(list: &str) -> Outcome<Settings> {
        let line = <crate::args::Cli as clap::Parser>::parse_from(["dfs", "mount", "/mnt", "-o", list]);
        let crate::args::Verb::Mount(arguments) = line.verb else {
            unreachable!()
        };
        Settings::of(&arguments)
    }

    #[test]
    fn options_of_fstab_and_of_every_release() {
        let given = settings("dev,suid,atime,ro,nodev,nosuid,noexec,noatime,noacl,_netdev,x-systemd.automount,defaults,profile=call-records,write=all").unwrap();
        let kernel = &given.kernel;
        assert!(kernel.read_only && !kernel.devices && !kernel.suid && !kernel.exec);
        assert_eq!(kernel.access_times, AccessTimes::Kept);
        assert_eq!(
            (given.read, given.write, given.wait()),
            (Some(Level::One), Some(Level::All), BOOT_WAIT)
        );
        for option in ["colour", "read=TWO", "profile=fast", "wait=soon", "sloppy,read=TWO"] {
            assert_eq!(settings(option).unwrap_err().code, Code::Usage, "{option}");
        }
        assert_eq!(
            settings("colour=red,sloppy,wait=2m,nofail").unwrap().wait(),
            Duration::from_mins(2)
        );

        let mut accepted = dfs_interface::listed("mount option");
        accepted.retain(|option| settings(option).is_ok());
        dfs_interface::check("mount option", &accepted);
    }

    #[test]
    fn a_context_keeps_its_commas() {
        let given = settings("context=\"u:r:t:s0:c1,c2\",ro,defcontext=u:r:t").unwrap();
        assert_eq!(
            given.kernel.contexts,
            ["context=\"u:r:t:s0:c1,c2\"", "defcontext=\"u:r:t\""]
        );
        assert!(given.kernel.read_only);
    }
}
