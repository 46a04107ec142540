{{- range $component := splitList " " (include "coatcheck.components" .) }}
{{- $this := list $ $component }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "coatcheck.name" $this }}
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
spec:
  maxUnavailable: 1
  # A Redis outage makes every pod unready, and must not block the draining of nodes.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "coatcheck.selector" $this | nindent 6 }}
{{- end }}
