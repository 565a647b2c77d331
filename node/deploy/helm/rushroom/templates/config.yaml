apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "rushroom.metadata" (dict "root" . "role" "config") | nindent 2 }}
data:
  rushroom.toml: |
    {{- include "rushroom.config" . | trim | nindent 4 }}
  pod.sh: |
    {{- .Files.Get "files/pod.sh" | trim | nindent 4 }}
  # Not part of the pods' checksum, so a new entry restarts no pod.
  node-ids: |
    # ORDINAL ID
    {{- range $ordinal, $id := .Values.shard.nodeIds }}
    {{ $ordinal }} {{ int $id }}
    {{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "rushroom.name" . }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
