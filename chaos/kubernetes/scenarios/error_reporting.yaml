# The HTTPS listener references a Secret of the wrong type. The HTTP listener must still serve.
apiVersion: kuma.io/v1alpha1
kind: MeshGateway
mesh: default
metadata: { name: secure }
spec:
  selectors: [{ match: { kuma.io/service: secure } }]
  conf:
    listeners:
      - { port: 8080, protocol: HTTP }
      - port: 8443
        protocol: HTTPS
        hostname: foo.example.com
        tls: { mode: TERMINATE, certificates: [{ secret: site }] }
---
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: { name: secure, namespace: default }
spec: { tags: { kuma.io/service: secure } }
---
# A second instance that selects the `edge-gateway` MeshGateway.
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: { name: internal, namespace: default }
spec: { serviceType: ClusterIP, tags: { kuma.io/service: edge-gateway } }
---
# The format that Kuma 2.4 accepted: no service tag, and the mesh in an annotation.
apiVersion: kuma.io/v1alpha1
kind: MeshGatewayInstance
metadata: { name: legacy, namespace: default, annotations: { kuma.io/mesh: default } }
spec: { replicas: 1, serviceType: ClusterIP }
