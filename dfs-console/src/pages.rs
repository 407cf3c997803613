//! What each page shows, and what each button does: both are commands of `dfs`.

use serde_json::Value;

use crate::cells::plain;
use crate::layout::Form::{
    Bytes, Count, CountOf, Link, Members, Microseconds, Nanoseconds, ProgressTo, Seconds, ShareOf, State, Text,
};
use crate::layout::{Action, Body, Column, Input, Page, Section};

/// Subjects that the row of equal findings names.
const SUBJECTS_MAX: usize = 8;

/// One row for each code, the gravest first, and consequences after their cause.
pub(crate) fn grouped(mut findings: Vec<Value>) -> Vec<Value> {
    let rank = |it: &Value| ["degraded", "ok"].iter().position(|word| it["severity"] == *word);
    let root = |it: &Value| plain(it["caused_by"].get("code").unwrap_or(&it["code"]));
    let mut gravest = std::collections::BTreeMap::new();
    for finding in &findings {
        let known = gravest.entry(root(finding)).or_insert(rank(finding));
        *known = rank(finding).min(*known);
    }
    findings.sort_by_cached_key(|it| {
        let cause = (gravest.get(&root(it)).copied(), root(it));
        (cause, it["caused_by"].is_object(), rank(it), plain(&it["code"]))
    });
    let groups = findings.chunk_by(|one, other| one["code"] == other["code"] && root(one) == root(other));
    let rows = groups.map(|equal| {
        let mut row = equal[0].clone();
        if equal.len() > 1 {
            let others: Vec<_> = equal[1..]
                .iter()
                .take(SUBJECTS_MAX)
                .map(|it| plain(&it["subject"]))
                .collect();
            let more = if equal.len() - 1 > SUBJECTS_MAX {
                " and others"
            } else {
                ""
            };
            row["detail"] = format!("{}. Likewise: {}{more}", plain(&row["detail"]), others.join(", ")).into();
        }
        if row["caused_by"].is_object() && row["severity"] != "failed" {
            row["remedy"] = format!("follows from {}", root(&row)).into();
        }
        row["count"] = equal.len().into();
        if row["severity"] == "ok" {
            row["severity"] = "notice".into();
        }
        row
    });
    rows.collect()
}

fn keep(mut rows: Vec<Value>, wanted: impl Fn(&Value) -> bool) -> Vec<Value> {
    rows.retain(wanted);
    rows
}

fn is_filled(list: &Value) -> bool {
    list.as_array().is_some_and(|list| !list.is_empty())
}

fn has_duty(machine: &Value, duty: &str) -> bool {
    crate::cells::list(&machine["duties"]).iter().any(|it| it == duty)
}

const REPOSITORY: Input = ("Repository", "to", "s3://bucket/dfs");
const SEARCH: Input = ("Search", "search", "part of a name or path");
const PASSPHRASE: Input = ("Passphrase", "passphrase", "");

const FINDINGS: [Column; 5] = [
    ("Severity", "severity", State),
    ("Code", "code", Text),
    ("Times", "count", Count),
    ("What", "detail", Text),
    ("Remedy", "remedy", Text),
];

const LIMITS: [Input; 2] = [
    ("Size", "bytes", "100G, or none"),
    ("Files and directories", "inodes", "1000000, or none"),
];
const ROLES: Input = ("Roles, with spaces between them", "roles", "engineer analyst");
const CHARTS: Section = Section::new(
    "Work of all mounts and gateways",
    "history --period={period}",
    Body::Charts,
);
const PICTURE: Section = Section::new("Machines, disks and chains", "status", Body::Picture);

