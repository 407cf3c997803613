//! Builds the Debian package with cargo-deb, and an OCI image of it with mmdebstrap and umoci.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::run::{self, cargo, command, released, target};
use crate::tools;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// By Debian's convention, `DEBFULLNAME` and `DEBEMAIL` name who builds a package.
fn maintainer() -> String {
    let variable = |name, default: &str| std::env::var(name).unwrap_or_else(|_| default.to_owned());
    format!(
        "{} <{}>",
        variable("DEBFULLNAME", "The authors of dfs"),
        variable("DEBEMAIL", "noreply@example.org")
    )
}

/// Returns the path of the package.
pub(crate) fn debian() -> Result<PathBuf> {
    tools::install_missing(&[("dpkg-shlibdeps", "dpkg-dev")])?;
    tools::install_cargo_deb()?;
    run::run(&mut cargo("build --release --locked --package dfs-cli"))?;
    write_generated_files()?;
    let package = target().join(format!("debian/dfs_{VERSION}.deb"));
    fs::create_dir_all(target().join("debian"))?;
    let mut pack = cargo("deb --package dfs-cli --no-build --fast --output");
    run::run(pack.arg(&package).args(["--maintainer", &maintainer()]))?;
    Ok(package)
}

fn write_generated_files() -> Result<()> {
    let directory = target().join("release/package");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    run::run(released("dfs").arg("manpages").arg(directory.join("man1")))?;
    for shell in ["bash", "zsh", "fish"] {
        fs::write(
            directory.join(shell),
            run::output(released("dfs").args(["completions", shell]))?,
        )?;
    }
    // For a remount without fstab, mount(8) takes the type from the kernel.
    for helper in ["mount.dfs", "mount.fuse.dfs"] {
        std::os::unix::fs::symlink("../bin/dfs", directory.join(helper))?;
    }
    let date = run::output(&mut command("date", "--rfc-email"))?;
    let entry = format!(
        "dfs ({VERSION}-1) unstable; urgency=medium\n\n  * Release {VERSION}.\n\n -- {}  {date}",
        maintainer()
    );
    let changelog = directory.join("changelog.Debian");
    fs::write(&changelog, entry)?;
    let mut gzip = command("gzip", "--best --no-name --recursive");
    run::run(gzip.arg(changelog).arg(directory.join("man1")))
}

/// The image has the release of Debian that runs here, whose libraries the program was linked with.
pub(crate) fn image() -> Result<PathBuf> {
    let package = debian()?;
    tools::install_missing(&[("mmdebstrap", "mmdebstrap"), ("umoci", "umoci")])?;
    let release = fs::read_to_string("/etc/os-release")?;
    let suite = release.lines().find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    let (files, layout) = (target().join("debian/root.tar"), target().join("image"));
    let mut bootstrap = command(
        "mmdebstrap",
        "--quiet --variant=essential --include=adduser,fuse3,ca-certificates,curl",
    );
    bootstrap.env("PACKAGE", package).args([
        r#"--customize-hook=cp "$PACKAGE" "$1/dfs.deb" && chroot "$1" dpkg --install /dfs.deb && rm "$1/dfs.deb""#,
        r#"--customize-hook=rm -f "$1/etc/hostname" "$1/etc/resolv.conf""#,
    ]);
    run::run(
        bootstrap
            .arg(suite.context("/etc/os-release names no release")?)
            .arg(&files),
    )?;
    if layout.exists() {
        fs::remove_dir_all(&layout)?;
    }
    let image = format!("{}:{VERSION}", layout.display());
    run::run(command("umoci", "init --layout").arg(&layout))?;
    run::run(command("umoci", "new --image").arg(&image))?;
    run::run(command("umoci", "raw add-layer --image").arg(&image).arg(&files))?;
    let settings = "config --config.entrypoint /usr/bin/dfs --config.cmd help --config.env PATH=/usr/sbin:/usr/bin \
                    --config.volume /etc/dfs --config.volume /var/lib/dfs --image";
    run::run(command("umoci", settings).arg(&image))?;
    run::run(command("umoci", "gc --layout").arg(&layout))?;
    fs::remove_file(files)?;
    Ok(layout)
}
