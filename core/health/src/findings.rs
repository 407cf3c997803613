//! Finds out from a status what is wrong. One function for each part of the cluster.

use dfs_chain::{WayOut, way_out};
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::time::readable_seconds;
use dfs_common::units::{fillable_bytes, is_full, readable_size};
use dfs_common::wire::health::{AsideCause, StandsAside};
use itertools::Itertools;

use dfs_common::wire::meta::{ClusterStatus, DiskRoom, MetaStatus, Panicked, ShortTrail, StorageStatus, WrongClock};
use dfs_common::{ChainId, ChainInfo, Duty, HealthCode, Level, MemberState, MetaId, NodeName, Role, StorageId};

use super::finding::Finding;
use super::severity::Health;

const NEARLY_FULL_PERCENT: u64 = 85;

/// All findings, the worst first, and each cause before its consequences.
#[must_use]
pub fn findings(status: &ClusterStatus) -> Vec<Finding> {
    let mut found = Findings::default();
    if status.leader.is_none() {
        found.0.push(Finding::no_leader());
    }
    for (&id, server) in &status.meta {
        found.metadata_server(status, id, server);
    }
    for (&id, node) in &status.storage {
        found.presence(status, id, node);
        found.disk(id, node);
        found.space(status, id, node);
    }
    found.locked_out(status);
    found.liars(status);
    found.machines(status);
    found.key_service(status);
    found.certificates(status);
    found.environment(status);
    found.notes(status);
    if status.routing.resyncs_paused {
        found.add(
            HealthCode::ResyncsPaused,
            "",
            "resyncs are paused: what is out of sync stays so",
            "dfs resync resume",
        );
    }
    if status.routing.default_table.is_none() {
        found.add(
            HealthCode::NoChains,
            "",
            "no chains yet: too few storage nodes have joined",
            "add disks until three storage nodes have joined: dfs machine add, then dfs join TOKEN --disk DIR",
        );
    }
    for chain in status.routing.replicated() {
        found.chain(status, chain);
    }
    found.shards(status);
    found.classes(status);
    found.gaps(status);
    let mut found = found.0;
    for finding in &mut found {
        finding.mute(&status.muted);
    }
    crate::causes::arrange(status, &mut found);
    found
}

#[derive(Default)]
pub(super) struct Findings(Vec<Finding>);

impl Findings {
    pub(super) fn add(
        &mut self,
        code: HealthCode,
        subject: &str,
        detail: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.0.push(Finding::new(code, subject, detail.into(), remedy.into()));
    }

    /// Gives the last finding another severity than its code usually has.
    fn weigh(&mut self, severity: Health) {
        if let Some(last) = self.0.last_mut() {
            last.severity = severity;
        }
    }

    /// A server that is refused is not down, whatever it looks like.
    fn locked_out(&mut self, status: &ClusterStatus) {
        for (name, reason) in &status.locked_out {
            let subject = name.to_string();
            self.0
                .retain(|it| it.subject != subject || !matches!(it.code, HealthCode::NodeDown | HealthCode::MetaDown));
            self.add(
                HealthCode::NodeLockedOut,
                &subject,
                format!("{name} runs, and is locked out: {reason}"),
                format!("its data is intact; give {name} a valid certificate and the cluster's version of dfs"),
            );
        }
    }

    /// Servers that have lied. A banned one counts as down, whether it runs or not.
    fn liars(&mut self, status: &ClusterStatus) {
        for ban in &status.banned {
            let name = NodeName::from(ban.server).to_string();
            self.0.retain(|it| {
                it.subject != name || !matches!(it.code, HealthCode::MetaDown | HealthCode::NodeLockedOut)
            });
            self.add(
                HealthCode::MetaBanned,
                &name,
                format!("{name} has signed two statements that contradict each other, and is banned"),
                format!("see the proof: dfs meta evidence; then, for the machine of {name}: dfs machine replace"),
            );
        }
        for report in &status.outvoted {
            let name = NodeName::from(report.what.node).to_string();
            let (chunk, reader) = (report.what.chunk, report.reader);
            self.add(
                HealthCode::NodeOutvoted,
                &name,
                format!("{name} gave {reader} other blocks of chunk {chunk} than the rest of its chain has"),
                format!("see what it has repaired: dfs scrub errors; if not this chunk: dfs node drain {name}"),
            );
        }
    }

