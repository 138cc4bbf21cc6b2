# Kuma's targetRef policies and service kinds.
anchors:
- &sidecars
  oneOf:
  - {kind: Dataplane, name: web, namespace: shop}
  - {kind: Dataplane, labels: {app: web}}
  - {kind: Dataplane, name: web, namespace: shop, sectionName: http}
  - {kind: MeshSubset, tags: {kuma.io/service: web}, proxyTypes: [Sidecar]}
  - {kind: Mesh, mesh: default}
- &web {kind: Dataplane, name: web, namespace: shop}
- &edge {kind: MeshGateway, name: edge}
- &mesh
  oneOf:
  - {kind: Mesh}
  - {kind: Mesh, proxyTypes: [Sidecar]}
  - {kind: Mesh, name: a, namespace: a, labels: {a: a}, tags: {a: a}, sectionName: a, mesh: a}
- &services
  oneOf:
  - {kind: MeshService, name: api, namespace: shop}
  - {kind: MeshService, labels: {app: api}, sectionName: http}
  - {kind: MeshService, name: api, tags: {a: a}, proxyTypes: [Sidecar], mesh: a}
- &destinations {oneOf: [*mesh, *services]}
- &clients
  oneOf:
  - *mesh
  - {kind: MeshServiceSubset, name: api, tags: {version: v1}}
  - {kind: MeshService, name: api, namespace: shop, sectionName: http}
  - {kind: MeshService, labels: {app: api}}
- &client {oneOf: [{spiffeID: {type: Exact, value: 'spiffe://default/api'}}, {sni: {type: Exact, value: a.example}}]}
- &api {kind: MeshService, name: api, namespace: shop, port: 80}
- &backend
  oneOf:
  - {<<: *api, weight: 3}
  - {kind: MeshService, labels: {app: api}, sectionName: http, port: 80}
  - {kind: MeshService, name: api, namespace: shop, sectionName: http}
  - {kind: MeshServiceSubset, name: api, tags: {version: v1}}
  - {<<: *api, proxyTypes: [Sidecar], mesh: a}
- &backends [*backend, {kind: MeshService, name: web}]
- &headers {set: [{name: a, value: b}], add: [{name: c, value: d}]}
- &edits {<<: *headers, remove: [e]}
- &path {oneOf: [{type: ReplaceFullPath, replaceFullPath: /b}, {type: ReplacePrefixMatch, replacePrefixMatch: /b}]}
- &collector {kind: MeshOpenTelemetryBackend, labels: {app: collector}}
- &collector_backend {type: MeshOpenTelemetryBackend, name: collector, labels: {app: collector}, spec: {endpoint: {address: 10.0.0.7}}}
- &format {oneOf: [{type: Plain, plain: a, omitEmptyValues: true}, {type: Json, json: [{key: a, value: b}], omitEmptyValues: true}]}
- &log
  backends:
  - oneOf:
    - {type: File, file: {path: /a, format: *format}}
    - {type: Tcp, tcp: {address: 'logs:1', format: *format}}
    - {type: OpenTelemetry, openTelemetry: {endpoint: 'otel:4317', attributes: [{key: a, value: b}], body: a}}
    - {type: OpenTelemetry, openTelemetry: {backendRef: *collector}}
- &breaker
  connectionLimits: {maxConnections: 1, maxConnectionPools: 1, maxPendingRequests: 1, maxRetries: 1, maxRequests: 1}
  outlierDetection:
    disabled: false
    interval: 1s
    baseEjectionTime: 1s
    maxEjectionPercent: 1
    splitExternalAndLocalErrors: true
    healthyPanicThreshold: 1
    detectors:
      totalFailures: {consecutive: 1}
      gatewayFailures: {consecutive: 1}
      localOriginFailures: {consecutive: 1}
      successRate: {minimumHosts: 1, requestVolume: 1, standardDeviationFactor: 1}
      failurePercentage: {minimumHosts: 1, requestVolume: 1, threshold: 1}
- &faults
  http: [{abort: {httpStatus: 500, percentage: 1}, delay: {value: 1s, percentage: 1}, responseBandwidth: {limit: 1Mbps, percentage: 1}}]
