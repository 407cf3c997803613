{{- /* A new pod of a client starts from the certificate in its Secret, so that must stay valid. */}}
{{- /* With --reuse-values, an upgrade from release aee6836f has none of these values. */}}
{{- $values := mergeOverwrite (dict "schedule" "17 3 * * 2" "podAnnotations" dict "nodeSelector" dict) (.Values.renewal | default dict) }}
{{- $clients := list }}
{{- range list .Values.admin .Values.gateway }}{{ if .enabled }}{{ $clients = append $clients . }}{{ end }}{{ end }}
{{- if .Values.csi.enabled }}
  {{- $clients = append $clients .Values.csi.controller }}
  {{- if .Values.csi.mounter.enabled }}{{ $clients = append $clients .Values.csi.mounter }}{{ end }}
{{- end }}
{{- $secrets := list }}
{{- range $clients }}
  {{- $secrets = append $secrets (.hostSecret | default (print $.Release.Name "-host")) }}
  {{- if hasKey . "adminSecret" }}{{ $secrets = append $secrets (.adminSecret | default (print $.Release.Name "-admin")) }}{{ end }}
{{- end }}
{{- $secrets = uniq $secrets }}
{{- if and (dig "enabled" true $values) $secrets }}
{{- $name := print .Release.Name "-renewal" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "dfs.metadata" (list $ "renewal") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "dfs.metadata" (list $ "renewal") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ toJson $secrets }}
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "dfs.metadata" (list $ "renewal") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "dfs.metadata" (list $ "renewal") | nindent 2 }}
spec:
  schedule: {{ quote $values.schedule }}
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      template:
        metadata:
          {{- include "dfs.podMetadata" (list $ "renewal" $values) | nindent 10 }}
        spec:
          {{- include "dfs.pod" (list $ "renewal" $values) | nindent 10 }}
          {{- include "dfs.nonRoot" $ | nindent 10 }}
          serviceAccountName: {{ $name }}
          restartPolicy: Never
          containers:
            - name: dfs
              {{- include "dfs.image" $ | nindent 14 }}
              {{- include "dfs.confined" $ | nindent 14 }}
              {{- include "dfs.script" (list $ "renew") | nindent 14 }}
              args: {{ toJson $secrets }}
              resources: {{ toJson ($values.resources | default dict) }}
              volumeMounts:
                - {name: tmp, mountPath: /tmp}
                {{- range $number, $secret := $secrets }}
                - {name: secret-{{ $number }}, mountPath: /seed/{{ $secret }}, readOnly: true}
                {{- end }}
          volumes:
            - name: tmp
              emptyDir: {medium: Memory}
            {{- range $number, $secret := $secrets }}
            - name: secret-{{ $number }}
              secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440
            {{- end }}
{{- end }}
