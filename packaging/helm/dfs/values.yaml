# docs/guides/kubernetes.md explains how to use this chart.

# Build the image with `cargo xtask image`, and push it to your registry.
image:
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# That of the pods' first address: IPv4 or IPv6.
ipFamily: IPv4

log:
  # error, warn, info, debug, or a filter as in RUST_LOG. Empty: the program's default.
  filter: ""
  json: false

cluster:
  # Without it, the other parts use the cluster that the Secrets name.
  enabled: true

  meta:
    persistence:
      size: 20Gi
      # Empty: the default class.
      storageClass: ""
    # With "preferred", two servers of a role may share a node.
    antiAffinity: required
    # How long a server may take to open its data before it is restarted.
    startupSeconds: 1800
    # Lines for the table [node] of node.toml (docs/reference/configuration.md).
    settings: ""
    resources:
      requests: {cpu: 500m, memory: 2Gi}
    extraVolumes: []
    extraVolumeMounts: []
    priorityClassName: ""
    nodeSelector: {}
    tolerations: []
    podAnnotations: {}

  keys:
    persistence:
      size: 1Gi
      storageClass: ""
    # The source of a volume at /backup, for `dfs keys backup --automatic /backup`. For example:
    # {nfs: {server: nas.example, path: /dfs-keys}}. The user 10001 must be able to write there.
    backupVolume: {}
    antiAffinity: required
    startupSeconds: 600
    settings: ""
    resources:
      requests: {cpu: 50m, memory: 128Mi}
    extraVolumes: []
    extraVolumeMounts: []
    priorityClassName: ""
    nodeSelector: {}
    tolerations: []
    podAnnotations: {}

  storage:
    # Drain a node before you lower this.
    replicas: 3
    persistence:
      size: 100Gi
      storageClass: ""
    antiAffinity: required
    # A node needs about 5 s for each million files.
    startupSeconds: 3600
    settings: ""
    resources:
      requests: {cpu: 500m, memory: 1Gi}
    extraVolumes: []
    extraVolumeMounts: []
    priorityClassName: ""
    nodeSelector: {}
    tolerations: []
    podAnnotations: {}

# A pod with the administrator's credentials, for `kubectl exec`.
admin:
  enabled: true
  # Mounts the cluster on /mnt; paths such as dfs:/data need none. The pod is then privileged.
  mount: false
  # Empty: RELEASE-host and RELEASE-admin. The same goes for the other parts.
  hostSecret: ""
  adminSecret: ""
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}

csi:
  enabled: true
  # The directory of the cluster that contains the volumes.
  root: /kubernetes
  kubeletDirectory: /var/lib/kubelet
  # On each node, the mounter keeps the volumes' mounts and credentials here.
  hostDirectory: /var/lib/dfs-csi
  # File: the kubelet gives a volume's files to the pod's fsGroup. None: it leaves them as they are.
  fsGroupPolicy: File

  controller:
    hostSecret: ""
    adminSecret: ""
    # How long the sidecars wait for one call, such as a clone, before they repeat it.
    timeoutSeconds: 300
    # With hundreds of claims at a time, it needs over 1 GiB.
    resources:
      requests: {cpu: 50m, memory: 256Mi}
    priorityClassName: system-cluster-critical
    nodeSelector: {}
    tolerations: []
    podAnnotations: {}

  # The mounter runs on the same nodes, with the same priority.
  node:
    # How many volumes the scheduler may put on one node; 0 for any number.
    maxVolumes: 0
    resources:
      requests: {cpu: 10m, memory: 32Mi}
    priorityClassName: system-node-critical
    nodeSelector: {}
    tolerations:
      - operator: Exists
    podAnnotations: {}

  mounter:
    # Switch it off if the nodes mount the cluster through fstab, on `mount` in hostDirectory.
    enabled: true
    hostSecret: ""
    # Options for each volume's `dfs mount -o`, such as cache=/var/lib/dfs-csi/cache.
    options: []
    # A port of the node; 0 exports no metrics.
    metricsPort: 7400
    # Set no memory limit: pods lose their open files when a mount is killed.
    resources:
      requests: {cpu: 100m, memory: 512Mi}
    podAnnotations: {}

  sidecars:
    registry: registry.k8s.io/sig-storage
    provisioner: csi-provisioner:v6.3.0
    resizer: csi-resizer:v2.2.1
    snapshotter: csi-snapshotter:v8.6.0
    registrar: csi-node-driver-registrar:v2.17.0
    livenessProbe: livenessprobe:v2.19.0
    resources:
      requests: {cpu: 10m, memory: 32Mi}

  storageClass:
    enabled: true
    name: dfs
    default: false
    reclaimPolicy: Delete
    # inodes, class, profile, read, write, owner and sourceData.
    parameters: {}
    mountOptions: []

  # Needs the snapshot CRDs and the snapshot controller of Kubernetes.
  snapshots:
    enabled: false
    class:
      enabled: true
      name: dfs
      default: false
      deletionPolicy: Delete

gateway:
  enabled: false
  replicas: 2
  hostSecret: ""
  # The directory of the cluster that contains the buckets. It must exist.
  root: /buckets
  region: us-east-1
  domain: ""
  umask: "022"
  # New buckets get mode 700, so that only policies and ACLs open them to others.
  privateBuckets: false
  # A Secret of the type kubernetes.io/tls. With it, the gateway serves HTTPS.
  tlsSecret: ""
  # An ingress or a balancer serves HTTPS.
  behindTls: false
  # How long a stopping gateway still accepts connections.
  graceSeconds: 10
  # The size of a disk cache in an emptyDir, such as 10Gi.
  cacheSize: ""
  service:
    type: ClusterIP
    port: 9000
    annotations: {}
  antiAffinity: preferred
  resources:
    requests: {cpu: 250m, memory: 1Gi}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}

# A CronJob that renews the certificates in the clients' Secrets, which last 180 days.
renewal:
  enabled: true
  schedule: "17 3 * * 2"
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}

# Lets an eviction take only one pod of each role of servers, and one gateway, at a time.
podDisruptionBudgets:
  enabled: true

# Needs the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 10s
  labels: {}
