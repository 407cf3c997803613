#!/bin/bash
# Two of three machines are lost under a writer at level ALL, and return later: recover.sh SURVIVOR
# shellcheck source-path=SCRIPTDIR disable=SC2016
. "$(dirname "$0")/machines.sh"
S=$1 A=$(($1 % 3 + 1)) B=$((($1 + 1) % 3 + 1)) ASKED=$1

up 1 2 3 4 8 9
found 3
for n in 8 9; do on $n "dfs join $(on 1 dfs client token); dfs mount mnt"; done
on "$S" 'dfs mount mnt; dfs policy set mnt --write all; dfs user add alice --to alice; dfs volume create mnt/v --owner alice
    echo before > mnt/v/f; dfs snapshot create mnt/v --name first; echo after > mnt/v/f; dfs umount mnt'
is "$(on 8 cat mnt/v/f)" after
fails 'nothing needs to be recovered' on "$S" dfs recover --yes
cp "$HERE/records.py" "$T/9/srv"
on 9 python3 records.py write mnt written &
soon grep -qx 200 "$T/9/srv/written"
echo "m$(leader) leads"
switch ip -batch - <<< "link set v$A down"$'\n'"link set v$B down"
# So that the writer's mount cannot send anything again.
off $A $B 9
PATIENCE=15 soon says 'dfs recover' on "$S" dfs health detail
fails '^failed' on "$S" dfs health
fails 'nothing is changed' on "$S" 'echo no | dfs recover > /dev/null'

began=$(now_ms)
shown "$S" 'echo yes | dfs recover'
echo "the recovery took $(($(now_ms) - began)) ms"
for line in 'may be old: /v/f' 'has holes: /records-0'; do on "$S" "grep -qx '$line' /etc/dfs/recovered-files.txt"; done
up 9
on 9 'dfs mount mnt; python3 records.py check mnt written'
is "$(on "$S" 'dfs mount --cluster alice/cluster.toml mnt; cat mnt/v/{.snapshots/first/,}f | xargs; dfs umount mnt')" 'before after'

# Together they would be a majority. A boot starts servers without asking anybody.
up $A $B
for n in $A $B; do
    on "$n" 'timeout 30 dfs serve --config $(ls /var/lib/dfs/meta-*/node.toml) 2> returned.log' &
    returned+=($!)
done
for server in "${returned[@]}"; do wait "$server"; done
fails 'No server is left here' on $A dfs machine start
fails 'goes on elsewhere' on $A dfs recover --yes
on "$S" cat /etc/dfs/cluster.toml | on $B 'cat > /etc/dfs/cluster.toml'
fails revoked on $B dfs machine add
off $B

# One new machine, and one with the name and address of a lost one.
shown 4 dfs join "$(shown "$S" dfs machine replace m$B)" --disk disk1
fails 'not for that node' on $A dfs join "$(on "$S" dfs machine replace m$A)" --disk disk1
shown $A dfs join "$(shown "$S" dfs machine add)" --disk disk2
PATIENCE=120 soon is_spread "$S"
echo "healthy after $(($(now_ms) - began)) ms"
says 'recover.*lost machines' on 4 dfs audit search --since 1h

# The mount that has run all the time goes on, and so does the cluster without the survivor.
soon on 8 'echo later > mnt/v/f; sync mnt/v/f'
on 4 'dfs mount mnt; dfs user add bob --to bob; dfs volume create mnt/w --owner bob; dfs snapshot create mnt/v --name second; dfs umount mnt'
off "$S"
on 4 'dfs mount --cluster bob/cluster.toml mnt; echo new > mnt/w/f; sync mnt/w/f'
is "$(on 9 'cat mnt/v/.snapshots/{first,second}/f mnt/w/f | xargs')" 'before later new'
on 9 python3 records.py check mnt written
