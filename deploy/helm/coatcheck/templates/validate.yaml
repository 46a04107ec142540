{{- /*
Reports all the mistakes that values.schema.json cannot explain. The Redis URL is checked here
because a schema error would print it, with any password in it.
*/ -}}
{{- $errors := list -}}
{{- $authority := .Values.authority -}}
{{- $edge := .Values.edge -}}

{{- if not (and .Values.image.repository .Values.image.tag) -}}
{{- $errors = append $errors "image.repository and image.tag are required: build server/Dockerfile and push it to your registry" -}}
{{- end -}}

{{- if not (regexMatch `^rediss?(\+sentinel|\+cluster)?://.` .Values.redis.url) -}}
{{- $errors = append $errors "redis.url is required, and must begin with redis://, rediss://, redis[s]+sentinel:// or redis[s]+cluster://" -}}
{{- else if and (regexMatch `@|(?i)[?&]\w*password=` .Values.redis.url) (not (regexMatch `^[^/]+//[^:@]*:@[^@?]*$` .Values.redis.url)) -}}
{{- $errors = append $errors "redis.url must not contain a password: put it into the Secret redis.passwordSecret.name, and write a user name as redis://user:@host" -}}
{{- end -}}

{{- if not (and $authority.config.callers (kindIs "slice" $authority.config.callers)) -}}
{{- $errors = append $errors "authority.config.callers must list the services that may call the authority" -}}
{{- end -}}
{{- range $key, $_ := omit $authority.config "callers" "policies" "tenants" "limits" "encryption" "delegation" "denied_attributes" -}}
{{- if not (hasPrefix "x-" $key) -}}
{{- $errors = append $errors (printf "authority.config.%s is not a section of the configuration file" $key) -}}
{{- end -}}
{{- end -}}

{{- range $component := splitList " " (include "coatcheck.components" .) -}}
{{- if and (include "coatcheck.hasCertificate" (list $ $component)) (not (get $.Values $component).tls.secretName) (not $.Values.certManager.issuerRef.name) -}}
{{- $errors = append $errors (printf "the %s needs a certificate: set %s.tls.secretName or certManager.issuerRef.name" $component $component) -}}
{{- end -}}
{{- $monitor := $.Values.metrics.serviceMonitor -}}
{{- if and $monitor.enabled (include "coatcheck.hasMetricsTls" (list $ $component)) (not $monitor.certificateSecretName) -}}
{{- $errors = append $errors (printf "Prometheus needs a client certificate for the %s: set metrics.serviceMonitor.certificateSecretName" $component) -}}
{{- end -}}
{{- end -}}

{{- $voters := $authority.voters | default dict -}}
{{- if and $voters.enabled (not $authority.journal.enabled) -}}
{{- $errors = append $errors "authority.voters.enabled needs authority.journal.enabled, because a voter stores its vote in its journal" -}}
{{- end -}}
{{- if and $voters.enabled (has (int $authority.replicas) (list 1 2)) -}}
{{- $errors = append $errors "authority.voters.enabled needs authority.replicas of at least 3, because the pods 0, 1 and 2 are the voters" -}}
{{- end -}}
{{- if and $voters.requireVotes (not $voters.enabled) -}}
{{- $errors = append $errors "authority.voters.requireVotes needs authority.voters.enabled, or no instance would become ready" -}}
{{- else if $voters.requireVotes -}}
{{- $running := (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "coatcheck.fullname" .)).spec -}}
{{- if and ($running).replicas (not (contains `"COATCHECK_VOTER"` (toJson $running))) -}}
{{- $errors = append $errors "the running pods do not vote yet, so the first updated pod would never become ready: upgrade with only authority.voters.enabled, and then add authority.voters.requireVotes" -}}
{{- end -}}
{{- end -}}

{{- $managed := list "COATCHECK_SERVICE_KEY" "COATCHECK_DANGEROUS_PLAINTEXT" "COATCHECK_VOTER" -}}
{{- range include "coatcheck.authorityEnv" . | fromYamlArray }}{{ $managed = append $managed .name }}{{ end -}}
{{- range concat ($authority.env | default list) ($edge.env | default list) -}}
{{- if has .name $managed -}}
{{- $errors = append $errors (printf "env must not set %s, because the chart has a value for it" .name) -}}
{{- end -}}
{{- end -}}

{{- if $edge.enabled -}}
{{- if not (and $edge.config.tenant $edge.config.rules) -}}
{{- $errors = append $errors "edge.config.tenant and edge.config.rules are required" -}}
{{- end -}}
{{- if and $edge.proxyCaSecret.name (ne $edge.tls.mode "mutual") -}}
{{- $errors = append $errors "edge.proxyCaSecret has no effect unless edge.tls.mode is mutual" -}}
{{- end -}}
{{- if and $edge.proxyCaSecret.name .Values.metrics.serviceMonitor.enabled (not .Values.metrics.serviceMonitor.edgeCertificateSecretName) -}}
{{- $errors = append $errors "Prometheus needs a certificate from the proxy CA: set metrics.serviceMonitor.edgeCertificateSecretName" -}}
{{- end -}}
{{- if and .Values.networkPolicy.enabled (not $edge.allowFrom) -}}
{{- $errors = append $errors "edge.allowFrom must select your proxy, or the network policy blocks it" -}}
{{- end -}}
{{- if and (ne $authority.tls.mode "mutual") (not (and $edge.serviceKeySecret.name (include "coatcheck.hasEdgeCaller" .))) -}}
{{- $errors = append $errors "without mutual TLS, the edge needs edge.serviceKeySecret.name, and a caller named edge with that key's hash in authority.config.callers" -}}
{{- end -}}
{{- if and (eq $authority.tls.mode "server") (eq $edge.tls.mode "dangerous-plaintext") (not (or .Values.caSecret.name $edge.tls.secretName)) -}}
{{- $errors = append $errors "the edge needs caSecret.name to verify the authority's certificate" -}}
{{- end -}}
{{- end -}}

{{- if and .Values.metrics.serviceMonitor.enabled .Values.networkPolicy.enabled (not .Values.metrics.allowFrom) -}}
{{- $errors = append $errors "metrics.allowFrom must select your Prometheus, or the network policy blocks it" -}}
{{- end -}}

{{- with $errors }}{{ fail (printf "Invalid values:\n- %s\n%s" (join "\n- " .) (include "coatcheck.quoteWarning" $) | trim) }}{{ end -}}
