# docs/operate/kubernetes.md explains how to use these values. Values marked "fixed" cannot change after the installation.

image:
  # No public registry has the image. Push it to your own, and set the repository.
  repository: kvorum
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets with registry credentials.
  pullSecrets: []

# Fixed. "combined" runs the controllers inside the first brokers, and "separate" runs them in their own pods.
mode: combined

# Fixed. The output of `kvorum storage random-uuid`. If it is empty, the chart generates an ID.
clusterId: ""

# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

# The replication factor of new topics and internal topics. It is also the minimum number of brokers.
replicationFactor: 3

# Additional server.properties configs for all nodes, such as `num.partitions: 6`. Set secrets with extraEnv instead.
# Quote text that looks like a number or a boolean, and integers of more than 15 digits.
config: {}

brokers:
  replicas: 3
  # The page cache counts as pod memory. Without a limit, it grows until the kubelet evicts the pod. GOMEMLIMIT is 75% of the limit.
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}
  # Fixed. An empty class selects the default StorageClass.
  storage: {size: 100Gi, class: ""}
  nodeSelector: {}
  tolerations: []
  affinity: {}

controllers:
  # Fixed: 1, 3 or 5.
  replicas: 3
  # Not needed, because a controller with an empty volume rejoins by itself. With a controller's ID, the job NAME-replace-ID waits until it has.
  replace: null
  # The remaining values apply only in separate mode.
  resources:
    requests: {cpu: 200m, memory: 512Mi}
  storage: {size: 10Gi, class: ""}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# "required" needs three schedulable Kubernetes nodes for the default cluster. "preferred" lets pods share a node.
hostSpread: required

rack:
  # Sets broker.rack to this label of the pod's Kubernetes node. It needs a ClusterRole that can read nodes.
  enabled: true
  nodeLabel: topology.kubernetes.io/zone

security:
  # Fixed. Enables TLS, SCRAM authentication and ACLs. The Raft port uses TLS in either case.
  enabled: true
  # A Secret whose key "password" is the password of the super user "admin". If it is empty, the chart generates one.
  adminSecret: ""
  # Additional super users, such as "User:ops".
  superUsers: []

tls:
  # Secrets with the tls.crt and tls.key of two different CAs. If a name is empty, the chart generates that CA. Use them for nothing else.
  # The pods follow a change of a Secret's content without a restart. Before you change a name, read docs/operate/kubernetes-security.md.
  caSecret: ""
  raftCASecret: ""
  # Additional DNS names for the brokers' certificates.
  extraNames: []
  certManager:
    # Fixed. cert-manager 1.15 or later creates the CAs and renews the certificates.
    enabled: false
    # The issuer of the certificate that clients see, such as {kind: ClusterIssuer, name: company}. The default is the chart's CA.
    issuerRef: {}
  # A ConfigMap whose key "ca.crt" has private CAs for outbound HTTPS, such as to S3 or an OIDC provider. The public CAs remain trusted.
  trustedCAConfigMap: ""

external:
  # LoadBalancer, NodePort or TLSPassthrough. If it is empty, only clients inside Kubernetes can connect.
  type: ""
  # Brokers advertise POD.DOMAIN, and clients bootstrap from NAME.DOMAIN. If it is empty, brokers advertise the address of their load balancer or node.
  domain: ""
  # The port of the load balancers or of the passthrough proxy. The default is 9095 for LoadBalancer and 443 for TLSPassthrough.
  port: null
  # The node port of the bootstrap service. The brokers use the following ports. By default, Kubernetes assigns them.
  firstNodePort: null
  # Annotations of the external services.
  annotations: {}
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  passthrough:
    # Gateway API listeners in Passthrough mode, for TLSRoutes. If the list is empty, the chart creates an Ingress.
    parentRefs: []
    tlsRouteAPIVersion: gateway.networking.k8s.io/v1
    ingressClassName: ""
    # The annotation that enables TLS passthrough depends on the ingress controller.
    ingressAnnotations:
      nginx.ingress.kubernetes.io/ssl-passthrough: "true"

tieredStorage:
  # The value of kvorum.remote.storage.url, such as s3://BUCKET/PREFIX?region=eu-west-1 or azblob://CONTAINER/PREFIX?account=NAME.
  url: ""
  # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AZURE_STORAGE_KEY. For an IAM role, use serviceAccount.annotations instead.
  credentialsSecret: ""

console:
  enabled: true
  # Lets users make the changes that their ACLs allow.
  allowChanges: false
  ingress:
    # Serves the console at https://HOST/console.
    host: ""
    className: ""
    tlsSecret: ""
    annotations: {}

# Only the client ports are open to other pods, if the cluster's network plugin enforces network policies.
networkPolicy:
  enabled: true
  # Namespaces whose pods may reach port 9404, which has the metrics and the console. List those of Prometheus and of the console's ingress controller.
  httpNamespaces: []
  # Other sources for that port, as NetworkPolicy peers, such as {ipBlock: {cidr: 10.1.0.0/16}}.
  httpFrom: []

serviceMonitor:
  # Requires the Prometheus Operator.
  enabled: false
  interval: 30s
  labels: {}

# A pod stops only when that leaves the quorum and all partitions writable. See docs/operate/kubernetes-maintenance.md.
safeStop:
  # With false, no pod waits. The change takes effect without a restart.
  enabled: true
  # The pods' termination grace period, after which they stop anyway.
  maxWaitSeconds: 86400

scaleDown:
  # The replication throttle per broker while a broker is drained, such as 50MB. If it is empty, there is no limit.
  throttle: ""
  # The time after which the drain fails. Pass a longer --timeout to `helm upgrade`.
  maxWait: 1h

# Runs `kvorum apply` after each installation, upgrade and rollback. See docs/operate/kubernetes-gitops.md.
apply:
  # The topics, users, acls, quotas, guardrails and owns of a `kvorum apply` file. A user has a passwordSecret instead of a password:
  #   topics:
  #     orders: {partitions: 12, configs: {retention.ms: 604800000}}
  #   users:
  #     billing: {passwordSecret: {name: billing-kafka, key: password}}
  #   acls:
  #     - {allow: "User:billing", consume: ["topic:orders", "group:billing"]}
  declarations: {}
  # Also deletes the resources that match declarations.owns but are not declared. A topic is deleted only if it has `delete: true`.
  prune: false

# The chart's jobs, and the sidecar that watches tls.caSecret and tls.raftCASecret.
jobs:
  resources:
    requests: {cpu: 50m, memory: 128Mi}

serviceAccount:
  annotations: {}

podAnnotations: {}
podLabels: {}
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# Additions to the pods of brokers and controllers, in Kubernetes syntax.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
