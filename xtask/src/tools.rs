//! Installs what the checks need: packages of the system with apt-get, and the rest below
//! `~/.cache/dfs-tools`.

use std::fs::File;
use std::net::ToSocketAddrs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};

use crate::pins::{CARGO_DEB, GATEWAY_JAVASCRIPT, GATEWAY_PYTHON, NEXTEST, PYTHON_LINTERS, S3_CLIENTS, SUITES};
use crate::run::{cargo, command, search_path, target, tools};
use crate::steps::Lane;

/// A program, and the Debian package that has it.
const PACKAGES: [(&str, &str); 23] = [
    ("curl", "curl"),
    ("faketime", "faketime"),
    ("fincore", "util-linux-extra"),
    ("fusermount3", "fuse3"),
    ("getfattr", "attr"),
    ("git", "git"),
    ("ip", "iproute2"),
    ("jq", "jq"),
    ("losetup", "mount"),
    ("mkfs.ext4", "e2fsprogs"),
    ("mkfs.xfs", "xfsprogs"),
    ("nft", "nftables"),
    ("openssl", "openssl"),
    ("pgrep", "procps"),
    ("pkcs11-tool", "opensc"),
    ("python3", "python3"),
    ("rsync", "rsync"),
    ("setfacl", "acl"),
    ("shellcheck", "shellcheck"),
    ("softhsm2-util", "softhsm2"),
    ("sqlite3", "sqlite3"),
    ("strace", "strace"),
    ("xz", "xz-utils"),
];

/// These packages are only unpacked, because installing them would start their servers.
const UNPACKED: [(&str, &str); 3] = [
    ("amtool", "prometheus-alertmanager"),
    ("nats-server", "nats-server"),
    ("promtool", "prometheus"),
];

pub(crate) fn is_installed(program: &str) -> bool {
    std::env::split_paths(&search_path()).any(|directory| directory.join(program).is_file())
}

fn is_root() -> bool {
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

fn missing_packages() -> Vec<&'static str> {
    let missing = PACKAGES.into_iter().filter(|(program, _)| !is_installed(program));
    let mut missing: Vec<_> = missing.map(|(_, package)| package).collect();
    let makes_environments = command("python3", "-c").arg("import ensurepip").output();
    if !makes_environments.is_ok_and(|output| output.status.success()) {
        missing.push("python3-venv");
    }
    // A minimal Debian has no /etc/hosts until this package writes one.
    if "localhost:0".to_socket_addrs().is_err() {
        missing.push("netbase");
    }
    missing
}

/// Names everything that the end-to-end tests need and that cannot be installed from here.
pub(crate) fn check_machine() -> Result<()> {
    let mut lacking = Vec::new();
    if !is_root() {
        lacking.push("root, for mounts, loop devices and network namespaces".to_owned());
    } else if let Err(error) = File::open("/dev/fuse") {
        lacking.push(format!("/dev/fuse ({error}); try: modprobe fuse"));
    }
    let packages = missing_packages();
    if !(packages.is_empty() || is_root() && is_installed("apt-get")) {
        lacking.push(format!("these packages, by Debian's names: {}", packages.join(" ")));
    }
    if !lacking.is_empty() {
        bail!(
            "the tests need\n  - {}\nAs root on Debian or Ubuntu, this command installs the packages itself.",
            lacking.join("\n  - ")
        );
    }
    Ok(())
}

pub(crate) fn install_packages(lane: Lane) -> Result<()> {
    install_with_apt(lane, &missing_packages())
}

/// Installs cargo-deb, and the packages of those programs that are missing.
/// Each pair is a program and its Debian package.
pub(crate) fn install_missing(programs: &[(&str, &str)]) -> Result<()> {
    let missing = programs.iter().filter(|(program, _)| !is_installed(program));
    install_with_apt(Lane::Front, &missing.map(|(_, package)| *package).collect::<Vec<_>>())
}

pub(crate) fn install_chromium() -> Result<()> {
    install_missing(&[
        ("chromium", "chromium"),
        ("chromedriver", "chromium-driver"),
        ("npm", "npm"),
    ])
}