- &http_limit {disabled: false, requestRate: {num: 1, interval: 1s}, onRateLimit: {status: 423, headers: *headers}}
- &limits {local: {http: *http_limit, tcp: {disabled: false, connectionRate: {num: 1, interval: 1s}}}}
- &timeouts
  connectionTimeout: 1s
  idleTimeout: 1s
  http: {requestTimeout: 1s, streamIdleTimeout: 1s, maxStreamDuration: 1s, maxConnectionDuration: 1s, requestHeadersTimeout: 1s}
- &tls {tlsVersion: {min: TLS12, max: TLS12}, tlsCiphers: [ECDHE-RSA-AES128-GCM-SHA256], mode: Permissive}
- &back_off
  numRetries: 1
  perTryTimeout: 1s
  backOff: {baseInterval: 1s, maxInterval: 5s}
  rateLimitedBackOff: {resetHeaders: [{name: a, format: Seconds}], maxInterval: 1s}
- &hashes
  - oneOf:
    - {type: Header, terminal: true, header: {name: a}, cookie: {name: a}}
    - {type: Cookie, cookie: {name: a, ttl: 1s, path: /a}}
    - {type: Connection, connection: {sourceIP: true}}
    - {type: QueryParameter, queryParameter: {name: a}}
    - {type: FilterState, filterState: {key: a}}
- &filter_match {origin: inbound, listenerName: 'inbound:10.0.0.1:80', listenerTags: {kuma.io/service: web}}
- &certificate {oneOf: [{secret: certificate}, {inline: $BASE64_CERTIFICATE}, {inlineString: $CERTIFICATE}]}
- &web_inbounds
  - {name: http, port: 80, tags: {kuma.io/service: web, kuma.io/protocol: http, kuma.io/zone: east, rack: a}}
  - {name: tcp, port: 81, tags: {kuma.io/service: web-tcp, kuma.io/zone: east, rack: a}}
- &redirected
  type: Dataplane
  name: web
  labels: {app: web, k8s.kuma.io/namespace: shop}
  networking:
    address: 10.0.0.1
    inbound: *web_inbounds
    transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
- &exclusive {type: Mesh, name: default, mtls: &mtls {enabledBackend: ca, backends: [{name: ca, type: builtin}]}, meshServices: {mode: Exclusive}}
- &gateway_proxy {type: Dataplane, name: edge, networking: {address: 10.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}}
- &gateway {type: MeshGateway, name: edge, selectors: [{match: {kuma.io/service: edge}}], conf: {listeners: [{port: 8080, protocol: HTTP}, {port: 8081, protocol: TCP}]}}
- &http_route
  type: MeshHTTPRoute
  name: api
  spec: {targetRef: *edge, to: [{targetRef: {kind: Mesh}, rules: [{matches: [{path: {type: PathPrefix, value: /}}], default: {backendRefs: [*api]}}]}]}
- &tcp_route {type: MeshTCPRoute, name: api, spec: {targetRef: *edge, to: [{targetRef: {kind: Mesh}, rules: [{default: {backendRefs: [*api]}}]}]}}
- &west {type: ZoneIngress, name: west, zone: west, networking: {address: 10.1.0.9, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 443}, availableServices: [{mesh: default, instances: 1, tags: {kuma.io/service: api, kuma.io/protocol: http, kuma.io/zone: west}}]}
- &partner {type: MeshExternalService, name: partner, labels: {app: partner}, spec: {match: {port: 80}, endpoints: [{address: 192.0.2.7, port: 80}]}}
- &everywhere
  type: MeshMultiZoneService
  name: everywhere
  labels: {app: everywhere}
  spec: {selector: {meshService: {matchLabels: {app: api}}}, ports: [{name: http, port: 80, appProtocol: http}]}
- &egress {type: ZoneEgress, name: out, networking: {address: 10.0.0.8, port: 10002}}
- &through_egress {<<: *exclusive, routing: {zoneEgress: true}}

