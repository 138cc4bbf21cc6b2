# shows: listeners routes secrets
# with: services secrets
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
  - port: 443
    protocol: HTTPS
    hostname: foo.example.com
    tls: {mode: TERMINATE, certificates: [{secret: shop}]}
  - port: 443
    protocol: HTTPS
    hostname: bar.example.com
    tls: {mode: TERMINATE, certificates: [{secret: shop}, {secret: shop-ecdsa}]}
  - port: 443
    protocol: HTTPS
    hostname: '*.example.com'
    tls: {mode: TERMINATE, certificates: [{secret: shop}]}
  - port: 443
    protocol: HTTPS
    tls: {mode: TERMINATE, certificates: [{secret: not-given}]}
