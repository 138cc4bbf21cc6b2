# The differences that do not block a migration. docs/reference/defaults.md explains Torii's defaults.
#
# `fields` maps a field, as `torii migrate compare` prints it, to pairs of Kuma's and Torii's value. `null` is unset, and '*' is
# any value. A name that starts with * stands for all that end like it. `in` limits an entry to parts with all of these scopes
# (`Scope` in part.rs). Name exact values wherever a policy or a patch can set the field, so that losing it still blocks.
# A name without a dot is a whole part, which is `present`, `closed` or `null`.
# `noticeable` marks what changes the requests or responses that an application sees. An import and a takeover report those.

- reason: statistics and metadata have other names
  fields:
    '*.statPrefix': [['*', '*']]
    cluster.altStatName: [['*', '*']]
    cluster.circuitBreakers.thresholds.trackRemaining: [[true, null]]
    listener.metadata.filterMetadata.io.kuma.tags: [['*', '*']]
    route.metadata.filterMetadata.envoy.filters.http.localRatelimit.policy: [[null, '*']]
    router.startChildSpan: [[true, null]]

- reason: the same effect is written differently
  fields:
    '*.maxConnectionDuration': [[0s, null], [null, 0s]]
    '*.maxStreamDuration': [[0s, null], [null, 0s]]
    cluster.circuitBreakers.thresholds.maxConnections: [[null, 1024]]
    cluster.circuitBreakers.thresholds.maxPendingRequests: [[null, 1024]]
    cluster.circuitBreakers.thresholds.maxRequests: [[null, 1024]]
    cluster.circuitBreakers.thresholds.maxRetries: [[null, 3]]
    cluster.http.commonHttpProtocolOptions.idleTimeout: [[null, 3600s]]
    cluster.leastRequestLbConfig: [[null, {}]]
    cluster.loadAssignment.policy.overprovisioningFactor: [[140, null]]
    http.accessLog.filter.metadataFilter:
      - [{matchIfKeyNotFound: true, matcher: {filter: kuma.routes, path: [{key: route_kri}], value: {nullMatch: {}}}}, null]
    http.requestHeadersTimeout: [[0s, null], [null, 0s]]
    # A zone gives a running proxy the value that it has.
    listener.enableReusePort: [['*', '*']]
    route.action.retryPolicy.retryBackOff: [[null, {baseInterval: 0.025s, maxInterval: 0.250s}]]
    route.action.timeout: [[null, 15s], [15s, null]]
    tcp.idleTimeout: [[null, 3600s]]

# Each route has the timeout, and is compared.
- reason: the same effect is written differently
  in: [sidecar, outbound]
  fields:
    http.streamIdleTimeout: [['*', null]]

- reason: Envoy hides private keys, but their certificates are compared
  fields:
    '*.privateKey.inlineString': [['[redacted]', '*']]

- reason: unused clusters differ
  in: [generated]
  fields:
    cluster: [[present, null], [null, present]]

- reason: Torii has other default timeouts
  fields:
    chain.transportSocketConnectTimeout: [[null, 15s]]
    cluster.connectTimeout: [[5s, 2s]]
    cluster.http.commonHttpProtocolOptions.maxConnectionDuration: [[null, 30s], [0s, 30s]]
    cluster.upstreamConnectionOptions.tcpKeepalive: [[null, {keepaliveTime: 60, keepaliveInterval: 10, keepaliveProbes: 3}]]

- reason: Torii has other default timeouts
  in: [gateway]
  fields:
    cluster.http.commonHttpProtocolOptions.idleTimeout: [[0s, 3600s]]
    http.commonHttpProtocolOptions.idleTimeout: [[300s, 960s]]
    http.requestHeadersTimeout: [[0.500s, 10s]]
    route.action.idleTimeout: [[5s, 1800s]]
    tcp.idleTimeout: [[300s, 3600s]]

- reason: Torii has other default timeouts
  in: [sidecar]
  fields:
    cluster.connectTimeout: [[5s, 10s]]
    cluster.http.commonHttpProtocolOptions.idleTimeout: [[3600s, 7200s]]
    http.commonHttpProtocolOptions.idleTimeout: [[0s, 3600s], [0s, 7200s]]
    route.action.idleTimeout: [[1800s, 0s], [1800s, 3600s], [null, 0s]]
    route.action.timeout: [[15s, 0s]]
    tcp.idleTimeout: [[3600s, 0s], [3600s, 7200s], [null, 7200s]]

- reason: Torii has other default timeouts
  in: [zoneProxy]
  fields:
    '*.idleTimeout': [[null, 0s], [null, 3600s], [null, 7200s]]
    cluster.connectTimeout: [[5s, 3s]]
    http.streamIdleTimeout: [[null, 3600s]]

- reason: Torii has other default timeouts
  in: [collector]
  fields:
    cluster.connectTimeout: [[5s, 10s]]