zone:
- {type: Mesh, name: default, mtls: *mtls}
- type: Dataplane
  name: web
  labels: {app: web, k8s.kuma.io/namespace: shop}
  networking:
    address: 10.0.0.1
    inbound: *web_inbounds
    outbound:
    - {port: 1001, backendRef: {kind: MeshService, labels: {app: api}, port: 80}}
- type: Dataplane
  name: api
  labels: {app: api}
  networking: {address: 10.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: api, kuma.io/protocol: http, kuma.io/zone: east, version: v1, rack: a}}]}
- type: MeshService
  name: api
  labels: {app: api, k8s.kuma.io/namespace: shop}
  spec:
    selector: {dataplaneTags: {kuma.io/service: api}}
    ports: [{name: http, port: 80, targetPort: 80, appProtocol: http}]
    identities: [{type: ServiceTag, value: api}]

cases:
- - {type: MeshAccessLog, name: a, spec: {targetRef: *sidecars, rules: [{matches: [*client], default: *log}]}}
  - *collector_backend
- - {type: MeshAccessLog, name: a, spec: {targetRef: *web, from: [{targetRef: *mesh, default: *log}]}}
  - *collector_backend
- - {type: MeshAccessLog, name: a, spec: {targetRef: *web, to: [{targetRef: *destinations, default: *log}]}}
  - *collector_backend

- [{type: MeshCircuitBreaker, name: a, spec: {targetRef: *sidecars, rules: [{default: *breaker}]}}]
- [{type: MeshCircuitBreaker, name: a, spec: {targetRef: *web, from: [{targetRef: *mesh, default: *breaker}]}}]
- [{type: MeshCircuitBreaker, name: a, spec: {targetRef: *web, to: [{targetRef: *destinations, default: *breaker}]}}]

- [{type: MeshFaultInjection, name: a, spec: {targetRef: *sidecars, rules: [{matches: [*client], default: *faults}]}}]
- [{type: MeshFaultInjection, name: a, spec: {targetRef: *web, from: [{targetRef: *clients, default: *faults}]}}]
- [{type: MeshFaultInjection, name: a, spec: {targetRef: *edge, to: [{targetRef: *mesh, default: *faults}]}}, *gateway_proxy, *gateway, *http_route]

- [{type: MeshRateLimit, name: a, spec: {targetRef: *sidecars, rules: [{default: *limits}]}}]
- [{type: MeshRateLimit, name: a, spec: {targetRef: *web, rules: [{matches: [*client], default: {local: {http: *http_limit}}}]}}]
- [{type: MeshRateLimit, name: a, spec: {targetRef: *web, from: [{targetRef: *clients, default: *limits}]}}]
- [{type: MeshRateLimit, name: a, spec: {targetRef: *edge, to: [{targetRef: *mesh, default: *limits}]}}, *gateway_proxy, *gateway, *http_route, *tcp_route]

- [{type: MeshTimeout, name: a, spec: {targetRef: *sidecars, rules: [{default: *timeouts}]}}]
- [{type: MeshTimeout, name: a, spec: {targetRef: *web, rules: [{matches: [*client], default: {http: {requestTimeout: 1s}}}]}}]
- [{type: MeshTimeout, name: a, spec: {targetRef: *web, from: [{targetRef: *mesh, default: *timeouts}]}}]
- [{type: MeshTimeout, name: a, spec: {targetRef: *web, to: [{targetRef: *destinations, default: *timeouts}]}}]

- [{type: MeshTLS, name: a, spec: {targetRef: *sidecars, rules: [{default: {mode: Permissive}}]}}]
- [{type: MeshTLS, name: a, spec: {rules: [{default: *tls}]}}]
- [{type: MeshTLS, name: a, spec: {from: [{targetRef: *mesh, default: *tls}]}}]

- [{type: MeshTrafficPermission, name: a, spec: {targetRef: *sidecars, rules: [{default: {allow: [*client]}}]}}]
- - type: MeshTrafficPermission
    name: a
    spec: {rules: [{default: {allow: [{spiffeID: {type: Prefix, value: 'spiffe://default'}}], deny: [*client]}}]}
