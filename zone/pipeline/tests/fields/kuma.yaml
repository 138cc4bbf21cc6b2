# Kuma's protobuf kinds, and the Kubernetes Services of sidecars.
anchors:
- &mtls {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
- &any [{match: {kuma.io/service: '*'}}]
- &web [{match: {kuma.io/service: web}}]
- &api [{match: {kuma.io/service: api}}]
- &edge [{match: {kuma.io/service: edge}}]
- &web_inbound {port: 80, tags: {kuma.io/service: web, kuma.io/protocol: http, kuma.io/zone: east}}
- &redirected
  type: Dataplane
  name: web
  networking:
    address: 10.0.0.1
    inbound: [*web_inbound]
    transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
- &certificate {oneOf: [{secret: certificate}, {inline: $BASE64_CERTIFICATE}, {inlineString: $CERTIFICATE}, {file: /a}]}
- &backend {weight: 3, destination: {kuma.io/service: api}}
- &backends [*backend, {weight: 1, destination: {kuma.io/service: web}}]
- &edits {set: [{name: a, value: b}], add: [{name: c, value: d}], remove: [e]}
- &rewrite {oneOf: [{replaceFull: /b}, {replacePrefixMatch: /b}, {replaceFull: /b, hostToBackendHostname: true}]}
- &string {oneOf: [{prefix: /a}, {exact: /a}, {regex: /a.*}]}
- &split [{weight: 3, destination: {kuma.io/service: api}}, {weight: 1, destination: {kuma.io/service: web}}]
- &modify_headers {add: [{name: a, value: b, append: true}], remove: [{name: c}]}
- &back_off {baseInterval: 1s, maxInterval: 5s}
- &patch {oneOf: [patch, remove]}
- &egress {type: ZoneEgress, name: out, networking: {address: 10.0.0.8, port: 10002, admin: {port: 9901}}}
- &through_egress {type: Mesh, name: default, mtls: *mtls, routing: {zoneEgress: true}}
- &west
  type: ZoneIngress
  name: west
  zone: west
  networking: {address: 10.1.0.9, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 443}
  availableServices:
  - {mesh: default, instances: 2, tags: {kuma.io/service: api, kuma.io/protocol: http, kuma.io/zone: west}}
  - {mesh: default, instances: 1, externalService: true, tags: {kuma.io/service: partner, kuma.io/zone: west}}
- &tracing {type: TrafficTrace, name: all, selectors: *any}
- &logging {type: TrafficLog, name: all, sources: *any, destinations: *any}
- &shop_service
  type: MeshService
  name: shop
  labels: {app: shop, k8s.kuma.io/namespace: sales}
  spec: {selector: {dataplaneTags: {kuma.io/service: api}}, ports: [{name: a, port: 80, targetPort: 80}, {name: b, port: 81, targetPort: 80}]}

zone:
- {type: Mesh, name: default, mtls: *mtls}
- type: Dataplane
  name: web
  networking:
    address: 10.0.0.1
    inbound: [*web_inbound]
    outbound:
    - {address: 127.0.0.2, port: 1001, tags: {kuma.io/service: api}}
    - {port: 1002, tags: {kuma.io/service: partner}}
- {type: Dataplane, name: edge, networking: {address: 10.0.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: edge, kuma.io/zone: east}}}}
- type: Dataplane
  name: api
  networking:
    address: 10.0.0.3
    advertisedAddress: 10.0.1.3
    inbound:
    - port: 80
      servicePort: 8080
      serviceAddress: 127.0.0.3
      health: {ready: true}
      serviceProbe: {interval: 1s, timeout: 2s, unhealthyThreshold: 3, healthyThreshold: 4, tcp: {}}
      tags: {kuma.io/service: api, kuma.io/protocol: http, kuma.io/zone: east}
- {type: MeshGateway, name: edge, selectors: *edge, conf: {listeners: [{port: 8080, protocol: HTTP}]}}
- {type: MeshGatewayRoute, name: api, selectors: *edge, conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [*backend]}]}}}
- {type: TrafficPermission, name: all, sources: *any, destinations: *any}