- reason: Torii has other default limits
  fields:
    '*.initialConnectionWindowSize': [[1048576, 4194304], [1048576, 104857600], [null, 104857600]]
    '*.initialStreamWindowSize': [[65536, 1048576], [null, 1048576]]
    '*.maxHeadersCount': [[null, 500], [null, 1000]]
    '*.perConnectionBufferLimitBytes': [[null, 32768]]
    cluster.circuitBreakers.thresholds.maxConnections: [[null, 50000], [1024, 50000]]
    cluster.circuitBreakers.thresholds.maxPendingRequests: [[null, 50000], [1024, 50000]]
    cluster.circuitBreakers.thresholds.maxRequests: [[null, 50000], [1024, 50000]]
    cluster.circuitBreakers.thresholds.maxRetries: [[null, 1024], [3, 1024]]
    cluster.http.commonHttpProtocolOptions.maxResponseHeadersKb: [[null, 1024]]
    cluster.http.explicitHttpConfig.http2ProtocolOptions.maxConcurrentStreams: [[null, 100]]
    http.maxRequestHeadersKb: [[null, 1024]]
    route.host.requestBodyBufferLimit: [[null, '1048576']]

- reason: Torii retries on another endpoint, and repeats only safe requests by default
  noticeable: true
  fields:
    http.localReplyConfig.mappers:
      - - null
        - filter: {responseFlagFilter: {flags: [UF]}}
          headersToAdd: [{header: {key: x-torii-unsent, value: 'true'}, appendAction: OVERWRITE_IF_EXISTS_OR_ADD}]
    route.action.retryPolicy.hostSelectionRetryMaxAttempts: [[null, '5']]
    route.action.retryPolicy.perTryTimeout: [[16s, null]]
    route.action.retryPolicy.retriableHeaders: [[null, {name: x-torii-unsent, presentMatch: true}]]
    route.action.retryPolicy.retryHostPredicate:
      - - null
        - name: envoy.retry_host_predicates.previous_hosts
          typedConfig: {'@type': type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate}
    route.action.retryPolicy.retryOn.gateway-error: [[true, null]]
    route.action.retryPolicy.retryOn.retriable-headers: [[null, true]]
    route.action.retryPolicy.retryPriority: [[null, '*']]
    route.host.virtualClusters: [[null, '*']]
    route.requestHeaders.x-envoy-retry-on: [[null, '*']]
    route.responseHeaders.x-torii-unsent: [[null, [remove]]]

- reason: Torii ejects unreachable endpoints by default
  fields:
    cluster.commonLbConfig.healthyPanicThreshold: [[null, {value: 1}]]
    cluster.http.outlierDetection:
      - [null, {errorMatcher: {httpResponseHeadersMatch: {headers: [{name: x-torii-unsent, presentMatch: true}]}}}]
    cluster.ignoreHealthOnHostRemoval: [[null, true]]
    cluster.outlierDetection.alwaysEjectOneHost: [[null, true]]
    cluster.outlierDetection.baseEjectionTime: [[null, 5s]]
    cluster.outlierDetection.consecutive5xx: [[null, 3]]
    cluster.outlierDetection.consecutiveLocalOriginFailure: [[null, 3]]
    cluster.outlierDetection.enforcingConsecutive5xx: [[null, 0], [null, 100], [0, 100]]
    cluster.outlierDetection.enforcingConsecutiveGatewayFailure: [[null, 0]]
    cluster.outlierDetection.enforcingConsecutiveLocalOriginFailure: [[0, null], [null, 0]]
    cluster.outlierDetection.enforcingFailurePercentage: [[0, null], [null, 0]]
    cluster.outlierDetection.enforcingLocalOriginSuccessRate: [[null, 0]]
    cluster.outlierDetection.enforcingSuccessRate: [[null, 0]]
    cluster.outlierDetection.interval: [[null, 5s]]
    cluster.outlierDetection.maxEjectionPercent: [[null, 100]]
    cluster.outlierDetection.maxEjectionTime: [[null, 30s]]
    cluster.outlierDetection.splitExternalLocalOriginErrors: [[null, true]]

- reason: Torii also serves HTTP/1.0, WebSockets, server-first protocols and TLS 1.3 backends
  fields:
    '*.tlsParams.tlsMaximumProtocolVersion': [[null, TLSv1_3]]
    http.http2ProtocolOptions.allowConnect: [[true, null]]
    http.httpProtocolOptions.acceptHttp10: [[null, true]]
    http.httpProtocolOptions.defaultHostForHttp10: [[null, '*']]
    http.httpProtocolOptions.ignoreHttp11Upgrade: [[null, [{prefix: TLS/}]]]
    http.stripTrailingHostDot: [[null, true]]
    http.upgradeConfigs: [[null, [{upgradeType: websocket}]]]
    listener.continueOnListenerFiltersTimeout: [[null, true]]
    listener.listenerFiltersTimeout: [[null, 0.500s]]
    tls_inspector: [[present, null], [null, present]]

- reason: Torii removes the control headers of clients with private addresses
  fields:
    '*.requestHeaders.x-kuma-tags': [['*', '*']]
    http.internalAddressConfig.cidrRanges:
      - [{addressPrefix: 10.0.0.0, prefixLen: 8}, null]
      - [{addressPrefix: 127.0.0.1, prefixLen: 32}, null]
      - [{addressPrefix: 172.16.0.0, prefixLen: 12}, null]
      - [{addressPrefix: 192.168.0.0, prefixLen: 16}, null]
      - [{addressPrefix: '::1', prefixLen: 128}, null]
      - [{addressPrefix: 'fc00::', prefixLen: 7}, null]
      - [{addressPrefix: 'fd00::', prefixLen: 8}, null]

