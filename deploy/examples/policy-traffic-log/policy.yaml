type: TrafficLog
mesh: default
name: edge
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
# On a gateway, only a TrafficLog that matches all destinations takes effect.
- match:
    kuma.io/service: '*'
conf:
  backend: file
