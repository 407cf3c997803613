{{- $values := .Values.csi.mounter }}
{{- if and .Values.csi.enabled $values.enabled }}
{{- $kubelet := clean .Values.csi.kubeletDirectory }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "dfs.metadata" (list $ "mounter") | nindent 2 }}
spec:
  # A pod passes its mounts to the next, so both must run at once. Only with a surge does Kubernetes
  # start the next while a deleted pod is still there.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 100%, maxUnavailable: 0}
  selector:
    matchLabels:
      {{- include "dfs.selector" (list $ "mounter") | nindent 6 }}
  template:
    metadata:
      {{- include "dfs.podMetadata" (list $ "mounter" $values) | nindent 6 }}
    spec:
      {{- include "dfs.pod" (list $ "mounter" .Values.csi.node) | nindent 6 }}
      # The mounts get the node's name, by which they prefer replicas on the same node.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # A mount that sees its callers finds deadlocks at once, and ends any request of a killed one.
      hostPID: true
      # It ends as soon as the next pod has the mounts, and serves them while that cannot start.
      terminationGracePeriodSeconds: 86400
      initContainers:
        {{- include "dfs.prepareClient" (list $ $values) | nindent 8 }}
      containers:
        - name: dfs
          {{- include "dfs.image" $ | nindent 10 }}
          {{- include "dfs.privileged" $ | nindent 10 }}
          command: [dfs, csi, mounter]
          args:
            - --directory=/var/lib/dfs-csi
            - --cluster=/etc/dfs/cluster.toml
            - --ready-file=/etc/dfs/ready
            - {{ print "--root=" .Values.csi.root | quote }}
            {{- with $values.options }}
            - -o
            - {{ join "," . | quote }}
            {{- end }}
            {{- include "dfs.logOptions" $ | nindent 12 }}
            {{- /* The port is not declared, or the scheduler would keep the next pod off the node. */}}
            {{- with $values.metricsPort }}
            - --metrics={{ include "dfs.anyAddress" $ }}:{{ . }}
            {{- end }}
          # There is no liveness probe, because pods lose their open files when this container is killed.
          readinessProbe:
            exec: {command: [test, -e, /etc/dfs/ready]}
            timeoutSeconds: 5
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/dfs}
            - {name: host-directory, mountPath: /var/lib/dfs-csi, mountPropagation: Bidirectional}
            # To see whether pods still have the single mount of release aee6836f.
            - {name: kubelet, mountPath: {{ quote $kubelet }}, mountPropagation: HostToContainer, readOnly: true}
      volumes:
        {{- include "dfs.clientVolumes" (list $ $values) | nindent 8 }}
        - name: kubelet
          hostPath: {path: {{ quote $kubelet }}, type: Directory}
        - name: host-directory
          hostPath: {path: {{ quote .Values.csi.hostDirectory }}, type: DirectoryOrCreate}
{{- end }}
