# Registers the backend service. Apply this file to a zone.
type: Dataplane
mesh: default
name: greeter-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5171
      tags:
        kuma.io/service: greeter
        kuma.io/protocol: http
