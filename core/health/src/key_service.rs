//! Findings about the key servers, their keys and their backups.

use dfs_common::wire::keys::{KeyReport, WrapperKind};
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{HealthCode, MetaId, NodeName, VolumeId};

use super::findings::{Findings, start_remedy};

impl Findings {
    pub(super) fn key_service(&mut self, status: &ClusterStatus) {
        let reports = || status.key_servers.iter().filter_map(|(_, report)| report.as_ref());
        let leader = reports().find(|report| report.serves);
        if status.lacks_key_service {
            let (cause, remedy) = why_unavailable(status);
            let detail = format!("no key server hands out keys, so nobody can mount: {cause}");
            self.add(HealthCode::KeysUnavailable, "", detail, remedy);
        }
        for (name, report) in &status.key_servers {
            match report {
                Some(report) => self.key_server(status, (*name, report), leader),
                None if status.locked_out.contains_key(name) => {}
                None => self.add(
                    HealthCode::KeyServerDown,
                    &name.to_string(),
                    format!("{name} is down"),
                    start_remedy(status, *name),
                ),
            }
        }
        if reports().any(|report| report.wrapper == WrapperKind::File) {
            self.add(
                HealthCode::KeyServiceSoft,
                "",
                "key servers protect the master key with a file on their own disk, not with an HSM",
                "give each key server a [node.wrapper]; see docs/guides/keys.md",
            );
        } else if leader.is_some_and(|report| !report.has_custodians) {
            self.add(
                HealthCode::NoCustodians,
                "",
                "if all HSMs are lost, all files are lost",
                "dfs keys custodians init --to DIR",
            );
        }
        if let Some(leader) = leader {
            self.keys(leader);
        }
    }

    fn key_server(
        &mut self,
        status: &ClusterStatus,
        (name, report): (NodeName, &KeyReport),
        leader: Option<&KeyReport>,
    ) {
        let (subject, id) = (&name.to_string(), MetaId(name.number));
        if leader.is_some_and(|leader| leader.unreached.contains(&id)) {
            let moved = status.key_addresses.get(&id).filter(|at| {
                at.port() != report.address.port()
                    || (at.ip() != report.address.ip() && !report.address.ip().is_unspecified())
            });
            let (cause, remedy) = match moved {
                Some(expected) => (
                    format!("it listens at {}, and the others call {expected}", report.address),
                    format!("tell the cluster: dfs keys move {name} HOST:PORT"),
                ),
                None => (
                    "it does not follow their leader, or is cut off from another of them".to_owned(),
                    format!("check the network between the key servers, and the log of {name}"),
                ),
            };
            self.add(
                HealthCode::KeyServerDown,
                subject,
                format!("{name} runs outside its group: {cause}"),
                remedy,
            );
        }
        if let Some(fault) = &report.wrapper_fault {
            self.add(
                HealthCode::KeyWrapperFailed,
                subject,
                format!("{name} cannot use its wrapper: {fault}"),
                "repair or replace the wrapper; the server tries again by itself",
            );
        }
        if let Some(fault) = &report.backups.fault {
            self.add(
                HealthCode::KeyBackupStale,
                subject,
                format!("{name} cannot write its automatic backup: {fault}"),
                "repair that directory; the server tries again by itself",
            );
        }
        self.room(subject, report.room);
    }

    fn keys(&mut self, leader: &KeyReport) {
        for (volume, files) in leader.lost.iter().flatten() {
            let later = "restore a later backup (dfs keys restore)";
            let (detail, remedy) = match files {
                None => (
                    "may have files whose key no key server has".to_owned(),
                    "wait while they are counted".to_owned(),
                ),
                Some(0) => (
                    "has no key on any key server, so it takes no files".to_owned(),
                    format!("give it a new key: dfs keys rotate {volume}"),
                ),
                Some(count) => (
                    format!("has {count} files whose key no key server has"),
                    format!(
                        "{later}, or remove those files; dfs verify PATH names them, and dfs trash list those in the trash"
                    ),
                ),
            };
            let subject = format!("volume {volume}");
            self.add(HealthCode::KeysLost, &subject, format!("{subject} {detail}"), remedy);
        }
        let backups = &leader.backups;
        if backups.last.is_none() && !backups.is_automatic {
            self.add(
                HealthCode::NoKeyBackup,
                "",
                "the keys have no backup: if the key servers are lost, all files are lost",
                "dfs keys backup --automatic DIR",
            );
        } else if !backups.uncovered.is_empty() {
            let shown: Vec<_> = backups.uncovered.iter().take(10).map(VolumeId::to_string).collect();
            let more = if backups.uncovered.len() > shown.len() {
                " and others"
            } else {
                ""
            };
            self.add(
                HealthCode::KeyBackupStale,
                "",
                format!("no backup has the present key of volume {}{more}", shown.join(", ")),
                "dfs keys backup FILE, or for good: dfs keys backup --automatic DIR",
            );
        }
    }
}

/// The cause, and what to do.
fn why_unavailable(status: &ClusterStatus) -> (String, &'static str) {
    let running: Vec<_> = status
        .key_servers
        .iter()
        .filter_map(|(_, report)| report.as_ref())
        .collect();
    let all = status.key_addresses.len().max(status.key_servers.len());
    if running.len() <= all / 2 {
        let remedy = "start the key servers; if they are lost: dfs keys restore";
        (format!("{} of {all} run", running.len()), remedy)
    } else if running.iter().any(|report| report.leads) {
        let remedy = "repair a wrapper, or run: dfs keys custodians recover";
        ("none can open the master key".to_owned(), remedy)
    } else if running.iter().all(|report| report.is_behind) {
        let remedy = "start the key server that is down; if it is lost: dfs machine replace NAME";
        ("those that run lack changes that the group has made".to_owned(), remedy)
    } else {
        (
            "they run, and elect no leader".to_owned(),
            "check the network between them, and their addresses: dfs keys status",
        )
    }
}
