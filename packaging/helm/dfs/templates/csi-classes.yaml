{{- if .Values.csi.enabled }}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: dfs.csi
  labels:
    {{- include "dfs.selector" (list $ "driver") | nindent 4 }}
spec:
  attachRequired: false
  podInfoOnMount: false
  fsGroupPolicy: {{ .Values.csi.fsGroupPolicy }}
  volumeLifecycleModes: [Persistent]
{{- $class := .Values.csi.storageClass }}
{{- if $class.enabled }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote $class.name }}
  labels:
    {{- include "dfs.selector" (list $ "driver") | nindent 4 }}
  {{- if $class.default }}
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
  {{- end }}
provisioner: dfs.csi
reclaimPolicy: {{ $class.reclaimPolicy }}
allowVolumeExpansion: true
volumeBindingMode: Immediate
{{- with $class.parameters }}
parameters:
  {{- range $key, $value := . }}
  {{- /* Helm reads numbers as floats, and would print a million as 1e+06. */}}
  {{ $key }}: {{ kindIs "string" $value | ternary $value (int64 $value) | quote }}
  {{- end }}
{{- end }}
{{- with $class.mountOptions }}
mountOptions: {{ toJson . }}
{{- end }}
{{- end }}
{{- $class = .Values.csi.snapshots.class }}
{{- if and .Values.csi.snapshots.enabled $class.enabled }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ quote $class.name }}
  labels:
    {{- include "dfs.selector" (list $ "driver") | nindent 4 }}
  {{- if $class.default }}
  annotations:
    snapshot.storage.kubernetes.io/is-default-class: "true"
  {{- end }}
driver: dfs.csi
deletionPolicy: {{ $class.deletionPolicy }}
{{- end }}
{{- end }}
