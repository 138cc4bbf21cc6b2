# Control plane components to run in this cluster. `standalone` runs a global and a zone control plane in one pod, with a
# standby and no volume, which is all that a single cluster needs. `global` runs only the global control plane.
# `zone` runs a zone control plane that connects to an existing global control plane.
mode: standalone

# Prefix for the names of the objects that the chart creates. Defaults to the chart name.
nameOverride: ""

# Control plane image, which contains `torii` and `torii-kube`. Build it with `deploy/container/build.sh`.
image:
  # Repository of the control plane image.
  repository: torii
  # Tag of the control plane image. Defaults to the chart's `appVersion`.
  tag: ""
  # Image pull policy for all containers, including gateways and sidecars.
  pullPolicy: IfNotPresent
# Image pull Secrets for all pods, including gateway pods and pods with a sidecar. Each Secret must exist in every
# namespace that has such pods.
imagePullSecrets: []

# Namespaces whose objects Torii reads, besides the release's. If empty, it reads all. If set, the control plane gets a
# Role in each of them instead of cluster-wide access to Secrets and workloads, and the webhooks ignore other
# namespaces. The namespaces must exist.
watchNamespaces: []

# Set it on both releases if a global control plane and one of its zones run in the same cluster. Each object then goes
# to one of them, as in `standalone` mode, and the first release keeps the CRDs and the tenant role.
sharedCluster: false

dataPlane:
  # Data plane image, which adds Envoy to the control plane image. Used by gateways, sidecars, zone ingress and zone
  # egress.
  image:
    # Repository of the data plane image.
    repository: torii-dp
    # Tag of the data plane image. Defaults to the chart's `appVersion`.
    tag: ""
    # Image pull policy for the data plane image. Defaults to `image.pullPolicy`.
    pullPolicy: ""
  sidecarContainer:
    # Resource requests and limits of injected sidecars, and of gateways whose MeshGatewayInstance sets none. There is
    # no CPU limit by default, because throttling a proxy delays all of its requests. A limit of `0` means no limit.
    resources:
      requests:
        cpu: 50m
        memory: 64Mi
      limits:
        memory: 512Mi
  initContainer:
    # Resource requests and limits of the injected init container. A limit of `0` means no limit.
    resources:
      requests:
        cpu: 20m
        memory: 20Mi
      limits:
        memory: 64Mi