- [{type: MeshTrafficPermission, name: a, spec: {rules: [{default: {allowWithShadowDeny: [*client]}}]}}]
- [{type: MeshTrafficPermission, name: a, spec: {targetRef: *web, from: [{targetRef: *clients, default: {action: Allow}}]}}]
- [{type: MeshTrafficPermission, name: a, spec: {from: [{targetRef: {kind: Mesh, proxyTypes: [Sidecar]}, default: {action: Deny}}]}}]

- - type: MeshHealthCheck
    name: a
    spec:
      targetRef: *sidecars
      to:
      - targetRef: *destinations
        default:
          oneOf:
          - interval: 1s
            timeout: 1s
            unhealthyThreshold: 1
            healthyThreshold: 1
            initialJitter: 1s
            intervalJitter: 1s
            intervalJitterPercent: 1
            healthyPanicThreshold: 1
            failTrafficOnPanic: true
            eventLogPath: /a
            alwaysLogHealthCheckFailures: true
            noTrafficInterval: 1s
            reuseConnection: false
            http: {disabled: false, path: /a, requestHeadersToAdd: *headers, expectedStatuses: [200]}
          - {http: {disabled: true}, tcp: {disabled: false, send: Zm9v, receive: [Zm9v]}}
- - {type: MeshHealthCheck, name: a, spec: {to: [{targetRef: {kind: Mesh}, default: {grpc: {disabled: false, serviceName: a, authority: a}}}]}}
  - &grpc_api {type: MeshService, name: api, labels: {app: api}, spec: {selector: {dataplaneTags: {kuma.io/service: api}}, ports: [{port: 80, targetPort: 80, appProtocol: grpc}]}}

- - type: MeshRetry
    name: a
    spec:
      targetRef: *sidecars
      to:
      - targetRef: *destinations
        default:
          http:
            <<: *back_off
            retryOn: ['503']
            retriableResponseHeaders: [{type: Prefix, name: a, value: b}]
            retriableRequestHeaders: [{type: Prefix, name: a, value: b}]
            hostSelection: [{oneOf: [{predicate: OmitHostsWithTags, tags: {a: b}}, {predicate: OmitPreviousPriorities, updateFrequency: 3}]}]
            hostSelectionMaxAttempts: 1
- [{type: MeshRetry, name: a, spec: {to: [{targetRef: {kind: Mesh}, default: {grpc: {<<: *back_off, retryOn: [Canceled]}}}]}}, *grpc_api]
- [{type: MeshRetry, name: a, spec: {to: [{targetRef: {kind: Mesh}, default: {tcp: {maxConnectAttempt: 1}}}]}}, *gateway_proxy, *gateway, *tcp_route]

- - type: MeshLoadBalancingStrategy
    name: a
    spec:
      targetRef: *sidecars
      to:
      - targetRef: *destinations
        default:
          oneOf:
          - loadBalancer: {type: LeastRequest, leastRequest: {choiceCount: 3, activeRequestBias: 1}}
          - loadBalancer: {type: RingHash, ringHash: {hashFunction: MurmurHash2, minRingSize: 10, maxRingSize: 20, hashPolicies: *hashes}}
          - loadBalancer: {type: Maglev, maglev: {tableSize: 7, hashPolicies: *hashes}}
          - {loadBalancer: {type: Maglev}, hashPolicies: *hashes}
- - type: MeshLoadBalancingStrategy
    name: a
    spec:
      to:
      - targetRef: {kind: Mesh}
        default:
          localityAwareness:
            oneOf:
            - disabled: true
            - localZone: {affinityTags: [{key: rack, weight: 5}]}
              crossZone:
                failover: [{from: {zones: [east]}, to: {type: Only, zones: [west]}}]
                failoverThreshold: {percentage: 50}
  - {type: Dataplane, name: web, networking: {address: 10.0.0.1, inbound: *web_inbounds, outbound: [{port: 1001, tags: {kuma.io/service: api}}]}}
  - *west

