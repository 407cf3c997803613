//! Backups in a real S3 server, and beside restic. Both programs come from conda-forge.

use dfs_tests::DevCluster;

use super::backups::REPOSITORY;
use super::long_script;
use super::snapshots::TREES;

const PROGRAMS: &str = r"
command -v weed restic || { micromamba create -qy -p $L/programs -c conda-forge seaweedfs restic; PATH+=:$L/programs/bin; }
";

const BUCKET: &str = r#"
export AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret; s3=$(port); master=$(port); filer=$(port); mkdir weed
echo '{"identities": [{"name": "dfs", "credentials": [{"accessKey": "key", "secretKey": "secret"}], "actions": ["Admin"]}]}' > s3.json
ports="-master.port=$master -master.port.grpc=$(port) -volume.port=$(port) -volume.port.grpc=$(port)"
ports+=" -filer.port=$filer -filer.port.grpc=$(port) -s3.port=$s3 -s3.port.grpc=$(port)"
store() { weed server -dir=weed -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.volumeSizeLimitMB=200 -s3 -s3.config=s3.json $ports >> weed.log 2>&1 & weed=$!; }
store; R=http://127.0.0.1:$s3/backups/site
soon curl -fsX PUT --aws-sigv4 aws:amz:us-east-1:s3 --user key:secret -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' http://127.0.0.1:$s3/backups
AWS_SECRET_ACCESS_KEY=wrong fails 403 dfs backup init $R; dfs backup init $R
"#;

const DISASTER: &str = r#"
mkdir lost; dfs dev up lost --data lost.data > /dev/null; export DFS_CLUSTER=$L/lost.data/cluster.toml
trap 'dfs dev down --force --data $L/lost.data > /dev/null 2>&1 || true; finish' EXIT
dfs user add alice --to alice --uid 1500 --role engineer; dfs user add bob --to bob --uid 1501
dfs volume create lost/v --owner alice --bytes 5G; fill lost/v; chmod 755 lost/v; dfs acl set lost/v/d role:engineer=read
head -c 400M /dev/urandom > lost/v/huge
dfs backup create lost --to $R & first=$!; sleep 2; fails 'in use' dfs backup prune $R; kill -9 $first
dfs backup create lost --to $R & second=$!; kill -STOP $weed; sleep 5; kill -CONT $weed; wait $second
alter lost/v; dfs backup create lost --to $R; dfs backup prune $R --keep last=1; cp -a lost expected
rights() { for name in alice bob; do for path in v v/d/text v/large; do dfs acl explain $1/$path --as $name | head -1; done; done; }
rights $L/lost | sed "s|$L/lost/||g" > rights
dfs dev down --data lost.data; rm -r lost.data alice bob

export DFS_CLUSTER=$D/cluster.toml; dfs backup restore $R $M; same expected $M; rights $M | sed "s|$M/||g" | diff rights -
for name in alice bob; do dfs user credentials $name --to $name; mkdir $name.mnt; dfs mount --cluster $name/cluster.toml $name.mnt; done
cmp expected/v/d/text alice.mnt/v/d/text; fails denied md5sum bob.mnt/v/d/text; cmp expected/v/large bob.mnt/v/large
dfs backup check $R; dfs backup drill $R
"#;

#[test]
#[ignore = "long: cargo xtask long backups"]
fn a_lost_cluster_comes_back_from_s3() {
    long_script(
        &DevCluster::up_on_disk(),
        &format!("{PROGRAMS}{TREES}{REPOSITORY}{BUCKET}{DISASTER}"),
    );
}

/// `at SITE` chooses the cluster of the next commands. Every site backs up to the same repository.
const FAILBACK: &str = r#"
at() { export DFS_CLUSTER=$L/$1.data/cluster.toml; }
build() { mkdir $1; dfs dev up $1 --data $1.data > /dev/null; at $1; }
lose() { dfs dev down --force --data $L/$1.data; }
trap 'for site in first second third; do lose $site > /dev/null 2>&1 || true; done; finish' EXIT
equal() { PATIENCE=120 soon same "$@"; echo "$2 equals $1"; }
settings() { at $1; { dfs acl get $1/v/d/text; dfs quota list $1/v; dfs volume list; } | sed "s|$L/$1||; s|^$1||; s/inode [0-9]*//"; }

build first; dfs user add alice --to alice --uid 1500 --role engineer; dfs volume create first/v --owner alice --bytes 5G
fill first/v; for n in $(seq 10); do mkdir first/d$n; echo $n | tee first/f$n > first/d$n/f; done
dfs acl set first/v/d role:engineer=read; dfs quota set first/v --user alice --inodes 500
dfs backup create first --to $R --every 2s > /dev/null & backups=$!; soon says / dfs backup list $R
build second; dfs backup restore $R second --follow > /dev/null & follower=$!; equal first second
alter first/v; mv first/d1 first/v.d1; equal first second; cp -a first expected; settings first > settings
kill -9 $backups; lose first; at second; dfs backup promote; wait $follower; equal expected second; settings second | diff settings -

