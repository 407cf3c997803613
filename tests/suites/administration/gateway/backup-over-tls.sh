#!/usr/bin/env bash
# A gateway with TLS holds a backup repository.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"
. "$SCRIPTS/lib/repository.sh"

key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
openssl req -x509 "${key[@]}" -subj /CN=authority -keyout ca.key -out ca.pem
openssl req -x509 "${key[@]}" -subj /CN=dfs -CA ca.pem -CAkey ca.key -keyout key.pem -out cert.pem \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
gateway SECURE --tls-cert cert.pem --tls-key key.pem; R=https${SECURE#http}/backups/site
install -d -m 777 "$M/backups"; dfs volume create "$M/v"; seq 20000 > "$M/v/first"
export AWS_CA_BUNDLE=ca.pem; AWS_SECRET_ACCESS_KEY=wrong fails 403 dfs backup init "$R"
dfs backup init "$R"; dfs backup create "$M/v" --to "$R"
seq 5 30000 > "$M/v/second"; dfs backup create "$M/v" --to "$R"
dfs backup prune "$R" --keep last=1
# shellcheck disable=SC2012 # These names are plain.
is "$(ls "$M/backups/site/backups" | wc -l)" 1
dfs backup check "$R"; dfs backup restore "$R" restored; diff -r restored "$M/v"
