"""A path in the cluster gives the same answers as the path on a mount."""

import os
from pathlib import Path

from cluster import LOCAL, MOUNT, ask, dfs, user, write

user("una")
dfs("volume create dfs:/a/v --bytes 10M --owner una")
assert [os.stat(f"{MOUNT}{it}").st_mode & 0o777 for it in ("/a", "/a/v")] == [0o755, 0o700]
os.mkdir(f"{MOUNT}/a/v/d")
for name in ("f", "g"):
    write(f"{MOUNT}/a/v/d/{name}")
dfs("policy set dfs:/a/v -R --write ALL --trash 1h")
dfs("acl set dfs:/a/v user:una=read")
dfs("quota set dfs:/a/v/d --user una --bytes 1M")
dfs("snapshot create dfs:/a/v/d --name first")
os.remove(f"{MOUNT}/a/v/d/g")
dfs(f"sync {MOUNT}")
assert ask(f"policy get {MOUNT}/a/v/d/f")["write"].upper() == "ALL"
assert ask(f"acl get {MOUNT}/a/v/d/f")["entries"] == ["user:una=read"]
OF_FILES = ["policy get", "acl get", "acl explain --as una", "where", "lock list", "du"]
OF_TREES = ["volume show", "quota list", "trash list", "du", "verify", "inventory", "audit search --path"]
for line in [f"{it} @/a/v/d/f" for it in OF_FILES] + [f"{it} @/a/v" for it in OF_TREES] + ["snapshot diff @/a/v first"]:
    one, other = (dfs(line.replace("@", base)).replace(base, "").split() for base in ("dfs:", MOUNT))
    assert one == other and one, (line, one, other)

dfs("trash restore dfs:/a/v/d/g")
dfs("snapshot restore dfs:/a/v/.snapshots/first/d --to dfs:/a/copy")
Path("passphrase").write_text("a long passphrase")
os.environ["DFS_PASSPHRASE_FILE"] = "passphrase"
dfs(f"backup init {LOCAL}/repository")
dfs(f"backup create dfs:/a/v/d --to {LOCAL}/repository")
dfs(f"backup restore {LOCAL}/repository dfs:/a/restored")
for name in ("v/d", "copy", "restored"):
    assert sorted(os.listdir(f"{MOUNT}/a/{name}")) == ["f", "g"], name

os.chmod(f"{MOUNT}/a", 0o2755)
for base, name in [("dfs:", "one"), (MOUNT, "other")]:
    dfs(f"volume create {base}/a/{name}")
    assert os.stat(f"{MOUNT}/a/{name}").st_mode & 0o7777 == 0o2700

# Mistakes select nothing else, and make nothing here.
os.symlink("v", f"{MOUNT}/a/link")
for line in ("snapshot create dfs:/a/typo", "snapshot create dfs:/a/link", "volume set dfs:/a/link --bytes 1"):
    dfs(line, codes=(1, 2))
for line in ("volume create dfs:/a/../b", "volume create dfs:/b/c --owner nobody", "import repository dfs:/a/link/b"):
    dfs(line, codes=(1, 2))
dfs("snapshot create dfs:", codes=(2,))
assert not os.path.exists("dfs:") and os.listdir(MOUNT) == ["a"]

# These verbs mount the cluster for themselves, and leave nothing behind.
os.environ["TMPDIR"] = f"{LOCAL}/temporary"
os.mkdir("temporary")
assert ask("import repository dfs:/a/imported")["verified"]
assert ask("import dfs:/a/v/d dfs:/a/again")["entries"] == 3
assert ask("clone dfs:/a/v/d/f dfs:/a/v")["path"] == "dfs:/a/v/f"
dfs("clone dfs:/a/v/d/f dfs:/a/v/missing/", codes=(1,))
dfs("txn run dfs:/a/v -- mv f moved")
dfs("txn run dfs:/a/v -- rm moved missing", codes=(1,))
assert Path(f"{MOUNT}/a/v/moved").read_bytes() == Path(f"{MOUNT}/a/again/f").read_bytes()
assert not os.listdir("temporary") and len(ask("session list")) == 1

# Deeper than a path can be long, and wider than a page.
dfs("volume create dfs:/deep")
os.chdir(f"{MOUNT}/deep")
for _ in range(1100):
    os.mkdir("d" * 30)
    os.chdir("d" * 30)
for number in range(600):
    os.symlink("/a", str(number))
os.chdir(LOCAL)
dfs("volume remove dfs:/deep --with-files")
assert os.listdir(MOUNT) == ["a"] and os.path.exists(f"{MOUNT}/a/v/d/f")