pub(crate) fn install_cargo_deb() -> Result<()> {
    if is_installed("cargo-deb") {
        return Ok(());
    }
    install_crate(Lane::Front, "cargo-deb", CARGO_DEB)
}

pub(crate) fn install_with_apt(lane: Lane, packages: &[&str]) -> Result<()> {
    if packages.is_empty() {
        return Ok(());
    }
    let line = format!("install -yq --no-install-recommends {}", packages.join(" "));
    ensure!(is_root(), "packages are missing; as root, run: apt-get {line}");
    eprintln!("installing {}", packages.join(" "));
    lane.run(&mut command("apt-get", "update -q"))?;
    lane.run(command("apt-get", &line).env("DEBIAN_FRONTEND", "noninteractive"))
}

fn unpack(lane: Lane, package: &str) -> Result<()> {
    let directory = tools().join("debian");
    std::fs::create_dir_all(&directory)?;
    let script = r#"apt-get update -q && apt-get download "$0" && dpkg-deb -x "$0"_*.deb . && rm "$0"_*.deb"#;
    lane.run(command("sh", "-c").args([script, package]).current_dir(directory))
}

pub(crate) fn install_programs(lane: Lane) -> Result<()> {
    install_nextest(lane)?;
    for (program, package) in UNPACKED {
        if !is_installed(program) && is_root() && is_installed("apt-get") {
            unpack(lane, package)?;
        }
    }
    for (name, version) in SUITES {
        if !tools().join("bin").join(name).exists() {
            install_crate(lane, name, version)?;
        }
    }
    for (name, program, packages) in [("python", "mypy", PYTHON_LINTERS), ("s3", "s3cmd", S3_CLIENTS)] {
        let python = tools().join(name);
        if !python.join("bin").join(program).exists() {
            lane.run(command("python3", "-m venv").arg(&python))?;
            lane.run(&mut command(python.join("bin/pip"), &format!("install -q {packages}")))?;
        }
    }
    Ok(())
}

/// Installs what `long gateway` needs. Returns the directory of its Python and its Node modules.
pub(crate) fn install_gateway_clients() -> Result<PathBuf> {
    install_missing(&["haproxy", "openssl", "rclone", "restic"].map(|name| (name, name)))?;
    install_chromium()?;
    let (lane, directory) = (Lane::Front, tools().join("gateway"));
    let pip = directory.join("bin/pip");
    if !pip.exists() {
        lane.run(command("python3", "-m venv").arg(&directory))?;
    }
    lane.run(&mut command(pip, &format!("install -q {GATEWAY_PYTHON}")))?;
    let line = format!("install --no-audit --no-fund --save-exact {GATEWAY_JAVASCRIPT} --prefix");
    lane.run(command("npm", &line).arg(&directory))?;
    Ok(directory)
}

/// Fetches a program from conda-forge. Returns whether it is installed.
pub(crate) fn install_prebuilt(lane: Lane, (name, version): (&str, &str)) -> bool {
    if !is_installed(name) && is_installed("micromamba") {
        let line = format!("120 micromamba create -qy -c conda-forge {name}={version} -p");
        if let Err(error) = lane.run(command("timeout", &line).arg(tools().join(name))) {
            eprintln!("{error:#}");
        }
    }
    is_installed(name)
}

pub(crate) fn install_nextest(lane: Lane) -> Result<()> {
    if is_installed("cargo-nextest") {
        return Ok(());
    }
    install_crate(lane, "cargo-nextest", NEXTEST)
}

/// Compiles a program as quickly as possible. None of them has much to compute.
fn install_crate(lane: Lane, name: &str, version: &str) -> Result<()> {
    eprintln!("compiling {name} {version}");
    let mut install = cargo(&format!("install --locked --debug --version {version} {name} --root"));
    install.arg(tools()).env("CARGO_TARGET_DIR", target().join("tools"));
    lane.run(
        install
            .env("CARGO_PROFILE_DEV_DEBUG", "false")
            .env("CARGO_INCREMENTAL", "0"),
    )
}
