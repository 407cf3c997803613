#!/bin/bash
# Puts a server's credentials and node.toml on its volume. The server renews its certificate there,
# so credentials are copied only when the Secret has others than at the last start.
set -euo pipefail
umask 077
fail() { echo "$POD_NAME: $*" >&2; exit 1; }

[ -f /seed ] || fail "the Secret has no credentials for this pod; run secrets.sh, and delete the pod"
mkdir -p /tmp/seed
tar -xzf /seed -C /tmp/seed
cd /var/lib/dfs

id=$(grep '^cluster *=' /tmp/seed/cluster.toml)
if [ -s node.toml ] && ! grep -qxF "$id" node.toml; then
    fail "the volume belongs to another cluster than the Secret; restore the Secret, or delete the volume's claim"
fi
address=$POD_NAME.${POD_NAME%-*}.$POD_NAMESPACE.svc:$PORT
if [ "$ROLE" != storage ] && ! grep -qF "\"$address\"" /tmp/seed/cluster.toml; then
    fail "cluster.toml does not name $address; the Secret was made for another release or namespace"
fi

if ! cmp -s /tmp/seed/credentials/cert.pem seeded.pem; then
    # A key server's wrapping key is in this directory too, and must stay.
    mkdir -p credentials
    cp /tmp/seed/credentials/* credentials
    sync credentials/* credentials
    cp /tmp/seed/credentials/cert.pem seeded.pem
fi

# Kubernetes allows longer names than dfs does.
machine=$NODE_NAME
[ ${#machine} -le 64 ] || machine=${machine:0:55}-$(sha256sum <<< "$machine" | cut -c 1-8)
[[ $POD_IP == *:* ]] && ip="[$POD_IP]" || ip=$POD_IP
{
    cat /tmp/seed/cluster.toml
    echo
    echo "[node]"
    echo "name = \"$ROLE-${POD_NAME##*-}\""
    echo "listen = \"$ANY_ADDRESS:$PORT\""
    # The name service may still have the address of the previous pod.
    if [ "$ROLE" = storage ]; then echo "advertise = \"$ip:$PORT\""; else echo "host = \"${address%:*}\""; fi
    echo "machine = \"$machine\""
    [ -z "$ZONE" ] || echo "site = \"$ZONE\""
    echo 'data = "data"'
    echo "$SETTINGS"
} > node.toml.new
sync node.toml.new
mv node.toml.new node.toml
rm -r /tmp/seed
