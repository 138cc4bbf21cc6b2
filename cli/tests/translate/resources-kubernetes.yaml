apiVersion: kuma.io/v1alpha1
kind: Mesh
metadata:
  name: default
---
apiVersion: kuma.io/v1alpha1
kind: Dataplane
mesh: default
metadata:
  name: edge-1
  namespace: kuma-system
spec:
  networking:
    address: 10.0.0.1
    gateway:
      type: BUILTIN
      tags:
        kuma.io/service: edge
---
apiVersion: kuma.io/v1alpha1
kind: Dataplane
mesh: default
metadata:
  name: app-1
  namespace: kuma-system
spec:
  networking:
    address: 10.0.0.2
    inbound:
      - port: 8080
        tags:
          kuma.io/service: app
          kuma.io/protocol: http
          # Strings that YAML could parse as another type.
          version: "1.0"
          canary: "no"
          hour: "12:30:45"
          empty: "null"
---
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata:
  name: edge
spec:
  selectors:
    - match:
        kuma.io/service: edge
  conf:
    listeners:
      - port: 8080
        protocol: HTTP
        tags:
          port: web
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayRoute
mesh: default
metadata:
  name: all
spec:
  selectors:
    - match:
        kuma.io/service: edge
  conf:
    http:
      rules:
        - matches:
            - path:
                match: PREFIX
                value: /
          backends:
            - weight: 1
              destination:
                kuma.io/service: app
            - weight: 1
              destination:
                kuma.io/service: nobody
