# What runs in this cluster:
#   standalone  a global and one zone of it, in one pod: everything that one cluster needs
#   global      the global alone; zones, in clusters or elsewhere, connect to it
#   zone        a zone of a global that runs elsewhere
mode: standalone

# Names of all objects begin with this.
nameOverride: ""

image:
  # With `torii` and `torii-kube`: deploy/container/build.sh makes it.
  repository: torii
  # That of the chart's version when empty.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

dataPlane:
  image:
    # The same with Envoy, for gateways and for proxies beside applications.
    repository: torii-dp
    tag: ""

controlPlane:
  # Name of the zone, in modes zone and standalone.
  zone: default
  # Network from which names have their virtual addresses in this cluster, e.g. 10.240.0.0/16, of which no part is in use. Empty:
  # 240.0.0.0/8, the same in every zone. Some clouds have pods there, and some HTTP libraries refuse it. One of IPv6, e.g.
  # fd00:240::/64, alone or behind a comma, gives names IPv6 addresses too.
  vipRange: ""
  # Mode zone: where the global is, e.g. grpcs://global.example.com:5685; several with commas.
  kdsGlobalAddress: ""
  # Mode zone: a Secret with the zone's token, which `torii generate zone-token --zone NAME` prints, under the key `token`.
  zoneToken:
    secretName: ""
  tls:
    # Mode zone: a Secret with the CA certificate of the global under the key `ca.crt`.
    kdsZoneClient:
      secretName: ""

  # Mode standalone: one. Mode global: 1, 3 or 5 nodes. Three go on when one is lost. Mode zone: one leads, and another takes over when it is
  # gone, also while the global is away.
  replicas: 1
  # For fewer nodes than there are: say true once `torii global members remove` has taken out those that go.
  nodesRemoved: false
  # Where its ports are opened: 0.0.0.0, or :: where the cluster's own Service has an IPv6 address. To be said where the chart is rendered
  # without the cluster.
  listenAddress: ""
  # More names and addresses that zones and people reach it by, for its certificate.
  san: []
  # Mode global: the way in for zones.
  globalZoneSyncService:
    enabled: true
    type: LoadBalancer
    port: 5685
    nodePort: null
    loadBalancerIP: ""
    annotations: {}

  # Where the resources, keys and certificates are. Uninstalling leaves the volumes.
  storage:
    size: 2Gi
    storageClassName: null

  # What a pod that is to have a proxy does while nobody answers for the control plane: Fail waits, Ignore starts it without.
  injectorFailurePolicy: Fail

  # Without a limit for the CPU: whoever holds the control plane back makes all proxies wait.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
  # More variables: TORII_GLOBAL_… and TORII_ZONE_… are the flags of `torii global run` and `torii zone run`.
  envVars: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  topologySpreadConstraints: []
  priorityClassName: ""

# Mode zone: the way by which other zones reach the services of this one.
ingress:
  enabled: false
  replicas: 2
  # Where other zones connect to: the address of the Service's balancer, or whatever leads to it.
  advertisedAddress: ""
  advertisedPort: 10001
  # A Secret with a token of `torii generate zone-token --zone NAME --scope ingress`, under the key `token`.
  tokenSecretName: ""
  drainTime: 30s
  service:
    type: LoadBalancer
    port: 10001
    nodePort: null
    loadBalancerIP: ""
    annotations: {}
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

# Modes zone and standalone: the way out for meshes with routing.zoneEgress.
egress:
  enabled: false
  replicas: 2
  # A Secret with a token of `torii generate zone-token --zone NAME --scope egress`, under the key `token`.
  tokenSecretName: ""
  drainTime: 30s
  resources:
    requests:
      cpu: 50m
      memory: 64Mi

# The kinds of Torii and Kuma. They stay when the chart goes, and with them everything that was written.
crds:
  install: true

metrics:
  serviceMonitor:
    # For the Prometheus operator, which has to be there.
    enabled: false
    labels: {}
    interval: 30s
  alerts:
    # Rules for the Prometheus operator, which has to be there.
    enabled: false
    labels: {}
  dashboard:
    # A ConfigMap from which Grafana takes it, by a label that its side container looks for.
    enabled: false
    labels:
      grafana_dashboard: "1"
