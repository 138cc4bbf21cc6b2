# The Service `web` in east, without a sidecar. On Kubernetes, Torii makes this from the Service.
type: BackendService
name: web.shop
spec:
  ports:
    - port: 80
      endpoints: [{address: 127.0.0.21, port: 5000}]