- reason: gateways remove the x-forwarded-for and similar headers of their clients
  noticeable: true
  in: [gateway, directClients]
  fields:
    http.earlyHeaderMutationExtensions:
      - - null
        - name: forwarded
          typedConfig:
            '@type': type.googleapis.com/envoy.extensions.http.early_header_mutation.header_mutation.v3.HeaderMutation
            mutations: [{remove: forwarded}, {remove: x-forwarded-for}, {remove: x-forwarded-host}, {remove: x-forwarded-port}, {remove: x-real-ip}]

- reason: gateways answer 400 to a Host header that is no hostname or address
  noticeable: true
  in: [gateway]
  fields:
    http.checksAuthority: [[null, true]]

- reason: details of errors, request IDs and compression differ
  fields:
    compressor.responseDirectionConfig.uncompressibleResponseCodes: [[null, [206]]]
    http.preserveExternalRequestId: [[null, true]]
    local_ratelimit.rateLimitedAsResourceExhausted: [[null, true]]
    route.action.clusterNotFoundResponseCode: [[INTERNAL_SERVER_ERROR, null]]

- reason: mirrored requests keep their host, without -shadow
  noticeable: true
  fields:
    route.action.requestMirrorPolicies.disableShadowHostSuffixAppend: [[null, true]]

- reason: redirects keep the query
  noticeable: true
  fields:
    route.redirect.stripQuery: [[true, null]]

- reason: HSTS omits includeSubDomains, and does not replace the header of a backend
  noticeable: true
  fields:
    route.responseHeaders.strict-transport-security:
      - [[remove, {value: max-age=31536000; includeSubDomains}], [{value: max-age=31536000, options: {appendAction: ADD_IF_ABSENT}}]]

- reason: a request without a route gets another 404
  in: [gateway, notFound]
  fields:
    route.directResponse.body: [['*', null], [null, '*']]
    route.host.requireTls: [['*', '*']]
    route.responseHeaders.strict-transport-security: [['*', '*']]

- reason: a gateway's own replies count against no rate limit, and its redirects keep the client's port
  in: [gateway, reply]
  fields:
    local_ratelimit: [[present, null]]
    route.responseHeaders.location: [[null, '*']]

# Kuma's gateways accept any identity of the mesh there. Its sidecars do as Torii does.
- reason: a gateway verifies the identity of the egress for a MeshExternalService
  in: [gateway, generated]
  fields:
    '*.matchTypedSubjectAltNames.matcher.exact': [[null, '*']]
    '*.matchTypedSubjectAltNames.matcher.prefix': [['*', null]]

- reason: a sidecar can reach more services, whose permissions still apply
  in: [sidecar, toProxies]
  fields:
    listener: [[null, present]]

# Kuma does not apply its default MeshRetry to them.
- reason: a sidecar also retries connecting to cross-mesh gateways
  in: [sidecar, toProxies]
  fields:
    tcp.maxConnectAttempts: [[null, 5]]

- reason: sidecars use HTTP/1.1 between them for a service with that protocol
  in: [sidecar, generated]
  fields:
    cluster.http.explicitHttpConfig.http2ProtocolOptions: [[{}, null]]
    cluster.http.explicitHttpConfig.httpProtocolOptions: [[null, {}]]

- reason: a service has more hostnames
  fields:
    hostname: [[null, present]]

- reason: a zone proxy passes on more server names, and tries several endpoints
  in: [zoneProxy, toProxies]
  fields:
    chain: [[null, present], [closed, present]]
    tcp.maxConnectAttempts: [[null, 3]]

- reason: zone proxies have a cluster for each subset, and omit services without endpoints
  in: [zoneProxy]
  fields:
    chain: [[null, closed], [closed, null]]
    cluster.lbSubsetConfig: [['*', null]]

- reason: a zone proxy without services keeps its port open
  in: [zoneProxy, empty]
  fields:
    listener: [[null, present]]

# Kuma has a chain for the placeholder port of a pod without a Service.
- reason: the same effect is written differently
  in: [passthrough, inbound]
  fields:
    chain: [[closed, null]]

- reason: a sidecar on a host without IPv6 does not listen on it
  in: [passthrough, ipv6]
  fields:
    listener: [[present, null]]

- reason: a sidecar detects the protocol only on ports for which a MeshPassthrough needs it
  in: [passthrough, outbound]
  fields:
    '*_inspector.filter.filterDisabled': [[null, '*']]

- reason: a sidecar closes connections to unallocated VIPs and to its redirect port
  in: [passthrough, outbound]
  fields:
    chain: [[null, closed]]

# Closing the undeclared ports blocks, if Kuma leaves them open.
- reason: a sidecar closes the ports of its inbounds on the other addresses of its host
  noticeable: true
  in: [passthrough, inbound]
  fields:
    chain: [[null, closed], [present, null]]
