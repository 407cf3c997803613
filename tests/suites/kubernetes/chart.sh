#!/bin/bash
# Installs and upgrades the Helm chart on a real API server. No pod runs here; pods.py and node/ run them.
# Needs helm, kubectl, kube-apiserver, etcd and dfs on PATH, and a scratch directory in L.
set -eEuo pipefail
HERE=$(cd "$(dirname "$0")" && pwd)
CHART=$HERE/../../../packaging/helm/dfs
T=$(mktemp -d "$L/chart.XXXXXX")
IMAGE=(--set image.repository=registry.example/dfs)
EVERYTHING=(--values "$HERE/everything.yaml")
export HOME=$T KUBECONFIG=$T/kubeconfig
unset "${!HELM_@}" "${!XDG_@}" DFS_CLUSTER
cd "$T"

finish() {
    local code=$?
    trap - ERR
    jobs -p | xargs -r kill -9
    wait 2> /dev/null
    [ $code = 0 ] || tail -n 5 ./*.log | cut -c 1-300 >&2
    rm -rf "$T"
}
trap finish EXIT
trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR

is() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'" >&2; false; }; }

fails() {
    local said
    if said=$("${@:2}" 2>&1) || ! grep -q -- "$1" <<< "$said"; then echo "${*:2} says: ${said:0:1000}" >&2; false; fi
}

soon() {
    local end=$((SECONDS + 180))
    until "$@" > /dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { "$@"; return; }
        sleep 1
    done
}

free_ports() {
    python3 -c 'import socket; print(*[s.getsockname()[1] for s in [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]])'
}

start_api_server() {
    local client peer api token
    read -r client peer api <<< "$(free_ports)"
    token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" > tokens.csv
    openssl genrsa -out accounts.key 2048 2> /dev/null
    etcd --data-dir etcd --listen-client-urls "http://127.0.0.1:$client" --advertise-client-urls "http://127.0.0.1:$client" \
        --listen-peer-urls "http://127.0.0.1:$peer" > etcd.log 2>&1 &
    # Its services have both families. No controller makes the namespaces' default accounts.
    kube-apiserver --etcd-servers "http://127.0.0.1:$client" --bind-address 127.0.0.1 --secure-port "$api" \
        --advertise-address 127.0.0.1 --endpoint-reconciler-type none --cert-dir certs --token-auth-file tokens.csv \
        --authorization-mode RBAC --allow-privileged --service-cluster-ip-range 10.96.0.0/24,fd00:96::/112 \
        --disable-admission-plugins ServiceAccount --service-account-issuer https://issuer.example \
        --service-account-key-file accounts.key --service-account-signing-key-file accounts.key > api.log 2>&1 &
    {
        kubectl config set-cluster test --server "https://127.0.0.1:$api" --certificate-authority "$T/certs/apiserver.crt"
        kubectl config set-credentials admin --token "$token"
        kubectl config set-context test --cluster test --user admin
        kubectl config use-context test
    } > /dev/null
    soon kubectl get --raw /readyz
}

# Validates strictly, and installs or upgrades the release dfs: deploy NAMESPACE OPTIONS
deploy() {
    helm lint --quiet --strict "$CHART" "${@:2}"
    helm template dfs "$CHART" --namespace "$@" |
        kubectl apply --server-side --field-manager helm --force-conflicts --dry-run=server --validate=strict \
            --warnings-as-errors -f - > /dev/null
    helm upgrade --install dfs "$CHART" --reset-values --namespace "$@" > /dev/null
}

workloads() { kubectl get statefulsets,daemonsets,deployments -n "$1" -o json; }
names() { workloads "$1" | jq -r '[.items[].metadata.name | ltrimstr("dfs-")] | sort | join(" ")'; }
generations() { workloads "$1" | jq -c '[.items[].metadata | {(.name): .generation}] | add'; }

# Submits a pod of each workload, which checks more than its template does: admit NAMESPACE
admit() {
    workloads "$1" | jq '.items[] | {apiVersion: "v1", kind: "Pod", metadata: {name: .metadata.name}, spec: .spec.template.spec}
        + {claims: [.spec.volumeClaimTemplates[]?.metadata | {name, persistentVolumeClaim: {claimName: .name}}]}
        | .spec.volumes += .claims | del(.claims)' |
        kubectl create -n "$1" --dry-run=server --validate=strict --warnings-as-errors -f - > /dev/null
}

# Every Secret that a pod mounts must exist.
has_secrets() {
    workloads "$1" | jq -r '.. | .secretName? // empty' | sort -u | xargs kubectl get secret -n "$1" > /dev/null
}

may() { kubectl auth can-i --as system:serviceaccount:dfs:dfs-controller "$@" 2> /dev/null || true; }
refused() { fails "$1" helm template dfs "$CHART" "${IMAGE[@]}" "${@:2}"; }
secrets() { "$CHART/secrets.sh" "$@" | kubectl apply --server-side --validate=strict -f - > /dev/null; }

echo "bad values are refused"
fails 'cargo xtask image' helm template dfs "$CHART"
fails 'begin with a letter' helm template 1dfs "$CHART" "${IMAGE[@]}"
refused 'repository' --set image.repository=registry.example/dfs:1
refused 'replicas' --set cluster.storage.replicas=2
refused 'replicas' --set cluster.meta.replicas=5
refused 'size' --set cluster.storage.persistence.size=10GB
refused 'antiAffinity' --set cluster.keys.antiAffinity=hard
refused 'gatway' --set gatway.enabled=true
refused 'enabled' --set-string csi.enabled=no
refused 'root' --set csi.root=kubernetes
refused 'hostDirectory' --set csi.hostDirectory=/var
refused 'write' --set csi.storageClass.parameters.write=TWO
refused 'inodes' --set csi.storageClass.parameters.inodes=0
refused 'replicas' --set csi.storageClass.parameters.replicas=2
refused 'sourceData' --set csi.storageClass.parameters.sourceData=link
refused 'maxVolumes' --set csi.node.maxVolumes=-1
refused 'umask' --set gateway.umask=22
refused 'either it or' --set gateway.behindTls=true,gateway.tlsSecret=tls
refused 'ipFamily' --set ipFamily=both
refused 'its own servers' --set cluster.meta.persistence.storageClass=dfs
refused 'its own servers' --set csi.storageClass.default=true
refused 'overlap' --set gateway.enabled=true,gateway.root=/
refused 'overlap' --set gateway.enabled=true,gateway.root=/kubernetes/s3
fails 'usage' "$CHART/secrets.sh" keys
fails 'from 3 to' "$CHART/secrets.sh" keys dfs dfs 2
fails 'begin with a letter' "$CHART/secrets.sh" keys a/b dfs 3
fails 'cannot read' "$CHART/secrets.sh" keys dfs dfs
[ ! -e keys ]

start_api_server
kubectl apply -f "$HERE/crds.yaml" > /dev/null
kubectl wait --for condition=Established -f "$HERE/crds.yaml" > /dev/null
for namespace in dfs confined outside; do kubectl create namespace $namespace > /dev/null; done

echo "the defaults install"
secrets keys dfs dfs 3
fails 'not made for' "$CHART/secrets.sh" keys dfs other 3
deploy dfs "${IMAGE[@]}"
is "$(names dfs)" 'admin controller keys meta mounter node storage'
admit dfs
has_secrets dfs
is "$(kubectl get poddisruptionbudgets -n dfs -o name | wc -l)" 3

echo "the sidecars have their rights, and no others"
is "$(may create persistentvolumes)" yes
is "$(may patch persistentvolumeclaims --subresource status -A)" yes
is "$(may update leases -n dfs)" yes
is "$(may update leases -n kube-system)" no
is "$(may get secrets -n dfs)" no
is "$(may list pods -A)" no
is "$(may delete persistentvolumeclaims -A)" no
is "$(may list volumesnapshotclasses)" no

renewal_may() { kubectl auth can-i --as system:serviceaccount:dfs:dfs-renewal -n dfs "$@" 2> /dev/null || true; }
is "$(renewal_may patch secret/dfs-host) $(renewal_may patch secret/dfs-keys) $(renewal_may get secrets)" 'yes no no'

echo "a further storage node restarts no pod"
templates() { workloads dfs | jq -c '[.items[].spec.template]'; }
before=$(templates)
secrets keys dfs dfs 4
deploy dfs "${IMAGE[@]}" --set cluster.storage.replicas=4
is "$(templates)" "$before"
is "$(kubectl get secret dfs-storage -n dfs -o json | jq -r '.data | keys | join(" ")')" \
    'dfs-storage-1 dfs-storage-2 dfs-storage-3 dfs-storage-4'

echo "an upgrade switches everything on, and rolls back"
deploy dfs "${EVERYTHING[@]}"
is "$(names dfs)" 'admin controller gateway keys meta mounter node storage'
admit dfs
is "$(workloads dfs | jq -r '[.. | .image? // empty | select(startswith("registry.k8s.io/") | not)] | unique[]')" \
    registry.example:5000/dfs:2
is "$(kubectl get storageclass shared -o jsonpath='{.parameters.inodes}')" 1000000
is "$(may list volumesnapshotclasses)" yes
kubectl get -n dfs servicemonitor/dfs-metrics volumesnapshotclass/dfs > /dev/null
before_repeat=$(generations dfs)
deploy dfs "${EVERYTHING[@]}"
is "$(generations dfs)" "$before_repeat"
helm rollback dfs 2 --namespace dfs > /dev/null
is "$(templates)" "$before"
helm uninstall dfs --namespace dfs > /dev/null
is "$(names dfs)" ''

echo "without the driver, all pods meet the standard \"restricted\", here with IPv6"
kubectl label namespace confined pod-security.kubernetes.io/enforce=restricted > /dev/null
deploy confined "${IMAGE[@]}" --set csi.enabled=false,gateway.enabled=true,gateway.behindTls=true,ipFamily=IPv6
is "$(names confined)" 'admin gateway keys meta storage'
admit confined

echo "the driver and the gateway use a cluster outside"
dfs init elsewhere --meta 1=127.0.0.1:7100 --keys 1=127.0.0.1:7300 > /dev/null 2>&1
secrets elsewhere dfs outside
deploy outside "${IMAGE[@]}" --set cluster.enabled=false,admin.enabled=false,gateway.enabled=true,csi.mounter.enabled=false \
    --set csi.storageClass.default=true,podDisruptionBudgets.enabled=false
is "$(names outside)" 'controller gateway node'
admit outside
has_secrets outside
echo passed
