//! Reads the cluster's configuration, a single TOML file. Paths in it are relative to the file's
//! own directory, so the directory of a node can be copied to its machine unchanged.

use std::io;
use std::path::{Path, PathBuf};

use dfs_common::config::{ClusterConfig, WrapperConfig};
use dfs_crypto::file::read_text;

/// Far more than the addresses of all servers take.
const MAX_BYTES: u64 = 1 << 20;

/// Reads a file, resolves its host names, and checks all that needs no server. This blocks.
pub fn read(path: &Path) -> io::Result<ClusterConfig> {
    let failed = |kind, why: String| io::Error::new(kind, format!("{}: {why}", path.display()));
    let invalid = |why| failed(io::ErrorKind::InvalidData, why);
    let absolute = std::path::absolute(path).map_err(|error| failed(error.kind(), error.to_string()))?;
    let text =
        read_text(&absolute, MAX_BYTES).map_err(|error| failed(error.kind(), format!("cannot be read: {error}")))?;
    let mut config: ClusterConfig = toml::from_str(&text).map_err(|error| invalid(explain(&error, &text)))?;
    config.cluster_id().map_err(|error| invalid(error.detail))?;
    if config.meta.is_empty() {
        return Err(invalid(
            "names no metadata server ([[meta]] with id and address)".into(),
        ));
    }
    let directory = absolute.parent().unwrap_or(Path::new("/"));
    config.credentials = directory.join(expand(config.credentials));
    if let Some(node) = &mut config.node {
        for name in [&node.machine, &node.rack, &node.site].into_iter().flatten() {
            dfs_common::location::check_domain_name(name).map_err(|error| invalid(error.detail))?;
        }
        node.data = directory.join(expand(node.data.clone()));
        for file in node.wrapper.iter_mut().flat_map(files_of) {
            *file = expand(file.clone());
        }
    }
    dfs_net::names::resolve_all(&mut config);
    Ok(config)
}

/// The files that a wrapper needs.
pub fn files_of(wrapper: &mut WrapperConfig) -> Vec<&mut PathBuf> {
    match wrapper {
        WrapperConfig::Pkcs11 { module, pin_file, .. } => vec![module, pin_file],
        WrapperConfig::OpenBao {
            token_file, ca_file, ..
        } => ca_file.iter_mut().chain([token_file]).collect(),
    }
}

/// The error in one line, with the line number in the file. toml's own message has several lines.
pub fn explain(error: &toml::de::Error, text: &str) -> String {
    let line = error
        .span()
        .map(|span| text.get(..span.start).unwrap_or(text).matches('\n').count() + 1);
    let place = line.map_or(String::new(), |line| format!("line {line}: "));
    format!("{place}{}", error.message().replace('\n', " "))
}

/// A path that begins with `~` or `~USER` where no shell has expanded that, unless such a file
/// exists.
pub fn expand(path: PathBuf) -> PathBuf {
    let mut parts = path.components();
    let first = parts
        .next()
        .map(std::path::Component::as_os_str)
        // Any other name may be a mount that hangs.
        .filter(|first| first.as_encoded_bytes().starts_with(b"~") && std::fs::symlink_metadata(first).is_err());
    let home = match first.and_then(|first| first.to_str()?.strip_prefix('~')) {
        Some("") => std::env::home_dir(),
        Some(user) => nix::unistd::User::from_name(user).ok().flatten().map(|user| user.dir),
        None => None,
    };
    match home {
        Some(home) if parts.as_path().as_os_str().is_empty() => home,
        Some(home) => home.join(parts.as_path()),
        None => path,
    }
}