cases:
- [{type: TrafficPermission, name: all, sources: *api, destinations: *web}]
- - type: Mesh
    name: default
    mtls:
      enabledBackend: ca
      backends:
      - oneOf:
        - name: ca
          type: builtin
          mode: PERMISSIVE
          conf: {caCert: {RSAbits: 4096, expiration: 1y}}
          dpCert: {rotation: {expiration: 1h}, requestTimeout: 1s}
          rootChain: {requestTimeout: 1s}
        - {name: ca, type: provided, conf: {cert: {secret: a}, key: {secret: b}}}
    skipCreatingInitialPolicies: [Retry]
    constraints: {dataplaneProxy: {requirements: [{tags: {kuma.io/zone: east}}], restrictions: [{tags: {kuma.io/service: api}}]}}
    metrics: {enabledBackend: a, backends: [{name: a, type: prometheus, conf: {port: 5670}}]}
- - {type: Mesh, name: default, mtls: *mtls, networking: {outbound: {passthrough: false}}}
  - *redirected
- - {type: Mesh, name: default, mtls: *mtls, meshServices: {mode: Exclusive}}
  - *redirected
- - {type: Mesh, name: default, mtls: *mtls, routing: {oneOf: [{localityAwareLoadBalancing: true}, {zoneEgress: true}]}}
  - *west
  - *egress
- - {type: Mesh, name: default, mtls: *mtls, routing: {zoneEgress: true, defaultForbidMeshExternalServiceAccess: true}}
  - *egress
  - {type: MeshExternalService, name: psp, spec: {match: {port: 80}, endpoints: [{address: 192.0.2.7, port: 80}]}}
- - type: Mesh
    name: default
    tracing:
      defaultBackend: a
      backends:
      - oneOf:
        - {name: a, type: zipkin, sampling: 50, conf: {url: 'http://zipkin:9411/a', apiVersion: httpProto, traceId128bit: true, sharedSpanContext: false}}
        - {name: a, type: datadog, conf: {address: 10.0.0.7, port: 8126, splitService: true}}
    logging:
      defaultBackend: a
      backends: [{oneOf: [{name: a, type: file, format: a, conf: {path: /a}}, {name: a, type: tcp, conf: {address: 'logs:1'}}]}]
  - *tracing
  - *logging
- - type: Mesh
    name: default
    tracing: {backends: [{name: a, type: datadog, conf: {address: 10.0.0.7, port: 8126}}]}
    logging: {backends: [{name: a, type: file, conf: {path: /a}}]}
  - &traced {type: TrafficTrace, name: a, selectors: *web, conf: {backend: a}}
  - &logged {type: TrafficLog, name: a, sources: *web, destinations: *api, conf: {backend: a}}
- - *traced
  - {type: Mesh, name: default, tracing: {backends: [{name: a, type: datadog, conf: {address: 10.0.0.7, port: 8126}}]}}
- - *logged
  - {type: Mesh, name: default, logging: {backends: [{name: a, type: file, conf: {path: /a}}]}}

- - type: Dataplane
    name: web
    networking:
      address: 10.0.0.1
      admin: {port: 9901}
      inbound: [{address: 10.0.1.1, port: 80, state: NotReady, protocol: http, tags: {kuma.io/service: api}}]
      listeners: [{type: ZoneIngress, address: 10.0.0.1, port: 10001, name: in, state: NotReady}]
      transparentProxying:
        oneOf:
        - {redirectPortInbound: 15006, redirectPortOutbound: 15001, redirectPortInboundV6: 15010, reachableServices: [api], directAccessServices: [api]}
        - {redirectPortInbound: 15006, redirectPortOutbound: 15001, ipFamilyMode: IPv4}
    probes: {port: 9000, endpoints: [{inboundPort: 80, inboundPath: /a, path: /80/a}]}
    metrics: {name: a, type: prometheus, conf: {port: 5670}}
- - type: Dataplane
    name: web
    networking:
      address: 10.0.0.1
      inbound: [*web_inbound]
      outbound: [{port: 1001, backendRef: {oneOf: [{kind: MeshService, name: shop, port: 80}, {kind: MeshService, labels: {app: shop}, port: 80}]}}]
  - {<<: *shop_service, labels: {app: shop}}
- - type: Dataplane
    name: web
    networking:
      address: 10.0.0.1
      inbound: [*web_inbound]
      transparentProxying:
        redirectPortInbound: 15006
        redirectPortOutbound: 15001
        reachableBackends: {refs: [{oneOf: [{kind: MeshService, name: shop, namespace: sales, port: 80}, {kind: MeshService, labels: {app: shop}}]}]}
  - *shop_service
  - {type: Mesh, name: default, mtls: *mtls, meshServices: {mode: Exclusive}}
- - {type: Dataplane, name: web, networking: {address: 10.0.0.1, inbound: [{name: http, port: 80, tags: {kuma.io/service: web}}]}}
  - {type: MeshTimeout, name: a, spec: {targetRef: {kind: Dataplane, sectionName: http}, rules: [{default: {idleTimeout: 1s}}]}}

