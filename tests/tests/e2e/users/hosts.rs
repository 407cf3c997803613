//! A mapped host speaks for some uids, and its root is squashed.

use std::fs;
use std::os::unix::fs::MetadataExt;

use dfs_common::InodeId;
use dfs_common::wire::meta::MetaRequest;
use dfs_tests::{DevCluster, dfs, run_in};

use super::hostile::Hostile;
use super::{admin, admin_fails, text};

/// `trusted` is a host's mount, `farm` has the map 1000-1999:201000, and `box` 0-999:300000.
const WORK: &str = r#"
import errno, os, struct, subprocess, sys
trusted, farm, box = sys.argv[1:]

def act(uid, line, groups=()):
    run = subprocess.run(line, shell=True, user=uid, group=uid, extra_groups=groups, capture_output=True, text=True)
    return run.returncode == 0, run.stdout + run.stderr
def may(*how):
    done, said = act(*how)
    assert done, (how, said)
def may_not(*how):
    done, said = act(*how)
    assert not done and ("denied" in said or "not permitted" in said), (how, said)
def owner(path):
    return os.stat(path).st_uid, os.stat(path).st_gid

may(0, f"cd {trusted}; mkdir -m 1777 open; cd open; umask 077; echo x > roots; echo x > others; chown 1000:1000 others")
may(1000, f"set -e; cd {farm}/open; umask 027; mkdir d; seq 99999 > d/a; cp -p d/a d/b; mv d/b c; cmp c d/a; chmod 600 c")
assert (owner(f"{farm}/open/c"), owner(f"{trusted}/open/c")) == ((1000, 1000), (201000, 201000))
assert owner(f"{farm}/open/others") == (2**32 - 2,) * 2

# The kernel tells the mapped users apart, also by their supplementary groups.
may_not(1001, f"cat {farm}/open/d/a")
may(1001, f"cat {farm}/open/d/a", [1000])
may(1000, f"chgrp 1500 {farm}/open/d/a", [1500])
assert owner(f"{trusted}/open/d/a") == (201000, 201500)
entries = [(1, 6, 2**32 - 1), (2, 4, 1002), (4, 0, 2**32 - 1), (16, 4, 2**32 - 1), (32, 0, 2**32 - 1)]
pack = lambda entries: struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
name = "system.posix_acl_access"
os.seteuid(1000); os.setxattr(f"{farm}/open/c", name, pack(entries)); os.seteuid(0)
assert os.getxattr(f"{farm}/open/c", name) == pack(entries)
assert struct.pack("<HHI", 2, 4, 201002) in os.getxattr(f"{trusted}/open/c", name)
may(1002, f"cat {farm}/open/c")
may_not(1003, f"cat {farm}/open/c")

# Root is nobody there.
for line in ["cat roots", "cat others", "cat c", "echo > c", "truncate -s 0 c", "ls d", "rm c", "mv c e", "chmod 666 c", "chown 1001 c", "touch d/new"]:
    may_not(0, f"cd {farm}/open; {line}")
may(0, f"set -e; cd {farm}/open; echo x > squashed; chmod 640 squashed; cat squashed")
assert (owner(f"{farm}/open/squashed"), owner(f"{trusted}/open/squashed")) == ((65534, 65534), (100000, 100000))

# A root that is mapped is root among the files of its host, and nowhere else.
may(0, f"set -e; cd {box}/open; echo x > mine; chown 7:8 mine; chmod 0 mine; echo y >> mine; cat mine")
assert owner(f"{trusted}/open/mine") == (300007, 300008)
for line in ["cat roots", "cat c", "rm c", "chown 7 c"]:
    may_not(0, f"cd {box}/open; {line}")
"#;

#[test]
fn a_mapped_host_translates_its_users_and_squashes_root() {
    let mut cluster = DevCluster::up();
    admin_fails(&cluster, "host add farm", "--uids");
    admin_fails(&cluster, "host add farm --uids 0-65535", "id 0");
    admin_fails(&cluster, "host add farm --uids 1-9:500,5:600", "overlap");
    let mut mounts = vec![cluster.mount.clone()];
    for (name, map) in [("farm", "1000-1999:201000"), ("box", "0-999:300000")] {
        admin(&cluster, &format!("host add {name} --uids {map}"));
        let (token, home) = (
            admin(&cluster, &format!("host token {name}")),
            cluster.local().join(name),
        );
        let _ = dfs(["join", &token, text(&home)]).expect_ok("join");
        mounts.push(cluster.mount_as(&home));
    }
    for above in mounts.iter().flat_map(|mount| mount.ancestors().skip(1).take(2)) {
        if above.starts_with(cluster.data.parent().unwrap()) {
            super::mode(above, 0o755);
        }
    }
    fs::write(cluster.local().join("work.py"), WORK).unwrap();
    let arguments: Vec<_> = mounts.iter().map(|mount| text(mount)).collect();
    let _ = run_in(&cluster.local(), &format!("python3 work.py {}", arguments.join(" "))).expect_ok("the work");

    // A program of its own gets no more than the mapped users together.
    let hostile = Hostile::new(&cluster, &cluster.local().join("farm"));
    for (name, may) in [("c", true), ("roots", false), ("others", false), ("mine", false)] {
        let inode = InodeId(fs::metadata(mounts[0].join("open").join(name)).unwrap().ino());
        let session = hostile.session;
        assert_eq!(
            hostile.meta(&MetaRequest::Capability { session, inode }).is_ok(),
            may,
            "{name}"
        );
    }
    let trail = admin(&cluster, "audit search --user farm");
    assert!(trail.contains("user:farm/201000"), "{trail}");
    let listed = admin(&cluster, "host list");
    assert!(listed.contains("squashed") && listed.contains("granted"), "{listed}");
    admin(&cluster, "host disable farm");
    assert!(fs::read(mounts[1].join("open/squashed")).is_err());
}
