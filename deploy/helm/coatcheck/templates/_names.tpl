{{/*
Templates that depend on a component take (list $ "<component>"), where the component is
"authority", "edge" or "restore".
*/}}

{{/* The limit leaves room for the suffixes of pod names and revision labels. */}}
{{- define "coatcheck.fullname" -}}
{{- $default := ternary .Release.Name (printf "%s-coatcheck" .Release.Name) (contains "coatcheck" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 50 | trimSuffix "-" -}}
{{- end -}}

{{- define "coatcheck.name" -}}
{{- $component := last . -}}
{{- include "coatcheck.fullname" (first .) }}{{ if ne $component "authority" }}-{{ $component }}{{ end -}}
{{- end -}}

{{/* The full DNS name of a component's Service. */}}
{{- define "coatcheck.host" -}}
{{- $ := first . -}}
{{- include "coatcheck.name" . }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain -}}
{{- end -}}

{{- define "coatcheck.headlessHost" -}}
{{- include "coatcheck.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain -}}
{{- end -}}

{{- define "coatcheck.target" -}}
dns:///{{ include "coatcheck.headlessHost" . }}:7443
{{- end -}}

{{- define "coatcheck.tlsSecret" -}}
{{- (get (first .).Values (last .)).tls.secretName | default (printf "%s-tls" (include "coatcheck.name" .)) -}}
{{- end -}}

{{- define "coatcheck.selector" -}}
app.kubernetes.io/name: coatcheck
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "coatcheck.labels" -}}
{{ include "coatcheck.selector" . }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end -}}

{{/* The components that serve requests, separated by spaces. */}}
{{- define "coatcheck.components" -}}
authority{{ if .Values.edge.enabled }} edge{{ end }}
{{- end -}}

{{/* Not empty if the component presents a certificate, as a server or as a client. */}}
{{- define "coatcheck.hasCertificate" -}}
{{- $values := (first .).Values -}}
{{- if or (ne (get $values (last .)).tls.mode "dangerous-plaintext") (eq $values.authority.tls.mode "mutual") }}true{{ end -}}
{{- end -}}

{{/*
Not empty if the component serves metrics with mutual TLS. Otherwise it needs its "dangerous
plaintext" setting, which does not turn off the TLS of its other listeners.
*/}}
{{- define "coatcheck.hasMetricsTls" -}}
{{- if eq (get (first .).Values (last .)).tls.mode "mutual" }}true{{ end -}}
{{- end -}}
