type: HealthCheck
mesh: default
name: demo-app
sources:
- match:
    kuma.io/service: edge-gateway
destinations:
- match:
    kuma.io/service: demo-app_kuma-demo_svc_5000
conf:
  interval: 1s
  timeout: 500ms
  # Use the same interval while the service receives no traffic.
  noTrafficInterval: 1s
  unhealthyThreshold: 1
  healthyThreshold: 1
  http:
    path: /healthy
    expectedStatuses: [200]
