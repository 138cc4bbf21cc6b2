# Retries failed requests and connection attempts.
type: Retry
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
    numRetries: 3
    perTryTimeout: 200ms
    backOff:
      baseInterval: 25ms
      maxInterval: 250ms
    retriableMethods: [GET, HEAD]
    retriableStatusCodes: [503]
    retryOn: [gateway_error, connect_failure, retriable_status_codes]
  grpc:
    numRetries: 3
    retryOn: [unavailable, cancelled]
  tcp:
    maxConnectAttempts: 3
