# A sidecar that listens on port 5161 and forwards to the application on port 5162.
# Pass this file to `torii dp run --dataplane-file`.
type: Dataplane
mesh: default
name: stock-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5161
      servicePort: 5162
      serviceProbe:
        interval: 1s
        timeout: 1s
        unhealthyThreshold: 2
        healthyThreshold: 1
        tcp: {}
      tags:
        kuma.io/service: stock
        kuma.io/protocol: http
