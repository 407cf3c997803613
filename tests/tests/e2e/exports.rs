//! The cluster as other programs pass it on: Kubernetes, NFS and SMB.

use dfs_tests::DevCluster;

use crate::administration::{long_script, script};

const SUITES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/suites");

#[test]
fn the_csi_driver_makes_volumes_that_outlive_it() {
    crate::observe::script(&DevCluster::up(), "../kubernetes/driver");
}

/// An NFS server opens a directory again for each part of a listing.
#[test]
fn a_listing_goes_on_through_another_descriptor() {
    let text = r#"
mkdir other; dfs mount other
python3 - <<'END'
import ctypes, os, struct
def part(path, offset):
    fd, buffer, at, found = os.open(path, os.O_RDONLY), ctypes.create_string_buffer(400), 0, []
    os.lseek(fd, offset, 0)
    end = ctypes.CDLL(None).getdents64(fd, buffer, 400); os.close(fd)
    while at < end:
        offset, size = struct.unpack_from("qH", buffer, at + 8)
        found.append((buffer.raw[at + 19:at + size].split(b"\0")[0].decode(), offset)); at += size
    return found
for name, meanwhile in [("held", lambda: None), ("recalled", lambda: os.listdir("other/recalled"))]:
    path, names = f"{os.environ['M']}/{name}", [f"f{number}" for number in range(70)]
    os.mkdir(path)
    for it in names: open(f"{path}/{it}", "w").close()
    seen = part(path, 0)
    os.remove(f"{path}/{seen[-1][0]}"); meanwhile()
    while len(seen) < 200 and (more := part(path, seen[-1][1])): seen += more
    assert sorted(it for it, _ in seen) == sorted([".", "..", *names]), seen
END
"#;
    script(&DevCluster::up(), text);
}

#[test]
#[ignore = "long: cargo xtask long exports"]
fn nfs_and_smb_clients_go_on_while_a_node_is_killed() {
    let text = format!(
        "python3 -m venv py; py/bin/pip install -q smbprotocol==1.17.0; PYTHON=$L/py/bin/python {SUITES}/exports/run.sh"
    );
    long_script(&DevCluster::up_on_disk(), &text);
}

#[test]
#[ignore = "long: cargo xtask long kubernetes"]
fn kubernetes_accepts_the_chart_and_its_pods_form_a_cluster() {
    let text = format!(
        "micromamba create -qy -p $L/programs -c conda-forge etcd kubernetes-{{helm,client,server}} python pyyaml
         PATH=$L/programs/bin:$PATH; {SUITES}/kubernetes/chart.sh; python3 {SUITES}/kubernetes/pods.py"
    );
    long_script(&DevCluster::up(), &text);
}
