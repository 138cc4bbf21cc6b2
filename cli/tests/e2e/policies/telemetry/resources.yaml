# A gateway route to the sidecar `web`, whose application is its own outbound to the demo's service.
type: MeshGatewayRoute
mesh: default
name: web
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /web}}]
      backends: [{destination: {kuma.io/service: web}}]
---
type: MeshMetric
mesh: default
name: all
spec:
  default:
    backends: [{type: Prometheus, prometheus: {}}]
---
# The sidecar has the same address as the gateway.
type: MeshMetric
mesh: default
name: web
spec:
  targetRef: {kind: Dataplane, name: web}
  default:
    backends: [{type: Prometheus, prometheus: {port: 5671}}]
---
type: MeshTrace
mesh: default
name: all
spec:
  default:
    tags: [{name: team, literal: shop}]
    backends:
    - type: OpenTelemetry
      openTelemetry:
        backendRef: {kind: MeshOpenTelemetryBackend, labels: {kuma.io/display-name: otel}}
---
type: MeshAccessLog
mesh: default
name: outbound
spec:
  to:
  - targetRef: {kind: Mesh}
    default:
      backends:
      - type: OpenTelemetry
        openTelemetry:
          backendRef: {kind: MeshOpenTelemetryBackend, labels: {kuma.io/display-name: otel}}
          body: '%KUMA_SOURCE_SERVICE% %REQ(:PATH)% %RESPONSE_CODE%'
---
type: MeshAccessLog
mesh: default
name: inbound
spec:
  targetRef: {kind: Dataplane, name: web}
  rules:
  - default:
      backends:
      - type: Tcp
        tcp:
          address: ADDRESS:5140
          format: {type: Json, json: [{key: agent, value: '%REQ(USER-AGENT)%'}]}
---
type: MeshProxyPatch
mesh: default
name: web
spec:
  targetRef: {kind: Dataplane, name: web}
  default:
    appendModifications:
    - virtualHost:
        operation: Patch
        match: {origin: outbound}
        jsonPatches:
        - {op: add, path: /responseHeadersToAdd/-, value: {header: {key: x-patched, value: outbound}}}
