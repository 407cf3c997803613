{{- if .Values.serviceMonitor.enabled }}
apiVersion: v1
kind: Service
metadata:
  {{- include "dfs.metadata" (list $ "metrics") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ipFamilies: [{{ .Values.ipFamily }}]
  # Every pod that has a port of this name.
  selector:
    app.kubernetes.io/name: dfs
    app.kubernetes.io/instance: {{ quote .Release.Name }}
  ports:
    - {name: metrics, port: 9200, targetPort: metrics}
{{- $mounter := and .Values.csi.enabled .Values.csi.mounter.enabled .Values.csi.mounter.metricsPort }}
{{- if $mounter }}
---
# Mounters declare no port.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-mounter
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "dfs.selector" (list $ "metrics") | nindent 4 }}
spec:
  clusterIP: None
  ipFamilies: [{{ .Values.ipFamily }}]
  selector:
    {{- include "dfs.selector" (list $ "mounter") | nindent 4 }}
  ports:
    - {name: metrics, port: {{ $mounter }}}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "dfs.metadata" (list $ "metrics") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "dfs.selector" (list $ "metrics") | nindent 6 }}
  # A mounter has up to 500 for each volume.
  sampleLimit: {{ $mounter | empty | ternary 500 250000 }}
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      # The rules and alerts in monitoring/ need the labels job, cluster, role and node.
      relabelings:
        - {targetLabel: job, replacement: dfs}
        - {targetLabel: cluster, replacement: {{ quote .Release.Name }}}
        - {targetLabel: role, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]}
        - {targetLabel: role, sourceLabels: [role], regex: mounter, replacement: mount}
        - {targetLabel: node, sourceLabels: [__meta_kubernetes_pod_name], regex: "{{ .Release.Name }}-(.*)"}
        - {targetLabel: node, sourceLabels: [role, __meta_kubernetes_pod_node_name], regex: "mount;(.*)"}
{{- end }}
