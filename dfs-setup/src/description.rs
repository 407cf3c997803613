//! Describes a cluster and its members. Each verb that makes them turns its arguments into these
//! values, and hands them to the writer. Nothing here touches a file.

use dfs_command::{Failure, Outcome, addresses};
use dfs_common::config::{CipherLibrary, ClusterConfig, HostPort, NodeSection};
use dfs_common::{ClusterId, NodeName, Role};
use itertools::Itertools;

/// Placeholder for the node's name in `--data`.
const NAME_PLACEHOLDER: &str = "{}";

/// A server, and where the others reach it.
pub(crate) type Server = (NodeName, HostPort);

/// A new cluster.
#[derive(Debug)]
pub(crate) struct Description {
    pub(crate) servers: Vec<Server>,
    pub(crate) is_byzantine: bool,
    pub(crate) follows_moves: bool,
}

impl Description {
    /// The content of `cluster.toml`, which names no storage nodes.
    pub(crate) fn cluster_file(&self, id: ClusterId) -> ClusterConfig {
        let groups = self.servers.iter().filter(|(name, _)| name.role != Role::Storage);
        ClusterConfig {
            byzantine: self.is_byzantine,
            follow_moves: self.follows_moves,
            ..ClusterConfig::new(id, groups.cloned())
        }
    }
}

/// Parses the servers of a role, each given as `ID=HOST:PORT`.
pub(crate) fn parse_servers(role: Role, texts: &[String], address: addresses::AddressParser) -> Outcome<Vec<Server>> {
    let parse = |text: &String| {
        addresses::parse_member_with(text, address).map(|member| (NodeName::new(role, member.id), member.address))
    };
    let servers = texts.iter().map(parse).collect::<Outcome<Vec<Server>>>()?;
    if !servers.iter().map(|(name, _)| name.number).all_unique() {
        return Err(Failure::usage(format!(
            "a number is given twice in {}; each node of a role needs its own",
            texts.join(" ")
        )));
    }
    Ok(servers)
}

/// Numbers the servers of a role from 1.
pub(crate) fn numbered(role: Role, addresses: impl Iterator<Item = HostPort>) -> Vec<Server> {
    (1..).map(|number| NodeName::new(role, number)).zip(addresses).collect()
}

/// Checks that the servers can reach each other.
pub(crate) fn check_addresses(servers: impl Iterator<Item = Server>) -> Outcome<()> {
    addresses::check_together(servers.map(|(name, at)| (name, at.address)))
}

/// The default settings of a server. `data` is the value of `--data`.
pub(crate) fn node(name: NodeName, at: &HostPort, data: Option<&str>) -> NodeSection {
    let data = data.unwrap_or("data").replace(NAME_PLACEHOLDER, &name.to_string());
    NodeSection::new(name, at, data.into())
}

/// The configuration of a member that has its credentials beside it.
pub(crate) fn member_file(cluster: &ClusterConfig, node: Option<NodeSection>) -> ClusterConfig {
    ClusterConfig {
        credentials: "credentials".into(),
        node,
        ..cluster.clone()
    }
}

/// The same for a server on a new machine, which chooses its cipher library itself.
pub(crate) fn node_file(cluster: &ClusterConfig, node: NodeSection) -> ClusterConfig {
    ClusterConfig {
        cipher_library: CipherLibrary::default(),
        ..member_file(cluster, Some(node))
    }
}

#[cfg(test)]
mod tests {
    use dfs_command::Code;

    use dfs_command::addresses::parse_member;

    use super::*;

    #[test]
    fn members_are_checked() {
        let good = parse_member("2=127.0.0.1:7100").unwrap();
        assert_eq!((good.id, good.address.address.port()), (2, 7100));
        for bad in [
            "",
            "127.0.0.1:1",
            "x=127.0.0.1:1",
            "0=127.0.0.1:1",
            "1=127.0.0.1",
            "1=127.0.0.1:0",
        ] {
            let failure = parse_member(bad).unwrap_err();
            assert_eq!(failure.code, Code::Usage, "{bad:?}");
        }
        let twice = ["1=127.0.0.1:1".to_owned(), "1=127.0.0.1:2".to_owned()];
        assert!(parse_servers(Role::Meta, &twice, addresses::parse).is_err());
    }
}
