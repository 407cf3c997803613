//! Addresses of the metadata servers. They are part of the routing table, so that a server can be
//! moved, or replaced by another machine, while clients and storage nodes keep running.

use std::net::SocketAddr;

use dfs_common::{CertificateIssue, MetaId, MetaPlace, NodeName, Result, RoutingTable};

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("another machine has taken the place of {0} meanwhile; see: dfs status")]
    Replaced(NodeName),
    #[error("others cannot reach {name} at {address}: give its own IP address and port")]
    Unreachable { name: NodeName, address: SocketAddr },
    #[error("{address} is the address of {owner}; {name} needs its own")]
    Taken {
        name: NodeName,
        address: SocketAddr,
        owner: NodeName,
    },
}

dfs_common::error_code!(Refusal {
    Replaced => Busy,
    Unreachable | Taken => InvalidArgument,
});

/// Moves a metadata server. Returns whether the table changed; if so, its version has risen. The
/// required issue of a server never falls, so a late request cannot undo a replacement.
///
/// # Errors
/// See [`check_place`].
pub fn move_meta(routing: &mut RoutingTable, server: MetaId, place: MetaPlace) -> Result<bool> {
    check_place(routing, server.into(), place, [])?;
    let before = routing.moved.get(&server).copied();
    check_issue(server.into(), before.map_or_default(|it| it.issue), place)?;
    if before == Some(place) {
        return Ok(false);
    }
    routing.moved.insert(server, place);
    routing.locations.remove(&server.into());
    routing.version = routing.version.next();
    Ok(true)
}

/// # Errors
/// `Busy` if the place is that of a machine that has been replaced since.
pub fn check_issue(name: NodeName, required: CertificateIssue, place: MetaPlace) -> Result<()> {
    if required > place.issue {
        return Err(Refusal::Replaced(name).into());
    }
    Ok(())
}

/// # Errors
/// `InvalidArgument` for an address that others cannot reach, or that belongs to another server in
/// the table or among `more`.
pub fn check_place(
    routing: &RoutingTable,
    name: NodeName,
    place: MetaPlace,
    more: impl IntoIterator<Item = (NodeName, SocketAddr)>,
) -> Result<()> {
    let address = place.address;
    if address.port() == 0 || address.ip().is_unspecified() || address.ip().is_multicast() {
        return Err(Refusal::Unreachable { name, address }.into());
    }
    let configured = routing.meta.iter().filter(|(id, _)| !routing.moved.contains_key(id));
    let moved = routing.moved.iter().map(|(id, place)| (id, &place.address));
    let other = configured
        .chain(moved)
        .map(|(&id, &at)| (NodeName::from(id), at))
        .chain(more)
        .find(|&(other, at)| other != name && at == address)
        .map(|(other, _)| other);
    let node = routing.nodes.values().find(|node| node.address == address);
    match other.or(node.map(|node| NodeName::from(node.id))) {
        Some(owner) => Err(Refusal::Taken { name, address, owner }.into()),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::ErrorCode;

    use dfs_common::{CertificateIssue, RoutingVersion};

    use super::*;

    fn place(address: &str, issue: u32) -> MetaPlace {
        MetaPlace {
            address: address.parse().unwrap(),
            issue: CertificateIssue(issue),
        }
    }

    #[test]
    fn a_server_moves_and_no_late_word_moves_it_back_to_a_replaced_machine() {
        let mut table = RoutingTable::default();
        let server = MetaId(2);
        assert_eq!(move_meta(&mut table, server, place("10.0.0.2:7", 0)), Ok(true));
        assert_eq!(table.version, RoutingVersion(1));
        assert_eq!(move_meta(&mut table, server, place("10.0.0.2:7", 0)), Ok(false));
        assert_eq!(move_meta(&mut table, server, place("10.0.0.9:7", 1)), Ok(true));
        let late = move_meta(&mut table, server, place("10.0.0.2:7", 0)).unwrap_err();
        assert_eq!(late.code, ErrorCode::Busy);
        assert_eq!(table.moved[&server], place("10.0.0.9:7", 1));
    }

    #[test]
    fn an_address_is_reachable_and_nobody_elses() {
        let mut table = RoutingTable::default();
        let at = |text: &str| text.parse::<SocketAddr>().unwrap();
        table.meta = [(MetaId(1), at("10.0.0.1:7")), (MetaId(2), at("10.0.0.2:7"))].into();
        for wrong in ["0.0.0.0:7", "10.0.0.3:0", "[::]:7", "10.0.0.1:7"] {
            let refused = move_meta(&mut table, MetaId(2), place(wrong, 0)).unwrap_err();
            assert_eq!(refused.code, ErrorCode::InvalidArgument, "{wrong}");
        }
        assert_eq!(move_meta(&mut table, MetaId(1), place("10.0.0.3:7", 0)), Ok(true));
        assert_eq!(
            move_meta(&mut table, MetaId(2), place("10.0.0.1:7", 0)),
            Ok(true),
            "meta-1 left it"
        );
        assert!(move_meta(&mut table, MetaId(3), place("10.0.0.3:7", 0)).is_err());
    }
}
