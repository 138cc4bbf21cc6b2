# Defines hostnames that sidecars resolve to services. Has no effect on builtin gateways, which have no outbounds.
type: VirtualOutbound
mesh: default
name: by-version
selectors:
- match:
    kuma.io/service: '*'
    version: '*'
# `torii status` warns if a selector names a builtin gateway.
- match:
    kuma.io/service: edge-gateway
    version: '*'
conf:
  host: '{{.version}}.{{.service}}.mesh'
  port: '80'
  parameters:
  - name: service
    tagKey: kuma.io/service
  - name: version
