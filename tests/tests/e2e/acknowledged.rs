//! What a mount has acknowledged stays, with real programs at quotas, with tokens and across a
//! replacement of its program. `predictions` in dfs-client searches the same rules in memory.

use dfs_tests::DevCluster;

use crate::administration::script;

const USERS: &str = r"
dfs group add lab --gid 3000; dfs user add alice --to alice.id --group lab; dfs user add bob --to bob.id
for name in home project; do dfs volume create $M/$name --bytes 100M --owner alice; done
mkdir alice; dfs mount -f --cluster alice.id/cluster.toml alice 2> alice.log & daemon=$!; soon test -d alice/home
";

const QUOTA: &str = r#"
dfs quota set $M/project --group lab --bytes 250K; mkdir alice/project/in; head -c 100K /dev/urandom > data
for n in 1 2 3 4; do
    cp data alice/home/$n; chgrp 3000 alice/home/$n; mv alice/home/$n alice/project/in || true
    cmp -s data $M/project/in/$n || cmp data $M/home/$n
done
is "$(find $M/project -gid 3000 | wc -l)" 2
"#;

/// The clone must not take the room that the buffered bytes have drawn.
const CLONE: &str = r#"
dfs volume create $M/small --bytes 5M --owner alice; head -c 2M /dev/urandom > alice/small/source
python3 - <<'END'
import contextlib, os
source = os.open("alice/small/source", os.O_RDONLY)
written, clone = (os.open(f"alice/small/{name}", os.O_CREAT | os.O_WRONLY) for name in ("written", "clone"))
os.write(written, b"w" * (3 << 19))
with contextlib.suppress(OSError): assert os.copy_file_range(source, clone, 2 << 20) < 2 << 20
os.fsync(written); os.fsync(clone)
END
is "$(stat -c %s $M/small/written)" $((3 << 19)); test "$(cat $M/small/* | wc -c)" -le $((5 << 20))
fails quota fallocate -l 4M alice/small/large
"#;

const TOKEN: &str = r#"
dfs acl set $M/home user:alice=all; mkdir lent
dfs token issue $M/home --permissions read,write,delete --for 1h --as alice --to bob > token
dfs mount --cluster bob.id/cluster.toml --token token lent
(cd lent; git init -q --template= r; cd r; echo text > a; git add a; git -c user.name=n -c user.email=n@example.org commit -qm m; git fsck)
mkdir tree; cp data tree/a; ln tree/a tree/b; rsync -rtH tree/ lent/one; rsync -rt --link-dest=../one tree/ lent/two
cmp data lent/two/b; is "$(stat -c %h lent/one/a)" 4
python3 -c 'import mailbox; box = mailbox.Maildir("lent/mail"); assert box.get_string(box.add("A: b")).startswith("A: b")'
dfs sync lent; dfs sync alice; lacks CHANGES_LOST
"#;

/// Python writes, because a shell's children would flush the file when they close it.
const LOCKOUTS: &str = r#"
mkdir -p alice/project/own/below; echo first > $M/project/log; chmod 666 $M/project/log
python3 - $daemon $M/project <<'END'
import os, signal, subprocess, sys, time
daemon, far = int(sys.argv[1]), sys.argv[2]
lockout = subprocess.Popen("read line; dfs acl set alice/project/own user:alice=share 2>&1 | grep 'list is changed'", shell=True, stdin=subprocess.PIPE)
file = os.open("alice/project/own/below/f", os.O_CREAT | os.O_WRONLY)
os.write(file, b"kept"); lockout.communicate(); os.close(file)
assert lockout.returncode == 0
assert open(far + "/own/below/f").read() == "kept"
file = os.open("alice/project/log", os.O_WRONLY | os.O_APPEND)
for attempt in range(5):
    os.chmod(far + "/log", 0o666); os.write(file, b"second"); os.kill(daemon, signal.SIGSTOP)
    try: os.chmod(far + "/log", 0o644); time.sleep(1)
    finally: os.kill(daemon, signal.SIGCONT)
    try: os.fsync(file)
    except PermissionError: break
else: sys.exit("the write was always sent before the pause")
os.chmod(far + "/log", 0o666); os.close(file)
assert open(far + "/log").read().count("second") == attempt
END
raised CHANGES_LOST; dfs snapshot create $M/project
"#;

const REPLACED: &str = r#"
echo text > alice/home/f; exec 3< alice/home/f; lacking() { grep -c 'this kernel lacks' alice.log || true; }
before=$(lacking); dfs upgrade mount alice; is "$(lacking)" $((2 * before))
stop keys-1 keys-2; fails 'goes on as before' dfs upgrade mount alice
is "$(cat <&3)" text; echo new > alice/project/new
stop meta-{1,2,3}; truncate -s 0 $D/log/meta-?.log; start meta-{1,2,3}; soon grep -q 'a mount has lost' $D/log/meta-?.log
"#;

/// The certificate is revoked between the rehearsal and the start of the new program.
const REVOKED: &str = r#"
cat > late <<'END'
#!/bin/sh
[ "$DFS_HANDOVER" != resume ] || { dfs cert revoke alice; sleep 1; } < /dev/null
exec dfs "$@"
END
chmod +x late; fails 'has ended' dfs upgrade mount alice --program late; grep -q 'refuses this mount' alice.log
"#;

const SCHEDULE: &str = r"
echo 'a passphrase for a test' > passphrase; export DFS_PASSPHRASE_FILE=passphrase; mkdir $M/gone; dfs backup init repository
timeout 60 dfs backup create $M/gone --to repository --every 1s & job=$!; soon says /gone dfs backup list repository
soon rmdir $M/gone; code=0; wait $job || code=$?; is $code 1
";

#[test]
fn what_no_wait_can_cure_ends_a_resumed_mount_and_a_schedule() {
    script(&DevCluster::up(), &format!("{USERS}{REVOKED}{SCHEDULE}"));
}

#[test]
fn programs_lose_nothing_at_a_quota_or_with_a_token() {
    script(&DevCluster::up(), &format!("{USERS}{QUOTA}{CLONE}{TOKEN}"));
}

#[test]
fn a_user_is_locked_out_and_the_mounts_program_is_replaced() {
    script(&DevCluster::up(), &format!("{USERS}{LOCKOUTS}{REPLACED}"));
}
