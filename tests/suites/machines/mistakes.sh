#!/bin/bash
# Old tokens, old directories, a new system disk, and disks at other mount points.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
ASKED=3
runs() { is "$(on 3 dfs machine list -o json | jq -r ".[] | select(.name == \"m$1\").servers | sort | join(\" \")")" "$2"; }

up 1 2 3 4
found 3
on 3 'dfs mount mnt; seq 99999 > mnt/f; sync mnt/f'

token=$(on 3 dfs machine add) host=$(on 3 dfs client token)
on 3 dfs machine revoke "$token"
is "$(on 3 dfs machine tokens -o json | jq length)" 1
on 3 dfs machine revoke "$(on 3 dfs machine tokens -o json | jq -r '.[].id')"
fails 'is revoked' on 4 dfs join "$token"
fails 'join token' on 4 dfs join "$host" /srv/host

# The first machine loses its system disk, and comes back with its name, address and data disk.
says 'these servers work.*meta-1' on 3 dfs machine replace m1
on 1 cp -a /etc/dfs old
off 1
raised MACHINE_DOWN
shown 3 dfs health detail || is $? 3
holds 3 '[.findings[] | select(.severity != "ok" and .caused_by == null).code] == ["MACHINE_DOWN"] and .findings[0].subject == "m1"'
fails 'first start or replace' on 3 dfs machine ok-to-stop m2
first=$(on 3 dfs machine replace m1) second=$(on 3 dfs machine replace m1)
up 1
on 1 'rm -r /etc/dfs /var/lib/dfs/*'
fails 'not for that node' on 1 dfs join "$(on 3 dfs machine add)" --disk disk1 --name m7 --port 8100
# Its first join is admitted, and then given up.
on 1 "touch /var/lib/dfs/meta-1; ! dfs join $second --disk disk1; rm -r /etc/dfs /var/lib/dfs/*"
fails 'another machine has taken the place' on 4 dfs join "$first"
soon holds 3 '.meta.members[0].machine == null'
second=$(on 3 dfs machine replace m1)
on 1 dfs join "$second" --disk disk1
fails 'disk2 is not added' on 1 dfs join "$second" --disk disk1 --disk disk2
soon is_spread 3
runs 1 'keys-1 meta-1 storage-1'
fails revoked on 1 dfs machine add --cluster old/cluster.toml

# A machine with only disks, which change places.
on 4 dfs join "$(on 3 dfs machine add)" --disk disk1 --disk disk2
fails 'has only disks' on 4 dfs machine add
says 'storage-4 has moved' on 4 'dfs machine stop; mv disk1 x; mv disk2 disk1; mv x disk2; dfs machine start'
soon on 4 dfs health

# Servers move off machines that stay, and one gets the port of a departed one.
outdated=$(on 3 dfs machine replace m4)
on 4 dfs join "$(on 3 dfs machine replace meta-2)" --no-disk
fails 'have changed since' on 2 dfs join "$outdated" --disk disk2 --name m8 --port 8100 /srv/other
says 'other servers are in use' on 2 dfs machine start
on 2 dfs join "$(on 3 dfs machine replace meta-1)" --no-disk
soon is_spread 3
runs 2 'keys-2 meta-1 storage-2'
# If the leader was replaced, its successor may still take a node out of its chains for a moment.
soon on 3 dfs verify mnt
on 3 'cmp <(seq 99999) mnt/f'

# A store is deleted under its idle node.
on 2 rm -r disk1/storage-2
PATIENCE=15 soon holds 3 'any(.findings[]; .subject == "storage-2" and .severity != "ok")'
