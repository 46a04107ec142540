{{- $authority := list . "authority" }}
{{- $this := list . "restore" }}
{{- /* Each journal has its own pod, because the volumes may be in different zones. */}}
{{- range $index := until (int .Values.restore.journals) }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "coatcheck.name" $this }}-{{ $index }}
  labels: {{- merge (include "coatcheck.labels" $this | fromYaml) ($.Values.authority.podLabels | default dict) | toYaml | nindent 4 }}
  {{- with $.Values.authority.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "coatcheck.podSpec" $authority | nindent 2 }}
  terminationGracePeriodSeconds: 1
  containers:
    - name: restore
      {{- include "coatcheck.container" $authority | nindent 6 }}
      command: [sleep, infinity]
      env:
        {{- include "coatcheck.storeEnv" $ | nindent 8 }}
        {{- with $.Values.authority.env }}{{ toYaml . | nindent 8 }}{{ end }}
      volumeMounts:
        {{- include "coatcheck.filesMounts" $authority | nindent 8 }}
        - { name: copies, mountPath: /copies }
        {{- if $.Values.authority.journal.enabled }}
        - { name: journal, mountPath: /var/lib/coatcheck, readOnly: true }
        {{- end }}
  volumes:
    {{- include "coatcheck.filesVolume" $authority | nindent 4 }}
    - { name: copies, emptyDir: {} }
    {{- if $.Values.authority.journal.enabled }}
    - name: journal
      persistentVolumeClaim:
        claimName: journal-{{ include "coatcheck.fullname" $ }}-{{ $index }}
    {{- end }}
{{- end }}
