# docs/operating/helm.md is the manual of this chart.

image:
  # Required: the repository to which you pushed the image from `make package`.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of members: 1, 3, 5 or 7. Remove members from the Raft group before you lower it.
replicas: 3

# Jeroboam's configuration (docs/reference/configuration.md), as nested maps. It is stored in a Secret.
config:
  drivers:
    docker:
      # A pod has no Docker Engine.
      endpoint: ""
  stop:
    # Time for the Service to stop sending requests to a terminating pod.
    readiness_delay: 5s

pki:
  # A Secret with ca.pem, ca.key and secrets.key from `jeroboam pki init`. Empty: `helm install` generates one.
  # Required for `helm template` and the tools built on it, which would generate new keys at every run.
  existingSecret: ""

tokens:
  # A Secret with tokens.toml. Empty: an administrator's token is generated, unless config.keystone.auth_url is set.
  existingSecret: ""

tls:
  # A kubernetes.io/tls Secret for the REST API. Empty: plain HTTP.
  existingSecret: ""

# Kubernetes does not allow changes to these after the installation.
persistence:
  size: 10Gi
  # Empty: the default class.
  storageClass: ""

service:
  type: ClusterIP
  port: 9511
  # Used with config.autoscaler.advertise.
  autoscalerPort: 9514
  annotations: {}

serviceMonitor:
  # Needs the Prometheus Operator.
  enabled: false
  interval: 30s
  labels: {}
  # Used with tls.existingSecret.
  tlsConfig: {}

networkPolicy:
  # Admits only the members to the Raft and discovery ports.
  enabled: false

podDisruptionBudget:
  enabled: true

# required: one member per node. preferred: members may share a node.
antiAffinity: required
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""

resources:
  requests:
    cpu: 250m
    memory: 512Mi

podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 9511
  runAsGroup: 9511
  fsGroup: 9511
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# Keep it above the sum of the limits in config.stop.
terminationGracePeriodSeconds: 60

# For password files, policy files, kubeconfigs and backups.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

clusterDomain: cluster.local
# "[::]" for IPv6 pods.
listenHost: 0.0.0.0
# Replaces the prefix of all object names.
fullnameOverride: ""

maintenance:
  # If set, all members stop, and a Job runs `jeroboam` with these arguments on the volume of the pod with this ordinal.
  args: []
  ordinal: 0
