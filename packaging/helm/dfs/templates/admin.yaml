{{- $values := .Values.admin }}
{{- if $values.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "dfs.metadata" (list $ "admin") | nindent 2 }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- include "dfs.selector" (list $ "admin") | nindent 6 }}
  template:
    metadata:
      {{- include "dfs.podMetadata" (list $ "admin" $values) | nindent 6 }}
    spec:
      {{- include "dfs.pod" (list $ "admin" $values) | nindent 6 }}
      {{- if not $values.mount }}
      {{- include "dfs.nonRoot" $ | nindent 6 }}
      {{- end }}
      terminationGracePeriodSeconds: 45
      initContainers:
        {{- include "dfs.prepareClient" (list $ $values) | nindent 8 }}
      containers:
        - name: dfs
          {{- include "dfs.image" $ | nindent 10 }}
          {{- if $values.mount }}
          {{- include "dfs.privileged" $ | nindent 10 }}
          command: [dfs, mount, --foreground, -o, wait=1h, /mnt]
          readinessProbe:
            exec: {command: [grep, -qF, " /mnt fuse.dfs ", /proc/mounts]}
          {{- else }}
          {{- include "dfs.confined" $ | nindent 10 }}
          # The first process of a container gets no signal that it does not handle.
          command: [bash, -c, "trap exit TERM; sleep infinity & wait"]
          {{- end }}
          env:
            - {name: DFS_CLUSTER, value: /etc/dfs/cluster.toml}
            - {name: HOME, value: /tmp}
          workingDir: /tmp
          resources: {{ toJson $values.resources }}
          volumeMounts:
            - {name: config, mountPath: /etc/dfs}
            - {name: tmp, mountPath: /tmp}
      volumes:
        {{- include "dfs.clientVolumes" (list $ $values) | nindent 8 }}
        - {name: tmp, emptyDir: {}}
{{- end }}
