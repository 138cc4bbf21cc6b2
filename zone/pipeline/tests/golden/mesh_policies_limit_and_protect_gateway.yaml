# shows: listeners routes clusters errors notes
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshGateway
name: edge
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  listeners:
  - {port: 8080, protocol: HTTP}
---
type: MeshGatewayRoute
name: route
selectors:
- match: {kuma.io/service: edge-gateway}
conf:
  http:
    rules:
    - matches:
      - path: {match: PREFIX, value: /}
      backends:
      - destination: {kuma.io/service: blue}
      - destination: {kuma.io/service: green}
---
type: MeshTrafficPermission
name: blue
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: blue}}
  from:
  - {targetRef: {kind: Mesh}, default: {action: Allow}}
  - {targetRef: {kind: MeshService, name: edge-gateway}, default: {action: Deny}}
---
type: MeshTLS
name: versions
spec:
  rules:
  - default: {tlsVersion: {min: TLS12, max: TLS13}, tlsCiphers: [ECDHE-ECDSA-AES128-GCM-SHA256]}
---
type: MeshRateLimit
name: limit
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    default:
      local:
        http:
          requestRate: {num: 100, interval: 10s}
          onRateLimit: {status: 423, headers: {set: [{name: x-limited, value: "true"}]}}
        tcp:
          connectionRate: {num: 10, interval: 1s}
---
type: MeshFaultInjection
name: faults
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    default:
      http:
      - abort: {httpStatus: 500, percentage: "0.5"}
      - responseBandwidth: {limit: 50Mbps, percentage: 30}
