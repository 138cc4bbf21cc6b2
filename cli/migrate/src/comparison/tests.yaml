type: Mesh
name: default
skipCreatingInitialPolicies: ['*']
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: MeshTrafficPermission
mesh: default
name: api
spec:
  targetRef: {kind: Mesh}
  from: [{targetRef: {kind: Mesh}, default: {action: Allow}},
    {targetRef: {kind: MeshSubset, tags: {kuma.io/service: web, kuma.io/zone: west}}, default: {action: Deny}}]
---
type: ExternalService
mesh: default
name: bank
tags: {kuma.io/service: bank, kuma.io/protocol: http}
networking: {address: 'bank.test:443', tls: {enabled: true, skipHostnameVerification: false}}
---
type: MeshTimeout
mesh: default
name: all
spec: {targetRef: {kind: Mesh}, to: [{targetRef: {kind: Mesh}, default: {connectionTimeout: 7s, idleTimeout: 70s}}]}
---
type: MeshGateway
mesh: default
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshHTTPRoute
mesh: default
name: edge
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: PathPrefix, value: /a}, headers: [{name: key, value: hunter2}]}]
          default: {backendRefs: [{kind: MeshService, name: api}]}
---
type: MeshProxyPatch
mesh: default
name: edge
spec:
  targetRef: {kind: Mesh, proxyTypes: [Gateway]}
  default:
    appendModifications:
      - cluster:
          operation: Add
          value: |
            name: authz
            loadAssignment:
              clusterName: authz
              endpoints: [{lbEndpoints: [{endpoint: {address: {socketAddress: {address: 10.9.0.7, portValue: 9000}}}}]}]
      - httpFilter:
          operation: AddFirst
          value: |
            name: authz
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              httpService: {serverUri: {uri: 'http://authz', cluster: authz, timeout: 1s}}
      - httpFilter:
          operation: AddFirst
          value: |
            name: office
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC
              rules: {policies: {office: {permissions: [{any: true}], principals: [{remoteIp: {addressPrefix: 10.0.0.0, prefixLen: 24}}]}}}
      - networkFilter:
          operation: Patch
          match: {name: envoy.filters.network.http_connection_manager}
          jsonPatches: [{op: add, path: /xffNumTrustedHops, value: 0}]
