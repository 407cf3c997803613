{{- if .Values.csi.enabled }}
{{- $values := .Values.csi.node }}
{{- $kubelet := clean .Values.csi.kubeletDirectory }}
{{- $hasMounter := .Values.csi.mounter.enabled }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "dfs.metadata" (list $ "node") | nindent 2 }}
spec:
  updateStrategy:
    rollingUpdate: {maxUnavailable: 10%}
  selector:
    matchLabels:
      {{- include "dfs.selector" (list $ "node") | nindent 6 }}
  template:
    metadata:
      {{- include "dfs.podMetadata" (list $ "node" $values) | nindent 6 }}
    spec:
      {{- include "dfs.pod" (list $ "node" $values) | nindent 6 }}
      # SELinux lets only this type reach the socket of a privileged container, in a directory of the node.
      securityContext:
        seLinuxOptions: {type: spc_t}
      containers:
        - name: dfs
          {{- include "dfs.image" $ | nindent 10 }}
          {{- include "dfs.privileged" $ | nindent 10 }}
          command: [dfs, csi, node]
          args:
            - --endpoint=unix:///csi/csi.sock
            - --node-id=$(NODE_NAME)
            - {{ $hasMounter | ternary "--mounter=/var/lib/dfs-csi" "--mount=/var/lib/dfs-csi/mount" }}
            {{- with $values.maxVolumes }}
            - --max-volumes={{ int . }}
            {{- end }}
            - {{ print "--root=" .Values.csi.root | quote }}
            {{- include "dfs.logOptions" $ | nindent 12 }}
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          {{- include "dfs.driverProbes" $ | nindent 10 }}
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: kubelet, mountPath: {{ quote $kubelet }}, mountPropagation: Bidirectional}
            - name: host-directory
              mountPath: /var/lib/dfs-csi
              mountPropagation: {{ $hasMounter | ternary "Bidirectional" "HostToContainer" }}
        {{- include "dfs.sidecar" (list $ "registrar" "registrar") | nindent 8 }}
            - {{ print "--kubelet-registration-path=" $kubelet "/plugins/dfs.csi/csi.sock" | quote }}
        {{- include "dfs.sidecar" (list $ "liveness-probe" "livenessProbe") | nindent 8 }}
            - --http-endpoint=:9808
            - --probe-timeout=4s
      volumes:
        - name: socket
          hostPath: {path: {{ print $kubelet "/plugins/dfs.csi" | quote }}, type: DirectoryOrCreate}
        - name: registration
          hostPath: {path: {{ print $kubelet "/plugins_registry" | quote }}, type: Directory}
        - name: kubelet
          hostPath: {path: {{ quote $kubelet }}, type: Directory}
        - name: host-directory
          hostPath: {path: {{ quote .Values.csi.hostDirectory }}, type: DirectoryOrCreate}
{{- end }}
