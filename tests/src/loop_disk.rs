//! Disks that can be filled or lose their power.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use crate::cluster::DevCluster;
use crate::process::{run, shell, step};

/// A file system in an image file, mounted where a server keeps its data. It can be filled, or lose
/// its power.
#[derive(Debug)]
pub struct LoopDisk {
    image: PathBuf,
    at: PathBuf,
}

impl LoopDisk {
    /// Moves the data of a stopped server to a disk of its own.
    #[must_use]
    pub fn under(cluster: &DevCluster, name: &str, kind: &str, size_mib: u32) -> Self {
        let image = cluster.local().join(format!("{name}.img"));
        move_to(cluster, name, |at| Self::create(&image, at, kind, size_mib))
    }

    /// Creates a disk and mounts it on an existing directory.
    #[must_use]
    pub fn create(image: &Path, at: &Path, kind: &str, size_mib: u32) -> Self {
        let quiet = if kind == "xfs" { "-q" } else { "-qF" };
        shell(&format!(
            "truncate -s {size_mib}M {0} && mkfs.{kind} {quiet} {0}",
            image.display()
        ));
        let disk = Self {
            image: image.to_owned(),
            at: at.to_owned(),
        };
        disk.mount();
        disk
    }

    pub fn mount(&self) {
        shell(&format!("mount -o loop {} {}", self.image.display(), self.at.display()));
    }

    pub fn unmount(&self) {
        let wait_until = |is_done: &dyn Fn() -> bool| {
            let start = Instant::now();
            while !is_done() {
                assert!(
                    start.elapsed() < Duration::from_secs(10),
                    "{} does not unmount",
                    self.at.display()
                );
                thread::sleep(Duration::from_millis(20));
            }
        };
        wait_until(&|| run(std::process::Command::new("umount").arg(&self.at)).ok());
        // `ip` in another test has a copy of every mount while it runs. Until that is gone, a new
        // mount would get the same file system, which is shut down.
        wait_until(&|| shell(&format!("losetup --associated {}", self.image.display())).is_empty());
    }

    /// Does what a power cut does to a machine and its disk.
    pub fn cut_power(&self, cluster: &DevCluster, name: &str) {
        cut_power(&[(cluster.pid(name), self)]);
        self.unmount();
    }
}

/// Cuts the power of several machines at the same moment: stops the processes, shuts the file
/// systems down without flushing their logs, and kills the processes.
pub fn cut_power(victims: &[(u32, &LoopDisk)]) {
    let shutdown = "import fcntl,os,struct,sys; [fcntl.ioctl(os.open(at,os.O_RDONLY),0x8004587D,struct.pack('I',2)) for at in sys.argv[1:]]";
    let pids: Vec<String> = victims.iter().map(|(pid, _)| pid.to_string()).collect();
    let disks: Vec<String> = victims.iter().map(|(_, disk)| disk.at.display().to_string()).collect();
    if victims.is_empty() {
        return;
    }
    shell(&format!(
        "kill -STOP {0} && python3 -c \"{shutdown}\" {1} && kill -9 {0}",
        pids.join(" "),
        disks.join(" ")
    ));
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        let _ = run(std::process::Command::new("umount").args(["-l"]).arg(&self.at));
    }
}

/// Moves the data of a stopped server to the disk that `mount` puts in its place.
pub(crate) fn move_to<D>(cluster: &DevCluster, name: &str, mount: impl FnOnce(&Path) -> D) -> D {
    let at = data_directory(cluster, name);
    shell(&format!("mv {0} {0}.moved && mkdir {0}", at.display()));
    let disk = mount(&at);
    // `cp` turns reserved space into holes, and a storage node would count that space twice.
    shell(&step("move-data", &[&at.display()]));
    disk
}

/// The `data` path in the node's own configuration file.
fn data_directory(cluster: &DevCluster, name: &str) -> PathBuf {
    let mut found = Vec::new();
    find(&cluster.data, &mut found);
    for file in found {
        let text = fs::read_to_string(&file).expect("a readable configuration");
        let Ok(config) = text.parse::<toml::Table>() else {
            continue;
        };
        let Some(node) = config.get("node").and_then(toml::Value::as_table) else {
            continue;
        };
        if node.get("name").and_then(toml::Value::as_str) == Some(name) {
            let data = Path::new(node["data"].as_str().expect("a path"));
            return if data.is_absolute() {
                data.to_path_buf()
            } else {
                file.parent().expect("a directory").join(data)
            };
        }
    }
    panic!("no configuration of {name} under {}", cluster.data.display());
}

fn find(at: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(at).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            find(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "toml") {
            found.push(path);
        }
    }
}
