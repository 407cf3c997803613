//! Admits whole machines. A token has one seat for each. The vault records which names a machine
//! gets before anything else changes, and every later step can be repeated, so a join that was
//! interrupted goes on when the same machine asks again.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use dfs_common::wire::keys::{KeyResponse, KeyServerAnswer, KeyServerRequest};
use dfs_common::wire::machines::{
    Candidate, Census, DISKS_MAX, FoundStore, KeyFile, MachineAdmission, MachineApplication, MachineInvitation,
    SEATS_MAX, Seat,
};
use dfs_common::wire::members::{Confidential, GuestResponse, MemberEvent};
use dfs_common::wire::meta::UpdateId;
use dfs_common::{CertificateIssue, Error, ErrorCode, MetaPlace, NodeName, Reason, Result, Role, Timestamp};
use dfs_crypto::envelope::seal_file;
use dfs_crypto::term::{Renewal, Term};
use itertools::Itertools;
use tracing::{info, warn};

use crate::error::KeyError;
use crate::join_tokens::revoke_rivals;
use crate::machine_ticket::{MachineTicket, REVOKED, Taken};
use crate::members::{TOKEN_MAX_S, name_for};
use crate::service::KeyService;
use crate::updates::Requester;
use crate::vault::{Change, Vault};

/// For so long, a machine that has begun its join keeps others from the servers that it was given.
const RESERVED_NS: i64 = 60 * 1_000_000_000;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(
        "this machine has joined with this token already, with another name, address or disks; repeat that command, or get a new token for more disks: dfs machine add"
    )]
    Differs,
    #[error(
        "another machine, at {1}, has the name {0}; give this one its own with --name, or take that one's place: dfs machine replace {0}"
    )]
    NameTaken(String, std::net::IpAddr),
    #[error("{0} is the address of {1}; name another with --address or --port")]
    AddressTaken(SocketAddr, NodeName),
    #[error(
        "the others could not reach this machine at {0}, since {1} is at {2}; name an address of the same kind with --address"
    )]
    OtherNetwork(std::net::IpAddr, NodeName, SocketAddr),
    #[error("a machine joins with at most {DISKS_MAX} disks at a time")]
    TooManyDisks,
    #[error("the token gives this machine no server of a group, so it needs a disk: --disk DIR")]
    NoRole,
    #[error(
        "{0} must run before another server of its group is replaced; if its machine has not finished its join, repeat that"
    )]
    Awaits(NodeName),
    #[error("the servers of {0} have changed since this token was made; see dfs machine list, and get a new token")]
    Outdated(String),
    #[error(
        "a disk has the store of {0}, and this token is not for that node. To use the store again, get a token of dfs machine replace for its machine. If the node is gone from dfs status, or of another cluster, move the directory {0} off the disk"
    )]
    ForeignStore(NodeName),
    #[error("the join has begun, and is not complete: {0}")]
    Interrupted(String),
}

impl Reason for Refusal {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Awaits(_) | Self::Interrupted(_) => ErrorCode::Unreachable,
            _ => ErrorCode::InvalidArgument,
        }
    }
}

fn hash(secret: &Confidential) -> [u8; 32] {
    *blake3::hash(secret.0.as_bytes()).as_bytes()
}

fn place_of(candidate: &Candidate, role: Role) -> SocketAddr {
    let port = if role == Role::Meta {
        candidate.meta_port
    } else {
        candidate.keys_port
    };
    SocketAddr::new(candidate.address, port)
}

impl MachineTicket {
    fn check(&self, seat: &Seat, candidate: &Candidate, census: &Census) -> Result<()> {
        dfs_common::location::check_domain_name(&candidate.name)?;
        let (name, ip) = (&candidate.name, candidate.address);
        if candidate.storage_ports.len() > DISKS_MAX {
            return Err(Refusal::TooManyDisks.into());
        } else if candidate.storage_ports.is_empty() && seat.servers.is_empty() {
            return Err(Refusal::NoRole.into());
        } else if let Some(twin) = self.taken.iter().find(|taken| taken.by.name == *name) {
            return Err(Refusal::NameTaken(name.clone(), twin.by.address).into());
        }
        let ports = candidate.storage_ports.iter().map(|&port| SocketAddr::new(ip, port));
        let wanted: Vec<_> = seat
            .servers
            .iter()
            .map(|server| place_of(candidate, server.role))
            .chain(ports)
            .collect();
        let staying = census.servers.iter().filter(|(server, it)| {
            !seat.servers.contains(server) && (seat.replaces.is_none() || it.machine != seat.replaces)
        });
        for (&server, counted) in staying {
            let other = counted.address.ip();
            if counted.machine.as_ref() == Some(name) && other != ip {
                return Err(Refusal::NameTaken(name.clone(), other).into());
            } else if wanted.contains(&counted.address) {
                return Err(Refusal::AddressTaken(counted.address, server).into());
            } else if ip.is_unspecified() || (other.is_ipv6(), other.is_loopback()) != (ip.is_ipv6(), ip.is_loopback())
            {
                return Err(Refusal::OtherNetwork(ip, server, counted.address).into());
            }
        }
        Ok(())
    }
}

