# KDS between a Kuma 2.13 global control plane and its zone `east` (kds §1.6, §4). The zone is the gRPC client of both
# streams. Resource versions are opaque to the receiver. Names have Kuma's hash suffix (kds §4.7).

connect:
  # The zone subscribes to all types at once. Every subscription carries the whole node.
  - rpc: GlobalToZoneSync
    dir: client->server
    type: envoy.service.discovery.v3.DeltaDiscoveryRequest
    types: [
      CircuitBreaker, Config, ExternalService, FaultInjection, GlobalSecret, HealthCheck, HostnameGenerator, Mesh,
      MeshAccessLog, MeshCircuitBreaker, MeshExternalService, MeshFaultInjection, MeshGateway, MeshGatewayRoute,
      MeshHTTPRoute, MeshHealthCheck, MeshIdentity, MeshLoadBalancingStrategy, MeshMetric, MeshMultiZoneService,
      MeshPassthrough, MeshProxyPatch, MeshRateLimit, MeshRetry, MeshService, MeshTCPRoute, MeshTLS, MeshTimeout,
      MeshTrace, MeshTrafficPermission, MeshTrust, ProxyTemplate, RateLimit, Retry, Secret, ServiceInsight, Timeout,
      TrafficLog, TrafficPermission, TrafficRoute, TrafficTrace, VirtualOutbound, ZoneIngress,
    ]
    messages:
      - &subscription
        resourceNamesSubscribe: ["*"]
        node:
          id: east
          metadata:
            control-plane-id: cp-1
            config: '{"store":{"type":"memory"}}'
            features: [zone-token, hash-suffix, hg-mz-selector, producer-policy-flow, optional-top-level-target-ref]
            version: {kumaCp: {version: 2.13.9, gitTag: v2.13.9, gitCommit: abcdef0, buildDate: "2026-01-01"}}

  # The global sends everything that it has. Meshes and Configs keep their names.
  - rpc: GlobalToZoneSync
    dir: server->client
    type: envoy.service.discovery.v3.DeltaDiscoveryResponse
    messages:
      - typeUrl: Mesh
        controlPlane: {identifier: global}
        resources:
          - name: default.
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: default
                labels: {kuma.io/origin: global}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.Mesh
      - typeUrl: Config
        controlPlane: {identifier: global}
        resources:
          - name: kuma-cluster-id.
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: kuma-cluster-id
                labels: {kuma.io/origin: global}
              spec:
                "@type": type.googleapis.com/kuma.system.v1alpha1.Config
                config: 00000000-0000-4000-8000-000000000001
      - typeUrl: MeshGateway
        controlPlane: {identifier: global}
        resources:
          - name: edge-gateway-x7d7z4729b7688d4.default
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: edge-gateway-x7d7z4729b7688d4
                mesh: default
                labels: {kuma.io/display-name: edge-gateway, kuma.io/mesh: default, kuma.io/origin: global}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.MeshGateway
                selectors: [{match: {kuma.io/service: edge-gateway}}]
                conf: {listeners: [{port: 8000, protocol: HTTP}]}
          - name: edge-gateway-west-5fzvf29wvzv44zz4.default
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: edge-gateway-west-5fzvf29wvzv44zz4
                mesh: default
                labels: {kuma.io/display-name: edge-gateway-west, kuma.io/mesh: default, kuma.io/origin: global}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.MeshGateway
                selectors: [{match: {kuma.io/service: west-gateway}}]
                conf: {listeners: [{port: 8001, protocol: HTTP}]}
      - typeUrl: MeshGatewayRoute
        controlPlane: {identifier: global}
        resources:
          - name: edge-gateway-route-cw479fw85vvw25cx.default
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: edge-gateway-route-cw479fw85vvw25cx
                mesh: default
                labels: {kuma.io/display-name: edge-gateway-route, kuma.io/mesh: default, kuma.io/origin: global}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.MeshGatewayRoute
                selectors: [{match: {kuma.io/service: edge-gateway}}]
                conf:
                  http:
                    rules:
                      - matches: [{path: {match: PREFIX, value: /shop}}]
                        backends: [{weight: 1, destination: {kuma.io/service: blue}}]

      # A route is created, changed and deleted. Each response holds only the difference.
      - typeUrl: MeshGatewayRoute
        controlPlane: {identifier: global}
        resources:
          - name: payments-4572684zxbx5598z.default
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: payments-4572684zxbx5598z
                mesh: default
                labels: {kuma.io/display-name: payments, kuma.io/mesh: default, kuma.io/origin: global}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.MeshGatewayRoute
                selectors: [{match: {kuma.io/service: edge-gateway}}]
                conf:
                  http:
                    rules:
                      - matches: [{path: {match: PREFIX, value: /payments}}]
                        backends: [{weight: 1, destination: {kuma.io/service: blue}}]
      - typeUrl: MeshGatewayRoute
        controlPlane: {identifier: global}
        resources:
          - name: payments-4572684zxbx5598z.default
            version: "2"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: payments-4572684zxbx5598z
                mesh: default
                labels: {kuma.io/display-name: payments, kuma.io/mesh: default, kuma.io/origin: global}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.MeshGatewayRoute
                selectors: [{match: {kuma.io/service: edge-gateway}}]
                conf:
                  http:
                    rules:
                      - matches: [{path: {match: PREFIX, value: /payments}}]
                        backends: [{weight: 1, destination: {kuma.io/service: green}}]
      - typeUrl: MeshGatewayRoute
        controlPlane: {identifier: global}
        removedResources: [payments-4572684zxbx5598z.default]

  # On the other stream, the global subscribes. Its node has the zone's name too.
  - rpc: ZoneToGlobalSync
    dir: server->client
    type: envoy.service.discovery.v3.DeltaDiscoveryRequest
    types: [Dataplane]
    messages: [*subscription]
  - rpc: ZoneToGlobalSync
    dir: server->client
    type: envoy.service.discovery.v3.DeltaDiscoveryRequest
    types: &other-zone-types [
      DataplaneInsight, HostnameGenerator, MeshAccessLog, MeshCircuitBreaker, MeshExternalService, MeshFaultInjection,
      MeshGateway, MeshHTTPRoute, MeshHealthCheck, MeshIdentity, MeshLoadBalancingStrategy, MeshMetric,
      MeshPassthrough, MeshProxyPatch, MeshRateLimit, MeshRetry, MeshService, MeshTCPRoute, MeshTLS, MeshTimeout,
      MeshTrace, MeshTrafficPermission, MeshTrust, Workload, ZoneEgress, ZoneEgressInsight, ZoneIngress,
      ZoneIngressInsight,
    ]
    messages: [*subscription]

  # The zone responds to every subscription, even if it has no such resources.
  - &empty-responses
    rpc: ZoneToGlobalSync
    dir: client->server
    type: envoy.service.discovery.v3.DeltaDiscoveryResponse
    types: *other-zone-types
    messages: [{controlPlane: {identifier: east}}]
  - rpc: ZoneToGlobalSync
    dir: client->server
    type: envoy.service.discovery.v3.DeltaDiscoveryResponse
    messages:
      - typeUrl: Dataplane
        controlPlane: {identifier: east}
        resources:
          # Kuma adds the labels and the zone tag to what the user applied.
          - name: blue-east-f42w88449x44z8v9.default
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: blue-east-f42w88449x44z8v9
                mesh: default
                labels: {kuma.io/display-name: blue-east, kuma.io/env: universal, kuma.io/mesh: default,
                          kuma.io/origin: zone, kuma.io/proxy-type: sidecar, kuma.io/zone: east}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.Dataplane
                networking:
                  address: 127.0.0.1
                  inbound: [{port: 9001, tags: {kuma.io/service: blue, kuma.io/protocol: http, kuma.io/zone: east}}]
          - name: green-east-c677c8wvv2xfvzb4.default
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: green-east-c677c8wvv2xfvzb4
                mesh: default
                labels: {kuma.io/display-name: green-east, kuma.io/env: universal, kuma.io/mesh: default,
                          kuma.io/origin: zone, kuma.io/proxy-type: sidecar, kuma.io/zone: east}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.Dataplane
                networking:
                  address: 192.0.2.2
                  inbound: [{port: 80, tags: {kuma.io/service: green, kuma.io/zone: east}}]
          - &gateway
            name: gw-east-72c7xz24x47zvwf4.default
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: gw-east-72c7xz24x47zvwf4
                mesh: default
                labels: {kuma.io/display-name: gw-east, kuma.io/env: universal, kuma.io/mesh: default,
                          kuma.io/origin: zone, kuma.io/proxy-type: gateway, kuma.io/zone: east}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.Dataplane
                networking:
                  address: 192.0.2.3
                  gateway: {type: BUILTIN, tags: {kuma.io/service: edge-gateway, kuma.io/zone: east}}

      # A Dataplane is created and deleted.
      - typeUrl: Dataplane
        controlPlane: {identifier: east}
        resources:
          - name: kds-dp-vb8f9wc482f72468.default
            version: "1"
            resource:
              "@type": type.googleapis.com/kuma.mesh.v1alpha1.KumaResource
              meta:
                name: kds-dp-vb8f9wc482f72468
                mesh: default
                labels: {kuma.io/display-name: kds-dp, kuma.io/env: universal, kuma.io/mesh: default,
                          kuma.io/origin: zone, kuma.io/proxy-type: sidecar, kuma.io/zone: east}
              spec:
                "@type": type.googleapis.com/kuma.mesh.v1alpha1.Dataplane
                networking:
                  address: 192.0.2.4
                  inbound: [{port: 80, tags: {kuma.io/service: batch, kuma.io/zone: east}}]
      - typeUrl: Dataplane
        controlPlane: {identifier: east}
        removedResources: [kds-dp-vb8f9wc482f72468.default]

# The zone restarts with an empty store. It sends no removals: the first response of a stream replaces everything.
restart:
  - *empty-responses
  - rpc: ZoneToGlobalSync
    dir: client->server
    type: envoy.service.discovery.v3.DeltaDiscoveryResponse
    messages:
      - {typeUrl: Dataplane, controlPlane: {identifier: east}}
      - {typeUrl: Dataplane, controlPlane: {identifier: east}, resources: [*gateway]}