    /// What the leader does not know.
    fn gaps(&mut self, status: &ClusterStatus) {
        for problem in &status.unconfirmed {
            if !self
                .0
                .iter()
                .any(|it| it.code == problem.code && it.subject == problem.subject)
            {
                let detail = match problem.code {
                    HealthCode::LimitNear | HealthCode::TieringStalled => problem.detail.clone(),
                    _ => format!("{} (as last reported)", problem.detail),
                };
                self.add(
                    problem.code,
                    &problem.subject,
                    detail,
                    format!("dfs health explain {}", problem.code),
                );
                // Its chains go on without a node that is down.
                if problem.code == HealthCode::StorageFull {
                    self.weigh(Health::Degraded);
                }
            }
        }
        for name in &status.unheard {
            let detail = format!("{name} has not reported to the new metadata leader yet, or has just restarted");
            self.add(
                HealthCode::NotReported,
                &name.to_string(),
                detail,
                "ask again in some seconds",
            );
        }
    }

    fn certificates(&mut self, status: &ClusterStatus) {
        for name in &status.expiring {
            self.add(
                HealthCode::CertExpires,
                &name.to_string(),
                format!("the certificate of {name} is not renewed, and less than a third of its term is left"),
                "on that machine: dfs cert status, then dfs cert renew",
            );
        }
    }

    fn metadata_server(&mut self, status: &ClusterStatus, id: MetaId, server: &MetaStatus) {
        let name = NodeName::from(id).to_string();
        if !server.alive {
            self.add(
                HealthCode::MetaDown,
                &name,
                format!("{name} ({}) does not answer, or is still catching up", server.address),
                start_remedy(status, id.into()),
            );
        }
        if let Some(room) = server.room {
            self.room(&name, room);
            if room.is_low() && room.is_short() && status.leader == Some(id) {
                self.weigh(Health::Failed);
            }
        }
    }

    /// The disk of a metadata or key server.
    pub(super) fn room(&mut self, name: &str, room: DiskRoom) {
        if room.is_low() {
            let consequence = if room.is_short() {
                "; while it leads, nothing new is made"
            } else {
                ""
            };
            self.add(
                HealthCode::MetaNearlyFull,
                name,
                format!(
                    "{name}: its disk is nearly full ({} of {} free){consequence}",
                    readable_size(room.free_bytes),
                    readable_size(room.total_bytes)
                ),
                "make room on that disk before it is full, or remove files",
            );
        }
    }

    /// Whether a storage node takes part in the cluster.
    fn presence(&mut self, status: &ClusterStatus, id: StorageId, node: &StorageStatus) {
        let info = status.routing.nodes.get(&id);
        let name = &NodeName::from(id).to_string();
        if !node.replaced.is_empty() {
            self.add(
                HealthCode::DiskReplaced,
                name,
                format!(
                    "{name} came with another disk than the one that has the only complete copy of {}; it is not \
                     taken in, so that nothing is lost",
                    chain_list(&node.replaced)
                ),
                format!(
                    "bring that disk back and restart {name}; if it is gone for good: dfs node accept-data-loss {name}"
                ),
            );
        } else if let Some(fault) = &node.fault {
            self.add(
                HealthCode::DiskCondemned,
                name,
                format!("{name} has a fault: {fault}"),
                "check the disk, and replace it if it is broken; the node is filled again from the others",
            );
        } else if let Some(StandsAside { cause, reason }) = &node.aside {
            let (code, remedy) = match cause {
                AsideCause::Unheard => (
                    HealthCode::NodeUnheard,
                    "check the network between these nodes; the node is taken back by itself".to_owned(),
                ),
                AsideCause::Slow => (
                    HealthCode::DiskSlow,
                    format!("check the disk (iostat -x 1, smartctl -a); if it stays slow: dfs node drain {name}"),
                ),
            };
            self.add(code, name, format!("{name} stands aside: {reason}"), remedy);
        } else if !node.alive && info.is_some_and(|info| info.duty == Duty::Maintenance) {
            self.add(
                HealthCode::NodeMaintenance,
                name,
                format!("{name} ({}) is away for maintenance", node.address),
                format!("start it, then: dfs node maintenance {name} --end"),
            );
        } else if !node.alive && info.is_some_and(|info| info.is_retiring) {
            self.add(
                HealthCode::NodeDown,
                name,
                format!("{name} ({}) does not answer, and is being replaced", node.address),
                "wait: dfs resync status. If nothing moves, three other machines need disks with room: dfs machine add",
            );
        } else if !node.alive {
            self.add(
                HealthCode::NodeDown,
                name,
                format!("{name} ({}) does not answer", node.address),
                start_remedy(status, id.into()),
            );
        }
    }

    fn disk(&mut self, id: StorageId, node: &StorageStatus) {
        let name = &NodeName::from(id).to_string();
        if let Some(short) = node.short.filter(|_| node.fault.is_none()) {
            self.add(
                HealthCode::ResourcesShort,
                name,
                format!("{name} has run out of {short}"),
                format!("give {name} what it lacks, and restart it if it has ended"),
            );
        }
        if node.damage.lost > 0 {
            let lost = node.damage.lost;
            self.add(
                HealthCode::DataLost,
                name,
                format!("{name}: {lost} chunks are damaged and nobody has a sound copy"),
                "list them: dfs scrub errors; then write those blocks again, or restore the files from a backup",
            );
        } else if node.damage.open > 0 {
            let open = node.damage.open;
            self.add(
                HealthCode::DataDamaged,
                name,
                format!("{name}: {open} chunks or stores are damaged and being mended"),
                "wait until they are repaired; list them: dfs scrub errors",
            );
        }
    }

