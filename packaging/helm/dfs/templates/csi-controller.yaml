{{- if .Values.csi.enabled }}
{{- $values := .Values.csi.controller }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "dfs.metadata" (list $ "controller") | nindent 2 }}
spec:
  # Each sidecar elects its own leader, so two pods could work on one volume at once.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "dfs.selector" (list $ "controller") | nindent 6 }}
  template:
    metadata:
      {{- include "dfs.podMetadata" (list $ "controller" $values) | nindent 6 }}
    spec:
      {{- include "dfs.pod" (list $ "controller" $values) | nindent 6 }}
      serviceAccountName: {{ .Release.Name }}-controller
      terminationGracePeriodSeconds: 45
      initContainers:
        {{- include "dfs.prepareClient" (list $ $values) | nindent 8 }}
      containers:
        - name: dfs
          {{- include "dfs.image" $ | nindent 10 }}
          {{- include "dfs.confined" $ | nindent 10 }}
          command: [dfs, csi, controller]
          args:
            - --endpoint=unix:///csi/csi.sock
            - --cluster=/etc/dfs/cluster.toml
            - {{ print "--root=" .Values.csi.root | quote }}
            {{- include "dfs.logOptions" $ | nindent 12 }}
          {{- include "dfs.driverProbes" $ | nindent 10 }}
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/dfs}
            - {name: socket, mountPath: /csi}
        {{- include "dfs.sidecar" (list $ "provisioner" "provisioner") | nindent 8 }}
            - --timeout={{ $values.timeoutSeconds }}s
            - --leader-election
            - --feature-gates=VolumeAttributesClass=false
            # A claim takes several requests, and the default allows five a second.
            - --kube-api-qps=50
            - --kube-api-burst=100
        {{- include "dfs.sidecar" (list $ "resizer" "resizer") | nindent 8 }}
            - --timeout={{ $values.timeoutSeconds }}s
            - --leader-election
            - --feature-gates=VolumeAttributesClass=false
            # A volume grows while it is in use, so the resizer need not watch pods.
            - --handle-volume-inuse-error=false
        {{- if .Values.csi.snapshots.enabled }}
        {{- include "dfs.sidecar" (list $ "snapshotter" "snapshotter") | nindent 8 }}
            - --timeout={{ $values.timeoutSeconds }}s
            - --leader-election
        {{- end }}
        {{- include "dfs.sidecar" (list $ "liveness-probe" "livenessProbe") | nindent 8 }}
            - --http-endpoint=:9808
            - --probe-timeout=4s
      volumes:
        {{- include "dfs.clientVolumes" (list $ $values) | nindent 8 }}
        - {name: socket, emptyDir: {}}
{{- end }}
