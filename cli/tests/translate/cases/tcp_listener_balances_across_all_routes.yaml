# shows: listeners clusters endpoints warnings
# with: services mtls
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 5432, protocol: TCP, tags: {port: tcp/5432}}]}
---
type: ExternalService
name: outside-1
tags: {kuma.io/service: outside, kuma.io/protocol: tcp}
networking: {address: 'one.example.org:443', tls: {enabled: true}}
---
type: ExternalService
name: outside-2
tags: {kuma.io/service: outside, kuma.io/protocol: tcp}
networking: {address: 'two.example.org:443', tls: {enabled: true}}
---
type: ExternalService
name: outside-3
tags: {kuma.io/service: outside, kuma.io/protocol: tcp}
networking: {address: 'two.example.org:80', tls: {enabled: false}}
---
type: MeshGatewayRoute
name: route
selectors: [{match: {kuma.io/service: edge}}]
conf:
  tcp:
    rules:
    - backends:
      - {weight: 3, destination: {kuma.io/service: web}}
      - {destination: {kuma.io/service: pay}}
---
type: MeshGatewayRoute
name: another
selectors: [{match: {kuma.io/service: edge}}]
conf:
  tcp:
    rules:
    - backends:
      - {weight: 1, destination: {kuma.io/service: outside}}
