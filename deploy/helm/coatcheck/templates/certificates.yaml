{{- range $component := splitList " " (include "coatcheck.components" .) }}
{{- $this := list $ $component }}
{{- $tls := (get $.Values $component).tls }}
{{- if and (include "coatcheck.hasCertificate" $this) (not $tls.secretName) }}
{{- $name := include "coatcheck.name" $this }}
{{- $namespace := $.Release.Namespace }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
spec:
  secretName: {{ include "coatcheck.tlsSecret" $this }}
  issuerRef: {{- toYaml $.Values.certManager.issuerRef | nindent 4 }}
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
  usages: [digital signature, server auth{{ if eq $component "edge" }}, client auth{{ end }}]
  dnsNames:
    {{- range $service := ternary (list $name) (list (print $name "-headless") $name) (eq $component "edge") }}
    - {{ $service }}.{{ $namespace }}.svc.{{ $.Values.clusterDomain }}
    - {{ $service }}.{{ $namespace }}.svc
    - {{ $service }}.{{ $namespace }}
    - {{ $service }}
    {{- end }}
    {{- if eq $component "authority" }}
    # For `kubectl port-forward`.
    - localhost
    {{- end }}
    {{- range $tls.extraDnsNames }}
    - {{ quote . }}
    {{- end }}
{{- end }}
{{- end }}
