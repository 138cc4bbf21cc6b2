# The settings of Kuma's zone control plane, by their paths in `/config`. A path also stands for all below it, and the longest
# one decides. A setting that is in no list blocks if it differs from its default, so that a new one is never overlooked.

# How Kuma's own process is deployed and tuned. These end with it.
unrelated: [
  apiServer, bootstrapServer, coreResources.status, diagnostics, dpServer, environment, eventBus,
  experimental.kdsEventBasedWatchdog, general, interCp, ipam.allocationInterval, meshService.generationInterval, metrics, mode,
  monitoringAssignmentServer, multizone, reports, runtime, store, tracing, xdsServer,
  runtime.kubernetes.injector.caCertFile, runtime.kubernetes.injector.ebpf, runtime.kubernetes.injector.initContainer,
  runtime.kubernetes.injector.sidecarContainer.image, runtime.kubernetes.injector.spire,
  runtime.kubernetes.injector.validationContainer,
  ]

# These change no answer of a running proxy, or their effect is in the configuration that is compared.
reported: [
  access, apiServer.authn, bootstrapServer.params.adminAddress, bootstrapServer.params.adminPort,
  bootstrapServer.params.xdsHost, coreResources, defaults, dnsServer.serviceVipEnabled, dnsServer.serviceVipPort,
  dpServer.authn.enableReloadableTokens, dpServer.hds, dpServer.port, experimental.autoReachableServices, experimental.deltaXds,
  experimental.exposeZoneProxyMetrics, experimental.ingressTagFilters, experimental.kubeOutboundsAsVIPs,
  experimental.sidecarContainers, ipam.knownInternalCIDRs, meshService.deletionGracePeriod, policies, proxy,
  runtime.kubernetes.injector, runtime.kubernetes.injector.ebpf.enabled, runtime.universal.dataplaneCleanupAge,
  ]

# Exceptions to the lists above.
blocking: [
  bootstrapServer.params.corefileTemplatePath, dpServer.authn, runtime.kubernetes.injector.containerPatches,
  runtime.kubernetes.injector.ignoredServiceSelectorLabels, runtime.kubernetes.injector.sidecarTraffic,
  runtime.kubernetes.injector.spire.enabled,
  ]

# The defaults of 2.13 and 2.14 on both platforms, by the end of the path. Any other default is empty, zero or false.
defaults:
  .enableIssuer: [true]
  .groups: [['mesh-system:admin'], ['mesh-system:authenticated', 'mesh-system:unauthenticated']]
  .useSecrets: [true]
  .users: [['mesh-system:admin'], []]
  Probe.failureThreshold: [12]
  Probe.initialDelaySeconds: [1, 60]
  Probe.periodSeconds: [5]
  Probe.successThreshold: [1]
  Probe.timeoutSeconds: [3]
  access.type: [static]
  apiServer.authn.localhostIsAdmin: [true]
  apiServer.authn.tokens.bootstrapAdminToken: [true]
  apiServer.authn.type: [tokens]
  bootstrapServer.params.adminAddress: [127.0.0.1]
  bootstrapServer.params.adminPort: [9901]
  coreResources.enabled:
    - [hostnamegenerators, meshexternalservices, meshidentities, meshmultizoneservices, meshopentelemetrybackends, meshservices,
       meshtrusts, meshzoneaddresses, workloads]
    - [hostnamegenerators, meshexternalservices, meshidentities, meshmultizoneservices, meshservices, meshtrusts, workloads]
  dnsServer.CIDR: [240.0.0.0/4]
  dnsServer.domain: [mesh]
  dnsServer.serviceVipEnabled: [true]
  dnsServer.serviceVipPort: [80]
  dpServer.authn.dpProxy.type: ['', dpToken, serviceAccountToken]
  dpServer.authn.zoneProxy.type: ['', zoneToken, serviceAccountToken]
  dpServer.port: [5678]
  experimental.kubeOutboundsAsVIPs: [true]
  experimental.sidecarContainers: [true, false]
  hds.checkDefaults.healthyThreshold: [1]
  hds.checkDefaults.interval: [1s]
  hds.checkDefaults.noTrafficInterval: [1s]
  hds.checkDefaults.timeout: [2s]
  hds.checkDefaults.unhealthyThreshold: [1]
  hds.enabled: [true]
  hds.interval: [5s]
  hds.refreshInterval: [10s]
  injector.applicationProbeProxyPort: [9001]
  injector.builtinDNS.enabled: [true]
  injector.builtinDNS.experimentalProxy: [true]
  injector.builtinDNS.port: [15053]
  injector.exceptions.labels.openshift.io/build.name: ['*']
  injector.exceptions.labels.openshift.io/deployer-pod-for.name: ['*']
  injector.nodeLabelsToCopy: [[kubernetes.io/hostname, topology.kubernetes.io/region, topology.kubernetes.io/zone]]
  injector.otelPipeEnabled: [true]
  injector.virtualProbesPort: [9000]
  ipam.knownInternalCIDRs: [[10.0.0.0/8, 127.0.0.1/32, 172.16.0.0/12, 192.168.0.0/16, '::1/128', 'fc00::/7', 'fd00::/8']]
  ipam.meshExternalService.cidr: [242.0.0.0/8]
  ipam.meshMultiZoneService.cidr: [243.0.0.0/8]
  ipam.meshService.cidr: [241.0.0.0/8]
  meshService.deletionGracePeriod: [1h0m0s]
  policies.pluginPoliciesEnabled:
    - [meshaccesslogs, meshcircuitbreakers, meshfaultinjections, meshhealthchecks, meshhttproutes, meshloadbalancingstrategies,
       meshmetrics, meshpassthroughs, meshproxypatches, meshratelimits, meshretries, meshtcproutes, meshtimeouts, meshtlses,
       meshtraces, meshtrafficpermissions]
  proxy.gateway.globalDownstreamMaxConnections: [50000]
  runtime.universal.dataplaneCleanupAge: [72h0m0s]
  sidecarContainer.drainTime: [30s]
  sidecarContainer.gid: [5678]
  sidecarContainer.ipFamilyMode: [dualstack]
  sidecarContainer.redirectPortInbound: [15006]
  sidecarContainer.redirectPortOutbound: [15001]
  sidecarContainer.resources.limits.cpu: ['0', 1000m]
  sidecarContainer.resources.limits.memory: [512Mi]
  sidecarContainer.resources.requests.cpu: [50m]
  sidecarContainer.resources.requests.memory: [64Mi]
  sidecarContainer.uid: [5678]
