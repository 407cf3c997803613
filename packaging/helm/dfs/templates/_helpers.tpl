{{/* Templates that take a list get the root context as its first item. */}}

{{- define "dfs.selector" -}}
app.kubernetes.io/name: dfs
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* The name, namespace and labels of a component's objects: (list $ COMPONENT) */}}
{{- define "dfs.metadata" -}}
name: {{ (first .).Release.Name }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "dfs.selector" . | nindent 2 }}
{{- end }}

{{/* (list $ COMPONENT VALUES) */}}
{{- define "dfs.podMetadata" -}}
labels:
  {{- include "dfs.selector" (initial .) | nindent 2 }}
annotations:
  {{- toYaml (merge (dict "kubectl.kubernetes.io/default-container" "dfs") (last .).podAnnotations) | nindent 2 }}
{{- end }}

{{/* Where a pod runs, and what all pods have in common: (list $ COMPONENT VALUES) */}}
{{- define "dfs.pod" -}}
{{- $values := last . -}}
enableServiceLinks: false
automountServiceAccountToken: {{ has (index . 1) (list "controller" "renewal") }}
nodeSelector:
  {{- toYaml (merge (dict "kubernetes.io/os" "linux") $values.nodeSelector) | nindent 2 }}
{{- with (first .).Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with $values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if $values.antiAffinity }}
{{- $peers := dict "matchLabels" (include "dfs.selector" (initial .) | fromYaml) }}
{{- $node := dict "labelSelector" $peers "topologyKey" "kubernetes.io/hostname" }}
{{- $zone := dict "labelSelector" $peers "topologyKey" "topology.kubernetes.io/zone" }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 50, podAffinityTerm: {{ toJson $zone }}}
    {{- if eq $values.antiAffinity "preferred" }}
      - {weight: 100, podAffinityTerm: {{ toJson $node }}}
    {{- else }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - {{ toJson $node }}
    {{- end }}
{{- end }}
{{- end }}

{{- define "dfs.nonRoot" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "dfs.confined" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "dfs.privileged" -}}
securityContext:
  privileged: true
  runAsUser: 0
{{- end }}

{{- define "dfs.image" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "dfs.anyAddress" -}}
{{ eq .Values.ipFamily "IPv6" | ternary "[::]" "0.0.0.0" }}
{{- end }}

{{- define "dfs.logOptions" -}}
{{- with .Values.log.filter }}
- {{ print "--log=" . | quote }}
{{- end }}
{{- if .Values.log.json }}
- --log-json
{{- end }}
{{- end }}

{{/* A command that runs a script of files/, with the container's args: (list $ NAME) */}}
{{- define "dfs.script" -}}
command:
  - bash
  - -c
  - |
    {{- (first .).Files.Get (printf "files/%s.sh" (last .)) | trim | nindent 4 }}
  - {{ last . }}
{{- end }}

{{/* The init container that fills a client's /etc/dfs: (list $ VALUES) */}}
{{- define "dfs.prepareClient" -}}
- name: prepare
  {{- include "dfs.image" (first .) | nindent 2 }}
  {{- include "dfs.script" (list (first .) "prepare-client") | nindent 2 }}
  {{- include "dfs.confined" . | nindent 2 }}
  resources: {{ toJson (last .).resources }}
  volumeMounts:
    - {name: config, mountPath: /etc/dfs}
    - {name: host, mountPath: /seed/host, readOnly: true}
    {{- if hasKey (last .) "adminSecret" }}
    - {name: admin, mountPath: /seed/admin, readOnly: true}
    {{- end }}
{{- end }}

{{/* The volumes of that container: (list $ VALUES) */}}
{{- define "dfs.clientVolumes" -}}
{{- $release := (first .).Release.Name -}}
- name: config
  emptyDir: {medium: Memory}
- name: host
  secret: {secretName: {{ (last .).hostSecret | default (print $release "-host") | quote }}, defaultMode: 288} # 0440
{{- if hasKey (last .) "adminSecret" }}
- name: admin
  secret: {secretName: {{ (last .).adminSecret | default (print $release "-admin") | quote }}, defaultMode: 288}
{{- end }}
{{- end }}

{{/* A sidecar of the driver, up to its first argument: (list $ NAME KEY_IN_VALUES) */}}
{{- define "dfs.sidecar" -}}
{{- $sidecars := (first .).Values.csi.sidecars -}}
- name: {{ index . 1 }}
  image: {{ printf "%s/%s" $sidecars.registry (get $sidecars (last .)) | quote }}
  {{- include "dfs.confined" . | nindent 2 }}
  resources: {{ toJson $sidecars.resources }}
  volumeMounts:
    - {name: socket, mountPath: /csi}
    {{- if eq (last .) "registrar" }}
    - {name: registration, mountPath: /registration}
    {{- end }}
  args:
    - --csi-address=/csi/csi.sock
{{- end }}

{{/* The sidecar livenessprobe answers these for the driver's container. */}}
{{- define "dfs.driverProbes" -}}
ports:
  - {name: health, containerPort: 9808}
startupProbe:
  httpGet: {path: /healthz, port: health}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 150
livenessProbe:
  httpGet: {path: /healthz, port: health}
  timeoutSeconds: 5
  failureThreshold: 6
{{- end }}

{{/* (list $ COMPONENT) */}}
{{- define "dfs.disruptionBudget" -}}
{{- if (first .).Values.podDisruptionBudgets.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "dfs.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "dfs.selector" . | nindent 6 }}
{{- end }}
{{- end }}
