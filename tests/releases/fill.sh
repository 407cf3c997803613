#!/usr/bin/env bash
# Fills a development cluster with one of everything that dfs stores. It runs in the directory that
# has the cluster in `data` and its mount on `mnt`, and leaves credentials and tokens in `kept`.
set -euo pipefail
umask 022
mkdir kept unused

dfs role add builder
dfs group add research
dfs user add alice --to kept/alice --role engineer --group research
dfs user add bob --to kept/bob --role analyst
dfs user add carol --to unused/carol --role analyst
dfs user disable carol
dfs service add ci --to unused/ci --role builder
dfs host add farm --to unused/farm --uids 1000-1999:201000 --role engineer

mkdir -p mnt/files/deep/er mnt/files/empty
(
    cd mnt/files
    seq 1 4000 > text
    head -c 20000 /dev/urandom > random
    printf 'overwritten' | dd of=random bs=1 seek=4090 conv=notrunc status=none
    : > nothing
    echo odd > $'na\xffme with\nodd bytes'
    echo deep > deep/er/file
    # Data in three chunks, a punched hole, and a truncation.
    for block in 0 1 2 1100 2300; do
        dd if=/dev/urandom of=sparse bs=4096 seek="$block" count=1 conv=notrunc status=none
    done
    fallocate --punch-hole --offset 4096 --length 4096 sparse
    truncate --size 12000000 sparse
    seq 1 3000 > shortened
    truncate --size 5000 shortened
    ln text deep/hard
    ln -s ../text deep/soft
    mkfifo fifo
    mknod device c 1 3
    chown 1234:5678 random
    chmod 4750 random
    setfattr -n user.colour -v blue text
    setfattr -n trusted.bytes -v 0x00ff00 deep
    setfacl -m u:1234:rw,g:5678:r text
    setfacl -d -m u:1234:rwx deep
    touch -d '2001-02-03 04:05:06.789' nothing
)
dfs policy set mnt/files/text --read ONE --write ALL --conflict keep-both
dfs policy set mnt/files/deep --profile call-records

dfs volume create mnt/project --bytes 50M --inodes 1000 --owner alice
chmod 777 mnt/project
dfs quota set mnt/project --user alice --bytes 1M
dfs quota set mnt/project --group research --inodes 100
echo plan > mnt/project/plan
dfs acl set mnt/project role:engineer=read,write,share user:bob=none
dfs policy set mnt/project --trash 7d
echo removed > mnt/project/removed
rm mnt/project/removed

dfs token issue mnt/project --permissions read --for 12h --as alice > kept/valid.token
dfs token issue mnt/project --permissions read --for 12h --as alice > kept/revoked.token
dfs token revoke "$(dfs token inspect kept/revoked.token | jq -r .jti)"

if [ -d data/nodes/keys-1 ]; then
    dfs keys rotate /project --wait
    dfs keys rotate / --wait
fi
seq 1 100 > mnt/project/after-rotation
dfs audit settings --keep 32
dfs sync mnt
