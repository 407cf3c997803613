//! What the leader has heard from the key servers, for `dfs health`. Pure.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::config::ClusterConfig;
use dfs_common::wire::keys::{KEY_REPORT_MS, KeyReport};
use dfs_common::{NodeName, Role};

use super::clock::Moment;

/// After this long without a report, a key server counts as down.
const SILENT_MS: u64 = 5 * KEY_REPORT_MS;

#[derive(Debug, Default)]
pub(super) struct KeyReports {
    /// Those in the configuration, and all that have ever reported.
    servers: BTreeSet<NodeName>,
    term: Option<Term>,
}

/// What this server has heard since it began to lead.
#[derive(Debug)]
struct Term {
    number: u64,
    began: Moment,
    served: Moment,
    reports: BTreeMap<NodeName, (Moment, KeyReport)>,
}

impl KeyReports {
    pub(super) fn new(config: &ClusterConfig) -> Self {
        let names = config.keys.iter().map(|server| NodeName::new(Role::Keys, server.id));
        Self {
            servers: names.collect(),
            term: None,
        }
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

    pub(super) fn note(&mut self, term: u64, now: Moment, server: NodeName, report: KeyReport) {
        self.servers.insert(server);
        let term = self.term(term, now);
        if report.serves {
            term.served = now;
        }
        term.reports.insert(server, (now, report));
    }

    /// The fields `key_servers` and `lacks_key_service` of the cluster's status.
    pub(super) fn status(&mut self, term: u64, now: Moment) -> (Vec<(NodeName, Option<KeyReport>)>, bool) {
        let servers = self.servers.clone();
        let term = self.term(term, now);
        let is_old = |at: Moment| now.since(at) > SILENT_MS;
        let lacks_service = !servers.is_empty() && is_old(term.served);
        let known = servers.into_iter().filter_map(|name| match term.reports.get(&name) {
            Some((at, report)) => Some((name, (!is_old(*at)).then(|| report.clone()))),
            None => is_old(term.began).then_some((name, None)),
        });
        (known.collect(), lacks_service)
    }
}
