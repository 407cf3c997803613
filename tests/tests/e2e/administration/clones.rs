//! `dfs clone` and copy_file_range(2).

use dfs_tests::DevCluster;

use super::backups::REPOSITORY;
use super::{long_script, script};

const SIZES: &str = r#"
shared() { getfattr --absolute-names --only-values -n user.dfs.shared "$1"; }
used() { df -BM --output=used $M | tail -1 | tr -dc 0-9; }
below() { [ "$(used)" -lt $1 ]; }
"#;

/// Does the same to local files and to clones of each other, through two mounts in turn.
const MODEL: &str = r#"
model() { python3 - "$@" <<'END'
import os, random, shutil, subprocess, sys
seed, steps, local, *mounts = sys.argv[1:]
dice, names, shared = random.Random(seed), "abcde", 0
def place():
    return dice.choice([0, 4096, 1 << 20, 4 << 20, 5 << 20]) + dice.choice([0, 0, dice.randrange(9000), dice.randrange(1 << 20)])
def check(name, mount):
    with open(f"{local}/{name}", "rb") as model, open(f"{mount}/{name}", "rb", buffering=0) as file:
        wanted, at = model.read(), 0
        assert file.readall() == wanted, f"seed {seed}, step {step}: {name} differs"
        while at < len(wanted) and (at := file.seek(at, os.SEEK_HOLE)) < len(wanted):
            try: end = file.seek(at, os.SEEK_DATA)
            except OSError: end = len(wanted)
            assert end > at and not wanted[at:end].strip(b"\0"), f"seed {seed}, step {step}: data in a hole of {name}"
            at = end
for name in names:
    content = dice.randbytes(5_300_000 if name == "a" else 10)
    for top in local, mounts[0]: open(f"{top}/{name}", "wb").write(content)
for step in range(int(steps)):
    (name, other), kind, mount, at = dice.sample(names, 2), dice.randrange(10), dice.choice(mounts), place()
    size = dice.choice([1, 100, 4096, 10_000, 1_500_000])
    content = dice.randbytes(size)
    if kind < 3 or step < 4:
        name, other = (names[step + 1], "a") if step < 4 else (name, other)
        shutil.copyfile(f"{local}/{other}", f"{local}/{name}")
        with open(f"{mount}/{other}", "rb") as source, open(f"{mount}/{name}", "wb") as target:
            while os.copy_file_range(source.fileno(), target.fileno(), 1 << 30): pass
        shared += int(os.getxattr(f"{mount}/{name}", "user.dfs.shared")) > 0
    else:
        for path in f"{local}/{name}", f"{mount}/{name}":
            with open(path, "r+b") as file:
                if kind < 6: os.pwrite(file.fileno(), content, at)
                elif kind < 8: file.truncate(at)
                else: subprocess.run(["fallocate", "-p", "-o", str(at), "-l", str(size), path], check=True)
    check(name, dice.choice(mounts)); check(other, dice.choice(mounts))
assert shared >= 4
END
}
V=$M/v; dfs user add alice --to alice --uid 1500; dfs volume create $V --owner alice
mkdir model one two; for at in one two; do dfs mount --cluster alice/cluster.toml $L/$at; done
"#;

const APART: &str = r#"
dfs backup init $R; model 1 40 model one/v two/v; dfs backup create $V --to $R
dfs snapshot create $V --name then; cp -a model then
head -c 3000000 /dev/urandom > model/s; head -c 3000000 /dev/urandom > model/t; cp model/[st] one/v
cp one/v/s one/v/u; dfs backup create $V --to $R; cp one/v/t one/v/u; cp model/t model/u; is "$(shared $V/u)" 3000000
for n in $(seq 40); do for at in model one/v; do fallocate -p -o ${n}0K -l 1K $at/u; done; done
for n in a b c d e; do dfs clone one/v/.snapshots/then/$n one/v/old-$n; cp then/$n model/old-$n; : > one/v/$n; : > model/$n; done
dfs backup create $V --to $R; dfs backup restore $R restored; diff -r model restored
dfs snapshot remove $V --name then; rm one/v/[st] model/[st]; dfs keys rotate $V --wait; sleep 7
anew diff -r $L/model v; dfs verify $V
rm one/v/*; dfs backup stop $V --to $R; soon below 2
"#;

#[test]
fn clones_stay_apart_through_changes_snapshots_backups_and_a_rotation() {
    script(&DevCluster::up(), &format!("{REPOSITORY}{SIZES}{MODEL}{APART}"));
}

const REFUSALS: &str = r#"
for name in alice bob; do dfs user add $name --to $name; mkdir $name.mnt; dfs mount --cluster $name/cluster.toml $L/$name.mnt; done
V=$M/v; dfs volume create $V --owner alice --bytes 25M; chmod 777 $V
head -c 10000000 /dev/urandom > large; cp large alice.mnt/v/a; chmod 600 alice.mnt/v/a; echo small > alice.mnt/v/small
fails denied dfs clone bob.mnt/v/a bob.mnt/v/b; fails exists dfs clone $V/a $V/small; fails 'regular file' dfs clone $V $M/w
fails 'not on a mount' dfs clone $V/a local; fails 'No such file' dfs clone $V/none $V/b
is "$(dfs clone alice.mnt/v/a alice.mnt/v/b -o json | jq .shared_bytes)" 10000000
chmod 644 alice.mnt/v/b; cmp large bob.mnt/v/b
truncate -s 1 alice.mnt/v/b; fails quota dfs clone alice.mnt/v/a alice.mnt/v/c; test ! -e $V/c
says 'are copied' dfs clone $V/a $M; cmp large $M/a
dfs clone $V/small $V/twin; says '/v/twin (inode' dfs shred $V/small; is "$(anew cat v/twin)" small
says '/v/a (inode' dfs shred $V/b; anew cmp $L/large v/a
says ' clone ' dfs audit search
"#;

#[test]
fn clones_obey_permissions_and_quotas_and_shredding_names_them() {
    script(&DevCluster::up(), REFUSALS);
}

const CLONE_COSTS: &str = r#"
head -c 5G /dev/zero | tr '\0' x | dd of=one/v/large bs=1M iflag=fullblock conv=fsync status=none; sleep 5; before=$(used)
timed() { for n in $(seq 9); do
    echo $n | dd of=one/v/large conv=notrunc,fsync status=none; began=$(date +%s%N); "$@" one/v/large one/v/$1$n > /dev/null
    echo $((($(date +%s%N) - began) / 1000000)); is "$(shared one/v/$1$n)" $((5 << 30))
done | sort -n | paste -sd' '; }
echo "ms for dfs clone of 5 GiB: $(timed dfs clone)"; echo "for cp: $(timed cp)"; sleep 2; echo "MiB more: $(($(used) - before))"
for name in large dfs9 large dfs9; do anew dd if=v/$name of=/dev/null bs=1M count=1024 2>&1 | sed -n "\$s/^/$name: /p"; done
rm one/v/*; PATIENCE=120 soon below 50
for seed in $(seq 10); do model $seed 200 model one/v two/v; done
"#;

#[test]
#[ignore = "long: cargo xtask long snapshots"]
fn measure_clones_and_compare_many_with_their_model() {
    long_script(&DevCluster::up_on_disk(), &format!("{SIZES}{MODEL}{CLONE_COSTS}"));
}
