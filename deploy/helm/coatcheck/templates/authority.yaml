{{- $this := list . "authority" }}
{{- $authority := .Values.authority }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "coatcheck.name" $this }}
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
spec:
  replicas: {{ if .Values.restore.journals }}0{{ else }}{{ $authority.replicas }}{{ end }}
  serviceName: {{ include "coatcheck.name" $this }}-headless
  # No instance is ready without Redis or a required vote, and that must not block the others' start.
  podManagementPolicy: Parallel
  # A restore needs the journals of removed instances too.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: {{- include "coatcheck.selector" $this | nindent 6 }}
  template:
    metadata: {{- include "coatcheck.podMetadata" $this | nindent 6 }}
    spec:
      {{- include "coatcheck.podSpec" $this | nindent 6 }}
      {{- include "coatcheck.spread" $this | nindent 6 }}
      # 5 s for the preStop hook, up to 25 s for the shutdown, and a margin.
      terminationGracePeriodSeconds: 35
      containers:
        - name: authority
          {{- include "coatcheck.container" $this | nindent 10 }}
          command: [coatcheck, serve]
          env:
            {{- include "coatcheck.authorityEnv" . | nindent 12 }}
            {{- with $authority.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: grpc, containerPort: 7443 }
            - { name: health, containerPort: 7453 }
            - { name: metrics, containerPort: 9464 }
          {{- include "coatcheck.lifecycle" $this | nindent 10 }}
          # Shows a configuration error in `kubectl describe pod`.
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            {{- include "coatcheck.filesMounts" $this | nindent 12 }}
            {{- if $authority.journal.enabled }}
            - { name: journal, mountPath: /var/lib/coatcheck }
            {{- end }}
      volumes: {{- include "coatcheck.filesVolume" $this | nindent 8 }}
  {{- if $authority.journal.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $authority.journal.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ $authority.journal.size }} }
  {{- end }}
