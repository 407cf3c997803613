//! Finds the cluster's configuration, loads the credentials that it names, and changes it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use dfs_client::{AdminClient, config_file};
use dfs_common::config::{ClusterConfig, HostPort, NodeSection};
use dfs_common::{NodeName, Role};
use dfs_crypto::certificate::Credentials;
use dfs_crypto::file::read_text;

use crate::args::ClusterArgs;
use crate::failure::{Code, Failure, Outcome};
use crate::files::{self, CLUSTER_FILE, NODE_FILE, TEXT_MAX_BYTES};
use crate::moment::now;
use crate::{known, output};

/// How long an administrative command looks for a server that answers: one and a half elections.
const ADMIN_DEADLINE: Duration = Duration::from_secs(5);

/// Where a machine keeps what its commands and mounts need.
pub const SYSTEM_DIRECTORY: &str = "/etc/dfs";

/// Directory with an administrator's credentials, which administrative commands use if it exists.
/// It is beside the configuration and not inside the client's credentials, because those are copied
/// to every client.
pub const ADMIN_CREDENTIALS: &str = "admin";

/// A configuration with absolute paths, and where it came from.
#[derive(Clone, Debug)]
pub struct ClusterFile {
    pub path: PathBuf,
    pub config: ClusterConfig,
    /// The credentials of somebody for whom this process acts. They replace all of its own.
    pub delegated: Option<Credentials>,
}

impl ClusterFile {
    pub fn credentials(&self) -> Outcome<Credentials> {
        self.delegated
            .clone()
            .map_or_else(|| load_credentials(&self.config.credentials), Ok)
    }

    /// Where the administrator's credentials are, if there are any. An earlier version put them
    /// into the client's directory; there they are still used, with a warning.
    fn admin_credentials(&self) -> Option<PathBuf> {
        let apart = self.path.with_file_name(ADMIN_CREDENTIALS);
        if apart.join("cert.pem").exists() {
            return Some(apart);
        }
        let within = self.admin_key_for_clients()?;
        output::complain(&format!(
            "the administrator's key lies among the clients' credentials: mv {} {}",
            within.display(),
            apart.display()
        ));
        Some(within)
    }

    /// An administrator's credentials inside a client's, where they do not belong.
    pub fn admin_key_for_clients(&self) -> Option<PathBuf> {
        let within = self.config.credentials.join(ADMIN_CREDENTIALS);
        within.join("cert.pem").exists().then_some(within)
    }

    /// An administrator's credentials if there are any, otherwise the client's.
    pub fn strongest_credentials(&self) -> Outcome<Credentials> {
        match self.admin_credentials().filter(|_| self.delegated.is_none()) {
            Some(admin) => load_credentials(&admin),
            None => self.credentials(),
        }
    }

    pub fn credential_directories(&self) -> impl Iterator<Item = PathBuf> {
        [self.config.credentials.clone()]
            .into_iter()
            .chain(self.admin_credentials())
    }

    /// Gets a new certificate for the credentials in this directory, and saves it.
    pub async fn renew(&self, directory: &Path) -> Outcome<Credentials> {
        let renewed = dfs_client::members::renew(&self.config, &load_credentials(directory)?).await;
        let renewed = renewed.map_err(Failure::plain)?;
        renewed.save_certificate(directory)?;
        Ok(renewed)
    }

    /// Connects as an administrator if there are credentials for one, otherwise as the client.
    pub fn connect_admin(&self) -> dfs_net::BoxFuture<'_, Outcome<AdminClient>> {
        Box::pin(async move {
            if let Some(credentials) = self.delegated.clone() {
                return Ok(AdminClient::connect(self.config.clone(), credentials, ADMIN_DEADLINE).await?);
            }
            let directory = self
                .admin_credentials()
                .unwrap_or_else(|| self.config.credentials.clone());
            let mut credentials = load_credentials(&directory)?;
            // A server renews its own, and its account must keep the files.
            let renews = !self.config.keys.is_empty() && credentials.name().role != Role::Storage;
            if renews && credentials.identity().term.is_due(now()) {
                match self.renew(&directory).await {
                    Ok(renewed) => credentials = renewed,
                    Err(failure) => tracing::warn!("the certificate is not renewed: {}", failure.line()),
                }
            }
            let client = AdminClient::connect(self.config.clone(), credentials, ADMIN_DEADLINE).await?;
            // Scheduled backups, standbys and feeds outlive a certificate.
            if renews {
                client.keep_renewed(&directory);
            }
            Ok(client)
        })
    }
}

