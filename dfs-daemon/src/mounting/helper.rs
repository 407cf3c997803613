//! This program as `mount.dfs`, which mount(8) calls.

use std::ffi::OsString;
use std::fs::File;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_command::{Failure, Outcome};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::options::SLOPPY;

/// Translates `mount.dfs SOURCE DIR [-sfnv] [-N namespace] [-o options] [-t type]` for clap, and
/// enters the namespace. The kernel allows that only while the process has one thread.
pub fn helper_arguments(arguments: &[OsString]) -> Outcome<Vec<OsString>> {
    let (translated, namespace) = translate(arguments)?;
    if let Some(path) = namespace {
        let here = std::env::current_dir();
        let entered = File::open(&path)
            .and_then(|file| Ok(move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Mount))?));
        entered.with_context(|| format!("mount.dfs: cannot enter the namespace {}", path.display()))?;
        // Entering has left the working directory, which the namespace need not have.
        let _ = here.and_then(std::env::set_current_dir);
    }
    Ok(translated)
}

fn translate(arguments: &[OsString]) -> Outcome<(Vec<OsString>, Option<PathBuf>)> {
    let usage =
        || Failure::usage("mount.dfs: usage: mount.dfs CLUSTER.TOML MOUNTPOINT [-sfnv] [-N NAMESPACE] [-o OPTIONS]");
    let (mut positional, mut flags, mut namespace) = (Vec::new(), Vec::<OsString>::new(), None);
    let mut rest = arguments.iter().skip(1);
    while let Some(argument) = rest.next() {
        let Some(letters) = argument
            .to_str()
            .and_then(|it| it.strip_prefix('-'))
            .filter(|it| !it.is_empty())
        else {
            positional.push(argument.clone());
            continue;
        };
        for (at, letter) in letters.char_indices() {
            match letter {
                // Verbose, and no mtab: these change nothing here.
                'v' | 'n' => {}
                'f' => flags.push("--fake".into()),
                's' => flags.extend(["-o".into(), SLOPPY.into()]),
                'r' => flags.extend(["-o".into(), "ro".into()]),
                'w' => flags.extend(["-o".into(), "rw".into()]),
                'o' | 't' | 'N' => {
                    let attached = Some(&letters[at + 1..]).filter(|it| !it.is_empty()).map(OsString::from);
                    let value = attached.or_else(|| rest.next().cloned()).ok_or_else(usage)?;
                    match letter {
                        'o' => flags.extend(["-o".into(), value]),
                        'N' => namespace = Some(namespace_of(Path::new(&value))),
                        _ => {}
                    }
                    break;
                }
                _ => return Err(Failure::usage(format!("mount.dfs: option -{letters} is not known"))),
            }
        }
    }
    if positional.len() != 2 {
        return Err(usage());
    }
    let head = ["dfs", "mount", "--cluster"].map(OsString::from);
    Ok((head.into_iter().chain(positional).chain(flags).collect(), namespace))
}

/// A path, or a process.
fn namespace_of(given: &Path) -> PathBuf {
    match given.to_str().and_then(|it| it.parse::<u32>().ok()) {
        Some(pid) => format!("/proc/{pid}/ns/mnt").into(),
        None => given.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dfs_command::Code;

    #[test]
    fn the_helper_understands_mount() {
        let read = |line: &str| translate(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        for (line, meant) in [
            (
                "mount.dfs /etc/dfs/cluster.toml /mnt -o rw,noatime",
                "/etc/dfs/cluster.toml /mnt -o rw,noatime",
            ),
            ("/sbin/mount.dfs c.toml /mnt -s -v -n -t dfs", "c.toml /mnt -o sloppy"),
            ("mount.dfs c.toml /mnt -f", "c.toml /mnt --fake"),
            ("mount.dfs c.toml /mnt -nsfvoro", "c.toml /mnt -o sloppy --fake -o ro"),
        ] {
            let translated = read(line).unwrap().0.join(" ".as_ref() as &std::ffi::OsStr);
            assert_eq!(translated.to_str().unwrap(), format!("dfs mount --cluster {meant}"));
        }
        assert_eq!(
            read("mount.dfs c.toml /mnt -N 7").unwrap().1.unwrap(),
            Path::new("/proc/7/ns/mnt")
        );
        for wrong in [
            "mount.dfs c.toml",
            "mount.dfs c.toml /mnt --odd",
            "mount.dfs c.toml /mnt -o",
        ] {
            assert_eq!(read(wrong).unwrap_err().code, Code::Usage);
        }
    }
}
