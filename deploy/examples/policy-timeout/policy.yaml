type: Timeout
mesh: default
name: demo-app
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: demo-app_kuma-demo_svc_5000
conf:
  connectTimeout: 500ms
  http:
    # Measured from the end of the request to the end of the response.
    requestTimeout: 1s
    # Closes idle upstream connections.
    idleTimeout: 2s
