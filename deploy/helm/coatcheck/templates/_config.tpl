{{/* The sorted tenants of the edge's rules, as a JSON list. */}}
{{- define "coatcheck.edgeTenants" -}}
{{- $config := .Values.edge.config -}}
{{- $tenants := list -}}
{{- range $name, $rule := $config.rules -}}
{{- $tenant := get ($rule | default dict) "tenant" | default $config.tenant -}}
{{- if not (and $tenant (kindIs "string" $tenant)) -}}
{{- fail (printf "edge.config.tenant or edge.config.rules.%s.tenant must be a string" $name) -}}
{{- end -}}
{{- $tenants = append $tenants $tenant -}}
{{- end -}}
{{- $tenants | uniq | sortAlpha | toJson -}}
{{- end -}}

{{/* Not empty if the values define the edge's caller, so that the chart must not add it. */}}
{{- define "coatcheck.hasEdgeCaller" -}}
{{- range .Values.authority.config.callers }}{{ if eq (toString .name) "edge" }}true{{ end }}{{ end -}}
{{- end -}}

{{- define "coatcheck.config.authority" -}}
{{- $config := deepCopy .Values.authority.config -}}
{{- if and .Values.edge.enabled (not (include "coatcheck.hasEdgeCaller" .)) -}}
{{- $edge := .Values.edge.config -}}
{{- $roles := list "validator" "revoker" -}}
{{- if or $edge.express_session ($edge.cookie).rotate_every }}{{ $roles = append $roles "issuer" }}{{ end -}}
{{- $tenants := include "coatcheck.edgeTenants" . | fromJsonArray -}}
{{- $names := list (include "coatcheck.host" (list . "edge")) -}}
{{- $caller := dict "name" "edge" "roles" $roles "tenants" $tenants "dns_names" $names -}}
{{- $_ := set $config "callers" (append $config.callers $caller) -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{- define "coatcheck.config.edge" -}}
{{- toYaml .Values.edge.config -}}
{{- end -}}

{{/* The settings that a running process cannot reload. A change to them replaces the pods. */}}
{{- define "coatcheck.restartSettings.authority" -}}
{{- .Values.authority.config.limits | default dict | toJson -}}
{{- end -}}

{{- define "coatcheck.restartSettings.edge" -}}
{{- include "coatcheck.edgeTenants" . }} {{ .Values.edge.config.cache_entries_max | toJson -}}
{{- end -}}