- - type: ExternalService
    name: partner
    tags: {kuma.io/service: partner}
    networking:
      address: partner.example:443
      disableHostDNSEntry: true
      tls:
        enabled: true
        allowRenegotiation: true
        serverName: a.example
        skipHostnameVerification: true
        caCert: *certificate
        clientCert: *certificate
        clientKey: {oneOf: [{secret: key}, {inline: $BASE64_KEY}, {inlineString: $KEY}, {file: /a}]}
  - *redirected
  - {type: Secret, name: certificate, data: $BASE64_CERTIFICATE}
  - {type: Secret, name: key, data: $BASE64_KEY}
- - {type: Secret, name: pair, data: $BASE64_PAIR}
  - {type: MeshGateway, name: edge, selectors: *edge, conf: {listeners: [{port: 8443, protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{secret: pair}]}}]}}

- - type: MeshGateway
    name: edge
    selectors: *edge
    tags: {team: a}
    conf:
      listeners:
      - oneOf:
        - {port: 8080, protocol: HTTP, hostname: a.example, tags: {listener: a}, crossMesh: true, resources: {connectionLimit: 1}}
        - port: 8443
          protocol: HTTPS
          tags: {listener: a}
          tls:
            mode: TERMINATE
            options: {}
            certificates: [{oneOf: [{secret: pair}, {inline: $BASE64_PAIR}, {inline: $BASE64_OTHER_PAIR}, {inlineString: $PAIR}, {file: /a}]}]
  - {type: Secret, name: pair, data: $BASE64_PAIR}
  - type: MeshGatewayRoute
    name: api
    selectors: [{match: {kuma.io/service: edge, team: a, listener: a}}]
    conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [*backend]}]}}
- - type: MeshGatewayRoute
    name: api
    selectors: *edge
    conf:
      http:
        hostnames: [a.example]
        rules:
        - oneOf:
          - matches:
            - path: {match: PREFIX, value: /a}
              method: GET
              headers: [{match: REGEX, name: a, value: b}]
              queryParameters: [{match: REGEX, name: a, value: b}]
            filters:
            - requestHeader: *edits
            - responseHeader: *edits
            - mirror: {percentage: 50, backend: *backend}
            - rewrite: *rewrite
            backends: *backends
          - matches: [{path: {match: PREFIX, value: /a}}]
            filters: [{redirect: {scheme: https, hostname: b.example, port: 8443, statusCode: 301, path: *rewrite}}]
- - {type: MeshGatewayRoute, name: api, selectors: *edge, conf: {tcp: {rules: [{backends: *backends}]}}}
  - {type: MeshGateway, name: edge, selectors: *edge, conf: {listeners: [{port: 8080, protocol: TCP}]}}

- - type: CircuitBreaker
    name: a
    sources: *web
    destinations: *api
    conf:
      interval: 1s
      baseEjectionTime: 2s
      maxEjectionPercent: 3
      splitExternalAndLocalErrors: true
      detectors:
        totalErrors: {consecutive: 1}
        gatewayErrors: {consecutive: 1}
        localErrors: {consecutive: 1}
        standardDeviation: {requestVolume: 1, minimumHosts: 1, factor: 1}
        failure: {requestVolume: 1, minimumHosts: 1, threshold: 1}
      thresholds: {maxConnections: 1, maxPendingRequests: 1, maxRetries: 1, maxRequests: 1}
- - type: FaultInjection
    name: a
    sources: *api
    destinations: [{match: {kuma.io/service: web, kuma.io/protocol: http}}]
    conf:
      delay: {percentage: 1, value: 1s}
      abort: {percentage: 1, httpStatus: 500}
      responseBandwidth: {percentage: 1, limit: 50 mbps}
- - type: HealthCheck
    name: a
    sources: *web
    destinations: *api
    conf:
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
        http: {path: /a, expectedStatuses: [200], requestHeadersToAdd: [{header: {key: a, value: b}, append: false}]}
      - {interval: 1s, timeout: 1s, unhealthyThreshold: 1, healthyThreshold: 1, tcp: {send: Zm9v, receive: [Zm9v]}}
- - type: RateLimit
    name: a
    sources: *api
    destinations: *web
    conf: {http: {requests: 1, interval: 1s, onRateLimit: {status: 423, headers: [{key: a, value: b, append: true}]}}}
