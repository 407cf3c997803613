//! Raises and clears each code of `dfs health` on a real cluster.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use dfs_common::HealthCode;
use dfs_tests::{DevCluster, HostCluster, hosts};

use super::script;

/// `survives CODE` wants the finding in the first answer of the next metadata leader too.
const HELPERS: &str = r#"
PATIENCE=90
leader() { dfs status -o json | jq -er .meta.leader; }
survives() { local old; raised "$1"; sleep 5; old=$(leader); stop $old; soon leader; says "$1" dfs health; start $old; }
restart() { stop "$@"; start "$@"; }
inject() { strace -fqq -o /dev/null -p "$(pid $1)" -e trace=fdatasync,fsync -e inject=fdatasync,fsync:$2 & }
write() { head -c ${2:-200000} /dev/urandom > $M/$1; sync $M/$1; }
load() { while :; do dd if=/dev/zero of=$M/load bs=4k count=1 conv=fsync,notrunc status=none || true; done & }
rot() {
    python3 - $D/nodes/$1/data/chunks/segment-* <<'END'
import sys
for path in sys.argv[1:]:
    with open(path, 'r+b') as file:
        data = file.read()
        for at in range(4096, len(data), 64):
            if data[at:at + 4] == b'dfsR' and b'dfsR' not in data[at + 4:at + 9000] and any(data[at + 8000:at + 9000]):
                file.seek(at + 6000); file.write(bytes([data[at + 6000] ^ 16]))
END
}
"#;

const SERVERS: &str = r"
stop meta-1; raised META_DOWN; stop meta-2; raised NO_LEADER; start meta-1 meta-2; cleared NO_LEADER; cleared META_DOWN
soon dfs health; stop storage-1; survives NODE_DOWN; raised CHAIN_DEGRADED
dfs node maintenance storage-1; raised NODE_MAINTENANCE; cleared NODE_DOWN
stop storage-2; raised CHAIN_FAILED; dfs resync pause; raised RESYNCS_PAUSED
start storage-1 storage-2; dfs resync resume; dfs node maintenance storage-1 --end
cleared RESYNCS_PAUSED; cleared NODE_MAINTENANCE; cleared CHAIN_FAILED; cleared CHAIN_DEGRADED

soon dfs health; paused=$(pid keys-1); old=$(leader); kill -STOP $paused; stop $old
raised NOT_REPORTED; raised KEY_SERVER_DOWN; kill -CONT $paused; start $old; cleared NOT_REPORTED; cleared KEY_SERVER_DOWN

soon dfs health; stop storage-1 storage-2; sleep 3; dfs cert revoke storage-3
survives NODE_LOCKED_OUT; says 'storage-3 is let in again' dfs health detail; lacks 'accept-data-loss storage-3'
fails 'only locked out' dfs node remove storage-3
dfs credentials renew $D storage-3 --issue 1; restart storage-3; start storage-1 storage-2; cleared NODE_LOCKED_OUT

soon dfs health; stop meta-3; dfs meta move meta-3 127.0.0.1:$(port); serve $D/nodes/meta-3; raised OLD_ADDRESS
restart meta-1; restart meta-2; restart storage-1 storage-2 storage-3 keys-1 keys-2 keys-3; dfs umount $M; cleared OLD_ADDRESS

dfs init young --meta 1=127.0.0.1:$(port) $(for n in 1 2 3; do echo --storage $n=127.0.0.1:$(port); done)
export DFS_CLUSTER=$L/young/cluster.toml; serve young/nodes/meta-1; raised NO_CHAINS
for node in young/nodes/storage-?; do serve $node; done; cleared NO_CHAINS
";

const DISKS: &str = r"
write file; soon dfs health; sleep 3; stop storage-2 storage-3; rot storage-1; dfs scrub start --node 1 || true
survives DATA_DAMAGED; start storage-2 storage-3; cleared DATA_DAMAGED
soon dfs health; for node in storage-1 storage-2 storage-3; do rot $node; done; dfs scrub start || true
survives DATA_LOST; stop storage-1 storage-2 storage-3; sleep 3; says DATA_LOST dfs health
start storage-1 storage-2 storage-3; sleep 3; raised DATA_LOST; rm $M/file; cleared DATA_LOST

soon dfs health; write file; for node in storage-1 storage-2 storage-3; do stop $node; sleep 2; done
mv $D/nodes/storage-3/data{,.kept}; start storage-3; survives DISK_REPLACED
stop storage-3; rm -r $D/nodes/storage-3/data; mv $D/nodes/storage-3/data{.kept,}; start storage-3 storage-1 storage-2
cleared DISK_REPLACED

