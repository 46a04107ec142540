{{/* The metadata of a component's pods. */}}
{{- define "coatcheck.podMetadata" -}}
{{- $ := first . -}}
{{- $values := get $.Values (last .) -}}
{{- $checksum := include (print "coatcheck.restartSettings." (last .)) $ | sha256sum -}}
labels:
  {{- merge (include "coatcheck.labels" . | fromYaml) ($values.podLabels | default dict) | toYaml | nindent 2 }}
annotations:
  {{- merge (dict "checksum/restart-settings" $checksum) ($values.podAnnotations | default dict) | toYaml | nindent 2 }}
{{- end -}}

{{/* The part of a pod's spec that is the same for all components. */}}
{{- define "coatcheck.podSpec" -}}
{{- $ := first . -}}
{{- $values := get $.Values (last .) -}}
serviceAccountName: {{ include "coatcheck.fullname" $ }}
automountServiceAccountToken: false
# Otherwise each Service named coatcheck… adds variables such as COATCHECK_PORT.
enableServiceLinks: false
securityContext: {{- toYaml $.Values.podSecurityContext | nindent 2 }}
{{- with $.Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $key, $value := pick $values "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "coatcheck.spread" -}}
topologySpreadConstraints:
  {{- range $key := list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
  - topologyKey: {{ $key }}
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "coatcheck.selector" $ | nindent 8 }}
  {{- end }}
  {{- if and (eq (last .) "authority") ((first .).Values.authority.voters).enabled }}
  {{- $name := include "coatcheck.name" . }}
  # A node with two voters would be a single point of failure. Further pods may run anywhere.
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
    labelSelector:
      matchExpressions:
        - key: statefulset.kubernetes.io/pod-name
          operator: In
          values: [{{ $name }}-0, {{ $name }}-1, {{ $name }}-2]
  {{- end }}
{{- end -}}

{{- define "coatcheck.container" -}}
{{- $ := first . -}}
image: {{ printf "%s:%s" $.Values.image.repository $.Values.image.tag | quote }}
imagePullPolicy: {{ $.Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- with (get $.Values (last .)).resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "coatcheck.lifecycle" -}}
startupProbe:
  httpGet: { path: /livez, port: health }
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: {{ div (get (first .).Values (last .)).startupSeconds 2 }}
livenessProbe:
  httpGet: { path: /livez, port: health }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 3
readinessProbe:
  httpGet: { path: /readyz, port: health }
  {{- if eq (last .) "authority" }}
  # Paces a rolling update. Before Kubernetes 1.34, a Parallel StatefulSet ignores minReadySeconds.
  # The headless Service publishes the pod's address meanwhile.
  initialDelaySeconds: {{ (first .).Values.authority.minReadySeconds }}
  {{- end }}
  periodSeconds: 1
  timeoutSeconds: 2
  failureThreshold: 3
lifecycle:
  # Keeps serving until the Services have stopped sending new connections to this pod.
  preStop:
    sleep: { seconds: 5 }
{{- end -}}

{{/*
One volume holds the configuration and every secret of a component. The kubelet updates it in
place, which it would not do for a subPath mount or for an environment variable.

$files maps each path in the volume to the name and key of a Secret.
*/}}
{{- define "coatcheck.filesVolume" -}}
{{- $ := first . -}}
{{- $component := last . -}}
{{- $values := get $.Values $component -}}
{{- $secret := include "coatcheck.tlsSecret" . -}}
{{- $files := dict -}}
{{- if include "coatcheck.hasCertificate" . -}}
{{- $_ := set $files "tls.crt" (dict "name" $secret "key" "tls.crt") -}}
{{- $_ := set $files "tls.key" (dict "name" $secret "key" "tls.key") -}}
{{- end -}}
{{- if or (eq $values.tls.mode "mutual") (and (eq $component "edge") (ne $.Values.authority.tls.mode "dangerous-plaintext")) -}}
{{- $_ := set $files "ca.crt" (ternary $.Values.caSecret (dict "name" $secret "key" "ca.crt") (ne $.Values.caSecret.name "")) -}}
{{- end -}}
{{- if eq $component "edge" -}}
{{- $_ := set $files "proxy-ca.crt" $values.proxyCaSecret -}}
{{- $_ := set $files "service-key" $values.serviceKeySecret -}}
{{- else -}}
{{- $redis := $.Values.redis -}}
{{- $_ := set $files "redis-password" $redis.passwordSecret -}}
{{- $_ := set $files "sentinel-password" $redis.sentinelPasswordSecret -}}
{{- $_ := set $files "redis-ca.crt" $redis.caSecret -}}
{{- $_ := set $files "redis.crt" (dict "name" $redis.certificateSecretName "key" "tls.crt") -}}
{{- $_ := set $files "redis.key" (dict "name" $redis.certificateSecretName "key" "tls.key") -}}
{{- end -}}
- name: files
  projected:
    defaultMode: 0440
    sources:
      - configMap: { name: {{ include "coatcheck.name" . }} }
      {{- range $path, $source := $files }}
      {{- if $source.name }}
      - secret:
          name: {{ $source.name | quote }}
          items: [{ key: {{ $source.key | quote }}, path: {{ $path }} }]
      {{- end }}
      {{- end }}
{{- range $index, $name := $values.secrets }}
- name: secret-{{ $index }}
  secret: { secretName: {{ $name | quote }}, defaultMode: 0440 }
{{- end }}
{{- end -}}

{{- define "coatcheck.filesMounts" -}}
- { name: files, mountPath: /etc/coatcheck/files, readOnly: true }
{{- range $index, $name := (get (first .).Values (last .)).secrets }}
- { name: secret-{{ $index }}, mountPath: {{ print "/etc/coatcheck/secrets/" $name | quote }}, readOnly: true }
{{- end }}
{{- end -}}

{{/* The variables that both the authority and `coatcheck restore` need. */}}
{{- define "coatcheck.storeEnv" -}}
{{- $redis := .Values.redis -}}
- { name: COATCHECK_CONFIG, value: /etc/coatcheck/files/config.yaml }
- { name: COATCHECK_REDIS_URL, value: {{ $redis.url | quote }} }
{{- if $redis.passwordSecret.name }}
- { name: COATCHECK_REDIS_PASSWORD_FILE, value: /etc/coatcheck/files/redis-password }
{{- end }}
{{- if $redis.sentinelPasswordSecret.name }}
- { name: COATCHECK_REDIS_SENTINEL_PASSWORD_FILE, value: /etc/coatcheck/files/sentinel-password }
{{- end }}
{{- if $redis.caSecret.name }}
- { name: COATCHECK_REDIS_CA, value: /etc/coatcheck/files/redis-ca.crt }
{{- end }}
{{- if $redis.certificateSecretName }}
- { name: COATCHECK_REDIS_CERT, value: /etc/coatcheck/files/redis.crt }
- { name: COATCHECK_REDIS_KEY, value: /etc/coatcheck/files/redis.key }
{{- end }}
{{- if (.Values.authority.voters).requireVotes }}
- { name: COATCHECK_REQUIRE_VOTES, value: "1" }
{{- end }}
{{- end -}}

{{- define "coatcheck.authorityEnv" -}}
{{- $authority := .Values.authority -}}
{{ include "coatcheck.storeEnv" . }}
- { name: COATCHECK_LISTEN, value: "{{ include "coatcheck.anyAddress" . }}:7443" }
- { name: COATCHECK_HEALTH_LISTEN, value: "{{ include "coatcheck.anyAddress" . }}:7453" }
- { name: COATCHECK_METRICS_LISTEN, value: "{{ include "coatcheck.anyAddress" . }}:9464" }
{{- if $authority.journal.enabled }}
- { name: COATCHECK_JOURNAL_DIR, value: /var/lib/coatcheck/journal }
{{- end }}
{{- if ($authority.voters).enabled }}
- { name: COATCHECK_VOTER, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
{{- end }}
{{- if not (include "coatcheck.hasMetricsTls" (list . "authority")) }}
- { name: COATCHECK_DANGEROUS_PLAINTEXT, value: "1" }
{{- end }}
{{- if ne $authority.tls.mode "dangerous-plaintext" }}
- { name: COATCHECK_TLS_CERT, value: /etc/coatcheck/files/tls.crt }
- { name: COATCHECK_TLS_KEY, value: /etc/coatcheck/files/tls.key }
{{- end }}
{{- if eq $authority.tls.mode "mutual" }}
- { name: COATCHECK_TLS_CLIENT_CA, value: /etc/coatcheck/files/ca.crt }
{{- end }}
{{- end -}}

{{- define "coatcheck.anyAddress" -}}
{{- ternary "[::]" "0.0.0.0" .Values.ipv6 -}}
{{- end -}}
