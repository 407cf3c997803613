//! What the facts say, section by section. Pure.

use std::collections::{BTreeMap, BTreeSet};

use dfs_command::output::{bytes, utc};
use dfs_common::config::CipherLibrary;
use dfs_common::{HealthChange, Level, NodeName, Role, UserId};
use itertools::Itertools;
use schemars::JsonSchema;
use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

use super::controls::Section;
use super::facts::{Excerpt, Facts};
use crate::cluster::health::change_name;
use crate::cluster::scrub::outcome_text;
use crate::names::{meta_name, storage_name};
use crate::namespace::access::{rule, verbs};

/// Findings in a report. The command beside them shows the others.
const ROWS_MAX: usize = 200;

#[derive(Debug, Serialize, JsonSchema)]
pub struct Evidence {
    pub section: Section,
    /// In a sentence or two.
    pub summary: String,
    /// Shows the same.
    pub command: &'static str,
    pub tables: Vec<Sheet>,
}

#[derive(Debug, JsonSchema)]
pub struct Sheet {
    pub title: &'static str,
    #[schemars(skip)]
    pub columns: &'static [&'static str],
    #[schemars(with = "Vec<BTreeMap<String, String>>")]
    pub rows: Vec<Vec<String>>,
    /// Older rows, which the command shows.
    pub omitted: usize,
}

impl Serialize for Sheet {
    /// Each row is an object, so that programs need not count columns.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let rows = self.rows.iter().map(|row| self.columns.iter().zip(row).collect());
        let rows: Vec<BTreeMap<_, _>> = rows.collect();
        let mut sheet = serializer.serialize_struct("Sheet", 3)?;
        sheet.serialize_field("title", self.title)?;
        sheet.serialize_field("rows", &rows)?;
        sheet.serialize_field("omitted", &self.omitted)?;
        sheet.end()
    }
}

pub(crate) fn all(facts: &Facts) -> Vec<Evidence> {
    vec![
        access(facts),
        grants(facts),
        administration(facts),
        refusals(facts),
        sessions(facts),
        encryption(facts),
        durability(facts),
        integrity(facts),
        findings(facts),
        trail(facts),
        backups(facts),
    ]
}

/// `1 user`, `2 users`.
fn count(number: usize, what: &str) -> String {
    let end = if number == 1 { "" } else { "s" };
    format!("{number} {what}{end}")
}