controlPlane:
  # Name of the zone. Used in `zone` and `standalone` modes.
  zone: default
  # CIDR for the virtual IPs (VIPs) of mesh hostnames in this zone, for example `10.240.0.0/16`. It must not overlap any
  # address in use. If empty, the zone uses `240.0.0.0/8` and VIPs are the same in every zone. Set it if your cloud
  # assigns pod IPs from that range or your HTTP libraries reject it. To give hostnames IPv6 addresses as well, specify
  # an IPv6 CIDR such as `fd00:240::/64`, alone or after a comma. Not allowed in `global` mode.
  vipCidr: ""
  # Replaces the Kuma zone of the same name in this cluster, and serves its running proxies. Requires `zone` mode, and a
  # release in Kuma's namespace.
  replaceKuma:
    # Serves Kuma's proxies, and leaves Kuma's CRDs, objects and gateways as they are.
    enabled: false
    # Name of the TLS Secret with the certificate that Kuma's proxies trust.
    tlsSecretName: kuma-tls-cert
  # KDS address of the global control plane, for example `grpcs://global.example.com:5685`. Separate multiple addresses
  # with commas. Required in `zone` mode.
  kdsGlobalAddress: ""
  zoneToken:
    # Name of a Secret with the zone token in the key `token`. Issue the token with `torii generate zone-token --zone
    # NAME`. Required in `zone` mode.
    secretName: ""
  tls:
    kdsZoneClient:
      # Name of a Secret with the global control plane's CA certificate in the key `ca.crt`. Required in `zone` mode.
      secretName: ""
      # Name for which the global control plane's certificate can be valid in place of the host in
      # `controlPlane.kdsGlobalAddress`. The certificate of a global control plane that this chart installs always has
      # the default name. If empty, the certificate must be valid for the host.
      san: torii-global-zone-sync
    apiServer:
      # Name of a TLS Secret with a certificate for the REST API and the console, such as one from cert-manager. It is
      # served for its DNS names that are not in `controlPlane.san`, and reloaded when it changes.
      secretName: ""
  oidc:
    # OpenID Connect providers for `torii login`, the console and CI jobs, as in the file of `--oidc-config`. In `zone`
    # mode, their logins are valid only in the zone.
    providers: []
    # Name of a Secret with the files that `clientSecretFile` and `caFile` of the providers name.
    secretName: ""
  apiService:
    # Creates a Service that exposes the REST API and the console: those of the zone in `zone` mode, and otherwise those
    # of the global control plane.
    enabled: false
    # Type of the API Service.
    type: LoadBalancer
    # Port of the API Service.
    port: 5682
    # Annotations for the API Service.
    annotations: {}

  # Number of control plane pods. In `standalone` mode, the default is 2: an active one and a standby. Otherwise they
  # are Raft nodes: 1 or 3, or in `global` mode also 5. The default is then 3, which tolerate the loss of one, or 1 in a
  # cluster with fewer nodes. An upgrade keeps their number.
  replicas: null
  # Allows reducing `controlPlane.replicas`. Set it to `true` only after removing the extra nodes with `torii global
  # members remove` or `torii zone members remove`. Otherwise the cluster can lose quorum.
  nodesRemoved: false
  # Interval between the Raft heartbeats of the control plane, for example `1s`. It must exceed the round-trip time
  # between its pods. If empty, it is `500ms`. Not used in `standalone` mode.
  heartbeatInterval: ""
  # Time after which a leader without contact to a majority is replaced. It must be at least four heartbeat intervals.
  # If empty, it is `2s`. Not used in `standalone` mode.
  electionTimeout: ""
  # Address that the control plane listens on. If empty, the chart uses `::` if the `kubernetes` Service has an IPv6
  # cluster IP and `0.0.0.0` otherwise. Set it for an IPv6 cluster when you render the chart without cluster access, for
  # example with `helm template`.
  listenAddress: ""
  # Additional DNS names and IP addresses (subject alternative names) for the control plane's TLS certificate. List
  # every external name or address that clients connect to. Zones that this chart installs need no entry.
  san: []
  # Service that exposes KDS to zone control planes. Used in `global` mode.
  globalZoneSyncService:
    # Creates the KDS Service in `global` mode.
    enabled: true
    # Type of the KDS Service.
    type: LoadBalancer
    # Port of the KDS Service.
    port: 5685
    # Node port of the KDS Service. If unset, Kubernetes allocates one when the Service type needs it.
    nodePort: null
    # IP address to request for the load balancer of the KDS Service.
    loadBalancerIP: ""
    # Annotations for the KDS Service.
    annotations: {}

  storage:
    # Size of each control plane pod's persistent volume. Not used in `standalone` mode. Uninstalling the chart does not
    # delete the volumes.
    size: 2Gi
    # StorageClass of the persistent volumes. Defaults to the cluster's default StorageClass.
    storageClassName: null

  # Failure policy of the sidecar injection webhook. While the webhook is unavailable, `Fail` blocks the creation of
  # pods that need a sidecar, and `Ignore` starts them without one.
  injectorFailurePolicy: Fail

  # Resource requests and limits of the `global` and `zone` containers. There is no CPU limit by default, because
  # throttling the control plane delays updates to every proxy.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
  # Resource requests and limits of the `kube` container.
  kubeResources:
    requests:
      cpu: 20m
      memory: 64Mi
  backup:
    # Saves encrypted backups of the global control plane on a schedule. Not allowed in `zone` mode.
    enabled: false
    # Secret with the key file that encrypts the backups, in the key `backup.keys`. Required if backups are enabled.
    keySecretName: ""
    # Time between backups, for example `6h` or `7d`.
    interval: 24h
    # Number of backups that each pod keeps.
    keep: 7
    # PersistentVolumeClaim for the backups, which must be `ReadWriteMany` for several replicas. If empty, they are in
    # `/data/backups` on each pod's own volume, and are lost with it. Required in `standalone` mode.
    existingClaim: ""
  auditLog:
    # Destination of audit events. With `stdout`, the cluster's log collector gets them from the `global` and `zone`
    # containers. With `file`, they are written to `audit.log` in the data directory, which `standalone` mode does not
    # allow.
    output: stdout
    # Size in MiB at which the file is rotated.
    maxSize: 20
    # Number of rotated files to keep.
    maxBackups: 4
  # Private networks, as CIDRs, in which the issuers and ACME CAs of tenants may be. Sets `--tenant-networks`.
  tenantNetworks: []
  # Additional environment variables for the control plane containers. `TORII_GLOBAL_*` and `TORII_ZONE_*` variables set
  # the flags of `torii global run` and `torii zone run`.
  envVars: {}
  # Additional annotations for the control plane pods.
  podAnnotations: {}
  # Node selector for the control plane pods.
  nodeSelector: {}
  # Tolerations for the control plane pods.
  tolerations: []
  # Affinity for the control plane pods. If empty, each replica needs its own node, and prefers its own availability
  # zone.
  affinity: {}
  # Lets several replicas run on one node, whose loss then stops all writes. Use it only for trials.
  allowSharedNodes: false
  # Topology spread constraints for the control plane pods.
  topologySpreadConstraints: []
  # PriorityClass of the control plane pods.
  priorityClassName: ""

