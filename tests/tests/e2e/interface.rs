//! The JSON fields, health codes and routes of every release are still there. The list is
//! tests/releases/interface.txt; dfs-cli and dfs-metrics check the rest of it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use dfs_tests::process::{dfs_binary, path_with_dfs};
use dfs_tests::{DevCluster, Finished, run, step};
use serde_json::Value;

/// Verbs and their arguments, for a healthy cluster that `fill.sh` has filled.
const HEALTHY: [(&str, &str); 81] = [
    ("acl check", "--as alice mnt/project/plan"),
    ("acl explain", "--as alice mnt/project/plan"),
    ("acl get", "mnt/project/plan"),
    ("audit search", ""),
    ("audit settings", ""),
    ("audit tail", ""),
    ("backup create", "mnt/project --to repository"),
    ("backup check", "repository"),
    ("backup drill", "repository"),
    ("backup list", "repository"),
    ("backup prune", "repository --keep last=1"),
    ("backup restore", "repository restored --overwrite"),
    ("bench", "mnt --seconds 1"),
    ("cert status", ""),
    ("chain list", ""),
    ("chain show", "1"),
    ("chain watch", "--once"),
    ("class list", ""),
    ("clone", "mnt/project/plan mnt/project/clone-$RANDOM$$"),
    ("compliance report", "--since 1h"),
    ("dev ps", "--data data"),
    ("du", "mnt/project"),
    ("feed list", ""),
    ("group list", ""),
    ("group show", "research"),
    ("health explain", "NODE_DOWN"),
    ("health list", ""),
    ("history", ""),
    ("host list", ""),
    ("host show", "farm"),
    ("import", "kept mnt/imported"),
    ("keys backup", "--list"),
    ("keys list", ""),
    ("keys status", ""),
    ("lease list", "mnt/files/text"),
    ("lock list", "mnt/files/text"),
    ("node list", ""),
    ("machine list", ""),
    ("machine tokens", ""),
    ("machine ok-to-stop", "$(hostname)"),
    ("node ok-to-stop", "storage-1 storage-2"),
    ("node show", "storage-1"),
    ("plan", ""),
    ("plan check", ""),
    ("policy floor", ""),
    ("policy get", "mnt/files/text"),
    ("profile", "mnt --seconds 1"),
    ("quota list", "mnt/project"),
    ("removal list", ""),
    ("risk", "--live"),
    ("role list", ""),
    ("role show", "engineer"),
    ("s3 key add", "alice"),
    ("s3 key list", ""),
    ("s3 limit list", ""),
    ("scrub start", "--wait"),
    ("scrub status", ""),
    ("service list", ""),
    ("service show", "ci"),
    ("session list", ""),
    ("session show", "1"),
    ("shred", "mnt/files/shortened"),
    ("snapshot create", "mnt/project --hold-until 1s"),
    ("snapshot diff", "mnt/project first"),
    ("snapshot list", ""),
    ("snapshot restore", "mnt/project/plan --name first --no-snapshot"),
    ("tier apply", ""),
    ("tier list", ""),
    ("tier move", "mnt/files/text --replicas"),
    ("tier status", ""),
    ("token list", ""),
    ("top", "--once"),
    ("trash list", "mnt"),
    ("txn list", ""),
    ("upgrade status", ""),
    ("user import", "users.csv"),
    ("user list", ""),
    ("user show", "alice"),
    ("verify", "mnt/files/text"),
    ("volume list", ""),
    ("volume show", "mnt/project"),
];

/// The same after a failed request, while a storage node is down.
const DEGRADED: [(&str, &str); 10] = [
    ("chain verify", ""),
    ("events", ""),
    ("health", ""),
    ("health detail", ""),
    ("sla report", "--file sla"),
    ("status", ""),
    ("trace graph", ""),
    ("trace list", ""),
    ("where", "mnt/files/text"),
    ("why", "--last-error"),
];

/// These have their fields only after faults that other tests cause, and are checked there.
/// docs/reference/logs.md has the fields of `logs`, and a test compares it with real lines.
const ELSEWHERE: [&str; 7] = [
    "conflicts list",
    "conflicts show",
    "logs",
    "meta evidence",
    "plan demo",
    "resync status",
    "scrub errors",
];

/// The keys of these objects are data, such as operations or the titles of columns.
const MAPS: [&str; 2] = [".series[].operations", ".tables[].rows[]"];

fn fields(path: &str, value: &Value, found: &mut BTreeSet<String>) {
    match value {
        _ if MAPS.iter().any(|map| path.ends_with(map)) => {}
        Value::Object(members) => {
            for (name, value) in members {
                let path = format!("{path}.{name}");
                fields(&path, value, found);
                found.insert(path);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| fields(&format!("{path}[]"), item, found)),
        _ => {}
    }
}

/// The paths of all fields in the output of a command.
fn fields_of(printed: &Finished) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for value in serde_json::Deserializer::from_str(&printed.stdout).into_iter() {
        fields("", &value.expect(&printed.stdout), &mut found);
    }
    assert!(!printed.stdout.is_empty(), "{printed:?}");
    found
}