fn sheet(title: &'static str, columns: &'static [&'static str], rows: Vec<Vec<String>>) -> Sheet {
    Sheet {
        title,
        columns,
        rows,
        omitted: 0,
    }
}

fn records(title: &'static str, shown: &Excerpt) -> Sheet {
    let rows = shown.views.iter().map(|view| {
        let denied = view.denied.as_ref().map(|why| format!("refused: {why}"));
        let ended = view.session.filter(|_| view.action == "end-session");
        let ended = ended.map(|session| format!("session {session}"));
        let detail = [&denied, &ended, &view.detail].into_iter().flatten().join("; ");
        let path = view.path.clone().unwrap_or_default();
        vec![view.time.clone(), view.by.clone(), view.action.clone(), path, detail]
    });
    Sheet {
        omitted: shown.total - shown.views.len(),
        ..sheet(title, &["time", "by", "action", "path", "detail"], rows.collect())
    }
}

fn access(facts: &Facts) -> Evidence {
    let disabled = facts.users.iter().filter(|it| it.user.disabled).count();
    let trusted = trusted(facts);
    let hosts = trusted.iter().filter(|name| name.role == Role::Client).count();
    Evidence {
        section: Section::Access,
        summary: format!(
            "At present there are {} ({disabled} disabled), {} and {}; {} seen, which the cluster trusts to check local users",
            count(facts.users.len(), "user"),
            count(facts.reviews.lists, "access list"),
            count(facts.tokens.len(), "valid token"),
            count(hosts, "host"),
        ),
        command: "dfs user list; dfs token list; dfs acl explain PATH --as USER",
        tables: vec![
            users(facts),
            reach(facts),
            lists(facts),
            tokens(facts),
            certificates(facts, &trusted),
        ],
    }
}

fn users(facts: &Facts) -> Sheet {
    let rows = facts.users.iter().map(|dfs_common::Principal { user, kind, .. }| {
        let state = if user.disabled { "disabled" } else { "enabled" };
        vec![
            user.name.to_string(),
            user.roles.iter().join(", "),
            kind.map().map_or_else(
                || user.uid.to_string(),
                |map| format!("{}, and as a host {}", user.uid, map.uids),
            ),
            state.to_owned(),
        ]
    });
    sheet("Users", &["user", "roles", "uid", "state"], rows.collect())
}

fn reach(facts: &Facts) -> Sheet {
    let rows = facts.reviews.shown.iter().filter_map(|review| {
        let (user, explained) = (review.user.as_ref()?, review.answer.user.as_ref()?);
        let why = match explained.barrier {
            Some(barrier) => format!("a directory above it, inode {barrier}, does not let them through"),
            None => rule(explained),
        };
        let may = verbs(explained.rights).trim_end_matches(" with").to_owned();
        Some(vec![review.path.clone(), user.to_string(), may, why])
    });
    sheet("What users may do", &["path", "user", "may", "because"], rows.collect())
}

fn lists(facts: &Facts) -> Sheet {
    let reviews = facts.reviews.shown.iter();
    let lists = reviews.filter_map(|review| Some((&review.path, review.answer.list.as_ref()?.1.to_string())));
    let lists: BTreeMap<&String, String> = lists.collect();
    let rows = lists.into_iter().map(|(path, list)| vec![path.clone(), list]);
    sheet("Access lists", &["path", "list"], rows.collect())
}

fn tokens(facts: &Facts) -> Sheet {
    let rows = facts.tokens.iter().map(|info| {
        vec![
            info.id.to_string(),
            info.user.to_string(),
            info.holder.to_string(),
            info.token.permissions.to_string(),
            utc(info.token.until),
            info.path.clone(),
        ]
    });
    let columns = &["token", "from", "to", "permissions", "until", "path"];
    sheet("Valid tokens", columns, rows.collect())
}

/// Certificates that belong to no user, and were used in the period or are used now.
fn trusted(facts: &Facts) -> BTreeSet<NodeName> {
    let used = facts.happened.certificates.keys().chain(&facts.mounted);
    used.copied().filter(|name| UserId::of(*name).is_none()).collect()
}

fn certificates(facts: &Facts, trusted: &BTreeSet<NodeName>) -> Sheet {
    let rows = trusted.iter().map(|name| {
        let may = match name.role {
            Role::Admin => "administers the cluster",
            Role::Client => "is a host: it reads and changes every file, and its kernel checks its local users",
            Role::Meta | Role::Storage | Role::Keys => "is a server",
        };
        let records = facts.happened.certificates.get(name).copied().unwrap_or(0);
        vec![name.to_string(), may.to_owned(), records.to_string()]
    });
    let columns = &["certificate", "holder", "records"];
    sheet("Certificates of machines and administrators", columns, rows.collect())
}

fn grants(facts: &Facts) -> Evidence {
    let happened = &facts.happened;
    Evidence {
        section: Section::Grants,
        summary: format!(
            "{} of users, roles, access lists and tokens; {} took over the list of a directory; {} of permission bits or owners",
            count(happened.grants.total, "change"),
            count(happened.inherited, "file"),
            count(happened.bits, "change"),
        ),
        command: "dfs audit search --since TIME",
        tables: vec![records("Changes", &happened.grants)],
    }
}

fn administration(facts: &Facts) -> Evidence {
    let happened = &facts.happened;
    Evidence {
        section: Section::Administration,
        summary: format!(
            "{} of the cluster by administrators; {} of levels and policies of files",
            count(happened.administration.total, "change"),
            count(happened.policies, "change"),
        ),
        command: "dfs audit search --user admin-1 --since TIME",
        tables: vec![records("Changes", &happened.administration)],
    }
}

fn refusals(facts: &Facts) -> Evidence {
    let happened = &facts.happened;
    let whose = if happened.refused_to.is_empty() {
        String::new()
    } else {
        format!(": {}", happened.refused_to)
    };
    let omitted = match happened.refusals_omitted {
        0 => String::new(),
        more => format!("; {more} more were only counted, because there were too many at once"),
    };
    Evidence {
        section: Section::Refusals,
        summary: format!("{} refused{whose}{omitted}", count(happened.refusals.total, "request")),
        command: "dfs audit search --denied --since TIME",
        tables: vec![records("Refusals", &happened.refusals)],
    }
}

fn sessions(facts: &Facts) -> Evidence {
    let happened = &facts.happened;
    Evidence {
        section: Section::Sessions,
        summary: format!(
            "{} ended by administrators; {} opened",
            count(happened.evictions.total, "session"),
            happened.sessions_opened
        ),
        command: "dfs audit search --user admin-1 --since TIME; dfs session list",
        tables: vec![records("Ended sessions", &happened.evictions)],
    }
}

fn encryption(facts: &Facts) -> Evidence {
    const CIPHER: &str = "AES-256-GCM";
    let library = match facts.cipher_library {
        CipherLibrary::AwsLc => "aws-lc",
        CipherLibrary::AesGcm => "aes-gcm",
    };
    let of_clients = format!("{CIPHER}; the library configured here is {library}");
    let row = |what: &str, how: &str, who: &str| vec![what.to_owned(), how.to_owned(), who.to_owned()];
    Evidence {
        section: Section::Encryption,
        summary: "Requests between processes, file data and metadata are encrypted; no setting turns that off"
            .to_owned(),
        command: "dfs verify PATH",
        tables: vec![
            sheet(
                "Encryption as configured here",
                &["what", "how", "who can decrypt it"],
                vec![
                    row(
                        "requests between processes",
                        "TLS 1.3, with certificates of both sides",
                        "the two processes",
                    ),
                    row(
                        "data of files on disks",
                        &of_clients,
                        "clients; storage nodes have no key",
                    ),
                    row(
                        "names, attributes and the audit trail on disks",
                        CIPHER,
                        "metadata servers",
                    ),
                    row(
                        "metrics, if exported",
                        "not encrypted; figures without names",
                        "everybody who can connect",
                    ),
                ],
            ),
            records("Rotations and shreddings", &facts.happened.keys),
        ],
    }
}

fn durability(facts: &Facts) -> Evidence {
    let table = &facts.status.routing;
    let replicas = table.replicated().map(|it| (it.serving().count(), it.members.len()));
    let chains: BTreeMap<_, _> = replicas.counts().into_iter().collect();
    let least = chains.keys().next().map_or(0, |(serving, _)| *serving);
    let rows = chains
        .iter()
        .map(|((serving, members), chains)| vec![format!("{serving} of {members}"), chains.to_string()]);
    let floor = table.write_floor.unwrap_or(Level::One);
    let policy = facts.policy.map_or_else(String::new, |policy| {
        format!(
            "; new files in / are written at {} and read at {}",
            policy.write, policy.read
        )
    });
    Evidence {
        section: Section::Durability,
        summary: format!(
            "All data has at least {} in sync at present; fsync returns when it is stored at {floor} at least{policy}",
            count(least, "replica")
        ),
        command: "dfs chain list; dfs policy floor; dfs policy get PATH",
        tables: vec![sheet("Replicas", &["replicas in sync", "chains"], rows.collect())],
    }
}

fn integrity(facts: &Facts) -> Evidence {
    let (mut nodes, mut damage, mut silent) = (Vec::new(), Vec::new(), 0);
    let (mut open, mut checked) = (0, 0);
    for (node, report) in &facts.scrubs {
        let name = storage_name(*node);
        let Ok(report) = report else {
            silent += 1;
            nodes.push(vec![name, "does not answer".to_owned()]);
            continue;
        };
        open += report.open;
        checked += usize::from(report.ended.is_some_and(|ended| facts.period.start <= ended));
        nodes.push(vec![
            name.clone(),
            report.ended.map_or_else(|| "never".to_owned(), utc),
            report.rounds.to_string(),
            bytes(report.total_bytes),
            report.found.to_string(),
            report.mended.to_string(),
            report.open.to_string(),
        ]);
        let recent = report.damage.iter().filter(|damage| facts.period.contains(&damage.at));
        damage.extend(recent.map(|it| vec![utc(it.at), name.clone(), it.what.clone(), outcome_text(it.outcome)]));
    }
    for (server, found) in &facts.damage {
        let Ok(found) = found else {
            silent += 1;
            continue;
        };
        let recent = found.iter().filter(|damage| facts.period.contains(&damage.at));
        damage.extend(recent.map(|it| vec![utc(it.at), meta_name(*server), it.what.clone(), "rebuilt".to_owned()]));
    }
    damage.sort();
    let silent = match silent {
        0 => String::new(),
        silent => format!("; {} did not answer", count(silent, "server")),
    };
    Evidence {
        section: Section::Integrity,
        summary: format!(
            "{checked} of {} have checked all their data against its checksums since the period began; {} of damage in \
             the period, {open} not mended yet{silent}",
            count(facts.scrubs.len(), "storage node"),
            count(damage.len(), "case"),
        ),
        command: "dfs scrub status; dfs scrub errors",
        tables: vec![
            sheet(
                "Checks since each node started",
                &[
                    "node",
                    "last complete check",
                    "checks",
                    "data",
                    "found",
                    "mended",
                    "open",
                ],
                nodes,
            ),
            sheet("Damage", &["time", "server", "what", "outcome"], damage),
        ],
    }
}

fn findings(facts: &Facts) -> Evidence {
    let raised = facts
        .findings
        .iter()
        .filter(|event| event.change == HealthChange::Raised)
        .count();
    let omitted = facts.findings.len().saturating_sub(ROWS_MAX);
    let rows = facts.findings.iter().skip(omitted).map(|event| {
        let problem = &event.problem;
        vec![
            utc(event.at),
            change_name(event.change).to_owned(),
            problem.code.to_string(),
            problem.detail.clone(),
        ]
    });
    Evidence {
        section: Section::Findings,
        summary: format!(
            "{} raised and {} cleared",
            count(raised, "finding"),
            facts.findings.len() - raised
        ),
        command: "dfs events --since TIME; dfs health",
        tables: vec![Sheet {
            omitted,
            ..sheet("History", &["time", "change", "code", "finding"], rows.collect())
        }],
    }
}

fn trail(facts: &Facts) -> Evidence {
    let trail = &facts.trail;
    let records = trail.signed.checkpoint.records;
    Evidence {
        section: Section::Trail,
        summary: format!(
            "{} since {}, whose hashes were all computed anew for this report, and match the checkpoint that {} have signed",
            count((records - trail.first) as usize, "record"),
            utc(trail.oldest),
            trail.signers
        ),
        command: "dfs audit export FILE; dfs audit verify FILE --ca ca.pem",
        tables: Vec::new(),
    }
}

fn backups(facts: &Facts) -> Evidence {
    let backups = &facts.protection.backups;
    let rows = backups.iter().map(|(key, status)| {
        let last = if status.is_complete {
            utc(status.since)
        } else {
            "none".to_owned()
        };
        vec![key.path.clone(), key.url.clone(), last]
    });
    Evidence {
        section: Section::Backups,
        summary: format!(
            "At present there are {}, {} for them, and {} with a complete backup",
            count(facts.snapshots, "snapshot"),
            count(facts.protection.schedules.len(), "schedule"),
            count(backups.values().filter(|status| status.is_complete).count(), "path"),
        ),
        command: "dfs snapshot list; dfs backup list URL",
        tables: vec![sheet("Backups", &["path", "repository", "last backup"], rows.collect())],
    }
}
