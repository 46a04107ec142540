{{- if .Values.networkPolicy.enabled }}
{{- range $component := splitList " " (include "coatcheck.components" .) }}
{{- $this := list $ $component }}
{{- $peers := (get $.Values $component).allowFrom | default list }}
{{- if and (eq $component "authority") $.Values.edge.enabled }}
{{- $edge := include "coatcheck.selector" (list $ "edge") | fromYaml }}
{{- $peers = append $peers (dict "podSelector" (dict "matchLabels" $edge)) }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "coatcheck.name" $this }}
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "coatcheck.selector" $this | nindent 6 }}
  policyTypes: [Ingress]
  {{- /* A rule with an empty `from` would allow every source, so it is omitted. */}}
  {{- if or $peers $.Values.metrics.allowFrom }}
  ingress:
    {{- with $peers }}
    - from: {{- toYaml . | nindent 8 }}
      ports: {{ ternary "[{ port: 7480 }, { port: 7481 }]" "[{ port: 7443 }]" (eq $component "edge") }}
    {{- end }}
    {{- with $.Values.metrics.allowFrom }}
    - from: {{- toYaml . | nindent 8 }}
      ports: [{ port: 9464 }]
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