rm -r second/d2 second/f3; mv second/d4 second/d2; ln second/f5 second/d5/link; dfs volume create second/w; fill second/w
dfs backup create second --to $R --every 2s > /dev/null & backups=$!
build third; dfs backup restore $R third --follow > /dev/null & follower=$!; equal second third
alter second/w; equal second third; kill $backups; wait $backups
echo last > second/last; at second; dfs backup create second --to $R; equal second third
at third; dfs backup promote; wait $follower; equal second third; diff <(settings second) <(settings third)

at third; echo back > third/back; rm -r third/d6; dfs backup create third --to $R; dfs backup prune $R --keep last=2
dfs backup check $R; dfs backup restore $R restored; equal third restored
export DFS_CLUSTER=$D/cluster.toml; dfs backup restore $R $M --follow > /dev/null & equal third $M
"#;

#[test]
#[ignore = "long: cargo xtask long backups"]
fn a_standby_is_promoted_and_a_rebuilt_primary_takes_over_again() {
    long_script(
        &DevCluster::up_on_disk(),
        &format!("{PROGRAMS}{TREES}{REPOSITORY}{BUCKET}{FAILBACK}"),
    );
}

/// `files STEP` writes every STEPth of `$COUNT` files. 100,000 of them have data, 2 GiB in all, of
/// which half compresses. `timed` fails if dfs needs more than 256 MiB.
const MEASURES: &str = r#"
files() { python3 - $V $COUNT "$@" <<'END'
import multiprocessing.pool, os, random, sys
top, count, step = sys.argv[1], *map(int, sys.argv[2:])
def write(first):
    os.makedirs(f"{top}/{first // 10000}/{first // 200}", exist_ok=True)
    for n in range(first, first + 200, step):
        size = random.randrange(21475) + 1 if n % (count // 100000) == 0 else 0
        with open(f"{top}/{n // 10000}/{n // 200}/{n}", "wb") as file:
            file.write(os.urandom(size) + (b"some text %d " % n * (size // 12 + 1))[:size])
multiprocessing.pool.ThreadPool(8).map(write, range(0, count, 200))
END
}
timed() { sync -f $L; python3 - "$@" <<'END'
import os, subprocess, sys, time
began, process = time.monotonic(), subprocess.Popen(sys.argv[2:], stdout=subprocess.DEVNULL)
_, status, usage = os.wait4(process.pid, 0)
print(f"{sys.argv[1]}: {time.monotonic() - began:.1f} s, {usage.ru_maxrss // 1024} MiB")
sys.exit(status != 0 or (sys.argv[2] == "dfs" and usage.ru_maxrss > 256 * 1024))
END
}
V=$M/v; dfs volume create $V; dfs backup init $R
"#;

const BESIDE_RESTIC: &str = r#"
export RESTIC_REPOSITORY=$L/restic RESTIC_PASSWORD=x RESTIC_CACHE_DIR=$L/cache; restic version; restic init -q
cold() { dfs umount $M; dfs mount $M; }
files 1
for round in first second; do
    cold; timed "dfs, $round backup" dfs backup create $V --to $R; cold; timed "restic, $round backup" restic backup -q $V
    du -sm $R restic; [ $round = second ] || files 100
done
timed 'dfs, check' dfs backup check $R; timed 'restic, check' restic check -q --read-data
timed 'dfs, restore to a local directory' dfs backup restore $R by-dfs
timed 'restic, restore to a local directory' restic restore -q latest --target by-restic; diff -r by-dfs by-restic$V; rm -r by-*
SECONDS=0; dfs backup restore --cluster $OTHER_CLUSTER $R $OTHER/v --follow > followed & follower=$!
peak() { awk '$1 == "VmHWM:" {print int($2 / 1024)}' /proc/$follower/status; }
PATIENCE=1800 soon grep -q entries followed; echo "dfs, restore into a cluster: $SECONDS s, $(peak) MiB"
dfs backup create $V --to $R --every 15s > /dev/null &
for n in 1 2; do
    files 100; echo $n > $V/mark; SECONDS=0; PATIENCE=600 soon grep -qx $n $OTHER/v/mark
    echo "the standby has a change of 1 % after $SECONDS s, $(peak) MiB"
done
[ "$(peak)" -le 256 ]
"#;

fn measure(count: u32) {
    let (primary, standby) = (DevCluster::up_on_disk(), DevCluster::up_on_disk());
    let (mount, config) = (standby.mount.display(), standby.config());
    let settings = format!("COUNT={count} OTHER={mount} OTHER_CLUSTER={}", config.display());
    long_script(
        &primary,
        &format!("{settings}{PROGRAMS}{REPOSITORY}{MEASURES}{BESIDE_RESTIC}"),
    );
}

#[test]
#[ignore = "long: cargo xtask long backups"]
fn measure_beside_restic() {
    measure(100_000);
}

#[test]
#[ignore = "long: cargo xtask long backups"]
fn measure_a_million_files_beside_restic() {
    measure(1_000_000);
}
