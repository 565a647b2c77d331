{{- range $role := list "shard" "edge" "sfu" }}
{{- $context := dict "root" $ "role" $role }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "rushroom.metadata" $context | nindent 2 }}
spec:
  # Any two shard nodes may hold the majority of a shard's replicas.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "rushroom.selector" $context | nindent 6 }}
{{- end }}
