# shellcheck shell=bash
# `fill` makes a tree with every kind of inode, and `same` compares two.
fill() (
    # shellcheck disable=SC2164 # This runs under `set -e`.
    cd "$1"; mkdir -p d/e empty; seq 50000 > d/text; head -c 9000000 /dev/urandom > large; : > none
    for n in $(seq 40); do echo "$n" > "d/e/$n"; done
    ln d/text hard; ln -s ../large d/link; mkfifo fifo; echo odd > $'odd \xff\n name'
    truncate -s 30M sparse; echo x | dd of=sparse bs=1M seek=20 conv=notrunc status=none
    setfattr -n user.a -v b large; setfacl -m u:77:r d/text; setfacl -d -m g:88:rx d/e; chown 5:6 d/e/1; chmod 4750 d/e/1
)
alter() (
    # shellcheck disable=SC2164 # This runs under `set -e`.
    cd "$1"; echo more >> d/text; head -c 5000 /dev/urandom | dd of=large bs=1000 seek=4190 conv=notrunc status=none
    truncate -s 6000000 large; fallocate -p -o 1M -l 1100K large; rm -r d/e/[23]* fifo; mv d/e moved; echo new > d/e
    setfattr -n user.a -v c large; chmod 700 empty
)
same() { local said; said=$(rsync -aHAXnci --delete "$1/" "$2/"); is "$said" ""; }
held() { dfs snapshot list -o json | jq '[.volumes[].held_bytes] | add // 0'; }
