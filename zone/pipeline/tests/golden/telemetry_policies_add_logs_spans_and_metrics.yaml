# shows: listeners clusters errors notes uses
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshOpenTelemetryBackend
name: otel
spec:
  protocol: http
  endpoint: {address: otel.example.com, port: 443, path: /otlp/}
---
type: MeshAccessLog
name: logs
spec:
  to:
  - targetRef: {kind: Mesh}
    default:
      backends:
      - type: File
        file:
          path: /dev/null
          format:
            type: Json
            omitEmptyValues: true
            json: [{key: to, value: '%KUMA_DESTINATION_SERVICE%'}, {key: code, value: '%RESPONSE_CODE%'}]
      - type: File
        file: {path: /dev/null, format: {type: Plain, plain: '%NOT_AN_OPERATOR%'}}
      - type: OpenTelemetry
        openTelemetry:
          backendRef: {kind: MeshOpenTelemetryBackend, labels: {kuma.io/display-name: otel}}
          attributes: [{key: mesh, value: '%KUMA_MESH%'}]
          body: {kvlistValue: {values: [{key: path, value: {stringValue: '%REQ(:PATH)% 100%%'}}]}}
---
type: MeshTrace
name: all
spec:
  default:
    backends: [{type: OpenTelemetry, openTelemetry: {endpoint: 10.0.0.9}}]
    sampling: {overall: 80, random: 50}
    tags: [{name: user, header: {name: x-user, default: nobody}}]
---
type: MeshTrace
name: edge
spec:
  targetRef: {kind: MeshGateway, name: edge}
  default:
    sampling: {random: '0.5'}
---
type: MeshMetric
name: metrics
spec:
  default:
    applications: [{port: 9000}]
    backends:
    - {type: Prometheus, prometheus: {}}
    - {type: Prometheus, prometheus: {clientId: taken, port: 8080}}
    - {type: Prometheus, prometheus: {clientId: tls, port: 5671, tls: {mode: ProvidedTLS}}}
---
type: MeshProxyPatch
name: patch
spec:
  targetRef: {kind: MeshGateway, name: edge}
  default:
    appendModifications:
    - networkFilter:
        operation: Patch
        match: {origin: gateway, name: envoy.filters.network.http_connection_manager}
        jsonPatches:
        - {op: replace, path: /streamIdleTimeout, value: 5m}
        - {op: remove, path: /xffNumTrustedHops}
    - cluster:
        operation: Patch
        match: {origin: mesh-trace}
        value: 'connectTimeout: 1s'
    - cluster:
        operation: Patch
        jsonPatches: [{op: replace, path: /missing, value: 1}]
    - listener: {operation: Remove, match: {name: missing}}
