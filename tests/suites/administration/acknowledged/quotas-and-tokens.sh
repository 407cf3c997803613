#!/usr/bin/env bash
# Programs lose nothing at a quota or with a token.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/users.sh"

dfs quota set "$M/project" --group lab --bytes 250K; mkdir alice/project/in; head -c 100K /dev/urandom > data
for n in 1 2 3 4; do
    cp data alice/home/$n; chgrp 3000 alice/home/$n; mv alice/home/$n alice/project/in || true
    cmp -s data "$M/project/in/$n" || cmp data "$M/home/$n"
done
is "$(find "$M/project" -gid 3000 | wc -l)" 2

# The clone must not take the room that the buffered bytes have drawn.
dfs volume create "$M/small" --bytes 5M --owner alice; head -c 2M /dev/urandom > alice/small/source
python3 - <<'END'
import contextlib, os
source = os.open("alice/small/source", os.O_RDONLY)
written, clone = (os.open(f"alice/small/{name}", os.O_CREAT | os.O_WRONLY) for name in ("written", "clone"))
os.write(written, b"w" * (3 << 19))
with contextlib.suppress(OSError): assert os.copy_file_range(source, clone, 2 << 20) < 2 << 20
os.fsync(written); os.fsync(clone)
END
is "$(stat -c %s "$M/small/written")" $((3 << 19)); test "$(cat "$M/small"/* | wc -c)" -le $((5 << 20))
fails quota fallocate -l 4M alice/small/large

dfs acl set "$M/home" user:alice=all; mkdir lent
# shellcheck disable=SC2094 # The command does not read that file.
dfs token issue "$M/home" --permissions read,write,delete --for 1h --as alice --to bob > token
dfs mount --cluster bob.id/cluster.toml --token token lent
(cd lent; git init -q --template= r; cd r; echo text > a; git add a; git -c user.name=n -c user.email=n@example.org commit -qm m; git fsck)
mkdir tree; cp data tree/a; ln tree/a tree/b; rsync -rtH tree/ lent/one; rsync -rt --link-dest=../one tree/ lent/two
cmp data lent/two/b; is "$(stat -c %h lent/one/a)" 4
python3 -c 'import mailbox; box = mailbox.Maildir("lent/mail"); assert box.get_string(box.add("A: b")).startswith("A: b")'
dfs sync lent; dfs sync alice; lacks CHANGES_LOST
