#!/bin/bash
# Prints the Secrets of a release of this chart. docs/guides/kubernetes.md explains it.
set -euo pipefail
umask 077

usage() {
    cat >&2 << END
usage: secrets.sh DIRECTORY RELEASE NAMESPACE [STORAGE_NODES] | kubectl apply --server-side -f -

With STORAGE_NODES, the cluster runs in Kubernetes. DIRECTORY gets what it lacks of the cluster's
keys and of the credentials for that many storage nodes.
Without it, DIRECTORY has cluster.toml, credentials/ and perhaps admin/ of a cluster elsewhere.
END
    exit 2
}
fail() { echo "secrets.sh: $*" >&2; exit 1; }

[ $# = 3 ] || [ $# = 4 ] || usage
directory=$1 release=$2 namespace=$3 storage_nodes=${4:-}
[[ $release =~ ^[a-z]([-a-z0-9]{0,38}[a-z0-9])?$ ]] || fail "RELEASE must be up to 40 of a-z, 0-9 and -, and begin with a letter"
[[ $namespace =~ ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$ ]] || fail "$namespace is no name of a namespace"
[ $# = 3 ] || [[ $storage_nodes =~ ^([3-9]|[1-9][0-9]{1,2})$ ]] || fail "STORAGE_NODES must be a number from 3 to 999"

create_cluster() {
    local n servers=()
    for n in 1 2 3; do
        servers+=(--meta "$n=$release-meta-$n.$release-meta.$namespace.svc:7100")
        servers+=(--keys "$n=$release-keys-$n.$release-keys.$namespace.svc:7300")
    done
    quietly dfs init "$directory" --no-lookup "${servers[@]}"
    echo "$directory has the keys of a new cluster. Keep it safe: it gives access to everything." >&2
}

quietly() {
    local said
    said=$("$@" 2>&1) || { echo "$said" >&2; exit 1; }
}

begin_secret() {
    printf -- '---\napiVersion: v1\nkind: Secret\nmetadata:\n  name: %s\n  namespace: "%s"\ndata:\n' "$release-$1" "$namespace"
}

files_secret() {
    local file
    begin_secret "$1"
    for file in "${@:2}"; do [ ! -f "$file" ] || echo "  ${file##*/}: $(base64 -w 0 "$file")"; done
}

# One archive for each pod, so that the pod can mount its own alone.
servers_secret() {
    local n archive
    begin_secret "$1"
    for n in $(seq "$2"); do
        archive=$(tar -cz -C "$directory" cluster.toml -C "nodes/$1-$n" credentials | base64 -w 0)
        echo "  $release-$1-$n: $archive"
    done
}

if [ -n "$storage_nodes" ]; then
    [ -e "$directory/cluster.toml" ] || create_cluster
    grep -qF "\"$release-meta-1.$release-meta.$namespace.svc:" "$directory/cluster.toml" ||
        fail "$directory was not made for the release $release in the namespace $namespace"
    for n in $(seq "$storage_nodes"); do
        [ -e "$directory/nodes/storage-$n" ] || quietly dfs node add "$directory" "$n=127.0.0.1:7200"
    done
    # Those in the Secrets have been renewed since the last run, and these may have expired.
    quietly dfs credentials renew "$directory" client-1 admin-1
fi
for file in cluster.toml credentials/{ca,cert,key}.pem; do
    [ -r "$directory/$file" ] || fail "cannot read $directory/$file"
done

if [ -n "$storage_nodes" ]; then
    servers_secret meta 3
    servers_secret keys 3
    servers_secret storage "$storage_nodes"
fi
files_secret host "$directory"/cluster.toml "$directory"/credentials/{ca.pem,cert.pem,key.pem,files.key}
[ ! -d "$directory/admin" ] || files_secret admin "$directory"/admin/{ca.pem,cert.pem,key.pem,files.key}
