#!/usr/bin/env bash
# A user is locked out and the mount's program is replaced.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/users.sh"

# Python writes, because a shell's children would flush the file when they close it.
mkdir -p alice/project/own/below; echo first > "$M/project/log"; chmod 666 "$M/project/log"
python3 - $daemon "$M/project" <<'END'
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
raised CHANGES_LOST; dfs snapshot create "$M/project"

echo text > alice/home/f; exec 3< alice/home/f; lacking() { grep -c 'this kernel lacks' alice.log || true; }
before=$(lacking); dfs upgrade mount alice; is "$(lacking)" $((2 * before))
stop keys-1 keys-2; fails 'goes on as before' dfs upgrade mount alice
is "$(cat <&3)" text; echo new > alice/project/new
stop meta-{1,2,3}; truncate -s 0 "$D/log/meta-"?.log; start meta-{1,2,3}; soon grep -q 'a mount has lost' "$D/log/meta-"?.log
