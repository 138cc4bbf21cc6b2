# Limits the request rate from each gateway proxy to a backend, and sets the response for rejected requests.
type: RateLimit
mesh: default
name: edge-to-backend
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: backend
conf:
  http:
    requests: 100
    interval: 10s
    onRateLimit:
      status: 429
      headers:
      - key: x-rate-limited
        value: 'true'
        append: false