# Zone ingress, which accepts traffic from other zones for the services in this zone.
ingress:
  # Deploys a zone ingress, so that other zones can reach the services in this zone. Requires `zone` mode.
  enabled: false
  # Number of zone ingress pods.
  replicas: 2
  # Address that other zones connect to. If empty, the address and port come from the zone ingress Service: its load
  # balancer, or each pod's node if its type is `NodePort`. Required if its type is `ClusterIP`.
  advertisedAddress: ""
  # Port that other zones connect to at `ingress.advertisedAddress`. Used only if that address is set.
  advertisedPort: 10001
  # Name of a Secret with the zone ingress token in the key `token`. Issue the token with `torii generate zone-token
  # --zone NAME --scope ingress`. Required if `ingress.enabled` is `true`.
  tokenSecretName: ""
  # Time that a zone ingress pod drains connections during shutdown, for example `30s` or `1m30s`. The pod's termination
  # grace period is 20 seconds longer.
  drainTime: 30s
  # Service that exposes the zone ingress to other zones.
  service:
    # Type of the zone ingress Service.
    type: LoadBalancer
    # Port of the zone ingress Service.
    port: 10001
    # Node port of the zone ingress Service. If unset, Kubernetes allocates one when the Service type needs it.
    nodePort: null
    # IP address to request for the load balancer of the zone ingress Service.
    loadBalancerIP: ""
    # Annotations for the zone ingress Service.
    annotations: {}
  # Resource requests and limits of the zone ingress container.
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

# Zone egress, which carries traffic that leaves this zone.
egress:
  # Deploys a zone egress for meshes that set `routing.zoneEgress`. Requires `zone` or `standalone` mode.
  enabled: false
  # Number of zone egress pods.
  replicas: 2
  # Name of a Secret with the zone egress token in the key `token`. Issue the token with `torii generate zone-token
  # --zone NAME --scope egress`. Required if `egress.enabled` is `true`.
  tokenSecretName: ""
  # Time that a zone egress pod drains connections during shutdown, for example `30s` or `1m30s`. The pod's termination
  # grace period is 20 seconds longer.
  drainTime: 30s
  # Resource requests and limits of the zone egress container.
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

crds:
  # Installs the Torii and Kuma CRDs. Uninstalling the chart keeps the CRDs and all custom resources.
  install: true

gatewayApi:
  # Creates the GatewayClass `torii`, or `torii-global` in `global` mode, if the cluster has the CRDs of Gateway API,
  # which the chart does not install. If you install them later, run `helm upgrade`.
  createClasses: true
  # The defaults of all Gateways of the class `torii`, as the `spec` of a GatewayParameters object, such as
  # `{accessLog: Json, replicas: 2}`. Requires `createClasses`.
  parameters: {}

# The ClusterRole `torii-tenant`, with the kinds that the owner of a namespace can safely write.
tenantRole:
  # Creates the ClusterRole. It grants nothing until a RoleBinding refers to it.
  create: true
  # Adds its permissions to the built-in roles `edit` and `admin`, so that everybody who has those in a namespace can
  # create Gateways, routes and policies there.
  aggregateToEdit: false

# A NetworkPolicy for connections to the control plane. Each list has peers in the format of a NetworkPolicy's `from`.
networkPolicy:
  # Creates the NetworkPolicy. Proxies can then connect only from the watched namespaces.
  enabled: false
  # Peers that can reach the REST API and the console. If empty, only `kubectl exec` and `kubectl port-forward` can.
  apiClients: []
  # Peers that can reach the metrics ports. If empty, none can.
  metricsClients: []
  # Peers that can reach the webhooks, which should be the addresses of the API server. If empty, all can.
  webhookClients: []
  # Peers that can reach KDS in `global` mode. If empty, all can.
  zoneClients: []

metrics:
  serviceMonitor:
    # Creates a ServiceMonitor that scrapes the control plane. Requires the Prometheus Operator.
    enabled: false
    # Additional labels for the ServiceMonitor.
    labels: {}
    # Scrape interval, as a Prometheus duration.
    interval: 30s
  alerts:
    # Creates a PrometheusRule with Torii's alerts. Requires the Prometheus Operator.
    enabled: false
    # Additional labels for the PrometheusRule.
    labels: {}
  dashboard:
    # Creates a ConfigMap with the Grafana dashboard.
    enabled: false
    # Labels for the dashboard ConfigMap. Grafana's dashboard sidecar discovers the ConfigMap by these labels.
    labels:
      grafana_dashboard: "1"