#[rustfmt::skip]
pub(crate) const PAGES: &[Page] = &[
    Page::new("Cluster", "overview", "Overview", &[
        Section::new("", "status", Body::Summary),
        CHARTS,
        PICTURE,
        Section::table("Findings", "status", "/findings", &FINDINGS).arranged(grouped).or("Nothing needs attention."),
        Section::table("Mounts at work in the last 5 s", "top --by mount", "/rows", &[
            ("Mount", "name", Text), ("Requests", "count", Count), ("Errors", "errors", Count),
            ("Read", "read_bytes", Bytes), ("Written", "written_bytes", Bytes), ("Waited", "waited_ns", Nanoseconds),
        ]),
    ]).live(),
    Page::new("Cluster", "health", "Health", &[
        Section::table("Findings", "health", "/findings", &[
            FINDINGS[0], FINDINGS[1], FINDINGS[2], FINDINGS[3], FINDINGS[4], ("Muted for", "muted_seconds", Seconds),
        ]).arranged(grouped).or("Nothing needs attention.").each(&[
            Action::new("Mute for 4 h", "health mute {code} --for 4h").when(|it| it["muted_seconds"].is_null()),
            Action::new("Unmute", "health unmute {code}").when(|it| !it["muted_seconds"].is_null()),
        ]),
    ]).live(),
    Page::new("Cluster", "nodes", "Nodes", &[
        Section::table("Machines", "machine list", "", &[
            ("Name", "name", Text), ("State", "state", State), ("Duty", "duties", Text), ("Servers", "servers", Text),
            ("Used", "used_bytes", ShareOf("total_bytes")),
        ]).each(&[
            Action::new("Maintain machine", "machine maintenance {name}").when(|it| has_duty(it, "active")),
            Action::new("Machine is back", "machine maintenance {name} --end").when(|it| has_duty(it, "maintenance")),
            Action::new("Drain machine", "machine drain {name}").when(|it| has_duty(it, "active"))
                .warns("All its data moves to other machines."),
            Action::new("Undrain machine", "machine undrain {name}").when(|it| has_duty(it, "draining")),
            Action::new("Replace", "machine replace {name} --yes")
                .warns("This makes a token. A machine that joins with it takes over, and this one's servers end for good."),
        ]).all(&[
            Action::new("Add machines", "machine add --count={count} --for={time}")
                .with(&[("How many", "count", "1"), ("The token lasts", "time", "1h")]),
        ]),
        Section::table("Storage nodes", "status", "/storage", &[
            ("Name", "name", Text), ("State", "state", State), ("Duty", "duty", Text), ("Machine", "machine", Text),
            ("Class", "class", Text), ("Address", "address", Text), ("Used", "used_bytes", ShareOf("total_bytes")),
        ]).each(&[
            Action::new("Set class", "class assign {class} {name}").with(&[("Class", "class", "hdd")]),
            Action::new("Begin maintenance", "node maintenance {name}").when(|it| it["duty"] == "active"),
            Action::new("End maintenance", "node maintenance {name} --end").when(|it| it["duty"] == "maintenance"),
            Action::new("Drain", "node drain {name}").when(|it| it["duty"] == "active")
                .warns("All its data moves to other nodes."),
            Action::new("Undrain", "node undrain {name}").when(|it| plain(&it["duty"]).starts_with("drain")),
        ]),
        Section::table("Metadata servers", "status", "/meta/members", &[
            ("Name", "name", Text), ("State", "state", State), ("Machine", "machine", Text),
            ("Address", "address", Text), ("Log index", "log_index", Count),
            ("Used", "used_bytes", ShareOf("total_bytes")),
        ]),
        Section::table("Key servers", "status", "/keys", &[
            ("Name", "name", Text), ("State", "state", State), ("Machine", "machine", Text),
            ("Address", "address", Text), ("Log index", "log_index", Count), ("Wrapper", "wrapper", Text),
        ]),
    ]).live(),
    Page::new("Cluster", "chains", "Chains", &[
        PICTURE,
        Section::table("Copying", "resync status", "", &[
            ("Paused", "paused", Text), ("Each second", "bytes_per_second", Bytes), ("Left", "bytes_left", Bytes),
            ("Time left", "seconds_left", Seconds),
        ]).all(&[
            Action::new("Pause resyncs", "resync pause").when(|it| it["paused"] == false),
            Action::new("Resume resyncs", "resync resume").when(|it| it["paused"] == true),
            Action::new("Start a scrub", "scrub start"),
        ]),
        Section::table("Resyncs", "status", "/resyncs", &[
            ("Chain", "chain", Text), ("To", "to", Text), ("Copied", "bytes_done", ProgressTo("bytes_total")),
        ]),
        Section::table("Chains", "status", "/chains", &[
            ("Chain", "id", Text), ("Epoch", "epoch", Text), ("Members, head first", "members", Members),
        ]),
    ]).live(),
    Page::new("Cluster", "sessions", "Sessions", &[
        Section::table("Sessions and their leases", "session list", "", &[
            ("Session", "session", Text), ("Mount", "mount", Text), ("Certificate", "client", Text),
            ("Opened", "opened", Text), ("Open files", "open_files", Count), ("Locked files", "locked_files", Count),
            ("Leased inodes", "cached", Count),
        ]).each(&[
            Action::new("Evict", "session evict {session}").warns("The mount loses its locks and its unsent writes."),
        ]),
    ]).live(),
    Page::new("Cluster", "upgrade", "Upgrade", &[
        Section::table("State", "upgrade status", "", &[
            ("Protocol", "protocol", Text), ("Finalized", "finalized", Text), ("Next step", "advice", Text),
        ]).all(&[
            Action::new("Finalize", "upgrade finalize").when(|it| it["can_finalize"] == true)
                .warns("The cluster can never go back to the release before."),
        ]),
        Section::table("Servers", "upgrade status", "/servers", &[
            ("Name", "name", Text), ("Machine", "machine", Text), ("Version", "version", Text), ("Build", "build", Text),
            ("Protocol", "protocol", Text), ("Cannot restart because", "needed_for", Text),
        ]),
        Section::table("Mounts and gateways", "upgrade status", "/sessions", &[
            ("Name", "name", Text), ("Version", "version", Text), ("Build", "build", Text), ("Protocol", "protocol", Text),
        ]),
    ]).live(),
    Page::new("Data", "volumes", "Volumes", &[
        Section::table("Volumes", "volume list --search={search} --after={after}", "", &[
            ("Path", "path", Link("/quotas?path=")), ("Used", "used_bytes", ShareOf("limit_bytes")),
            ("Files and directories", "used_inodes", CountOf("limit_inodes")),
            ("Opens are recorded", "records_opens", Text),
        ]).each(&[
            Action::new("Set limits", "volume set {/path} --bytes={bytes} --inodes={inodes}").with(&LIMITS),
            Action::new("Take a snapshot", "snapshot create {/path} --name={name}").with(&[("Name", "name", "before-import")]),
            Action::new("Remove", "volume remove {/path}").when(|it| it["used_inodes"].as_u64() <= Some(1))
                .warns("The empty volume and its limits are removed."),
            Action::new("Remove with files", "volume remove {/path} --with-files")
                .when(|it| it["used_inodes"].as_u64() > Some(1)).warns("All files of the volume are lost."),
        ]).all(&[
            Action::new("Create a volume", "volume create {/path} --bytes={bytes} --inodes={inodes} --owner={owner}")
                .with(&[("Path", "path", "/projects"), LIMITS[0], LIMITS[1], ("Owner", "owner", "a user, if any")]),
        ]),
        Section::table("Removals", "removal list", "", &[
            ("Path", "path", Text), ("State", "state", Text), ("Names removed", "removed_entries", Text), ("Error", "error", Text),
        ]).each(&[Action::new("Cancel", "removal cancel {/path}").when(|it| it["state"] == "running")]),
        Section::table("Storage classes", "class list", "", &[
            ("Class", "class", Text), ("Machines", "machines", Count), ("Used", "used_bytes", ShareOf("total_bytes")),
            ("Free as replicas", "free_bytes", Bytes), ("Free erasure-coded", "free_coded_bytes", Bytes),
        ]),
        Section::table("Tiering rules", "tier list", "", &[
            ("Directory", "path", Text), ("Unchanged for, seconds", "after_seconds", Count), ("To class", "class", Text),
            ("Scheme", "scheme", Text),
        ]).each(&[Action::new("Remove rule", "tier remove {/path} --after={after_seconds}s")]).all(&[
            Action::new("Add a tiering rule", "tier add {/path} --to={class} --after={time}")
                .with(&[("Directory", "path", "/projects"), ("To class", "class", "hdd"), ("Unchanged for", "time", "30d")]),
        ]),
    ]).asks(&[SEARCH]).live(),
    Page::new("Data", "quotas", "Quotas", &[
        Section::table("Users and groups", "quota list {/path} --after={quota_after}", "", &[
            ("Kind", "kind", Text), ("Id", "id", Text), ("Name", "name", Text),
            ("Used", "used_bytes", ShareOf("limit_bytes")), ("Files and directories", "used_inodes", CountOf("limit_inodes")),
        ]).all(&[
            Action::new("Limit a user", "quota set {/path} --user={user!} --bytes={bytes} --inodes={inodes}")
                .with(&[("User", "user", "a name or uid"), LIMITS[0], LIMITS[1]]),
            Action::new("Limit a group", "quota set {/path} --group={group!} --bytes={bytes} --inodes={inodes}")
                .with(&[("Group", "group", "a name or gid"), LIMITS[0], LIMITS[1]]),
        ]),
        Section::table("Choose a volume", "volume list --search={search} --after={after}", "", &[
            ("Path", "path", Link("/quotas?path=")), ("Used", "used_bytes", ShareOf("limit_bytes")),
        ]),
    ]).asks(&[SEARCH]),
    Page::new("Data", "snapshots", "Snapshots", &[
        Section::table("Snapshots", "snapshot list", "/snapshots", &[
            ("Volume", "volume_path", Text), ("Name", "name", Text), ("Made", "created_at", Text), ("By", "made_by", Text),
            ("Held until", "held_until", Text), ("Only it holds", "exclusive_bytes", Bytes),
        ]).each(&[
            Action::new("Copy", "snapshot restore {/volume_path} --name={name!} --to {/to}")
                .with(&[("To the new path", "to", "/restored")]),
            Action::new("Restore", "snapshot restore {/volume_path} --name={name!}")
                .warns("The volume becomes what it was. Its present state goes into a new snapshot."),
            Action::new("Remove", "snapshot remove {/volume_path} --name={name!}").when(|it| it["held_until"].is_null())
                .warns("What only this snapshot holds is lost."),
        ]).all(&[
            Action::new("Take a snapshot", "snapshot create {/path} --name={name}")
                .with(&[("Volume", "path", "/projects"), ("Name", "name", "before-import")]),
            Action::new("Set a schedule", "snapshot schedule {/path} --keep={keep!}")
                .with(&[("Volume", "path", "/projects"), ("Keep", "keep", "hourly=24,daily=30")]),
        ]),
        Section::table("Volumes", "snapshot list", "/volumes", &[
            ("Volume", "path", Text), ("Schedule", "schedule", Text), ("Snapshots hold", "held_bytes", Bytes),
        ]).each(&[
            Action::new("End the schedule", "snapshot schedule {/path} --off").when(|it| !it["schedule"].is_null())
                .warns("No more snapshots are taken. The present ones stay."),
        ]),
    ]).live(),
    Page::new("Data", "backups", "Backups", &[
        Section::table("Findings", "status", "/findings", &FINDINGS).or("No backup and no restore drill is overdue.")
            .arranged(|rows| grouped(keep(rows, |it| ["BACKUP", "DRILL"].iter().any(|word| plain(&it["code"]).contains(word))))),
        Section::table("The last backup of each volume", "snapshot list", "/snapshots", &[
            ("Volume", "volume_path", Text), ("State of", "created_at", Text), ("Snapshot", "name", Text),
            ("Only it holds", "exclusive_bytes", Bytes),
        ]).arranged(|rows| keep(rows, |it| it["made_by"] == "backup"))
            .all(&[
            Action::new("Make a repository", "backup init {to} {<passphrase}").with(&[REPOSITORY, PASSPHRASE]),
            Action::new("Back up", "backup create {/path} --to={to!} --keep={keep} {<passphrase}")
                .with(&[("Directory", "path", "/projects"), REPOSITORY, ("Then keep only", "keep", "daily=30"), PASSPHRASE]),
        ]).each(&[
            Action::new("Stop", "backup stop {/path} --to={to!}")
                .with(&[("Directory", "path", "/projects"), REPOSITORY])
                .warns("The cluster expects no more backups there. The next one would read everything again."),
        ]),
    ]).live(),
    Page::new("Data", "gateways", "Gateways", &[
        Section::table("S3 gateways", "status", "/gateways", &[("Name", "name", Text), ("State", "state", State)])
            .or("None runs. Start one with: dfs gateway"),
        Section::table("Access keys", "s3 key list --search={search} --after={after}", "", &[
            ("User", "user", Text), ("Key", "access_key", Text), ("May", "permissions", Text), ("Issued", "issued", Text),
            ("Until", "until", Text),
        ]).each(&[
            Action::new("Revoke", "s3 key revoke {access_key}").warns("Clients with this key are refused from now on."),
        ]).all(&[
            Action::new("Add a key", "s3 key add {user} --for={time} --permissions={permissions}")
                .with(&[("User", "user", ""), ("Valid for", "time", "90d"), ("Permissions", "permissions", "read,write")]),
        ]),
        Section::table("Rate limits", "s3 limit list", "", &[
            ("Of", "kind", Text), ("Name", "name", Text), ("Requests a second", "per_second", Count), ("Burst", "burst", Count),
        ]).all(&[
            Action::new("Set a rate", "s3 limit set {rate} --user={user} --role={role}")
                .with(&[("Requests a second", "rate", "500, or unlimited"), ("For the user", "user", ""), ("Or the role", "role", "")]),
        ]),
    ]).asks(&[SEARCH]).live(),
    Page::new("Access", "users", "Users and roles", &[
        Section::table("Users", "user list --search={search} --after={after}", "", &[
            ("Name", "name", Link("/audit?user=")), ("Roles", "roles", Text), ("Uid", "uid", Text), ("Groups", "groups", Text),
            ("Disabled", "disabled", Text),
        ]).each(&[
            Action::new("Set roles", "user set {name} --role={roles*!}").with(&[ROLES]),
            Action::new("Clear roles", "user set {name} --role").when(|it| is_filled(&it["roles"]))
                .warns("The user loses what these roles grant."),
            Action::new("Set passphrase", "user passphrase {name} {<passphrase}").with(&[PASSPHRASE]),
            Action::new("Disable", "user disable {name}").when(|it| it["disabled"] == false)
                .warns("The user's mounts end now, with their unsent writes."),
            Action::new("Enable", "user enable {name}").when(|it| it["disabled"] == true),
            Action::new("Remove", "user remove {name}").when(|it| it["disabled"] == true)
                .warns("The name can never be used again. The user's files stay."),
        ]).all(&[
            Action::new("Add a user", "user add {name} --role={roles*}").with(&[("Name", "name", ""), ROLES]),
        ]),
        Section::table("Roles", "role list", "", &[("Name", "name", Text), ("State", "state", State), ("Members", "members", Text)]).each(&[
            Action::new("Disable", "role disable {name}").when(|it| it["state"] == "enabled" && is_filled(&it["members"]))
                .warns("Its members lose what it grants, at once."),
            Action::new("Enable", "role enable {name}").when(|it| it["state"] == "disabled"),
            Action::new("Remove", "role remove {name}").warns("The name can never be used again.").when(|it| {
                let is_built_in = ["admin", "analyst", "engineer", "public"].iter().any(|name| it["name"] == *name);
                !is_built_in && !is_filled(&it["members"])
            }),
        ]).all(&[Action::new("Add a role", "role add {name}").with(&[("Name", "name", "")])]),
        Section::table("Groups", "group list", "", &[("Name", "name", Text), ("Gid", "gid", Text), ("Members", "members", Text)])
            .all(&[Action::new("Add a group", "group add {name}").with(&[("Name", "name", "")])]),
    ]).asks(&[SEARCH]),
    Page::new("Access", "access", "Access lists", &[
        Section::table("What this user may do, and why", "acl explain {/path} --as={user!}", "", &[
            ("User", "user", Text), ("Read", "read", Text), ("Write", "write", Text), ("Execute", "execute", Text),
            ("Why", "why", Text),
        ]),
        Section::table("The list that governs it", "acl get {/path}", "", &[("Path", "path", Text), ("Entries", "entries", Text)]).all(&[
            Action::new("Set the list", "acl set {/path} {entries*}")
                .with(&[("Entries", "entries", "role:engineer user:bob=read everyone=none")])
                .warns("This replaces the list, for everything below too."),
            Action::new("Remove the list", "acl remove {/path}").when(|it| is_filled(&it["entries"]))
                .warns("The list of the directory above applies again."),
        ]),
        Section::table("Tokens", "token list --search={search} --after={after}", "", &[
            ("Path", "path", Text), ("From", "user", Text), ("For", "holder", Text), ("May", "permissions", Text),
            ("Until", "until", Text),
        ]).each(&[Action::new("Revoke", "token revoke {id}").warns("Mounts with this token end now.")]),
    ]).asks(&[("Path", "path", "/projects/plan.txt"), ("Why may this user?", "user", "a name"), SEARCH]).for_users(),
    Page::new("Access", "keys", "Keys", &[
        Section::table("Key servers", "keys status", "/servers", &[
            ("Name", "name", Text), ("State", "state", State), ("Wrapper", "wrapper", Text),
            ("Has the master key", "has_master_key", Text), ("Problem", "problem", Text),
        ]),
        Section::table("Keys of volumes", "keys list --search={search} --after={after}", "", &[
            ("Volume", "path", Text), ("Version", "current", Text), ("Since", "current_since", Text),
            ("Versions", "versions", Count), ("Being retired", "retiring", Text),
        ]).each(&[
            Action::new("Rotate", "keys rotate {id}").when(|it| !is_filled(&it["retiring"]))
                .warns("The old versions are destroyed once no file needs them."),
        ]),
    ]).asks(&[SEARCH]).live(),
    Page::new("Access", "audit", "Audit", &[
        Section::table("Records", "audit search --user={user} --since={since}", "", &[
            ("Time", "time", Text), ("By", "by", Text), ("Action", "action", Text), ("Path", "path", Text),
            ("Refused", "denied", Text), ("Detail", "detail", Text),
        ]),
    ]).asks(&[("User", "user", ""), ("Since", "since", "12h")]),
    Page::new("Analysis", "levels", "Service levels", &[
        Section::table("Against 99.999 % and a 99th percentile of 50 ms", "history --period={period}", "/levels", &[
            ("Last", "period", Text), ("Objectives", "state", State), ("Requests", "requests", Count),
            ("Failed", "failed", Count), ("Succeeded, %", "succeeded_percent", Text), ("Median", "p50_us", Microseconds),
            ("99th percentile", "p99_us", Microseconds),
        ]),
        CHARTS,
    ]).live(),
    Page::new("Analysis", "events", "Events", &[
        Section::table("Your jobs", crate::commands::JOBS, "", &[
            ("Began", "began", Text), ("Operation", "operation", Text), ("State", "state", State),
            ("Done", "progress/done", Count), ("Of", "progress/total", Count), ("Error", "error/message", Text),
        ]),
        Section::table("Events", "events --since={since}", "", &[
            ("Time", "time", Text), ("Change", "change", State), ("Code", "code", Text), ("What", "detail", Text),
        ]),
    ]).asks(&[("Since", "since", "12h")]),
    Page::new("Analysis", "traces", "Traces", &[
        Section::table("Why", "why {id}", "", &[
            ("Operation", "operation", Text), ("Path", "path", Text), ("Took", "took_ns", Nanoseconds),
            ("Cause", "cause", Text), ("Next step", "next", Text),
        ]),
        Section::table("Hops", "why {id}", "/hops", &[
            ("At", "start_ns", Nanoseconds), ("Took", "took_ns", Nanoseconds), ("Where", "node", Text),
            ("What", "what", Text), ("Times", "count", Count), ("Error", "error", Text),
        ]),
        Section::table("Slow and failed requests", "trace list", "", &[
            ("Time", "time", Text), ("Mount", "mount", Text), ("Operation", "operation", Text),
            ("Took", "took_ns", Nanoseconds), ("Error", "error", Text), ("Trace", "trace", Link("/traces?id=")),
        ]),
    ]).asks(&[("Trace", "id", "")]),
    Page::new("Analysis", "planner", "Planner", &[
        Section::table("Risk", "risk --live", "/nodes", &[
            ("Rank", "rank", Text), ("Node", "name", Text), ("Risk", "risk", Text), ("Level", "level", State),
            ("Failure", "failure", Text), ("Signs", "signs", Text),
        ]),
        Section::table("What to change", "plan check", "/changes", &[("Why", "why", Text), ("How", "how", Text)]),
    ]),
];
