{{- range $component := splitList " " (include "coatcheck.components" .) }}
{{- $this := list $ $component }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "coatcheck.name" $this }}
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
data:
  config.yaml: |
    {{- include (print "coatcheck.config." $component) $ | nindent 4 }}
{{- end }}
