{{- $this := list . "authority" }}
{{- /* A service mesh would otherwise infer plaintext gRPC from the name of the port. */}}
{{- $protocol := ternary "grpc" "tls" (eq .Values.authority.tls.mode "dangerous-plaintext") }}
# For SDKs and the edge, which connect to every instance and avoid the unhealthy ones themselves.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "coatcheck.name" $this }}-headless
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
spec:
  clusterIP: None
  # One failed Redis partition makes every instance unready. SDKs must still reach the other 15.
  publishNotReadyAddresses: true
  selector: {{- include "coatcheck.selector" $this | nindent 4 }}
  ports:
    - { name: grpc, port: 7443, targetPort: grpc, appProtocol: {{ $protocol }} }
    - { name: metrics, port: 9464, targetPort: metrics }
---
# For the command line and other gRPC clients, which need one ready instance.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "coatcheck.name" $this }}
  labels: {{- include "coatcheck.labels" $this | nindent 4 }}
spec:
  selector: {{- include "coatcheck.selector" $this | nindent 4 }}
  ports:
    - { name: grpc, port: 7443, targetPort: grpc, appProtocol: {{ $protocol }} }
