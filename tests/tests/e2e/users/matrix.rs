//! Executes the table of docs/concepts/semantics.md with system calls on two mounts, while the
//! metadata leader dies. Then other programs check the audit trail of all that.

use std::fs;
use std::time::Instant;

use dfs_tests::{DevCluster, dfs, run_in};

use super::{admin, text};

const SEMANTICS: &str = include_str!("../../../../docs/concepts/semantics.md");

/// A call on a path needs more than the table's row: the owner's exception is for open descriptors,
/// a listing asks for attributes, and a name is looked up before it is changed. A user's mount has
/// no POSIX lists.
const MATRIX: &str = r#"
import errno, itertools, os, signal, subprocess, sys
trusted, one, two, leader, step = sys.argv[1:]
NAMES = ["read", "write", "delete", "share"]
def runs(path):
    if not os.access(path, os.X_OK): raise PermissionError(errno.EACCES, path)
def read(path):
    with open(path) as file: assert file.read() == "x"
CALLS = {
    "look up a name": lambda t: os.stat(t + "/file"),
    "list the names": os.listdir,
    "create a file": lambda t: os.close(os.open(t + "/new", os.O_CREAT | os.O_WRONLY)),
    "make a directory": lambda t: os.mkdir(t + "/new"),
    "make a symlink": lambda t: os.symlink("x", t + "/new"),
    "rename a file": lambda t: os.rename(t + "/file", t + "/new"),
    "remove a file": lambda t: os.unlink(t + "/file"),
    "remove a directory": lambda t: os.rmdir(t + "/directory"),
    "replace a file": lambda t: os.rename(t + "/file", t + "/other"),
    "move a file away": lambda t: os.rename(t + "/file", t + ".new"),
    "open to read": lambda t: os.close(os.open(t, os.O_RDONLY)),
    "open to write": lambda t: os.close(os.open(t, os.O_WRONLY)),
    "run as a program": runs,
    "read the data": read,
    "write the data": lambda t: (lambda f: (os.write(f, b"y"), os.fsync(f), os.close(f)))(os.open(t, os.O_WRONLY)),
    "truncate": lambda t: (lambda f: (os.ftruncate(f, 0), os.close(f)))(os.open(t, os.O_WRONLY)),
    "give another name": lambda t: os.link(t, t + ".new"),
    "change the mode": lambda t: os.chmod(t, 0o600),
    "set the times to now": os.utime,
    "set other times": lambda t: os.utime(t, (5, 5)),
    "read an extended attribute": lambda t: os.getxattr(t, "user.colour"),
    "set an extended attribute": lambda t: os.setxattr(t, "user.colour", b"red"),
    "set a POSIX list": None,
    "set the policy": lambda t: os.setxattr(t, "user.dfs.write_level", b"all"),
    "set the first access list": lambda t: os.setxattr(t, "user.dfs.access", b"everyone=all"),
    "change the access list": lambda t: os.setxattr(t, "user.dfs.access", b"everyone=all"),
}
ON_A_PATH = {"list the names": "rx", "read the data": "r", "write the data": "w", "truncate": "w"}
LISTS = [None] + [{name for bit, name in enumerate(NAMES) if number >> bit & 1} for number in range(16)]
cells = []
for row in open("table"):
    operation, on, needs, granted = [column.strip() for column in row.strip(" |\n").split("|")]
    for list, who, bits in itertools.product(LISTS, ["owner", "group", "others"], range(8)):
        if not CALLS[operation] or (list is not None if granted == "has none" else list is None and needs == "any"):
            continue
        has = lambda need: need == "any" or (who == "owner" if need == "owner" else all(bits & {"r": 4, "w": 2, "x": 1}[letter] for letter in need))
        permissions = set(granted.split(",")) | ({"read"} if on == "directory" else set())
        may = any(map(has, ON_A_PATH.get(operation, needs).split(" or "))) and (list is None or permissions <= list)
        cells.append((operation, on, list, who, bits, may))
cells = cells[::int(step)]

os.mkdir(trusted + "/open"); os.chmod(trusted + "/open", 0o777)
for number, (operation, on, list, who, bits, may) in enumerate(cells):
    target = f"{trusted}/open/{number}"
    if on == "directory": os.mkdir(target)
    else:
        with open(target, "w") as file: file.write("x")
    if list is not None: os.setxattr(target, "user.dfs.access", ("role:tester=" + (",".join(list) or "none")).encode())
    if on == "directory":
        os.mknod(target + "/file"); os.mknod(target + "/other"); os.mkdir(target + "/directory")
    os.setxattr(target, "user.colour", b"blue")
    # The other classes have the opposite bits, so that a mistake shows.
    shift, uid, gid = {"owner": (6, 5000, 50), "group": (3, 1, 50), "others": (0, 1, 1)}[who]
    os.chown(target, uid, gid); os.chmod(target, (~bits & 7) * 0o111 ^ 7 << shift)

wrong = []
for number, (operation, *how, may) in enumerate(cells):
    if number == len(cells) // 2: os.kill(int(leader), signal.SIGKILL)
    try: CALLS[operation](f"{[one, two][number % 2]}/open/{number}"); done = True
    except PermissionError: done = False
    if done != may: wrong.append((operation, how, "through" if done else "refused"))
