//! Lists join tokens, and takes back what they give: the token itself, or a machine's certificates.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use dfs_common::wire::keys::{KeyResponse, KeyServerRequest};
use dfs_common::wire::machines::{Candidate, JoinToken, Seat};
use dfs_common::wire::members::MemberEvent;
use dfs_common::{CertificateIssue, NodeName, Result, Role, Timestamp};

use crate::error::KeyError;
use crate::machine_ticket::{MachineTicket, REVOKED, Taken};
use crate::service::KeyService;
use crate::updates::Requester;
use crate::vault::{Change, Vault};

/// The first machine has used no token, and no known secret has this hash.
const FOUNDER: [u8; 32] = [0; 32];

fn admits(seat: &Seat) -> String {
    let servers: Vec<_> = seat.servers.iter().map(ToString::to_string).collect();
    match &seat.replaces {
        Some(machine) => format!("the replacement of {machine}"),
        None if !servers.is_empty() => format!("a machine for {}", servers.join(", ")),
        None if seat.spreads_groups => "machines".to_owned(),
        None => "machines with only disks".to_owned(),
    }
}

/// Revokes the tokens for a place that a machine is taking, which would otherwise depose it.
pub(crate) fn revoke_rivals(vault: &Vault, (own, seat): ([u8; 32], &Seat), now: Timestamp) -> Vec<Change> {
    let overlaps =
        |other: &Seat| !other.servers.is_disjoint(&seat.servers) || !other.retires.is_disjoint(&seat.retires);
    let tickets = vault.machine_tickets.iter();
    let rivals = tickets.filter(|(hash, ticket)| **hash != own && ticket.free_seats(now).iter().any(overlaps));
    rivals.map(|(&hash, ticket)| revocation(hash, ticket)).collect()
}

fn revocation(hash: [u8; 32], ticket: &MachineTicket) -> Change {
    let revoked = MachineTicket {
        until: REVOKED,
        ..ticket.clone()
    };
    Change::MachineTicket(hash, Some(revoked))
}

impl KeyService {
    pub(crate) async fn join_tokens(&self) -> Result<KeyResponse> {
        let (vault, now) = (self.current().await?, self.now());
        let revoked = self.reporter.revoked();
        let is_valid = |(name, issue)| revoked.as_ref().and_then(|all| all.get(&name)) <= Some(&issue);
        let of_machines = vault.machine_tickets.iter().filter_map(|(&hash, ticket)| {
            let free = ticket.free_seats(now);
            Some(JoinToken {
                hash,
                by: ticket.by.0,
                until: ticket.until,
                uses_left: free.len() as u32,
                admits: admits(free.first().filter(|_| is_valid(ticket.by))?),
            })
        });
        let of_members = vault.members.iter().filter_map(|(&name, member)| {
            let ticket = member
                .ticket
                .as_ref()
                .filter(|it| it.used_for.is_none() && now < it.until)?;
            (is_valid(ticket.by) && is_valid((name, ticket.issue))).then(|| JoinToken {
                hash: ticket.hash,
                by: ticket.by.0,
                until: ticket.until,
                uses_left: 1,
                admits: name.to_string(),
            })
        });
        Ok(KeyResponse::JoinTokens(of_machines.chain(of_members).collect()))
    }

    /// A join that has begun can still be finished.
    pub(crate) async fn revoke_join_token(&self, by: Requester, hash: [u8; 32]) -> Result<KeyResponse> {
        let what = format!("token {} is revoked", &blake3::Hash::from(hash).to_hex()[..12]);
        self.record(by, MemberEvent::InviteMachines(what)).await?;
        let revoke = |vault: &Vault| {
            let mut changes = Vec::from_iter(vault.machine_tickets.get(&hash).map(|it| revocation(hash, it)));
            for (&name, member) in &vault.members {
                if member.ticket.as_ref().is_some_and(|it| it.hash == hash) {
                    let mut member = member.clone();
                    member.ticket = None;
                    changes.push(Change::Member(name, member));
                }
            }
            Ok((changes, KeyResponse::Done))
        };
        self.once(by.1, revoke).await
    }

    pub(crate) async fn note_founder(&self, by: Requester, name: String) -> Result<KeyResponse> {
        dfs_common::location::check_domain_name(&name)?;
        let members = [Role::Admin, Role::Client].map(|role| (NodeName::new(role, 1), CertificateIssue::default()));
        let founder = Candidate {
            keys: BTreeMap::new(),
            name,
            address: Ipv4Addr::UNSPECIFIED.into(),
            meta_port: 0,
            keys_port: 0,
            storage_ports: Vec::new(),
        };
        let ticket = MachineTicket {
            by: members[0],
            until: REVOKED,
            seats: Vec::new(),
            taken: vec![Taken {
                by: founder,
                at: self.now(),
                members: members.to_vec(),
            }],
        };
        let change = Change::MachineTicket(FOUNDER, Some(ticket));
        self.apply_once(by.1, vec![change]).await
    }

    /// A later machine may have the same name, so only joins `before` count.
    pub(crate) async fn dismiss(
        &self,
        asker: Option<NodeName>,
        machine: &str,
        before: Timestamp,
    ) -> Result<KeyResponse> {
        let vault = self.current().await?;
        let joins = vault.machine_tickets.values().flat_map(|ticket| &ticket.taken);
        let joins = joins.filter(|it| it.by.name == machine && it.at < before);
        let tools: Vec<_> = joins.flat_map(Taken::tools).collect();
        if let Some(own) = asker.filter(|own| tools.iter().any(|(name, _)| name == own)) {
            return Err(KeyError::Forbidden(own, "remove its own machine; run this on another").into());
        }
        for &(name, issue) in &tools {
            self.metadata.ask(KeyServerRequest::Revoke(name, issue)).await?;
        }
        Ok(KeyResponse::Dismissed(
            tools.into_iter().map(|(name, _)| name).collect(),
        ))
    }
}