soon dfs health; load; inject storage-2 error=EIO; tracer=$!; raised DISK_CONDEMNED; kill $tracer; cleared DISK_CONDEMNED
soon dfs health; inject storage-1 delay_enter=300000; tracer=$!; raised DISK_SLOW; kill $tracer; cleared DISK_SLOW
";

const ROOM: &str = r#"
prlimit --pid $(pid storage-2) --nofile=3:4096; write large 275M & writer=$!; raised RESOURCES_SHORT
prlimit --pid $(pid storage-2) --nofile=4096:4096; wait $writer; cleared RESOURCES_SHORT

soon dfs health; config=$D/nodes/storage-3/node.toml; sed -i '/^\[node\]/a capacity_bytes = "256 MiB"' $config
restart storage-3; survives STORAGE_FULL; sed -i /capacity_bytes/d $config; restart storage-3; cleared STORAGE_FULL
soon dfs health; sed -i '/^\[node\]/a capacity_bytes = "448 MiB"' $config
restart storage-3; raised STORAGE_NEARLY_FULL; sed -i /capacity_bytes/d $config; restart storage-3; cleared STORAGE_NEARLY_FULL

stop meta-3; mkdir small; mount -t tmpfs -o size=400M,mode=700 none small
sed -i "s|^data = .*|data = \"$L/small\"|" $D/nodes/meta-3/node.toml; serve $D/nodes/meta-3; soon dfs health
fallocate -l $(($(df --output=avail -B1 small | tail -1) - 30000000)) small/filler
raised META_NEARLY_FULL; rm small/filler; cleared META_NEARLY_FULL

dfs feed add late --max-lag 1s; touch $M/news; survives FEED_BEHIND; dfs feed remove late; cleared FEED_BEHIND

dfs audit settings --keep 1M; mkdir $M/many; seq -f "$M/many/%0200g" 8000 | xargs touch
survives AUDIT_SHORT; dfs audit settings --days 0; cleared AUDIT_SHORT
"#;

const MACHINES: &str = r#"
mkdir late; LD_PRELOAD=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=+1h FAKETIME_DONT_FAKE_MONOTONIC=1 dfs mount late
survives CLOCK_SKEW; dfs umount late; cleared CLOCK_SKEW

taken=$(dfs node show storage-2 -o json | jq -r '.address | sub(".*:"; "")'); stop storage-2
python3 -m http.server --bind 127.0.0.1 $taken > /dev/null 2>&1 & squatter=$!; sleep 1; start storage-2
survives PORT_TAKEN; kill $squatter; cleared PORT_TAKEN

mkdir panics; stop storage-1; DFS_TEST_PANICS=$L/panics start storage-1; touch panics/storage; write file
survives PANICKED; restart storage-1; cleared PANICKED

stop keys-1 keys-2 keys-3; survives KEYS_UNAVAILABLE; says '0 of 3 run' dfs health
dfs credentials renew $D storage-3 --for 60s; restart storage-3; raised CERT_EXPIRES
start keys-1 keys-2 keys-3; cleared KEYS_UNAVAILABLE; cleared CERT_EXPIRES
"#;

const KEYS: &str = r#"
write old; raised NO_KEY_BACKUP; dfs keys backup first <<< 'a long passphrase'; cleared NO_KEY_BACKUP
dfs keys rotate /; survives KEY_BACKUP_STALE; dfs keys backup second <<< 'a long passphrase'; cleared KEY_BACKUP_STALE
soon says destroy-keys dfs audit search; stop keys-1 keys-2 keys-3; dfs keys restore first $D <<< 'a long passphrase'
start keys-1 keys-2 keys-3; survives KEYS_LOST; rm $M/old; cleared KEYS_LOST

raised KEY_SERVICE_SOFT; export SOFTHSM2_CONF=$L/hsm.conf; mkdir hsm; echo "directories.tokendir = $L/hsm" > hsm.conf
softhsm2-util --init-token --free --label dfs --so-pin 123456 --pin 123456; echo 654321 > pin
for name in keys-1 keys-2 keys-3; do
    printf '[node.wrapper]\nkind = "pkcs11"\nmodule = "/usr/lib/softhsm/libsofthsm2.so"\ntoken = "dfs"\npin_file = "%s"\n' \
        $L/pin >> $D/nodes/$name/node.toml
    restart $name