/// Checks that the machine to be replaced still has the servers that the token's maker saw.
fn check_premise(seat: &Seat, census: &Census) -> Result<()> {
    let Some(machine) = &seat.replaces else { return Ok(()) };
    let is_named =
        |server: &NodeName| seat.servers.contains(server) || seat.retires.iter().any(|&it| *server == it.into());
    let mut placed = census
        .servers
        .iter()
        .filter_map(|(server, it)| Some((server, it.machine.as_ref()?)));
    if placed.all(|(server, on)| (on == machine) == is_named(server)) {
        return Ok(());
    }
    Err(Refusal::Outdated(machine.clone()).into())
}

/// The latest join that was given this server, with the issue of its certificate.
fn promise(vault: &Vault, server: NodeName) -> Option<(CertificateIssue, Timestamp)> {
    let joins = vault.machine_tickets.values().flat_map(|ticket| &ticket.taken);
    let promises =
        joins.filter_map(|taken| Some((taken.members.iter().find(|(name, _)| *name == server)?.1, taken.at)));
    promises.max()
}

/// A group keeps its majority only if one machine after the other takes a place in it.
fn check_turn(vault: &Vault, taking: &BTreeSet<NodeName>, census: &Census) -> Result<()> {
    let mut peers = census
        .servers
        .iter()
        .filter(|(server, _)| !taking.contains(server) && taking.iter().any(|own| own.role == server.role));
    match peers.find(|(server, counted)| !counted.is_up || pending(vault, **server, census).is_some()) {
        Some((&server, _)) => Err(Refusal::Awaits(server).into()),
        None => Ok(()),
    }
}

/// When a server was given to a join that has not taken its place yet.
fn pending(vault: &Vault, server: NodeName, census: &Census) -> Option<Timestamp> {
    let (issue, at) = promise(vault, server)?;
    (issue > census.servers.get(&server)?.issue).then_some(at)
}

/// The names that a machine gets beside those of its seat.
fn new_names(
    vault: &Vault,
    (seat, candidate, stores): (&Seat, &Candidate, &[FoundStore]),
    census: &Census,
) -> Result<Vec<NodeName>> {
    let known = vault
        .members
        .keys()
        .filter(|name| name.role == Role::Storage)
        .map(|name| name.number);
    let first = known.max().unwrap_or(0).max(census.last_node) + 1;
    let mut names: Vec<_> = (first..)
        .zip(&candidate.storage_ports)
        .map(|(number, &port)| match stores.iter().find(|it| it.port == port) {
            Some(store) => store.node.into(),
            None => NodeName::new(Role::Storage, number),
        })
        .collect();
    // It has the authority's key anyway, and the cluster must outlast its first machine.
    if seat.servers.iter().any(|server| server.role == Role::Keys) {
        for role in [Role::Admin, Role::Client] {
            names.push(name_for(vault, role, None, None)?);
        }
    }
    Ok(names)
}

impl KeyService {
    pub(crate) fn has_ticket(&self, secret: &Confidential) -> bool {
        self.known().machine_tickets.contains_key(&hash(secret))
    }

