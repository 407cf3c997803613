//! Byzantine mode: how long a bad primary stalls a writer, the demonstration, and snapshots.

use dfs_tests::DevCluster;

use super::byzantine::TWINS;
use super::long_script;

/// `stall NAME COMMAND` runs a command beside a writer, each of whose writes needs the group.
const STALLS: &str = r#"
cat > writer.py <<'END'
import os, sys, time
file, longest = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND), 0
while not os.path.exists("enough"):
    began = time.monotonic()
    os.write(file, b"x"); os.utime(file); os.fsync(file)
    longest = max(longest, time.monotonic() - began); time.sleep(.005)
print(round(longest * 1000))
END
stall() {
    healthy; rm -f enough; python3 writer.py $M/f >> $1.ms & local writer=$!
    sleep .7; $1; touch enough; wait $writer
}
replaced() { [ "$(primary)" != $1 ]; }
silent() { P=$(primary); local pid=$(pid $P); kill -STOP $pid; sleep 1.5; replaced $P; kill -CONT $pid; sleep .5; }
slow() {
    P=$(primary); local pid=$(pid $P)
    for n in {1..15}; do kill -STOP $pid; sleep .09; kill -CONT $pid; sleep .01; done
    replaced $P
}
equivocating() {
    until P=$(primary); twin $P; PATIENCE=5 raised META_BANNED; do kill $TWIN; done
    sleep .5; kill $TWIN; stop $P
    dfs meta replace $D $P 127.0.0.1:$(port) > /dev/null; rm -rf $D/replaced; start $P; healthy
}
for kind in silent slow equivocating; do
    for run in $(seq ${RUNS:-20}); do stall $kind; done
    echo "$kind primary, longest stall of each run in ms:" $(sort -n $kind.ms)
done
[ $(sort -n *.ms | tail -1) -lt 1000 ]
"#;

const DEMONSTRATION: &str = r"
dfs plan demo --data $D | tee timeline
grep -q '^byzantine .* 0 of' timeline; grep -q 'signed a proposal' timeline
";

const SNAPSHOTS: &str = r#"
for n in 1 2 3 4; do
    sed -i 's/^\[node\]/&\nsnapshot_every = 100/' $D/nodes/meta-$n/node.toml; stop meta-$n; start meta-$n; healthy
done
stop meta-4
for n in {1..400}; do echo $n > $M/f$n; sync $M/f$n; done
start meta-4; soon grep -q 'replaced by a snapshot' $D/log/meta-4.log; healthy
stop meta-3; rm -rf $D/nodes/meta-3/data; start meta-3; soon grep -q 'replaced by a snapshot' $D/log/meta-3.log; healthy
stop meta-1 meta-2 meta-3 meta-4; rm -rf $D/nodes/meta-2/data/state; start meta-2 meta-3 meta-4
echo 401 > $M/f401; sync $M/f401; is "$(anew sh -c 'cat f*' | sort -n)" "$(seq 401)"
"#;

fn play(case: &str) {
    long_script(&DevCluster::up_with(&["--byzantine"]), &format!("{TWINS}{case}"));
}

#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn no_bad_primary_stalls_a_writer_for_a_second() {
    play(STALLS);
}

#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn the_demonstration_bans_and_replaces_a_twin() {
    play(DEMONSTRATION);
}

#[test]
#[ignore = "long: cargo xtask long byzantine"]
fn servers_catch_up_from_snapshots() {
    play(SNAPSHOTS);
}
