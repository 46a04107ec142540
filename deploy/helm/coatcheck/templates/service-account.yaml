apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "coatcheck.fullname" . }}
  labels: {{- include "coatcheck.labels" (list . "authority") | nindent 4 }}
  {{- with .Values.serviceAccountAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