- - type: MeshHTTPRoute
    name: a
    spec:
      targetRef: *sidecars
      to:
      - targetRef: *services
        rules:
        - matches:
          - path: {type: PathPrefix, value: /a}
            method: GET
            queryParams: [{type: Exact, name: a, value: b}]
            headers: [{type: Exact, name: a, value: b}]
          default:
            oneOf:
            - backendRefs: *backends
              filters:
              - {type: RequestHeaderModifier, requestHeaderModifier: *edits}
              - {type: ResponseHeaderModifier, responseHeaderModifier: *edits}
              - {type: URLRewrite, urlRewrite: {hostname: b.example, path: *path}}
              - {type: RequestMirror, requestMirror: {percentage: 50, backendRef: *backend}}
            - filters: [{type: RequestRedirect, requestRedirect: {scheme: https, hostname: b.example, path: *path, port: 8443, statusCode: 301}}]
- - type: MeshHTTPRoute
    name: a
    spec:
      targetRef: *edge
      to:
      - targetRef: *mesh
        hostnames: [a.example]
        rules:
        - matches: [{path: {type: PathPrefix, value: /a}}]
          default: {backendRefs: [*api], filters: [{type: URLRewrite, urlRewrite: {hostToBackendHostname: true}}]}
  - *gateway_proxy
  - *gateway
- [{type: MeshTCPRoute, name: a, spec: {targetRef: *sidecars, to: [{targetRef: *services, rules: [{default: {backendRefs: *backends}}]}]}}]
- [{type: MeshTCPRoute, name: a, spec: {targetRef: *edge, to: [{targetRef: *mesh, rules: [{default: {backendRefs: [*api]}}]}]}}, *gateway_proxy, *gateway]

- - type: MeshMetric
    name: a
    spec:
      targetRef: *sidecars
      default:
        sidecar:
          includeUnused: true
          profiles: {appendProfiles: [{name: Basic}], exclude: [{type: Prefix, match: a}], include: [{type: Prefix, match: b}]}
        applications: [{name: a, address: 127.0.0.1, port: 8080, path: /a}]
        backends:
        - {type: Prometheus, prometheus: {clientId: a, port: 5670, path: /a, tls: {mode: Disabled}}}
        - {type: OpenTelemetry, openTelemetry: {oneOf: [{endpoint: 'otel:4317', refreshInterval: 1s}, {backendRef: *collector}]}}
- - type: MeshTrace
    name: a
    spec:
      targetRef: *sidecars
      default:
        backends:
        - oneOf:
          - {type: Zipkin, zipkin: {url: 'http://zipkin:9411/a', traceId128bit: true, apiVersion: httpProto, sharedSpanContext: false}}
          - {type: Datadog, datadog: {url: 'http://datadog:8126', splitService: true}}
          - {type: OpenTelemetry, openTelemetry: {oneOf: [{endpoint: 'otel:4317'}, {backendRef: *collector}]}}
        sampling: {overall: 1, client: 1, random: 1}
        tags: [{name: a, literal: b}, {name: c, header: {name: d, default: e}}]
  - *collector_backend
- - <<: *collector_backend
    spec:
      protocol: http
      endpoint: {oneOf: [{address: 10.0.0.7, port: 4318, path: /a}, {address: 10.0.0.7}]}
      env: {mode: Required, precedence: ExplicitFirst, allowSignalOverrides: false}
  - {type: MeshTrace, name: a, spec: {default: {backends: [{type: OpenTelemetry, openTelemetry: {backendRef: *collector}}]}}}
- - type: MeshPassthrough
    name: a
    spec: {targetRef: *sidecars, default: {passthroughMode: Matched, appendMatch: [{type: IP, value: 192.0.2.1, port: 80, protocol: tcp}]}}
  - *redirected