    fn space(&mut self, status: &ClusterStatus, id: StorageId, node: &StorageStatus) {
        let (total, used) = (node.total_bytes, node.used_bytes);
        let is_nearly_full =
            || u128::from(used) * 100 > u128::from(fillable_bytes(total)) * u128::from(NEARLY_FULL_PERCENT);
        if !node.alive || !(is_full(total, used) || is_nearly_full()) {
            return;
        }
        let name = &NodeName::from(id).to_string();
        let usage = format!("{} of {} used", readable_size(used), readable_size(total));
        let remedy = "remove files, or add disks: dfs machine add";
        if !is_full(total, used) {
            let detail = format!("{name}: its disk is nearly full ({usage})");
            return self.add(HealthCode::StorageNearlyFull, name, detail, remedy);
        }
        let detail = format!("{name}: its disk is full ({usage}), so writes to its chains may fail");
        self.add(HealthCode::StorageFull, name, detail, remedy);
        if status.routing.chains.values().all(|chain| chain.state_of(id).is_none()) {
            self.weigh(Health::Ok);
        }
    }

    /// Problems with the machines that servers and mounts run on.
    fn environment(&mut self, status: &ClusterStatus) {
        for WrongClock { whose, ahead_ms } in &status.clocks {
            self.add(
                HealthCode::ClockSkew,
                whose,
                format!(
                    "{whose}: its clock is {} the cluster's; files get the cluster's time",
                    distance(*ahead_ms)
                ),
                "set that clock, best by a time service such as chrony",
            );
        }
        for (name, address) in &status.ports_taken {
            let port = address.port();
            self.add(
                HealthCode::PortTaken,
                &name.to_string(),
                format!(
                    "{name}: another program has port {port} for TCP, so the death of {name} would be noticed late"
                ),
                format!("stop that program; to find it: ss -ltnp 'sport = :{port}'"),
            );
        }
    }

    /// Things that do no harm now but need attention in time.
    fn notes(&mut self, status: &ClusterStatus) {
        for Panicked { whose, panics } in &status.panicked {
            let bugs = match panics.count {
                1 => "a bug".to_owned(),
                count => format!("{count} bugs"),
            };
            self.add(
                HealthCode::Panicked,
                whose,
                format!(
                    "{whose} met {bugs} in dfs within the last hour, and goes on: {}",
                    panics.last
                ),
                "report it, with the log of that process",
            );
        }
        for old in &status.old_addresses {
            let (whose, server) = (&old.whose, NodeName::new(old.role, old.server.0));
            self.add(
                HealthCode::OldAddress,
                whose,
                format!("{whose}: its configuration names an address that {server} has left"),
                "change that address in its configuration, if that is not done; its next start ends this finding",
            );
        }
        if let Some(ShortTrail { seconds, wanted_days }) = status.short_trail {
            self.add(
                HealthCode::AuditShort,
                "",
                format!(
                    "the audit trail reaches back only {}, and should hold {wanted_days} days",
                    readable_seconds(seconds)
                ),
                "keep more (dfs audit settings --keep SIZE), or run dfs audit archive regularly and lower --days",
            );
        }
        for overdue in &status.overdue {
            let (code, subject, text, remedy) = crate::protection::describe(overdue);
            self.add(code, &subject, text, remedy);
        }
        for (name, feed) in &status.late_feeds {
            let state = if feed.has_gap {
                "has missed events, which the audit trail no longer has".to_owned()
            } else {
                format!("is {} behind", readable_seconds(feed.lag_seconds))
            };
            self.add(
                HealthCode::FeedBehind,
                &format!("feed {name}"),
                format!("feed {name} {state}"),
                "check its dfs feed run and the receiver, or remove it: dfs feed remove NAME",
            );
        }
        for gateway in status.gateways.iter().filter(|gateway| gateway.is_down()) {
            let name = format!("gateway {}", gateway.name);
            self.add(
                HealthCode::GatewayDown,
                &name,
                format!("{name} does not report"),
                "start it, or read its log: journalctl -u dfs-gateway",
            );
        }
        for keeper in &status.keepers {
            let whose = &keeper.whose;
            self.add(
                HealthCode::RemovedFilesOpen,
                whose,
                format!(
                    "{whose} has had removed files open for over 10 minutes (inode {} is one): they take room until it \
                     closes them",
                    keeper.inode
                ),
                "end the programs there that have them open; to find them: lsof +L1",
            );
        }
    }

