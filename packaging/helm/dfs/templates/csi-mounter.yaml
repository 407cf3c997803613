{{- $values := .Values.csi.mounter }}
{{- if and .Values.csi.enabled $values.enabled }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "dfs.metadata" (list $ "mounter") | nindent 2 }}
spec:
  # The end of this pod breaks every volume on its node. So it has no liveness probe either.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      {{- include "dfs.selector" (list $ "mounter") | nindent 6 }}
  template:
    metadata:
      {{- include "dfs.podMetadata" (list $ "mounter" $values) | nindent 6 }}
    spec:
      {{- include "dfs.pod" (list $ "mounter" .Values.csi.node) | nindent 6 }}
      # The mount gets the node's name, by which it prefers replicas on the same node.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # A mount may take 35 s to write what it has buffered.
      terminationGracePeriodSeconds: 45
      initContainers:
        {{- include "dfs.prepareClient" (list $ $values) | nindent 8 }}
      containers:
        - name: dfs
          {{- include "dfs.image" $ | nindent 10 }}
          {{- include "dfs.privileged" $ | nindent 10 }}
          {{- include "dfs.script" (list $ "mount") | nindent 10 }}
          args:
            - -o
            - {{ concat (list "allow_other" "wait=1h") $values.options | join "," | quote }}
            {{- include "dfs.logOptions" $ | nindent 12 }}
          {{- with $values.metricsPort }}
            - --metrics={{ include "dfs.anyAddress" $ }}:{{ . }}
          ports:
            - {name: metrics, containerPort: {{ . }}}
          {{- end }}
          readinessProbe:
            exec: {command: [grep, -qF, " /var/lib/dfs-csi/mount fuse.dfs ", /proc/mounts]}
            timeoutSeconds: 5
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/dfs}
            - {name: host-directory, mountPath: /var/lib/dfs-csi, mountPropagation: Bidirectional}
      volumes:
        {{- include "dfs.clientVolumes" (list $ $values) | nindent 8 }}
        - name: host-directory
          hostPath: {path: {{ quote .Values.csi.hostDirectory }}, type: DirectoryOrCreate}
{{- end }}