print(f"{len(cells)} cells, {sum(cell[-1] for cell in cells)} allowed, {len(wrong)} wrong", *wrong[:20], sep="\n")
sys.exit(bool(wrong))
"#;

/// Verifies an exported trail by C2SP's signed-note and tlog-checkpoint, and by RFC 6962.
const OUTSIDE: &str = r#"
import base64, hashlib
from cryptography import x509
lines = open("trail", "rb").read().splitlines()
note = b"".join(line + b"\n" for line in lines[:3])
field = lambda name: [line.split(b" ")[1] for line in lines[:30] if line.startswith(name + b" ")]
load = lambda text: x509.load_der_x509_certificate(base64.b64decode(text))
authority, signers = x509.load_pem_x509_certificate(open("ca.pem", "rb").read()), set()
for certificate in map(load, field(b"certificate")):
    certificate.verify_directly_issued_by(authority)
    key = certificate.public_key()
    for _, name, signature in (line.split(b" ") for line in lines[4:lines.index(b"", 4)]):
        signature = base64.b64decode(signature)
        if signature[:4] == hashlib.sha256(name + b"\n\x01" + key.public_bytes_raw()).digest()[:4]:
            key.verify(signature[4:], note); signers.add(name)
assert 2 * len(signers) > int(field(b"servers")[0])
def root(leaves):
    if len(leaves) == 1: return hashlib.sha256(b"\0" + leaves[0]).digest()
    left = 1 << (len(leaves) - 1).bit_length() - 1
    return hashlib.sha256(b"\1" + root(leaves[:left]) + root(leaves[left:])).digest()
records = [line.split(b" ", 2)[2] for line in lines[-int(lines[1]):]]
assert root(records) == base64.b64decode(lines[2])
print(len(records), "records, signed by", *sorted(name.decode() for name in signers))
"#;

/// Executes every `step`th cell.
fn matrix(cluster: &mut DevCluster, step: usize) -> String {
    admin(cluster, "role add tester");
    let home = cluster.add_user("alice", &["--role", "tester", "--uid", "5000", "--gid", "50"]);
    let (one, two) = (cluster.mount_as(&home), cluster.mount_with(&home, "two", &[]));
    let (_, table) = SEMANTICS.split_once("| operation | on | bits | access list |").unwrap();
    let rows: Vec<_> = table.lines().skip(2).take_while(|line| line.starts_with('|')).collect();
    fs::write(cluster.local().join("table"), rows.join("\n")).unwrap();
    fs::write(cluster.local().join("matrix.py"), MATRIX).unwrap();
    let mounts = [&cluster.mount, &one, &two].map(|mount| text(mount)).join(" ");
    let line = format!("python3 matrix.py {mounts} {} {step}", cluster.pid(&cluster.leader()));
    run_in(&cluster.local(), &line).expect_ok("the matrix").stdout
}

#[test]
fn a_sample_of_the_table_holds_on_two_mounts_through_a_failover() {
    print!("{}", matrix(&mut DevCluster::up(), 13));
}

#[test]
#[ignore = "long: cargo xtask long access"]
fn the_whole_table_holds_and_others_verify_its_audit_trail() {
    let mut cluster = DevCluster::up_on_disk();
    print!("{}", matrix(&mut cluster, 1));
    let (local, mount) = (cluster.local(), cluster.mount.display());
    let _ = run_in(
        &local,
        &format!("mkdir {mount}/more; cd {mount}/more; seq 40000 | xargs touch; rm -r {mount}/more"),
    )
    .expect_ok("more");
    let file = local.join("trail");
    admin(&cluster, &format!("audit export {}", text(&file)));
    let began = Instant::now();
    let said = dfs(["audit", "verify", text(&file)]).expect_ok("audit verify").stdout;
    println!("{}: {:.1?}", said.lines().next().unwrap(), began.elapsed());
    assert!(said.split(' ').next().unwrap().parse::<u64>().unwrap() >= 100_000);
    fs::copy(cluster.data.join("credentials/ca.pem"), local.join("ca.pem")).unwrap();
    fs::write(local.join("outside.py"), OUTSIDE).unwrap();
    let line = "python3 -m pip install -q --target py cryptography && PYTHONPATH=py python3 outside.py";
    print!("{}", run_in(&local, line).expect_ok("the outside check").stdout);

    let good = fs::read_to_string(&file).unwrap();
    let [a, b] = ["\n70000 ", "\n70001 "].map(|start| good[good.find(start).unwrap() + 1..].lines().next().unwrap());
    let both = format!("{a}\n{b}\n");
    let flipped = format!("{}{}", &a[..a.len() - 1], char::from(a.as_bytes()[a.len() - 1] ^ 1));
    for (what, changed) in [
        ("a flipped bit", good.replace(a, &flipped)),
        ("a removed record", good.replace(&both, &format!("{b}\n"))),
        ("two swapped", good.replace(&both, &format!("{b}\n{a}\n"))),
        ("a cut tail", good[..good.find(a).unwrap()].to_owned()),
    ] {
        fs::write(&file, changed).unwrap();
        let found = dfs(["audit", "verify", text(&file)]);
        print!("{what}: {}", found.stderr);
        assert!(!found.ok() && (found.stderr.contains("70000") || found.stderr.contains("69999")));
    }
}
