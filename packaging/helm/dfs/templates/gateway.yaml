{{- $values := .Values.gateway }}
{{- if $values.enabled }}
{{- $scheme := $values.tlsSecret | empty | ternary "HTTP" "HTTPS" }}
apiVersion: v1
kind: Service
metadata:
  {{- include "dfs.metadata" (list $ "gateway") | nindent 2 }}
  {{- with $values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $values.service.type }}
  ipFamilies: [{{ .Values.ipFamily }}]
  selector:
    {{- include "dfs.selector" (list $ "gateway") | nindent 4 }}
  ports:
    - {name: s3, port: {{ $values.service.port }}, targetPort: s3, appProtocol: {{ lower $scheme }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "dfs.metadata" (list $ "gateway") | nindent 2 }}
spec:
  replicas: {{ $values.replicas }}
  strategy:
    # A further pod may find no node if each needs its own.
    {{- if eq $values.antiAffinity "required" }}
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
    {{- else }}
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    {{- end }}
  selector:
    matchLabels:
      {{- include "dfs.selector" (list $ "gateway") | nindent 6 }}
  template:
    metadata:
      {{- include "dfs.podMetadata" (list $ "gateway" $values) | nindent 6 }}
    spec:
      {{- include "dfs.pod" (list $ "gateway" $values) | nindent 6 }}
      {{- include "dfs.nonRoot" $ | nindent 6 }}
      # After the grace, requests in progress get 30 s.
      terminationGracePeriodSeconds: {{ add $values.graceSeconds 40 }}
      initContainers:
        {{- include "dfs.prepareClient" (list $ $values) | nindent 8 }}
      containers:
        - name: dfs
          {{- include "dfs.image" $ | nindent 10 }}
          {{- include "dfs.confined" $ | nindent 10 }}
          command: [dfs, gateway]
          args:
            - --cluster=/etc/dfs/cluster.toml
            - --listen={{ include "dfs.anyAddress" $ }}:9000
            - --metrics={{ include "dfs.anyAddress" $ }}:9200
            - {{ print "--root=" $values.root | quote }}
            - --region={{ $values.region }}
            - --umask={{ $values.umask }}
            - --grace={{ $values.graceSeconds }}s
            {{- if $values.privateBuckets }}
            - --private-buckets
            {{- end }}
            {{- with $values.domain }}
            - --domain={{ . }}
            {{- end }}
            {{- if $values.tlsSecret }}
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            {{- end }}
            {{- if $values.behindTls }}
            - --behind-tls
            {{- end }}
            {{- with $values.cacheSize }}
            - --cache=/cache/blocks
            - --cache-size={{ . }}B
            {{- end }}
            {{- include "dfs.logOptions" $ | nindent 12 }}
          ports:
            - {name: s3, containerPort: 9000}
            - {name: metrics, containerPort: 9200}
          startupProbe:
            httpGet: {path: /_dfs/health, port: s3, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 150
          readinessProbe:
            httpGet: {path: /_dfs/ready, port: s3, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 4
          livenessProbe:
            httpGet: {path: /_dfs/health, port: s3, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/dfs}
            {{- if $values.tlsSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if $values.cacheSize }}
            - {name: cache, mountPath: /cache}
            {{- end }}
      volumes:
        {{- include "dfs.clientVolumes" (list $ $values) | nindent 8 }}
        {{- with $values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- if $values.cacheSize }}
        - {name: cache, emptyDir: {}}
        {{- end }}
{{- include "dfs.disruptionBudget" (list $ "gateway") }}
{{- end }}