fn load_credentials(directory: &Path) -> Outcome<Credentials> {
    if directory == files::login_directory().join("credentials") && !directory.join("cert.pem").exists() {
        return Err(Failure::new("you are not logged in; run: dfs login"));
    }
    let loaded = Credentials::load(directory);
    Ok(loaded.with_context(|| format!("credentials in {}", directory.display()))?)
}

/// Finds the cluster that the arguments select.
pub fn find(arguments: &ClusterArgs) -> Outcome<ClusterFile> {
    if let Some(path) = &arguments.cluster {
        return read(path);
    }
    let development = known::directories()
        .into_iter()
        .map(|directory| directory.join(CLUSTER_FILE));
    let found = development
        .chain([
            files::login_directory().join(CLUSTER_FILE),
            Path::new(SYSTEM_DIRECTORY).join(CLUSTER_FILE),
        ])
        .find(|path| path.exists());
    match found {
        Some(path) => read(&path).map(with_moves_of_servers),
        None if storage_file(Path::new(SYSTEM_DIRECTORY)).is_some() => Err(Failure::usage(
            "this machine has only disks or metadata, and can only ask for health and status; administer on a machine with a key \
             server. To mount here, run dfs client token there, and join with that",
        )),
        None => Err(Failure::usage(format!(
            "no cluster is known here; name its file with --cluster FILE or DFS_CLUSTER, put it into {SYSTEM_DIRECTORY}, or start one: dfs bootstrap, or for a trial dfs dev up MOUNTPOINT"
        ))),
    }
}

/// A machine's servers follow each move, but its own file only when it is used. It cannot catch up
/// without a leader, nor in Byzantine mode without two right addresses.
pub fn with_moves_of_servers(mut loaded: ClusterFile) -> ClusterFile {
    if !loaded.config.follow_moves {
        return loaded;
    }
    let changed = |file: &Path| file.metadata().and_then(|it| it.modified()).ok();
    let later = node_files(&loaded.path)
        .filter(|it| changed(it) > changed(&loaded.path) && node_as_written(it).is_some_and(|node| !node.stand_in));
    if let Some(Ok(newest)) = later.max_by_key(|it| changed(it)).map(|it| read(&it)) {
        for (server, at) in newest.config.servers() {
            // For mounts. This command works without it.
            let _ = move_server(&loaded.path, server, &at);
            loaded.config.set_address(server, at);
        }
    }
    loaded
}

/// The configurations of the servers whose directories are beside this `cluster.toml`.
pub fn node_files(cluster_file: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let homes = files::entries(&cluster_file.with_file_name("nodes"));
    homes.map(|home| home.join(NODE_FILE)).filter(|file| file.exists())
}

/// The server after which a directory is named.
pub fn server_in(home: &Path) -> Option<NodeName> {
    home.file_name()?.to_str()?.parse().ok()
}

/// The configuration of the newest storage node in a machine's directory.
pub fn storage_file(directory: &Path) -> Option<PathBuf> {
    let servers = node_files(&directory.join(CLUSTER_FILE)).filter_map(|file| Some((server_in(file.parent()?)?, file)));
    let nodes = servers.filter(|(name, _)| name.role == Role::Storage);
    nodes.max().map(|(_, file)| file)
}

/// Like [`find`], but a machine that has only disks asks as one of its storage nodes.
pub fn find_for_status(arguments: &ClusterArgs) -> Outcome<ClusterFile> {
    find(arguments).or_else(|failure| match storage_file(Path::new(SYSTEM_DIRECTORY)) {
        Some(file) if failure.code == Code::Usage => read(&file),
        _ => Err(failure),
    })
}

/// Reads one file, resolves its host names, and checks all that needs no server.
pub fn read(path: &Path) -> Outcome<ClusterFile> {
    let config = config_file::read(path).map_err(|error| Failure::new(error.to_string()))?;
    Ok(ClusterFile {
        path: std::path::absolute(path)?,
        config,
        delegated: None,
    })
}

/// The node section of a file, with its paths as written. `None` if the file is missing or invalid.
pub fn node_as_written(path: &Path) -> Option<NodeSection> {
    let config: ClusterConfig = toml::from_str(&read_text(path, TEXT_MAX_BYTES).ok()?).ok()?;
    config.node
}

/// The node that a server's file describes.
pub fn node_of(loaded: &ClusterFile) -> Outcome<&NodeSection> {
    loaded.config.node.as_ref().ok_or_else(|| {
        Failure::new(format!(
            "{}: has no [node]; a server needs its own node.toml, as dfs init writes it",
            loaded.path.display()
        ))
    })
}