    fn chain(&mut self, status: &ClusterStatus, chain: &ChainInfo) {
        let serving = chain.serving().count();
        let wanted = REPLICATION_TARGET.min(chain.members.len());
        let name = &format!("chain {}", chain.id);
        if serving < Level::Quorum.min_in_sync() {
            let (consequence, remedy) = match way_out(chain) {
                Some(out) => (
                    "it can be neither read nor written",
                    format!(
                        "it comes back when {}{}",
                        way_back(status, &out),
                        trust_hint(status, &out)
                    ),
                ),
                None => ("writes wait", degraded_remedy(status, chain)),
            };
            let detail = format!("{name}: {serving} replicas in sync, {consequence}");
            self.add(HealthCode::ChainFailed, name, detail, remedy);
        } else if serving < wanted {
            let detail = format!("{name}: {serving} of {wanted} replicas in sync");
            self.add(HealthCode::ChainDegraded, name, detail, degraded_remedy(status, chain));
        }
    }
}

/// The remedy for a server that does not answer.
pub(super) fn start_remedy(status: &ClusterStatus, server: NodeName) -> String {
    let log = format!("for its log: journalctl -u dfs@{server}");
    match status.routing.locations.get(&server).map(|at| &at.machine) {
        Some(machine) => {
            format!("on {machine}: dfs machine start; {log}; if {machine} is lost: dfs machine replace {machine}")
        }
        None if server.role == Role::Storage => format!("on its machine: dfs machine start; {log}"),
        None => format!(
            "on its machine: dfs machine start, or repeat its unfinished dfs join; {log}; if that is lost: dfs machine replace {server}"
        ),
    }
}

/// The remedy for whatever keeps a member of the chain from serving.
pub(super) fn degraded_remedy(status: &ClusterStatus, chain: &ChainInfo) -> String {
    let mut absent = chain
        .members
        .iter()
        .filter(|member| member.state != MemberState::Serving);
    let remedy = absent.find_map(|member| {
        let (name, node) = (NodeName::from(member.node), status.storage.get(&member.node)?);
        if status.locked_out.contains_key(&name) {
            Some(format!("let {name} in again (NODE_LOCKED_OUT)"))
        } else if node.fault.is_some() || node.aside.is_some() || !node.replaced.is_empty() {
            Some(format!("see the finding about {name}"))
        } else if !node.alive && status.routing.nodes.get(&member.node).is_some_and(|it| it.is_retiring) {
            Some("add machines if fewer than three have disks (dfs machine add)".to_owned())
        } else if !node.alive {
            Some("start its nodes that are down".to_owned())
        } else {
            status.routing.resyncs_paused.then(|| "dfs resync resume".to_owned())
        }
    });
    let first = remedy.map_or_default(|remedy| format!("{remedy}, and "));
    format!("{first}wait for the resync: dfs resync status")
}

/// When a chain without a serving member comes back. It offers to give up data only if none of the
/// nodes that have it is merely locked out.
#[must_use]
pub fn way_back(status: &ClusterStatus, out: &WayOut) -> String {
    let mut last = out.last_servers.iter().map(|&node| NodeName::from(node));
    match last.find(|name| status.locked_out.contains_key(name)) {
        Some(name) => format!("{name} is let in again (NODE_LOCKED_OUT)"),
        None => out.to_string(),
    }
}

/// Suggests `dfs node trust` for last servers that are up but have condemned their stores.
fn trust_hint(status: &ClusterStatus, out: &WayOut) -> String {
    let faulty = |node: &&StorageId| status.storage.get(node).is_some_and(|node| node.fault.is_some());
    let trust = |&node: &StorageId| format!("dfs node trust {} --i-know", NodeName::from(node));
    let verbs = out.last_servers.iter().filter(faulty).map(trust).join(" or ");
    if verbs.is_empty() {
        return String::new();
    }
    format!("; or at once, if that disk is well: {verbs}")
}

/// `chain 4`, `chains 1, 2, 5`.
#[must_use]
pub fn chain_list(chains: &[ChainId]) -> String {
    let s = if chains.len() == 1 { "" } else { "s" };
    format!("chain{s} {}", chains.iter().join(", "))
}

/// `40 s behind`, `3 days ahead of`.
fn distance(ahead_ms: i64) -> String {
    const MINUTE: u64 = 60;
    const HOUR: u64 = 60 * MINUTE;
    const DAY: u64 = 24 * HOUR;
    let seconds = ahead_ms.unsigned_abs() / 1_000;
    let (unit_seconds, unit) = match seconds {
        0..600 => (1, "s"),
        600..36_000 => (MINUTE, "min"),
        36_000..172_800 => (HOUR, "h"),
        _ => (DAY, "days"),
    };
    let side = if ahead_ms < 0 { "behind" } else { "ahead of" };
    format!("{} {unit} {side}", seconds / unit_seconds)
}
