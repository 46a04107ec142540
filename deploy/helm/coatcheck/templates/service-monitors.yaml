{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if $monitor.enabled }}
{{- range $component := splitList " " (include "coatcheck.components" .) }}
{{- $this := list $ $component }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "coatcheck.name" $this }}
  labels: {{- merge (dict) $monitor.labels (include "coatcheck.labels" $this | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "coatcheck.selector" $this | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ $monitor.interval }}
      {{- if include "coatcheck.hasMetricsTls" $this }}
      {{- $secret := quote $monitor.certificateSecretName }}
      scheme: https
      tlsConfig:
        serverName: {{ ternary (include "coatcheck.host" $this) (include "coatcheck.headlessHost" $) (eq $component "edge") }}
        ca:
          secret: {{ ternary (toJson $.Values.caSecret) (printf "{ name: %s, key: ca.crt }" $secret) (ne $.Values.caSecret.name "") }}
        {{- if and (eq $component "edge") $.Values.edge.proxyCaSecret.name }}
        {{- $secret = quote $monitor.edgeCertificateSecretName }}
        {{- end }}
        cert:
          secret: { name: {{ $secret }}, key: tls.crt }
        keySecret: { name: {{ $secret }}, key: tls.key }
      {{- end }}
      relabelings:
        # The alert rules expect the job "coatcheck", and the default is the name of the Service.
        - action: replace
          targetLabel: job
          replacement: {{ include "coatcheck.name" $this }}
{{- end }}
{{- end }}
