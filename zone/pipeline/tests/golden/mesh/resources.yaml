type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
routing: {zoneEgress: true}
---
type: Dataplane
name: web
networking:
  address: 10.0.0.1
  inbound: [{port: 80, servicePort: 8080, tags: {kuma.io/service: web, kuma.io/protocol: http}}]
  outbound:
    - {port: 1001, tags: {kuma.io/service: api}}
    - {port: 1002, tags: {kuma.io/service: db}}
---
type: Dataplane
name: api
networking:
  address: 10.0.0.2
  inbound:
    - {port: 80, tags: {kuma.io/service: api, kuma.io/protocol: http}}
    - {port: 5432, tags: {kuma.io/service: db}}
  outbound: [{port: 1001, tags: {kuma.io/service: web}}]
---
type: ZoneIngress
name: ingress
networking: {address: 10.0.0.3, port: 10001, advertisedAddress: 192.0.2.1, advertisedPort: 10001}
---
type: ZoneEgress
name: egress
networking: {address: 10.0.0.4, port: 10002}
---
type: ExternalService
name: billing
tags: {kuma.io/service: billing, kuma.io/protocol: http}
networking: {address: "billing.example.com:80"}
---
type: TrafficPermission
name: from-web
sources: [{match: {kuma.io/service: web, version: "*"}}]
destinations: [{match: {kuma.io/service: "*"}}]
---
type: RateLimit
name: limit
sources: [{match: {kuma.io/service: "*"}}]
destinations: [{match: {kuma.io/service: web}}, {match: {kuma.io/service: billing}}]
conf: {http: {requests: 5, interval: 1s}}
---
type: TrafficRoute
name: old
sources: [{match: {kuma.io/service: api}}]
destinations: [{match: {kuma.io/service: web}}]
conf:
  http:
    - match: {path: {prefix: /v}, method: {prefix: P}}
      modify: {host: {fromPath: {pattern: "^/(.*)$", substitution: '\1'}}}
      destination: {kuma.io/service: web}
  destination: {kuma.io/service: web}
---
type: MeshHTTPRoute
name: new
spec:
  targetRef: {kind: MeshService, name: web}
  to:
    - targetRef: {kind: MeshService, name: api}
      rules:
        - matches: [{path: {type: PathPrefix, value: /old}}]
          default: {filters: [{type: RequestRedirect, requestRedirect: {hostname: example.com}}]}