/// Checks the JSON of a verb. Lists fill at their own pace, so it may ask several times.
#[track_caller]
pub(crate) fn check_json(verb: &str, ask: impl Fn() -> Finished) {
    let (section, start) = (format!("JSON of {verb}"), Instant::now());
    let mut found = fields_of(&ask());
    while !dfs_interface::listed(&section).is_subset(&found) && start.elapsed() < Duration::from_secs(10) {
        std::thread::sleep(Duration::from_millis(300));
        found.extend(fields_of(&ask()));
    }
    dfs_interface::check_kept(&section, &found);
}

/// Runs a shell line in the directory that has the cluster's `data` and `mnt`.
fn sh(cluster: &DevCluster, line: &str) -> Finished {
    let mut bash = Command::new("bash");
    bash.args(["-ec", line]).current_dir(cluster.mount.parent().unwrap());
    bash.env("PATH", path_with_dfs(&cluster.local()))
        .env("XDG_STATE_HOME", cluster.local())
        .env("DFS_PASSPHRASE_FILE", "passphrase");
    run(bash.env("DFS_CLUSTER", cluster.config()))
}

#[test]
fn every_verb_with_json_is_checked() {
    let flags = dfs_interface::listed("flag");
    let with_json = flags
        .iter()
        .filter_map(|flag| flag.strip_prefix("dfs ")?.strip_suffix(" --output json"));
    let checked = HEALTHY.iter().chain(&DEGRADED).map(|(verb, _)| *verb).chain(ELSEWHERE);
    assert_eq!(with_json.collect::<BTreeSet<_>>(), checked.collect());
}

#[test]
fn json_has_the_fields_of_every_release() {
    let cluster = DevCluster::up();
    let ok = |line: &str| sh(&cluster, line).expect_ok(line);
    let check = |(verb, arguments): (&str, &str)| {
        // Some verbs show only what happens while they look.
        let busy = format!("{} &", step("interface-busy", &[]));
        let work = match verb {
            "profile" | "top" => busy.as_str(),
            "txn list" => "dfs txn run --lock mnt/project -- sleep 1 & sleep 0.7;",
            _ => "",
        };
        check_json(verb, || {
            sh(&cluster, &format!("{work} dfs {verb} {arguments} -o json; wait"))
        });
    };
    ok(concat!(env!("CARGO_MANIFEST_DIR"), "/releases/fill.sh"));
    let locked = File::open(cluster.mount.join("files/text")).unwrap();
    locked.lock().unwrap();
    ok("dfs feed add all --max-lag 1h");
    ok("echo 'a long passphrase' > passphrase; dfs backup init repository");
    ok("cd mnt/project; dfs snapshot create . --name first; mv after-rotation renamed");
    ok("dfs machine add");
    ok("printf 'name\\ndora\\nno name!\\n' > users.csv");
    ok("mkdir mnt/gone; dfs removal start mnt/gone --wait");
    ok("mkdir mnt/old; dfs tier add mnt/old --to any --after 30d");
    HEALTHY.into_iter().for_each(check);
    ok("dfs tier remove mnt/old");
    check_json("token inspect", || ok("dfs token inspect kept/valid.token"));
    check_json("token keys", || ok("dfs token keys"));
    let codes = ok("dfs health list -o json | jq -r .[].code").stdout;
    dfs_interface::check("health code", &codes.lines().map(str::to_owned).collect());

    ok("timeout --preserve-status -s INT 3 dfs sla record mnt --file sla || true");
    cluster.kill("storage-2");
    ok("dfs volume set mnt/project --inodes 1 && ! touch mnt/project/refused && sleep 3");
    DEGRADED.into_iter().for_each(check);
    // Release af4d57e took options before this word too.
    let detail = sh(&cluster, "dfs health -o table detail");
    assert_eq!(
        (detail.code, detail.stdout),
        (Some(3), sh(&cluster, "dfs health detail").stdout)
    );

    ok("head -c 30000000 /dev/zero > mnt/missed && dfs resync pause");
    cluster.start("storage-2");
    check_json("resync status", || ok("sleep 1; dfs resync status -o json"));
}

fn status_of(address: &str, path: &str, cookie: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(
        stream,
        "GET {path} HTTP/1.1\r\nHost: {address}\r\nCookie: {cookie}\r\n\r\n"
    )
    .unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    String::from_utf8_lossy(&status[9..]).into_owned()
}

#[test]
fn the_routes_of_every_release_answer() {
    let cluster = DevCluster::up();
    let answering = |section: &str, address: &str, cookie: &str| {
        let mut routes = dfs_interface::listed(section);
        routes.retain(|route| status_of(address, route, cookie) == "200");
        dfs_interface::check(section, &routes);
    };
    let exporter = sh(&cluster, "dfs dev ps --data data -o json | jq -j .[0].metrics").stdout;
    answering("route of the exporter", &exporter, "");

    // It ends with the test, also if that fails.
    let mut console = Command::new("setpriv");
    console.args(["--pdeathsig", "KILL"]).arg(dfs_binary());
    console
        .args(["console", "--listen", "127.0.0.1:0", "--cluster"])
        .arg(cluster.config());
    let mut console = console.stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(console.stdout.take().unwrap())
        .lines()
        .next()
        .unwrap()
        .unwrap();
    let (address, token) = line.split_once("http://").unwrap().1.split_once("/?token=").unwrap();
    let cookie = format!("dfs-{}={token}", address.split_once(':').unwrap().1);
    answering("route of the console", address, &cookie);
    assert_eq!(status_of(address, "/missing", &cookie), "404");
    console.kill().unwrap();
    console.wait().unwrap();
}
