# shows: clusters endpoints errors notes
# zone: east
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshService
name: shop
labels: {app: shop, kuma.io/zone: east}
spec:
  selector: {dataplaneTags: {kuma.io/service: blue}}
  ports: [{port: 80, targetPort: 9001, appProtocol: http}]
---
type: MeshMultiZoneService
name: shop
spec:
  selector: {meshService: {matchLabels: {app: shop}}}
  ports: [{port: 80, appProtocol: http}]
---
type: MeshExternalService
name: payments
spec:
  match: {port: 80, protocol: http}
  endpoints: [{address: 192.0.2.1, port: 80}, {address: 192.0.2.2, port: 80, priority: 1}]
---
type: MeshHTTPRoute
name: shop
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
  - targetRef: {kind: Mesh}
    rules:
    - matches: [{path: {type: PathPrefix, value: /}}]
      default:
        backendRefs:
        - {kind: MeshService, name: shop, port: 80}
        - {kind: MeshMultiZoneService, name: shop, port: 80}
        - {kind: MeshExternalService, name: payments, port: 80}