    pub(crate) async fn invite_machines(
        &self,
        by: Requester,
        issue: CertificateIssue,
        MachineInvitation { hash, seconds, seats }: MachineInvitation,
    ) -> Result<KeyResponse> {
        if seconds > TOKEN_MAX_S || !(1..=SEATS_MAX).contains(&seats.len()) {
            return Err(
                KeyError::BadInvitation("a join token lasts at most 7d, and is for 1 to 1,000 machines").into(),
            );
        }
        let mut servers = seats.iter().flat_map(|seat| &seat.servers).join(", ");
        if seats.iter().any(|seat| seat.spreads_groups) {
            servers = "those that share a machine".into();
        } else if servers.is_empty() {
            servers = "none".into();
        }
        let what = format!("{} machines; servers: {servers}", seats.len());
        self.record(by, MemberEvent::InviteMachines(what)).await?;
        let now = self.now().nanos;
        let until = Timestamp::from_nanos(now.saturating_add(i64::from(seconds) * 1_000_000_000));
        let ticket = MachineTicket {
            by: (by.0, issue),
            until,
            seats,
            taken: Vec::new(),
        };
        let invite = |vault: &Vault| {
            let old = vault
                .machine_tickets
                .iter()
                .filter(|(_, it)| it.is_old(Timestamp::from_nanos(now)));
            let changes = old.map(|(&hash, it)| Change::MachineTicket(hash, it.archived()));
            let new = Change::MachineTicket(hash, Some(ticket.clone()));
            Ok((changes.chain([new]).collect(), KeyResponse::Done))
        };
        self.once(by.1, invite).await
    }

    async fn census(&self) -> Result<Census> {
        match self.metadata.ask(KeyServerRequest::Census).await? {
            KeyServerAnswer::Census(census) => Ok(census),
            _ => Err(KeyError::Unexpected.into()),
        }
    }

    /// The candidate's seat, and the names that it has got with it.
    async fn take_seat(&self, hash: [u8; 32], candidate: &Candidate, stores: &[FoundStore]) -> Result<(Seat, Taken)> {
        loop {
            let mut vault = self.current().await?.as_ref().clone();
            let mut ticket = vault
                .machine_tickets
                .get(&hash)
                .ok_or(KeyError::BadToken("is unknown"))?
                .clone();
            let mut seats = ticket.seats.iter().zip(&ticket.taken);
            match seats.find(|(_, taken)| taken.by.keys == candidate.keys) {
                Some((seat, taken)) if taken.by == *candidate => return Ok((seat.clone(), taken.clone())),
                Some(_) => return Err(Refusal::Differs.into()),
                None => {}
            }
            let mut seat = ticket
                .seats
                .get(ticket.taken.len())
                .ok_or(KeyError::BadToken("has been used"))?
                .clone();
            if ticket.until == REVOKED {
                return Err(
                    KeyError::BadToken("is revoked, or another machine has taken the place that it was for").into(),
                );
            } else if ticket.until <= self.now() {
                return Err(KeyError::BadToken("has expired").into());
            } else if self.metadata.issue(ticket.by.0).await.map_err(interrupted)? != ticket.by.1 {
                return Err(KeyError::BadToken("is revoked").into());
            }
            let census = self.census().await.map_err(interrupted)?;
            check_premise(&seat, &census)?;
            if seat.spreads_groups {
                seat.servers.extend(census.crowded(&candidate.name));
            }
            ticket.check(&seat, candidate, &census)?;
            let is_recent = |at: Timestamp| self.now().nanos.saturating_sub(at.nanos) < RESERVED_NS;
            if let Some(&reserved) = seat
                .servers
                .iter()
                .find(|&&it| pending(&vault, it, &census).is_some_and(is_recent))
            {
                return Err(Refusal::Awaits(reserved).into());
            }
            check_turn(&vault, &seat.servers, &census)?;
            let mut changes = revoke_rivals(&vault, (hash, &seat), self.now());
            self.keep_stores(&mut seat, stores, &census)?;
            ticket.seats[ticket.taken.len()] = seat.clone();
            // Above that of a join which was given up, so that it cannot be finished later.
            let next_issue = |&server: &NodeName| {
                let promised = promise(&vault, server).map_or_default(|(issue, _)| issue);
                Some((server, census.servers.get(&server)?.issue.max(promised).next()))
            };
            let mut members: Vec<_> = seat.servers.iter().filter_map(next_issue).collect();
            let names = new_names(&vault, (&seat, candidate, stores), &census)?;
            for name in names {
                let issue = self.metadata.issue(name).await.map_err(interrupted)?;
                let has_predecessor = census.servers.contains_key(&name);
                members.push((name, if has_predecessor { issue.next() } else { issue }));
                changes.push(Change::Member(name, vault.member(name)));
                vault.carry_out(Change::Member(name, vault.member(name)));
            }
            ticket.taken.push(Taken {
                by: candidate.clone(),
                at: self.now(),
                members,
            });
            changes.push(Change::MachineTicket(hash, Some(ticket)));
            self.propose(&vault.command(Change::Several(changes))).await?;
        }
    }

