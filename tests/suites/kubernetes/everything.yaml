# Values that switch on every part of the chart, and take the branches that the defaults do not.
image: {repository: "registry.example:5000/dfs", tag: "2"}
imagePullSecrets: [{name: registry}]
log: {json: true, filter: "info,openraft=error"}
cluster:
  meta:
    settings: |
      pacing = "off"
      snapshot_every = 1000
    nodeSelector: {disk: fast}
    tolerations: [{key: storage, operator: Exists}]
    podAnnotations: {note: "a: b"}
  keys:
    backupVolume: {persistentVolumeClaim: {claimName: key-backups}}
    extraVolumes: [{name: spare, emptyDir: {}}]
    extraVolumeMounts: [{name: spare, mountPath: /spare}]
  storage:
    replicas: 4
    antiAffinity: preferred
    settings: capacity_bytes = "10 GiB"
    resources: {limits: {memory: 8Gi}}
admin: {mount: true}
csi:
  kubeletDirectory: /srv/kubelet/
  hostDirectory: /srv/dfs-csi
  node: {maxVolumes: 100}
  mounter: {options: [cache=/var/lib/dfs-csi/cache, cache_size=100M]}
  snapshots: {enabled: true, class: {default: true}}
  storageClass:
    name: shared
    parameters: {inodes: 1000000, write: ALL, owner: alice, sourceData: copy}
    mountOptions: [noexec]
gateway:
  enabled: true
  domain: s3.example:9000
  umask: "077"
  tlsSecret: s3-tls
  graceSeconds: 1
  cacheSize: 100Mi
  antiAffinity: required
  service: {type: LoadBalancer, port: 443, annotations: {internal: "true"}}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
