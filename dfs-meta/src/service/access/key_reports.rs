//! What the leader has heard from the key servers, for `dfs health`. Pure.

use std::collections::BTreeMap;

use dfs_common::access::FIRST_USER;
use dfs_common::config::ClusterConfig;
use dfs_common::wire::keys::{CheckIn, KEY_REPORT_MS, KeyReport, VaultFill};
use dfs_common::wire::members::Addresses;
use dfs_common::{CertificateIssue, MetaId, NodeName, Role};
use dfs_namespace::state::NearLimit;

use crate::service::clock::Moment;

/// After this long without a report, a key server counts as down.
const SILENT_MS: u64 = 5 * KEY_REPORT_MS;

/// After this long without a report, it may be replaced.
const STOPPED_MS: u64 = 2 * KEY_REPORT_MS;

#[derive(Debug, Default)]
pub(crate) struct KeyReports {
    /// Those in the configuration, and all that a key server has named.
    servers: Addresses,
    term: Option<Term>,
    fill: Option<VaultFill>,
}

/// What this server has heard since it began to lead.
#[derive(Debug)]
struct Term {
    number: u64,
    began: Moment,
    served: Moment,
    reports: BTreeMap<NodeName, LastCheckIn>,
}

#[derive(Clone, Debug)]
pub(crate) struct LastCheckIn {
    at: Moment,
    pub(crate) check_in: CheckIn,
    pub(crate) clock_ahead_ns: i64,
}

/// The key servers' part of the cluster's status.
#[derive(Debug, Default)]
pub(crate) struct KeyStatus {
    pub(crate) addresses: Addresses,
    /// `None`: it is silent.
    pub(crate) reports: Vec<(NodeName, Option<KeyReport>)>,
    pub(crate) recent: Vec<(NodeName, LastCheckIn)>,
    pub(crate) unheard: Vec<NodeName>,
    pub(crate) lacks_service: bool,
}

impl KeyReports {
    pub(crate) fn new(config: &ClusterConfig) -> Self {
        Self {
            servers: config.key_addresses().collect(),
            ..Self::default()
        }
    }

    pub(crate) const fn note_fill(&mut self, fill: VaultFill) {
        self.fill = Some(fill);
    }

    pub(crate) fn near_limits(&self) -> Vec<NearLimit> {
        let of = |fill: VaultFill| {
            let [used, most] = [fill.backup_bytes, fill.backup_max_bytes].map(|bytes| (bytes >> 20) as usize);
            NearLimit::among([
                ("MiB of keys in a key backup", used, most),
                ("trusted hosts", fill.hosts as usize, FIRST_USER as usize - 1),
            ])
        };
        self.fill.map_or_default(of)
    }

    fn term(&mut self, number: u64, now: Moment) -> &mut Term {
        self.term.take_if(|term| term.number != number);
        self.term.get_or_insert_with(|| Term {
            number,
            began: now,
            served: now,
            reports: BTreeMap::new(),
        })
    }

    pub(crate) fn note(
        &mut self,
        (term, now): (u64, Moment),
        server: NodeName,
        check_in: CheckIn,
        clock_ahead_ns: i64,
    ) {
        for (name, &address) in check_in.configured.iter().filter(|(name, _)| name.role == Role::Keys) {
            self.servers.entry(MetaId(name.number)).or_insert(address);
        }
        let term = self.term(term, now);
        if check_in.report.serves {
            term.served = now;
        }
        term.reports.insert(
            server,
            LastCheckIn {
                at: now,
                check_in,
                clock_ahead_ns,
            },
        );
    }

    /// Where the servers were before any move.
    pub(crate) fn addresses(&self) -> Addresses {
        self.servers.clone()
    }

    fn silence_ms(&mut self, term: u64, now: Moment, server: NodeName) -> u64 {
        let term = self.term(term, now);
        now.since(term.reports.get(&server).map_or(term.began, |last| last.at))
    }

    pub(crate) fn may_run(&mut self, term: u64, now: Moment, server: NodeName) -> bool {
        self.silence_ms(term, now, server) < STOPPED_MS
    }

    /// Such a server elects nobody until it has reported, and so has learnt who was replaced.
    pub(crate) fn is_out_of_touch(&mut self, term: u64, now: Moment, server: NodeName) -> bool {
        self.silence_ms(term, now, server) > SILENT_MS
    }

    /// The lowest issue that each of the others accepts from this server.
    pub(crate) fn required_of(&self, server: MetaId) -> BTreeMap<MetaId, CertificateIssue> {
        let reports = self.term.iter().flat_map(|term| &term.reports);
        reports
            .filter_map(|(name, last)| Some((MetaId(name.number), *last.check_in.requires.get(&server)?)))
            .collect()
    }

    pub(crate) fn status(&mut self, term: u64, now: Moment) -> KeyStatus {
        let addresses = self.addresses();
        let term = self.term(term, now);
        let is_old = |at: Moment| now.since(at) > SILENT_MS;
        let mut status = KeyStatus {
            lacks_service: !addresses.is_empty() && is_old(term.served),
            ..KeyStatus::default()
        };
        for name in addresses.keys().map(|id| NodeName::new(Role::Keys, id.0)) {
            match term.reports.get(&name) {
                Some(last) if !is_old(last.at) => {
                    status.reports.push((name, Some(last.check_in.report.clone())));
                    status.recent.push((name, last.clone()));
                }
                None if !is_old(term.began) => status.unheard.push(name),
                _ => status.reports.push((name, None)),
            }
        }
        KeyStatus { addresses, ..status }
    }
}
