{{- if .Values.edge.enabled }}
{{- $this := list . "edge" }}
{{- $edge := .Values.edge }}
{{- $isPlaintext := eq $edge.tls.mode "dangerous-plaintext" }}
{{- $any := include "coatcheck.anyAddress" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "coatcheck.name" $this }}
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
spec:
  replicas: {{ $edge.replicas }}
  minReadySeconds: {{ $edge.minReadySeconds }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: {{- include "coatcheck.selector" $this | nindent 6 }}
  template:
    metadata: {{- include "coatcheck.podMetadata" $this | nindent 6 }}
    spec:
      {{- include "coatcheck.podSpec" $this | nindent 6 }}
      {{- include "coatcheck.spread" $this | nindent 6 }}
      # 5 s for the preStop hook, 5 s for requests in flight, and a margin.
      terminationGracePeriodSeconds: 20
      containers:
        - name: edge
          {{- include "coatcheck.container" $this | nindent 10 }}
          command: [coatcheck, edge]
          args:
            - /etc/coatcheck/files/config.yaml
            - --http={{ $any }}:7480
            - --grpc={{ $any }}:7481
            - --health={{ $any }}:7482
            - --metrics={{ $any }}:9464
            {{- if not (include "coatcheck.hasMetricsTls" $this) }}
            - --dangerous-plaintext
            {{- end }}
            {{- if not $isPlaintext }}
            - --tls-cert=/etc/coatcheck/files/tls.crt
            - --tls-key=/etc/coatcheck/files/tls.key
            {{- end }}
            {{- if eq $edge.tls.mode "mutual" }}
            - --tls-client-ca=/etc/coatcheck/files/{{ if $edge.proxyCaSecret.name }}proxy-{{ end }}ca.crt
            {{- end }}
            - --target={{ include "coatcheck.target" . }}
            {{- if eq .Values.authority.tls.mode "dangerous-plaintext" }}
            - --plaintext
            {{- else }}
            - --ca=/etc/coatcheck/files/ca.crt
            {{- end }}
            {{- if eq .Values.authority.tls.mode "mutual" }}
            - --cert=/etc/coatcheck/files/tls.crt
            - --key=/etc/coatcheck/files/tls.key
            {{- end }}
          {{- if or $edge.serviceKeySecret.name $edge.env }}
          env:
            {{- if $edge.serviceKeySecret.name }}
            - { name: COATCHECK_SERVICE_KEY_FILE, value: /etc/coatcheck/files/service-key }
            {{- end }}
            {{- with $edge.env }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- end }}
          ports:
            - { name: http, containerPort: 7480 }
            - { name: grpc, containerPort: 7481 }
            - { name: health, containerPort: 7482 }
            - { name: metrics, containerPort: 9464 }
          {{- include "coatcheck.lifecycle" $this | nindent 10 }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: {{- include "coatcheck.filesMounts" $this | nindent 12 }}
      volumes: {{- include "coatcheck.filesVolume" $this | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "coatcheck.name" $this }}
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
spec:
  selector: {{- include "coatcheck.selector" $this | nindent 4 }}
  ports:
    - { name: http, port: 7480, targetPort: http, appProtocol: {{ ternary "http" "https" $isPlaintext }} }
    - { name: grpc, port: 7481, targetPort: grpc, appProtocol: {{ ternary "grpc" "tls" $isPlaintext }} }
    - { name: metrics, port: 9464, targetPort: metrics }
{{- end }}