- - type: MeshProxyPatch
    name: a
    spec:
      targetRef: *sidecars
      default:
        appendModifications:
        - oneOf:
          - cluster: {operation: Patch, match: {origin: inbound, name: 'localhost:80'}, value: 'connectTimeout: 3s'}
          - cluster: {operation: Patch, jsonPatches: [{oneOf: [{op: add, path: /altStatName, value: a}, {op: copy, path: /altStatName, from: /name}]}]}
          - listener: {operation: Patch, match: {origin: inbound, name: 'inbound:10.0.0.1:80', tags: {kuma.io/service: web}}, value: 'tcpBacklogSize: 1'}
          - listener: {operation: Patch, jsonPatches: [{oneOf: [{op: add, path: /statPrefix, value: a}, {op: copy, path: /statPrefix, from: /trafficDirection}]}]}
          - networkFilter:
              operation: Patch
              match: {<<: *filter_match, name: envoy.filters.network.http_connection_manager}
              value: '{typedConfig: {"@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, xffNumTrustedHops: 1}}'
          - networkFilter:
              operation: Patch
              match: {name: envoy.filters.network.http_connection_manager}
              jsonPatches: [{oneOf: [{op: add, path: /via, value: a}, {op: copy, path: /via, from: /statPrefix}]}]
          - httpFilter:
              operation: AddBefore
              match: {<<: *filter_match, name: envoy.filters.http.router}
              value: '{typedConfig: {"@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors}, name: own1}'
          - httpFilter:
              operation: Patch
              match: {name: envoy.filters.http.router}
              jsonPatches: [{op: add, path: /startChildSpan, value: true}, {op: copy, path: /suppressGrpcRequestFailureCodeStats, from: /startChildSpan}]
          - virtualHost: {operation: Patch, match: {origin: inbound, name: web, routeConfigurationName: 'inbound:web'}, value: 'perRequestBufferLimitBytes: 1'}
          - virtualHost: {operation: Patch, jsonPatches: [{oneOf: [{op: add, path: /domains/0, value: a}, {op: copy, path: /domains/0, from: /name}]}]}

- - type: MeshService
    name: api
    labels: {app: api}
    spec:
      selector: {oneOf: [{dataplaneRef: {name: api}}, {dataplaneLabels: {matchLabels: {app: api}}}]}
      ports: [{port: 80, targetPort: 80}]
- - type: MeshService
    name: api
    labels: {app: api, kuma.io/origin: global, kuma.io/zone: west}
    spec: {state: Available, selector: {dataplaneTags: {kuma.io/service: api}}, ports: [{port: 80, targetPort: 80}], identities: [{type: ServiceTag, value: api}]}
  - *west
  - *everywhere
  - *redirected
  - *exclusive
- - {type: MeshService, name: api, labels: {app: api}, spec: {selector: {dataplaneTags: {kuma.io/service: api}}, ports: [{name: http, port: 80, targetPort: 80}]}}
  - {type: MeshTimeout, name: a, spec: {to: [{targetRef: {kind: MeshService, name: api, sectionName: http}, default: {connectionTimeout: 1s}}]}}
- - *everywhere
  - *redirected
  - *exclusive
  - {type: MeshTimeout, name: a, spec: {to: [{targetRef: {kind: MeshMultiZoneService, name: everywhere, sectionName: http}, default: {connectionTimeout: 1s}}]}}
- - type: MeshExternalService
    name: partner
    spec:
      oneOf:
      - match: {type: HostnameGenerator, port: 80, protocol: http}
        endpoints: [{address: 192.0.2.7, port: 443}, {address: 192.0.2.8, port: 443, priority: 1}]
        tls:
          enabled: true
          version: {min: TLS12, max: TLS12}
          allowRenegotiation: true
          verification:
            mode: Secured
            serverName: a.example
            subjectAltNames: [{type: Prefix, value: a}]
            caCert: *certificate
            clientCert: *certificate
            clientKey: {oneOf: [{secret: key}, {inline: $BASE64_KEY}, {inlineString: $KEY}]}
      - {match: {port: 80}, extension: {type: a, config: a}}
  - *egress
  - *through_egress
  - {type: Secret, name: certificate, data: $BASE64_CERTIFICATE}
  - {type: Secret, name: key, data: $BASE64_KEY}
- - type: HostnameGenerator
    name: a
    spec:
      selector:
        oneOf:
        - meshService: {matchLabels: {app: api}}
        - meshExternalService: {matchLabels: {app: partner}}
        - meshMultiZoneService: {matchLabels: {app: everywhere}}
      template: '{{ .DisplayName }}.test'
      extension: {type: a, config: a}
  - *redirected
  - *through_egress
  - *egress
  - *partner
  - *everywhere
- [{type: MeshZoneAddress, name: a, spec: {address: 192.0.2.1, port: 443}}]
