# The image in your registry. Without a tag, the version of this chart.
image: fencelock
imagePullSecrets: [] # - name: SECRET

# 5 survive the loss of a zone. Use 3 if you have fewer than five machines.
nodes: 5

# The volume of each node.
storage:
  size: 2Gi
  class: "" # the default storage class

resources:
  requests:
    cpu: 100m
    memory: 256Mi

# TLS on all ports. Set one of the two.
tls:
  secret: "" # with ca.crt, tls.crt and tls.key
  issuer: {} # of cert-manager: {name: NAME, kind: ClusterIssuer}

# A Secret with the files "rules" and "credentials". Without it, any client has full access.
accessSecret: ""

# A Secret with the passwords for config.redis, and the keys that have them.
redisSecret:
  name: ""
  passwordKey: redis-password
  sentinelPasswordKey: "" # if the Sentinels have a password

# For the Prometheus operator. With accessSecret, that Secret has the file "prometheus", too:
# the credential of Prometheus.
serviceMonitor: false

# More options of fencelockd: docs/reference/configuration.md.
config:
  auto_replace: 30000 # milliseconds until a node that lost its volume is replaced
