#!/bin/bash
# Host names are kept and resolved again, and IPv6 works.
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"

# Sets the address of a name on all machines. Without one, the name stops resolving.
name() { for n in 1 2 3; do on $n "sed -i '/ $1\$/d' /etc/hosts; [ -z '${2:-}' ] || echo '${2:-} $1' >> /etc/hosts"; done; }

up 1 2 3
on 1 dfs init own --meta 1=m1:7100 --storage 1=m1:7200
is "$(on 1 'grep -r 127.0 own || grep address own/cluster.toml')" 'address = "m1:7100"'
fails 'nobody can call a server at 0.0.0.0' on 1 dfs init any --meta 1=0.0.0.0:7100 --storage 1=m1:7200
fails 'either IPv4 or IPv6' on 1 dfs init mixed --meta '1=[fd00::1]:7100' --storage 1=10.0.0.2:7200

for n in 1 2 3; do name node$n 10.0.0.$n; done
token=$(on 1 dfs bootstrap --address node1)
for n in 2 3; do on $n dfs join "$token" --address node$n; done
soon is_spread 1
on 1 'dfs mount mnt; echo before > mnt/file; sync mnt/file'

on 3 'ip addr del 10.0.0.3/24 dev eth0; ip addr add 10.0.0.33/24 dev eth0'
name node3 10.0.0.33
soon holds 1 '.storage[2].address == "10.0.0.33:7200"'
soon is_spread 1

name node2
soon on 2 'grep "node2, the name of this node, does not resolve" /var/lib/dfs/storage-2/log'
on 1 'echo after >> mnt/file; sync mnt/file; umount mnt; dfs mount mnt; grep before mnt/file; umount mnt'
for n in 1 2 3; do on $n dfs machine stop; done

on 1 'dfs bootstrap six --address ::1 --disk disk1 --disk disk2 --disk $(mktemp -dp /srv) > /dev/null
    dfs mount --cluster six/cluster.toml mnt; head -c 3M /dev/urandom > local; cp local mnt; sync mnt/local; umount mnt
    dfs mount --cluster six/cluster.toml mnt; cmp local mnt/local'
