type: RateLimit
mesh: default
name: demo-app
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: demo-app_kuma-demo_svc_5000
conf:
  http:
    # The limit applies per gateway instance and per route.
    requests: 3
    interval: 10s
    onRateLimit:
      status: 429
      headers:
      - key: x-rate-limited
        value: 'true'
        append: false
