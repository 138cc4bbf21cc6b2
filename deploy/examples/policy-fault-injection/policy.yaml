type: FaultInjection
mesh: default
name: demo-app
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: demo-app_kuma-demo_svc_5000
    # The destination must specify the service's protocol.
    kuma.io/protocol: http
conf:
  delay:
    percentage: 100
    value: 300ms
  responseBandwidth:
    percentage: 100
    limit: 128 kbps
