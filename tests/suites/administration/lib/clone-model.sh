# shellcheck shell=bash
# Does the same to local files and to clones of each other, through two mounts in turn.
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
V=$M/v; dfs user add alice --to alice --uid 1500; dfs volume create "$V" --owner alice
mkdir model one two; for at in one two; do dfs mount --cluster alice/cluster.toml "$L/$at"; done