- - type: Retry
    name: a
    sources: *web
    destinations: *any
    conf:
      http: {numRetries: 1, perTryTimeout: 1s, backOff: *back_off, retriableStatusCodes: [500], retriableMethods: [GET], retryOn: [retriable_status_codes]}
      tcp: {maxConnectAttempts: 1}
- - {type: Retry, name: a, sources: *web, destinations: *api, conf: {grpc: {retryOn: [cancelled], numRetries: 1, perTryTimeout: 1s, backOff: *back_off}}}
  - &grpc_api {type: Dataplane, name: api, networking: {address: 10.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: api, kuma.io/protocol: grpc}}]}}
- - type: Timeout
    name: a
    sources: *web
    destinations: *any
    conf:
      connectTimeout: 1s
      tcp: {idleTimeout: 1s}
      http: {requestTimeout: 1s, idleTimeout: 1s, streamIdleTimeout: 1s, maxStreamDuration: 1s}
- - {type: Timeout, name: a, sources: *web, destinations: *api, conf: {grpc: {streamIdleTimeout: 1s, maxStreamDuration: 1s}}}
  - *grpc_api
- - type: TrafficRoute
    name: a
    sources: *web
    destinations: *api
    conf:
      oneOf:
      - split: *split
      - destination: {kuma.io/service: api}
        loadBalancer:
          oneOf:
          - leastRequest: {choiceCount: 3}
          - ringHash: {hashFunction: {oneOf: [MURMUR_HASH_2, XX_HASH]}, minRingSize: 10, maxRingSize: 20}
          - roundRobin: {}
          - random: {}
          - maglev: {}
      - destination: {kuma.io/service: api}
        http:
        - match: {method: *string, path: *string, headers: {a: *string}}
          modify:
            path: {oneOf: [{regex: {pattern: a, substitution: b}}, {rewritePrefix: /b}]}
            host: {oneOf: [{value: a}, {fromPath: {pattern: a, substitution: b}}]}
            requestHeaders: *modify_headers
            responseHeaders: *modify_headers
          split: *split
        - {match: {path: {prefix: /c}}, destination: {kuma.io/service: web}}
- - type: VirtualOutbound
    name: a
    selectors: *api
    conf: {host: '{{.service}}.test', port: '80', parameters: [{name: service, tagKey: kuma.io/service}, {oneOf: [{name: rack}, {name: a, tagKey: rack}]}]}
  - *redirected
  - {type: Dataplane, name: api, networking: {address: 10.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: api, rack: a}}]}}
- - type: ProxyTemplate
    name: a
    selectors: *edge
    conf:
      imports: [gateway-proxy]
      resources: [{name: own, version: v1, resource: '{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: own, connectTimeout: 1s}'}]
      modifications:
      - oneOf:
        - cluster: {operation: *patch, match: {origin: proxy-template-raw, name: own}, value: 'connectTimeout: 3s'}
        - listener: {operation: *patch, match: {origin: gateway, name: 'edge:HTTP:8080'}, value: 'tcpBacklogSize: 1'}
        - listener: {operation: remove, match: {tags: {a: b}}}
        - networkFilter:
            operation: *patch
            match: {origin: gateway, listenerName: 'edge:HTTP:8080', name: envoy.filters.network.http_connection_manager}
            value: '{typedConfig: {"@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager, xffNumTrustedHops: 1}}'
        - networkFilter: {operation: remove, match: {listenerTags: {a: b}}}
        - httpFilter:
            operation: {oneOf: [addBefore, addFirst]}
            match: {origin: gateway, listenerName: 'edge:HTTP:8080', name: envoy.filters.http.router}
            value: '{typedConfig: {"@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors}, name: own1}'
        - httpFilter: {operation: remove, match: {listenerTags: {a: b}}}
        - virtualHost: {operation: *patch, match: {origin: gateway, name: '*', routeConfigurationName: 'edge:HTTP:8080:*'}, value: 'perRequestBufferLimitBytes: 1'}

- - *west
  - *egress
  - *through_egress
- - *west
- - {type: ZoneIngress, name: in, zone: east, networking: {address: 10.0.0.9, port: 10001, admin: {port: 9901}}}
- - {<<: *egress, zone: east}
  - *through_egress
  - *west
- - type: KubernetesService
    name: api.sales
    spec: {clusterIPs: [10.96.0.1], externalIPs: [192.0.2.5], ports: [{port: 80, service: api}], meshes: [default], otherPods: 0}
  - *redirected
  - {type: Dataplane, name: api, networking: {address: 10.0.0.3, inbound: [{port: 80, state: NotReady, tags: {kuma.io/service: api}}]}}
