# The image in your registry. Without a tag, the version of this chart.
image: fencelock
imagePullSecrets: [] # - name: SECRET
imagePullPolicy: "" # Always, IfNotPresent or Never. Empty: Kubernetes decides.

# Usually set by a parent chart.
global: {}
#  imageRegistry: mirror.example  # if "image" names no registry
#  imagePullSecrets: [SECRET]     # in addition to imagePullSecrets
#  imagePullPolicy: Always        # if imagePullPolicy is empty

# 5 survive the loss of a zone. Use 3 if you have fewer than five machines.
nodes: 5

# How long a change waits for one node, such as for its restart.
nodeTimeout: 4m

# The volume of each node. It can grow, if its storage class allows that.
storage:
  size: 2Gi
  class: "" # the default storage class. See "File system and disk" in docs/operations/cluster.md.

commonLabels: {} # of all resources and pods, except volume claims and the ConfigMap NAME-cluster
commonAnnotations: {} # of the same resources, but not of pods

# Of nodes and backups, which need no rights. The Jobs have their own.
serviceAccount:
  create: false
  name: "" # Empty: the name of the Service if it is created, else the default of the namespace.
  annotations: {}

service:
  type: ClusterIP
  trafficDistribution: "" # such as PreferClose: clients connect to a node in their own zone
  annotations: {}

networkPolicy:
  enabled: true
  from: [] # who may reach the ports 3362 and 3364, as in a NetworkPolicy. Empty: everybody.
  mesh: "" # linkerd or istio-ambient: also opens the port of that mesh to them. Needs tls.

# For all pods. The same key under "jobs" or "backup" replaces the value for those pods. Only
# the two security contexts are merged, with each other and with the chart's.
resources:
  requests:
    cpu: 100m # for 500 clients; 300m for 1,200: see "CPU for reconnects" in docs/operations/cluster.md
    memory: 384Mi # for a node with few locks: see "Disk and memory" in docs/operations/cluster.md
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# Jobs and backups inherit only nodeAffinity. The nodes prefer to be apart, unless podAntiAffinity
# is {} or has its own list of preferred terms. The example forbids two nodes on one machine.
affinity: {}
#  podAntiAffinity:
#    requiredDuringSchedulingIgnoredDuringExecution:
#      - topologyKey: kubernetes.io/hostname
#        labelSelector:
#          matchLabels:
#            app.kubernetes.io/name: fencelock
#            app.kubernetes.io/component: node
topologySpreadConstraints: [] # replace the chart's; labelSelector is optional. Not inherited.
# runAsUser, runAsGroup and fsGroup are 65532. Set each to "" if the platform chooses them, as
# OpenShift does.
podSecurityContext: {}
securityContext: {} # of each container
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

jobs: {} # the pods that carry out a change

# The nodes' certificate. If neither is set, the chart creates a CA in the Secret RELEASE-node-ca,
# or with config.trusted_network uses no TLS.
tls:
  secret: "" # with ca.crt, tls.crt and tls.key
  issuer: {} # of cert-manager: {name: NAME, kind: Issuer}

# "cluster": the cluster stores its teams, and the nodes' certificate is the first administrator.
# That is the default, except with trusted_network or "tls_client_certs: require" in config.
access: ""
# A Secret with the files for adminKey and serviceMonitor. Needs "access: cluster".
accessSecret: ""
# A file in that Secret with the secret of a team that has the right "admin", for the chart's Jobs.
# Without it, they use the certificate of the nodes.
adminKey: ""

# A Secret with the passwords for config.redis, and the keys that have them.
redisSecret:
  name: ""
  passwordKey: redis-password
  sentinelPasswordKey: "" # if the Sentinels have a password

# A ServiceMonitor and a PrometheusRule for the Prometheus operator. The credential of Prometheus is
# the file "prometheus" in the Secret RELEASE-prometheus, or in accessSecret if that is set.
serviceMonitor: false

backup:
  schedule: "" # as for cron, such as "0 */6 * * *". Empty: no backups.
  keep: 28
  size: 2Gi # of the volume RELEASE-backups, which the chart creates
  claim: "" # instead, a PersistentVolumeClaim of your own

# Replaces a cluster by one from a backup. All locks are lost.
restore:
  cluster: "" # the ID of the cluster to replace. Once that is done, the value has no effect.
  file: "" # in the volume of the backups. Empty: the newest of that cluster.
  options: [] # of `fencelock restore`, such as [--leases-ended, --old-ttl=1m, --access=no-secrets]

# More options of fencelockd: docs/reference/configuration.md.
config:
  auto_replace: 30s # the time until a node that lost its volume is replaced
#  trusted_network: true # no TLS or teams by default: every pod can take and release any lock
