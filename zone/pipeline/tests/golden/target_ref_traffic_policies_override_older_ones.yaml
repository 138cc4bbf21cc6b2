# shows: clusters endpoints routes errors
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshHTTPRoute
name: all
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      default: {backendRefs: [{kind: MeshService, name: blue}]}
---
type: MeshHTTPRoute
name: pay
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    rules:
    - matches: [{path: {type: Exact, value: /pay}}]
      default: {backendRefs: [{kind: MeshService, name: blue}]}
---
type: Timeout
name: old
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {connectTimeout: 9s, http: {requestTimeout: 9s, streamIdleTimeout: 9s}}
---
type: CircuitBreaker
name: old
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {thresholds: {maxConnections: 9, maxRequests: 9}, detectors: {gatewayErrors: {}}}
---
type: HealthCheck
name: old
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {interval: 9s, timeout: 9s, unhealthyThreshold: 9, healthyThreshold: 9}
---
type: MeshTimeout
name: all
spec:
  to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 1m, http: {maxConnectionDuration: 2m}}}]
---
type: MeshTimeout
name: pay
spec:
  targetRef: {kind: MeshHTTPRoute, name: pay}
  to: [{targetRef: {kind: Mesh}, default: {http: {requestTimeout: 1m}}}]
---
type: MeshRetry
name: all
spec:
  to:
  - targetRef: {kind: Mesh}
    default:
      http:
        numRetries: 2
        backOff: {maxInterval: 10ms}
        rateLimitedBackOff: {resetHeaders: [{name: retry-after, format: Seconds}]}
        retryOn: ['429', Reset, HttpMethodGet]
        retriableRequestHeaders: [{name: idempotency-key, type: Present}]
        retriableResponseHeaders: [{name: x-retry, type: Prefix, value: 'yes'}]
        hostSelection:
        - {predicate: OmitHostsWithTags, tags: {version: canary}}
        - {predicate: OmitPreviousPriorities}
---
type: MeshRetry
name: pay
spec:
  targetRef: {kind: MeshHTTPRoute, name: pay}
  to: [{targetRef: {kind: Mesh}, default: {http: {numRetries: 0}}}]
---
type: MeshCircuitBreaker
name: blue
spec:
  to:
  - targetRef: {kind: MeshService, name: blue}
    default:
      connectionLimits: {maxRequests: 1, maxConnectionPools: 2}
      outlierDetection:
        healthyPanicThreshold: 0
        detectors: {successRate: {standardDeviationFactor: '1.5'}}
---
type: MeshHealthCheck
name: all
spec:
  to:
  - targetRef: {kind: Mesh}
    default:
      healthyPanicThreshold: 60
      http: {requestHeadersToAdd: {set: [{name: host, value: blue.test}, {name: x-list, value: 'a,b'}]}}
---
type: MeshLoadBalancingStrategy
name: all
spec:
  to:
  - targetRef: {kind: Mesh}
    default:
      loadBalancer: {type: RingHash, ringHash: {maxRingSize: 100}}
      hashPolicies:
      - {type: Header, header: {name: x-user}, terminal: true}
      - {type: Cookie, cookie: {name: session, ttl: 1h, path: /}}
      - {type: QueryParameter, queryParameter: {name: user}}
      - {type: Connection, connection: {sourceIP: true}}
      localityAwareness: {localZone: {affinityTags: [{key: missing}, {key: kuma.io/zone}]}}
