{{- /* Refuses what values.schema.json cannot, or cannot explain. */}}
{{- if not .Values.image.repository }}
  {{- fail "image.repository is not set: build the image with `cargo xtask image`, push it, and name it here" }}
{{- end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" .Release.Name) }}
  {{- fail "the release's name becomes part of host names: use up to 40 of a-z, 0-9 and -, and begin with a letter" }}
{{- end }}
{{- $class := .Values.csi.storageClass }}
{{- if and .Values.cluster.enabled .Values.csi.enabled $class.enabled }}
  {{- range $role := list "meta" "keys" "storage" }}
    {{- $used := (get $.Values.cluster $role).persistence.storageClass }}
    {{- if or (eq $used $class.name) (and $class.default (not $used)) }}
      {{- fail (printf "cluster.%s.persistence.storageClass must name another class than %s: dfs cannot store its own servers' data" $role $class.name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and .Values.csi.enabled .Values.gateway.enabled }}
  {{- $volumes := print (clean .Values.csi.root | trimSuffix "/") "/" }}
  {{- $buckets := print (clean .Values.gateway.root | trimSuffix "/") "/" }}
  {{- if or (hasPrefix $buckets $volumes) (hasPrefix $volumes $buckets) }}
    {{- fail "gateway.root and csi.root overlap, so users of S3 could reach the pods' volumes: choose separate directories" }}
  {{- end }}
{{- end }}
{{- if and .Values.gateway.tlsSecret .Values.gateway.behindTls }}
  {{- fail "gateway.behindTls is for a gateway that serves HTTP: set either it or gateway.tlsSecret" }}
{{- end }}
