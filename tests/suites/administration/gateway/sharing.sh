#!/usr/bin/env bash
# Policies, ACLs, forms and links give the access that they name, and no more.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/s3-suite.sh"

gateway ONE; gateway PRIVATE --private-buckets; gateway MASKED --umask 077; mount_as bob
suite sharing