    /// A node whose store comes with the new machine does not retire.
    fn keep_stores(&self, seat: &mut Seat, stores: &[FoundStore], census: &Census) -> Result<()> {
        for FoundStore { cluster, node, .. } in stores {
            let is_known = *cluster == self.cluster.to_string() && census.servers.contains_key(&(*node).into());
            if !(is_known && seat.retires.remove(node)) {
                return Err(Refusal::ForeignStore((*node).into()).into());
            }
        }
        Ok(())
    }

    /// Revokes what the replaced machine has, apart from the servers that retire or move.
    async fn shut_out(&self, machine: &str, successor: &Taken) -> Result<()> {
        for &(name, issue) in successor.members.iter().filter(|(name, _)| name.role == Role::Storage) {
            if let Some(before) = issue.0.checked_sub(1).map(CertificateIssue) {
                self.metadata.ask(KeyServerRequest::Revoke(name, before)).await?;
            }
        }
        match self.dismiss(None, machine, successor.at).await {
            Err(error) if error.code == ErrorCode::BadMessage => {
                warn!(
                    machine,
                    "a metadata server of the release before leaves this machine's certificates valid"
                );
                Ok(())
            }
            dismissed => dismissed.map(drop),
        }
    }

    pub(crate) async fn join_machine(
        &self,
        application: MachineApplication,
        stores: &[FoundStore],
    ) -> Result<GuestResponse> {
        let (seat, taken) = self
            .take_seat(hash(&application.secret), &application.candidate, stores)
            .await?;
        // Days may have passed since the first attempt.
        let (vault, census) = (self.known(), self.census().await.map_err(interrupted)?);
        let taking = seat
            .servers
            .iter()
            .copied()
            .filter(|&server| pending(&vault, server, &census).is_some());
        check_turn(&vault, &taking.collect(), &census)?;
        let admission = self
            .install(&application, &seat, &taken)
            .await
            .map_err(|error| match error.code {
                // A later machine has taken the place.
                ErrorCode::Busy => error,
                _ => interrupted(error),
            })?;
        info!(machine = taken.by.name, address = %taken.by.address, "a machine joins");
        Ok(GuestResponse::MachineAdmitted(Box::new(admission)))
    }

    async fn install(&self, application: &MachineApplication, seat: &Seat, taken: &Taken) -> Result<MachineAdmission> {
        let (candidate, to, mut keys) = (&taken.by, application.to, Vec::new());
        let (first, _) = *taken.members.first().ok_or(Refusal::NoRole)?;
        let how = format!("machine {} at {}", candidate.name, candidate.address);
        self.record((first, UpdateId::fresh()), MemberEvent::Join(how)).await?;
        if let Some(machine) = &seat.replaces {
            self.shut_out(machine, taken).await?;
        }
        if !seat.retires.is_empty() {
            self.metadata
                .ask(KeyServerRequest::Retire(seat.retires.clone()))
                .await?;
        }
        for &(server, issue) in taken.members.iter().filter(|(name, _)| seat.servers.contains(name)) {
            if server.role == Role::Meta {
                let KeyServerAnswer::MetaKey(key) = self.metadata.ask(KeyServerRequest::MetaKey(to)).await? else {
                    return Err(KeyError::Unexpected.into());
                };
                keys.push((KeyFile::Metadata, key));
            } else {
                let directory = &self.backups.credentials;
                for file in [KeyFile::Authority, KeyFile::Files]
                    .into_iter()
                    .filter(|it| directory.join(it.name()).exists())
                {
                    keys.push((file, seal_file(to, directory, file)?));
                }
            }
            let place = MetaPlace {
                address: place_of(candidate, server.role),
                issue,
            };
            self.metadata.ask(KeyServerRequest::Succeed { server, place }).await?;
        }
        let term = Term::new(self.now(), Term::USUAL, Renewal::Automatic);
        let certify = |&(name, issue): &(NodeName, _)| {
            let key = *candidate.keys.get(&name.role).ok_or(ErrorCode::BadMessage)?;
            Ok((name, self.authority.certify((name, issue), key, term)?))
        };
        let servers = self
            .census()
            .await?
            .servers
            .into_iter()
            .filter(|(name, _)| name.role != Role::Storage);
        Ok(MachineAdmission {
            authority: self.authority.certificate_pem().to_owned(),
            members: taken.members.iter().map(certify).collect::<Result<_>>()?,
            servers: servers.map(|(name, counted)| (name, counted.host_port())).collect(),
            keys,
            byzantine: self.metadata.is_byzantine,
        })
    }
}

/// This server may be the one that the machine has just replaced. The next leader goes on.
fn interrupted(error: Error) -> Error {
    Refusal::Interrupted(error.detail).into()
}
