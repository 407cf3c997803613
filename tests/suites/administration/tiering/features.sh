#!/usr/bin/env bash
# Erasure-coded files together with users, snapshots, clones, quotas, keys, backups and S3.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/tiers.sh"
. "$SCRIPTS/lib/trees.sh"
. "$SCRIPTS/lib/repository.sh"
. "$SCRIPTS/lib/gateways.sh"

V=$M/v; dfs volume create "$V" --owner alice --bytes 200M; fill "$V"; cp -a "$V" first
dfs backup init "$R"; dfs backup create "$M" --to "$R"; dfs snapshot create "$V" --name before
gateway ONE; head -c 20000000 /dev/urandom > object
boto <<< 's3 = client("alice"); s3.create_bucket(Bucket="records"); s3.upload_file("object", "records", "object")'
boto <<< 's3 = client("alice"); at = dict(Bucket="records", Key="late"); at["UploadId"] = s3.create_multipart_upload(**at)["UploadId"]
json.dump([at, s3.upload_part(PartNumber=1, Body=bytes(range(256)) * 24000, **at)["ETag"]], open("upload.json", "w"))'
etag() { boto <<< 'print(client("alice").head_object(Bucket="records", Key="object")["ETag"])'; }
counted() { df -B1 --output=used,iused "$V" | tail -n 1; }
packed() { du -sb "$R/packs" | cut -f 1; }
dfs backup create "$M" --to "$R"; tag=$(etag); count=$(counted); sent=$(packed)

dfs tier move "$M" --erasure-coding; is_in "$V/large" 'any erasure-coded'; is_in "$M/records/object" 'any erasure-coded'
is "$(etag)" "$tag"; boto <<< 'client("alice").download_file("records", "object", "fetched")'; cmp object fetched
is "$(counted)" "$count"; same first "$V"; anew cmp "$L/first/large" v/.snapshots/before/large
dfs backup create "$M" --to "$R"; [ $(($(packed) - sent)) -lt 20000 ]
is "$(dfs backup create "$M" --to "$R" -o json | jq .read_bytes)" 0
boto <<< 's3 = client("alice"); at, tag = json.load(open("upload.json")); tags = [tag, s3.upload_part(PartNumber=2, Body=b"end", **at)["ETag"]]
s3.complete_multipart_upload(MultipartUpload={"Parts": [{"PartNumber": n, "ETag": it} for n, it in enumerate(tags, 1)]}, **at)
same(open(f"{M}/records/late", "rb").read(), bytes(range(256)) * 24000 + b"end")'
dfs backup restore "$R" restored --path v; same first restored/v

dfs snapshot create "$V" --name cold; dfs clone "$V/large" "$V/twin"; alter "$V"; cp -a first second; cp -a first/large second/twin; alter second
dd if="$V/large" of=second/large bs=1000 skip=4190 seek=4190 count=5 conv=notrunc status=none
dfs keys rotate "$V" --wait
dfs user credentials alice --to alice.id; mkdir alice; dfs mount --cluster alice.id/cluster.toml alice
for name in large twin sparse; do anew cmp "$L/second/$name" "v/$name"; done
anew cmp "$L/first/large" v/.snapshots/cold/large
cp object alice/v/own; exec 3< alice/v/own 4< alice/v/own
dfs tier move "$V/own" --erasure-coding; sleep 3; cmp -n 5000000 object - <&3
dfs tier move "$V/own" --replicas; sleep 8; cmp object - <&4; exec 3<&- 4<&-
dfs tier move "$V/own" --erasure-coding; echo more | tee -a object >> alice/v/own; cmp object alice/v/own
DFS_CLUSTER=alice.id/cluster.toml fails 'may not' dfs tier move alice/v/own --replicas; dfs umount alice
dfs snapshot restore "$V" --name cold; anew cmp "$L/first/large" v/large

dfs node drain storage-7 --wait; is "$(dfs node show storage-7 -o json | jq '.chains | length')" 0
is "$(dfs class list -o json | jq '.[0].machines')" 6; fails '6 machines' dfs node drain storage-6
stop storage-7; dfs verify "$V"; anew cmp "$L/first/large" v/large

cp object "$V/secret"; dfs tier move "$V/secret" --erasure-coding; dfs snapshot create "$V" --name last; dfs shred "$V/secret"
fails . anew cat v/.snapshots/last/secret
for name in $(dfs snapshot list "$V" -o json | jq -r '.snapshots[].name'); do dfs snapshot remove "$V" --name "$name"; done
rm -r "${V:?}"/*; anew cmp "$L/fetched" records/object
