//! Checks that a history of transfers is serializable.
//!
//! Every version of an account names its writer, and every writer has read the version that it
//! replaces. So the order of versions is known, and with it each dependency between transactions.
//! A history is serializable if those have no cycle.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail, ensure};
use serde::{Deserialize, Serialize};

use crate::client::Note;

pub(crate) const ACCOUNTS: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Version {
    writer: u64,
    balance: i64,
}

impl Version {
    pub(crate) const FIRST: Self = Self {
        writer: 0,
        balance: 1_000,
    };
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) accounts: [usize; 2],
    pub(crate) before: [Version; 2],
    pub(crate) amount: i64,
}

impl Transfer {
    pub(crate) const fn after(&self, writer: u64) -> [Version; 2] {
        [
            Version {
                writer,
                balance: self.before[0].balance - self.amount,
            },
            Version {
                writer,
                balance: self.before[1].balance + self.amount,
            },
        ]
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct History {
    /// The receipts that the cluster has at the end.
    pub(crate) transfers: BTreeMap<u64, Transfer>,
    pub(crate) accounts: Vec<Version>,
    pub(crate) notes: Vec<Note>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Node {
    Writer(u64),
    Reader(usize),
}

impl History {
    pub(crate) fn check(&self) -> Result<String> {
        let mut written: BTreeSet<_> = (0..ACCOUNTS).map(|account| (account, Version::FIRST)).collect();
        let (mut replaced_by, mut edges) = (BTreeMap::new(), Vec::new());
        for (&id, transfer) in &self.transfers {
            written.extend(transfer.accounts.into_iter().zip(transfer.after(id)));
            for (account, version) in transfer.accounts.into_iter().zip(transfer.before) {
                if let Some(other) = replaced_by.insert((account, version), id) {
                    bail!("lost update: {id} and {other} have replaced the same version of account {account}");
                }
                edges.push((Node::Writer(version.writer), Node::Writer(id)));
            }
        }
        ensure!(
            replaced_by.keys().all(|read| written.contains(read)),
            "a transfer has read what no commit has written"
        );
        let last: BTreeSet<_> = written
            .iter()
            .filter(|it| !replaced_by.contains_key(it))
            .copied()
            .collect();
        ensure!(
            last == self.accounts.iter().copied().enumerate().collect(),
            "the accounts are not what the receipts say"
        );
        let (mut acknowledged, mut refused, mut readers) = (0, 0, vec![&self.accounts]);
        for note in &self.notes {
            match note {
                Note::Acknowledged(id) => {
                    ensure!(
                        self.transfers.contains_key(id),
                        "the acknowledged transfer {id} is lost"
                    );
                    acknowledged += 1;
                }
                Note::Refused(id) => {
                    ensure!(
                        !self.transfers.contains_key(id),
                        "the refused transfer {id} is committed"
                    );
                    refused += 1;
                }
                Note::Read(all) => readers.push(all),
            }
        }
        for (reader, all) in readers.iter().enumerate() {
            for read in all.iter().copied().enumerate() {
                ensure!(written.contains(&read), "a reader has seen what no commit has written");
                edges.push((Node::Writer(read.1.writer), Node::Reader(reader)));
                edges.extend(
                    replaced_by
                        .get(&read)
                        .map(|&next| (Node::Reader(reader), Node::Writer(next))),
                );
            }
        }
        ensure!(is_acyclic(&edges), "the dependencies have a cycle");
        let total = Version::FIRST.balance * i64::try_from(ACCOUNTS)?;
        ensure!(
            readers
                .iter()
                .all(|all| all.iter().map(|it| it.balance).sum::<i64>() == total),
            "the total has changed"
        );
        ensure!(acknowledged > 0, "no transfer was acknowledged");
        Ok(format!(
            "serializable: {} transfers, {acknowledged} acknowledged, {refused} conflicts, {} readings of all accounts",
            self.transfers.len(),
            readers.len()
        ))
    }
}

fn is_acyclic(edges: &[(Node, Node)]) -> bool {
    let mut nodes: BTreeMap<Node, (usize, Vec<Node>)> = BTreeMap::new();
    for &(from, to) in edges {
        nodes.entry(from).or_default().1.push(to);
        nodes.entry(to).or_default().0 += 1;
    }
    let mut free: Vec<_> = nodes
        .iter()
        .filter(|(_, (earlier, _))| *earlier == 0)
        .map(|(&node, _)| node)
        .collect();
    while let Some((_, later)) = free.pop().and_then(|node| nodes.remove(&node)) {
        for node in later {
            let earlier = &mut nodes.entry(node).or_default().0;
            *earlier -= 1;
            free.extend((*earlier == 0).then_some(node));
        }
    }
    nodes.is_empty()
}
