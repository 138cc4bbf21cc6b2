# An application without a sidecar. Apply this file to a zone.
type: Dataplane
mesh: default
name: demo-app-1
networking:
  address: 127.0.0.21
  inbound:
    - port: 5000
      tags:
        kuma.io/service: demo-app_kuma-demo_svc_5000
        kuma.io/protocol: http