done
survives KEY_WRAPPER_FAILED; echo 123456 > pin; cleared KEY_WRAPPER_FAILED; cleared KEY_SERVICE_SOFT
raised NO_CUSTODIANS; dfs keys custodians init --to shares; cleared NO_CUSTODIANS
"#;

const PROTECTION: &str = r"
echo 'a long passphrase' > pass; export DFS_PASSPHRASE_FILE=$L/pass; dfs backup init repository; mkdir $M/copy
dfs backup create $M --to repository --max-age 1s; survives BACKUP_OLD; dfs backup stop $M --to repository; cleared BACKUP_OLD
rmdir $M/copy; dfs backup restore repository $M --follow --max-age 1s & survives STANDBY_BEHIND; dfs backup promote
cleared STANDBY_BEHIND
for n in $(seq 512); do dfs snapshot create $M --name $n > /dev/null; done; dfs snapshot schedule $M --keep hourly=2
sleep 180; survives SNAPSHOT_LATE; dfs snapshot remove $M --name 1; cleared SNAPSHOT_LATE
";

/// The codes that a script must see raised, or cleared.
fn named(text: &str, verbs: &[&str]) -> BTreeSet<HealthCode> {
    let words: Vec<_> = text.split([' ', ';', '\n']).collect();
    let pairs = words.windows(2).filter(|pair| verbs.contains(&pair[0]));
    pairs.filter_map(|pair| pair[1].parse().ok()).collect()
}

#[test]
fn every_code_has_a_case() {
    let (domains, far) = (
        include_str!("../../../suites/machines/domains.sh"),
        include_str!("../../../suites/machines/far.sh"),
    );
    let gateways = super::gateway_at_length::BAD_DAYS;
    let text = [
        SERVERS,
        DISKS,
        ROOM,
        MACHINES,
        KEYS,
        PROTECTION,
        gateways,
        domains,
        far,
        super::byzantine::SPARE,
        super::byzantine::CONVERSION,
    ]
    .concat();
    let mut all: BTreeSet<_> = HealthCode::ALL.iter().copied().collect();
    // These have tests of their own, below, in `liar`, `releases` and `acknowledged`.
    all.retain(|code| {
        ![
            HealthCode::NodeUnheard,
            HealthCode::RemovedFilesOpen,
            HealthCode::NodeOutvoted,
            HealthCode::ChangesLost,
            HealthCode::UpgradeOpen,
        ]
        .contains(code)
    });
    assert_eq!(named(&text, &["raised", "survives"]), all);
    assert_eq!(named(&text, &["cleared"]), all);
}

fn play(case: &str) {
    script(&DevCluster::up(), &format!("{HELPERS}{case}"));
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_servers() {
    play(SERVERS);
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_disks() {
    play(DISKS);
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_room() {
    play(ROOM);
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_machines() {
    play(MACHINES);
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_keys() {
    play(KEYS);
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_snapshots_and_backups() {
    super::long_script(&DevCluster::up(), &format!("{HELPERS}{PROTECTION}"));
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_a_removed_file_that_stays_open() {
    let cluster = DevCluster::up();
    let path = cluster.mount.join("file");
    let file = std::fs::File::create(&path).unwrap();
    file.sync_all().unwrap();
    std::fs::remove_file(path).unwrap();
    thread::sleep(Duration::from_mins(10));
    script(&cluster, &format!("{HELPERS}survives REMOVED_FILES_OPEN"));
    drop(file);
    script(&cluster, "cleared REMOVED_FILES_OPEN");
}

#[test]
#[ignore = "long: cargo xtask long health"]
fn of_nodes_that_do_not_hear_each_other() {
    let mut cluster = HostCluster::in_memory(1);
    let [one, other] = ["storage-1", "storage-2"].map(|name| cluster.servers[cluster.index(name)].host);
    let _writer = dfs_tests::history::Appender::start(&cluster.mount_points()[0].join("log"));
    cluster
        .hosts
        .set_rules(one, &[format!("ip saddr {} drop", hosts::address(other))], &[]);
    let began = Instant::now();
    while !cluster.admin(&["health"]).stdout.contains("NODE_UNHEARD") {
        assert!(began.elapsed() < Duration::from_mins(1));
        thread::sleep(Duration::from_millis(100));
    }
    cluster.hosts.clear_rules(one);
    cluster.wait_healthy(Duration::from_mins(2)).unwrap();
}
