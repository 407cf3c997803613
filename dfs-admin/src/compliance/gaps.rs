//! What a report does not prove. An auditor has to know that as well.

use dfs_command::output::utc;
use dfs_common::HealthCode;

use super::facts::Facts;

/// True for every cluster.
const ALWAYS: [&str; 13] = [
    "Key rotation: it replaces the keys that wrap the keys of files. Those of the files themselves, and that of the \
     metadata, are never replaced",
    "That backups can be restored: dfs backup drill shows it. Shredding does not reach them",
    "Connections with an invalid, expired or revoked certificate: only the logs of servers have them. Failed log-ins \
     are among the refused requests, unless they failed at an identity provider",
    "Reading and writing the content of files: this report has only refusals. In volumes with --record-opens, dfs audit \
     search shows who has opened a file",
    "Which person acted: a record names the certificate, and for a host's local user the uid that the host states",
    "The past of what is marked as present: users, access lists, tokens, levels and replicas are shown as they were when \
     this report was made",
    "Access to files without an access list of their own: the one of the directory above decides, and permission bits. \
     To see that for a file: dfs acl explain PATH --as USER",
    "Damage from before the last start of a server, except in the findings",
    "Which data is personal, for what it is used, and how long it has to be kept",
    "Hosts whose certificates were issued but not used in the period",
    "Who has root.key, the key of the certificate authority, and the shares of custodians",
    "What the logs of servers and mounts contain: they are not encrypted, and may name files",
    "Everything outside dfs: the machines, their users and administrators, rooms, contracts and procedures",
];

pub(crate) fn gaps(facts: &Facts) -> Vec<String> {
    let mut gaps = Vec::new();
    let trail = &facts.trail;
    if trail.first > 0 && facts.period.start < trail.oldest {
        gaps.push(format!(
            "The beginning of the period: records from before {} have been removed because of their age. Exported trails \
             may have them",
            utc(trail.oldest)
        ));
    }
    if trail.first > 0 {
        gaps.push("Access lists that were set before the oldest record".to_owned());
    }
    if !trail.settings.hosts {
        gaps.push("Changes of files and permissions by hosts: dfs audit settings leaves them out".to_owned());
    }
    if !facts.reviews.is_complete {
        gaps.push("Some access lists or users: there are too many for one report".to_owned());
    }
    if facts
        .findings
        .iter()
        .any(|event| event.problem.code == HealthCode::DataLost)
    {
        gaps.push("The content of lost data: see the findings with the code DATA_LOST".to_owned());
    }
    if !facts.protection.backups.values().any(|backup| backup.is_complete) {
        gaps.push(
            "Backups: the cluster knows of none. Replicas and snapshots do not protect against its loss".to_owned(),
        );
    }
    if !facts.has_key_service {
        gaps.push("Rotation and shredding: this cluster has no key service, so all clients share one key".to_owned());
    }
    gaps.extend(ALWAYS.map(str::to_owned));
    gaps
}
