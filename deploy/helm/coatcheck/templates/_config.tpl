{{/* The edge's tenants, sorted, as a JSON list. */}}
{{- define "coatcheck.edgeTenants" -}}
{{- $config := .Values.edge.config -}}
{{- $tenants := list -}}
{{- range $source := append (values ($config.rules | default dict)) $config -}}
{{- $id := get ($source | default dict) "tenant" -}}
{{- /* Spells a number as the edge's file does. toString would turn 1234567 into 1.234567e+06. */ -}}
{{- $tenants = append $tenants (ternary $id (toYaml $id) (or (kindIs "string" $id) (kindIs "invalid" $id))) -}}
{{- end -}}
{{- $tenants | compact | uniq | sortAlpha | toJson -}}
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
{{- /* Helm reads an unquoted `off` as false. */ -}}
{{- range $policy := $config.policies -}}
{{- $binding := get ($policy | default dict) "binding" | default dict -}}
{{- range $key, $value := $binding }}{{ if eq (toJson $value) "false" }}{{ $_ := set $binding $key "off" }}{{ end }}{{ end -}}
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
{{- with .Values.edge.config.subset_size }} {{ . }}{{ end -}}
{{- end -}}
