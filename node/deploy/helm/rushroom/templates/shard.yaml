{{- $shard := dict "root" . "role" "shard" }}
{{- if lt (int .Values.shard.replicas) (int .Values.shard.initialMembers) }}
{{- fail "shard.replicas must be at least shard.initialMembers, because a new cluster waits for all of them" }}
{{- end }}
{{- $ids := values (.Values.shard.nodeIds | default dict) | toStrings }}
{{- if ne (len $ids) (len (uniq $ids)) }}
{{- fail "shard.nodeIds gives two pods the same id" }}
{{- end }}
{{- if and .Values.sandbox (semverCompare "<1.33.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail "sandbox needs Kubernetes 1.33 or later; set sandbox=false to do without item videos and HEIC photos" }}
{{- end }}
{{- if and .Values.backup.endpoint (not .Values.backup.keySecret) }}
{{- fail "backup.endpoint needs backup.keySecret" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "rushroom.metadata" $shard | nindent 2 }}
spec:
  serviceName: {{ include "rushroom.name" . }}-shard
  replicas: {{ .Values.shard.replicas }}
  # No pod is ready before all initial members run. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Time for a restarted node to catch up before the next one stops.
  minReadySeconds: 15
  selector:
    matchLabels:
      {{- include "rushroom.selector" $shard | nindent 6 }}
  template:
    {{- include "rushroom.pod" $shard | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.shard.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.shard.storage.size }}}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "rushroom.metadata" $shard | nindent 2 }}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "rushroom.selector" $shard | nindent 4 }}
  ports: [{name: grpc, port: 8081, targetPort: grpc}]
