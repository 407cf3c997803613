#!/bin/bash
# Renews the certificates in the named Secrets. The first one has cluster.toml.
set -euo pipefail
umask 077
export HOME=/tmp
account=/var/run/secrets/kubernetes.io/serviceaccount
[[ $KUBERNETES_SERVICE_HOST == *:* ]] && host="[$KUBERNETES_SERVICE_HOST]" || host=$KUBERNETES_SERVICE_HOST
secrets=https://$host:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$(< $account/namespace)/secrets
cluster=/seed/$1/cluster.toml

if ! grep -q '^\[\[keys\]\]' "$cluster"; then
    echo "the cluster has no key servers, so its certificates are not renewed"
    exit
fi
echo "Authorization: Bearer $(< $account/token)" > /tmp/header

manifest() {
    local file
    printf 'apiVersion: v1\nkind: Secret\nmetadata: {name: "%s"}\ndata:\n' "$1"
    for file in credentials/*; do echo "  ${file##*/}: $(base64 -w 0 "$file")"; done
}

renew() {
    mkdir -p "/tmp/$1/credentials" && cd "/tmp/$1" && cp "/seed/$1"/* credentials && chmod u+w credentials/* &&
        sed 's/^credentials *=.*/credentials = "credentials"/' "$cluster" > cluster.toml &&
        dfs cert renew --cluster cluster.toml &&
        # As kubectl, so that a later `secrets.sh | kubectl apply --server-side` meets no conflict.
        manifest "$1" | curl --silent --show-error --fail --max-time 60 --output /dev/null --cacert $account/ca.crt \
            --header @/tmp/header --header 'Content-Type: application/apply-patch+yaml' --request PATCH \
            --data-binary @- "$secrets/$1?fieldManager=kubectl&force=true"
}

# A revoked certificate must not keep the others from being renewed.
code=0
for name; do
    renew "$name" || { echo "the Secret $name is not renewed" >&2; code=1; }
done
exit $code