/// Writes `config` to a file.
pub fn write(path: &Path, config: &ClusterConfig) -> anyhow::Result<()> {
    files::replace(path, &toml::to_string(config)?)
}

/// Changes a metadata or key server's address in a file, and in its own file also the address
/// where it listens. Leaves everything else as people wrote it. Returns whether anything changed.
pub fn move_server(path: &Path, server: NodeName, to: &HostPort) -> anyhow::Result<bool> {
    let text = read_text(path, TEXT_MAX_BYTES).with_context(|| format!("cannot read {}", path.display()))?;
    let mut file: toml_edit::DocumentMut = text.parse().with_context(|| path.display().to_string())?;
    let mut changed = false;
    let mut set = |table: &mut toml_edit::Table, key: &str, text: Option<String>| {
        let present = table.get(key).and_then(toml_edit::Item::as_value);
        if present.and_then(toml_edit::Value::as_str) == text.as_deref() {
            return;
        }
        changed = true;
        let decor = present.map_or_default(|value| value.decor().clone());
        match text.map(toml_edit::Value::from) {
            Some(mut value) => {
                *value.decor_mut() = decor;
                table[key] = value.into();
            }
            None => drop(table.remove(key)),
        }
    };
    let servers = file
        .get_mut(&server.role.to_string())
        .and_then(toml_edit::Item::as_array_of_tables_mut);
    for table in servers.into_iter().flat_map(toml_edit::ArrayOfTables::iter_mut) {
        let id = table.get("id").and_then(toml_edit::Item::as_integer);
        if id.and_then(|id| u64::try_from(id).ok()) == Some(server.number) {
            set(table, "address", Some(to.to_string()));
        }
    }
    if let Some(node) = file.get_mut("node").and_then(toml_edit::Item::as_table_mut) {
        let name = node.get("name").and_then(toml_edit::Item::as_str);
        if name == Some(server.to_string().as_str()) {
            set(node, "listen", Some(to.to_bind().to_string()));
            set(node, "host", to.host.clone());
        }
    }
    if changed {
        files::replace(path, &file.to_string())?;
    }
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_moved_server_is_changed_and_nothing_else() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("node.toml");
        let text = "# ours\n[node]\nname = \"meta-2\" # rack 4\nlisten = \"10.0.0.2:7\"  # here\n\n[[meta]]\nid = 1\naddress = \"10.0.0.1:7\"\n\n\
                    [[meta]]\nid = 2\naddress = \"10.0.0.2:7\"\n";
        fs::write(&path, text).unwrap();
        let to: HostPort = "10.0.0.9:8".parse().unwrap();
        assert!(move_server(&path, dfs_common::MetaId(2).into(), &to).unwrap());
        assert_eq!(
            fs::read_to_string(&path).unwrap(),
            text.replace("10.0.0.2:7", "10.0.0.9:8")
        );
        assert!(!move_server(&path, dfs_common::MetaId(2).into(), &to).unwrap());
        assert!(move_server(&path, dfs_common::MetaId(1).into(), &"10.0.0.7:7".parse().unwrap()).unwrap());
        let now = fs::read_to_string(&path).unwrap();
        assert!(
            now.contains("listen = \"10.0.0.9:8\"") && now.contains("\"10.0.0.7:7\""),
            "{now}"
        );
    }

    #[test]
    fn paths_are_relative_to_the_file_and_wrong_keys_are_named() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("node.toml");
        let at = |address: &str| address.parse::<HostPort>().unwrap();
        let config = ClusterConfig {
            node: Some(NodeSection::new(
                "storage-1".parse().unwrap(),
                &at("127.0.0.1:7200"),
                "data".into(),
            )),
            ..ClusterConfig::new(
                dfs_common::ClusterId([0xab; 16]),
                [("meta-1".parse().unwrap(), at("127.0.0.1:7100"))],
            )
        };
        write(&path, &config).unwrap();
        let loaded = read(&path).unwrap();
        assert_eq!(loaded.config.credentials, scratch.path().join("credentials"));
        assert_eq!(node_of(&loaded).unwrap().data, scratch.path().join("data"));
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.lines().any(|line| line == "name = \"storage-1\""), "{text}");
        assert!(text.lines().any(|line| line.starts_with("credentials = ")), "{text}");

        fs::write(&path, format!("{text}\ncolour = 1\n")).unwrap();
        let line = read(&path).unwrap_err().line();
        assert!(line.contains("colour") && line.contains("node.toml"), "{line}");
        assert!(read(&scratch.path().join("none")).unwrap_err().line().contains("none"));
    }
}
