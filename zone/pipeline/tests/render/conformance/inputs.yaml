# Inputs of fixture.rs, which fills in the Secret's data.
type: Mesh
name: default
---
type: Dataplane
mesh: default
name: front-1
networking:
  address: 192.0.2.1
  gateway: {type: BUILTIN, tags: {kuma.io/service: front}}
---
type: Dataplane
mesh: default
name: cart-1
networking:
  address: 192.0.2.10
  inbound: [{port: 7000, tags: {kuma.io/service: cart, kuma.io/protocol: http}}]
---
type: Dataplane
mesh: default
name: stock-1
networking:
  address: 192.0.2.20
  inbound: [{port: 7000, tags: {kuma.io/service: stock, kuma.io/protocol: http}}]
---
type: ExternalService
mesh: default
name: bank
tags: {kuma.io/service: bank, kuma.io/protocol: tcp}
networking: {address: "bank.example:443"}
---
type: Secret
mesh: default
name: pay-cert
data: CERTIFICATE
---
type: MeshGateway
mesh: default
name: front
selectors: [{match: {kuma.io/service: front}}]
conf:
  listeners:
    - {port: 8000, protocol: HTTP, tags: {traffic: web}}
    - port: 8443
      protocol: TLS
      hostname: pay.example
      tls: {mode: TERMINATE, certificates: [{secret: pay-cert}]}
      tags: {traffic: payments}
---
type: MeshGatewayRoute
mesh: default
name: shop
selectors: [{match: {kuma.io/service: front, traffic: web}}]
conf:
  http:
    hostnames: [shop.example]
    # From the least to the most specific. Kuma sorts them.
    rules:
      - matches: [{path: {match: PREFIX, value: /}}]
        filters: [{responseHeader: {set: [{name: x-shop, value: open}]}}]
        backends:
          - {weight: 9, destination: {kuma.io/service: cart}}
          - {weight: 1, destination: {kuma.io/service: stock}}
      - matches: [{path: {match: PREFIX, value: /stock}}]
        filters: [{rewrite: {replacePrefixMatch: /v2}}]
        backends: [{destination: {kuma.io/service: stock}}]
      - matches: [{path: {match: EXACT, value: /checkout}, method: POST, headers: [{name: x-beta, match: REGEX, value: "y.*"}]}]
        filters: [{redirect: {scheme: https, hostname: pay.example, port: 8443, statusCode: 302}}]
---
type: MeshGatewayRoute
mesh: default
name: payments
selectors: [{match: {kuma.io/service: front, traffic: payments}}]
conf:
  tcp:
    rules: [{backends: [{weight: 1, destination: {kuma.io/service: bank}}]}]
---
type: Timeout
mesh: default
name: stock
sources: [{match: {kuma.io/service: front}}]
destinations: [{match: {kuma.io/service: stock}}]
conf: {connectTimeout: 3s, http: {requestTimeout: 40s}}
