# See docs/operations/kubernetes.md. Helm stores values in the cluster and prints them, so they hold
# only the names of Secrets. Create the Secrets in the release's namespace.

image:
  # Required. Build the image from server/Dockerfile and push it to your registry.
  repository: ""
  # Required. To pin a digest, write "<tag>@sha256:<digest>".
  tag: ""
  pullPolicy: IfNotPresent
  # For example, [{ name: registry-login }].
  pullSecrets: []

# The prefix of all resource names. The default is "<release>-coatcheck", or the name of the release
# if that contains "coatcheck".
fullnameOverride: ""
clusterDomain: cluster.local
# Listens on [::] instead of 0.0.0.0. Set this if your Services have IPv6 addresses.
ipv6: false

redis:
  # Required, without the password. Write a user name as rediss://coatcheck:@redis.example:6379.
  url: ""
  passwordSecret: { name: "", key: password }
  # For Sentinels whose password differs from that of Redis.
  sentinelPasswordSecret: { name: "", key: password }
  # The CA certificates of a rediss:// server, if Node does not trust it by default.
  caSecret: { name: "", key: ca.crt }
  # A Secret with tls.crt and tls.key, if Redis requires a client certificate.
  certificateSecretName: ""

certManager:
  # Issues each certificate that has no secretName below. Use an issuer that fills in ca.crt, such
  # as a CA issuer, or set caSecret.
  issuerRef: { name: "", kind: Issuer, group: cert-manager.io }

# The CA certificates that the authority and the edge trust. The default is ca.crt in the Secret
# of each one's own certificate.
caSecret: { name: "", key: ca.crt }

authority:
  replicas: 2
  # The authority's configuration file. `callers` is required. Quote names that Helm would read as
  # a number or a boolean, such as 007 and no.
  config: {}
  tls:
    # mutual: every client needs a certificate.
    # server: clients authenticate with service keys.
    # dangerous-plaintext: the same without TLS, for a service mesh that encrypts the traffic.
    mode: mutual
    # A Secret with tls.crt, tls.key and ca.crt.
    secretName: ""
    # More names for the certificate that cert-manager issues.
    extraDnsNames: []
  # NetworkPolicy peers that may call the authority, besides the edge. The default is every pod in
  # the namespace.
  allowFrom: [{ podSelector: {} }]
  # One volume for each instance. Kubernetes cannot change these values after the installation.
  journal:
    enabled: true
    # Keep this above limits.journal_bytes_max, which is 1 GiB by default.
    size: 2Gi
    storageClassName: ""
  # See docs/operations/voters.md. On a running release, turn these on in two upgrades, in this
  # order, and turn them off in the opposite order. On a Redis with replicas, a new release needs
  # both, or another safeguard of docs/reference/redis-failover.md.
  voters:
    # Makes the pods 0, 1 and 2 the voters. Needs journals and at least three instances.
    enabled: false
    # Makes every instance rely on the vote. Losing two voters is then an outage.
    requireVotes: false
  # More environment variables, as in a pod. Use valueFrom for secret values.
  env: []
  # Secrets to mount at /etc/coatcheck/secrets/<name>, such as encryption and delegation keys.
  secrets: []
  # An instance uses at most about one core. A CPU limit would only add latency.
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 1Gi }
  # A pod is ready at the earliest this long after it starts. A rolling update waits for that, so
  # that DNS caches learn the pod's new address. SDKs can use the pod before it is ready.
  minReadySeconds: 30
  # The time that an instance has to start, which includes reading its journal.
  startupSeconds: 300
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

edge:
  enabled: false
  replicas: 2
  # The edge's configuration file. `tenant` and `rules` are required. With `subset_size: 3`, each
  # pod connects to three authority instances instead of all.
  config: {}
  tls:
    # mutual: the proxy needs a certificate.
    # server or dangerous-plaintext: only the network policy restricts who can call the edge.
    mode: mutual
    # A Secret with tls.crt, tls.key and ca.crt. The edge presents this certificate to both the
    # proxy and the authority.
    secretName: ""
    extraDnsNames: []
  # The CA certificates for verifying the proxy in the mode mutual. Use a CA that issues only to
  # your proxies. Without this, every caller of the authority has a certificate that the edge accepts.
  proxyCaSecret: { name: "", key: ca.crt }
  # The edge's service key. Required unless authority.tls.mode is mutual.
  serviceKeySecret: { name: "", key: key }
  # NetworkPolicy peers that may call the edge. Required: name your proxy.
  allowFrom: []
  env: []
  # Secrets to mount at /etc/coatcheck/secrets/<name>, such as signing keys.
  secrets: []
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 1Gi }
  minReadySeconds: 0
  startupSeconds: 60
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

networkPolicy:
  enabled: true

metrics:
  # NetworkPolicy peers that may read the metrics.
  allowFrom: []
  # Needs the Prometheus Operator.
  serviceMonitor:
    enabled: false
    # A Secret with tls.crt, tls.key and ca.crt, for Prometheus. Required in the TLS mode mutual.
    # The certificate does not have to name a caller.
    certificateSecretName: ""
    # A Secret with tls.crt and tls.key from the CA in edge.proxyCaSecret, if that is set.
    edgeCertificateSecretName: ""
    # The labels by which your Prometheus selects ServiceMonitors.
    labels: {}
    interval: 15s

restore:
  # A number above 0 STOPS THE AUTHORITY, and starts that many idle pods for `coatcheck restore`,
  # each with the journal of one instance.
  journals: 0

# If your platform assigns the ids, as OpenShift does, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# For example, the annotation that gives the pods a cloud identity.
serviceAccountAnnotations: {}
