{{- if .Values.cluster.enabled }}
{{- range $role, $port := dict "meta" 7100 "storage" 7200 "keys" 7300 }}
{{- $values := get $.Values.cluster $role }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "dfs.metadata" (list $ $role) | nindent 2 }}
spec:
  clusterIP: None
  # A server becomes ready only after the others have reached it.
  publishNotReadyAddresses: true
  ipFamilies: [{{ $.Values.ipFamily }}]
  selector:
    {{- include "dfs.selector" (list $ $role) | nindent 4 }}
  ports:
    - {name: quic, port: {{ $port }}, protocol: UDP}
    - {name: tcp, port: {{ $port }}, protocol: TCP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "dfs.metadata" (list $ $role) | nindent 2 }}
spec:
  serviceName: {{ $.Release.Name }}-{{ $role }}
  replicas: {{ $values.replicas | default 3 }}
  ordinals: {start: 1}
  # No server is ready alone. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "dfs.selector" (list $ $role) | nindent 6 }}
  template:
    metadata:
      {{- include "dfs.podMetadata" (list $ $role $values) | nindent 6 }}
    spec:
      {{- include "dfs.pod" (list $ $role $values) | nindent 6 }}
      {{- include "dfs.nonRoot" $ | nindent 6 }}
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: prepare
          {{- include "dfs.image" $ | nindent 10 }}
          {{- include "dfs.script" (list $ "prepare-server") | nindent 10 }}
          {{- include "dfs.confined" $ | nindent 10 }}
          resources: {{ toJson $values.resources }}
          env:
            - {name: ROLE, value: {{ $role }}}
            - {name: PORT, value: {{ quote $port }}}
            - {name: ANY_ADDRESS, value: {{ include "dfs.anyAddress" $ | quote }}}
            - {name: SETTINGS, value: {{ quote $values.settings }}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dfs}
            - {name: tmp, mountPath: /tmp}
            # The pods of a StatefulSet share their Secret. Each sees only its own entry.
            - {name: seed, mountPath: /seed, subPathExpr: $(POD_NAME), readOnly: true}
      containers:
        - name: dfs
          {{- include "dfs.image" $ | nindent 10 }}
          {{- include "dfs.confined" $ | nindent 10 }}
          command: [dfs, serve]
          args:
            - --config=/var/lib/dfs/node.toml
            - --metrics={{ include "dfs.anyAddress" $ }}:9200
            {{- include "dfs.logOptions" $ | nindent 12 }}
          ports:
            # kubectl and Helm merge this list by number, so it cannot have the TCP port too.
            - {name: quic, containerPort: {{ $port }}, protocol: UDP}
            - {name: metrics, containerPort: 9200}
          startupProbe:
            httpGet: {path: /alive, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div $values.startupSeconds 2 }}
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            # An update goes on once a server has been ready for 10 s. Kubernetes may ignore
            # minReadySeconds with the policy Parallel.
            successThreshold: 6
          livenessProbe:
            httpGet: {path: /alive, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 12
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dfs}
            - {name: tmp, mountPath: /tmp}
            {{- if $values.backupVolume }}
            - {name: backup, mountPath: /backup}
            {{- end }}
            {{- range $values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {medium: Memory}
        - name: seed
          secret: {secretName: {{ $.Release.Name }}-{{ $role }}, defaultMode: 288} # 0440
        {{- with $values.backupVolume }}
        - {{ toJson (merge (dict "name" "backup") .) }}
        {{- end }}
        {{- range $values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $values.persistence.size }}}
{{- include "dfs.disruptionBudget" (list $ $role) }}
{{- end }}
{{- end }}
