type: Retry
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
    numRetries: 2
    backOff:
      baseInterval: 25ms
      maxInterval: 250ms
    retriableMethods: [GET]
    retriableStatusCodes: [503]
    retryOn: [retriable_status_codes]
  # Applies to services whose protocol is `grpc`.
  grpc:
    numRetries: 3
    retryOn: [unavailable]
  # Applies to TCP and TLS listeners.
  tcp:
    maxConnectAttempts: 5
