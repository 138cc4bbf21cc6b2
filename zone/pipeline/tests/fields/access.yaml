# AccessRoles and their bindings. The output is whether `alice` may create each resource of the zone in the zone `east`, and issue a
# dataplane token with the tag `team: a`.
anchors:
- &web {match: {kuma.io/service: web}}
- &route_scope {names: [a], namespaces: [shop], zones: [east], hostnames: [a.example]}
- &by_name {kind: MeshService, name: api, namespace: shop}
- &by_labels {kind: MeshService, labels: {app: api}}
- &by_tags {kind: MeshServiceSubset, name: api, tags: {version: v1}}
- &target {oneOf: [*by_name, *by_labels, *by_tags]}
- &role {type: AccessRole, name: own, rules: [{access: [CREATE]}]}
- &binding {type: AccessRoleBinding, name: own, subjects: [{type: User, name: alice}], roles: [own]}
- &route {type: HTTPRoute, name: a.shop, spec: {hostnames: [a.example]}}
- &permission {type: TrafficPermission, name: a, sources: [*web], destinations: [*web]}
- &timeout {connectionTimeout: 1s}

zone: []

cases:
- - {<<: *binding, scope: {oneOf: [*route_scope, {mesh: default}]}}
  - *role
  - *route
  - *permission
- - type: AccessRole
    name: own
    rules:
    - oneOf:
      - {<<: *route_scope, access: [CREATE], types: [HTTPRoute]}
      - {access: [CREATE], types: {oneOf: [[TrafficPermission], [TrafficTrace]]}, mesh: default}
      - {access: [GENERATE_DATAPLANE_TOKEN], when: [{dpToken: {tags: [{name: team, value: a}]}}]}
      - access: [CREATE]
        when:
        - oneOf:
          - {sources: *web, destinations: *web}
          - selectors: *web
          - targetRef: *target
          - to: {targetRef: *target}
          - to: {targetRef: {<<: *by_name, tags: {version: v1}}}
          - from: {targetRef: *target}
  - *binding
  - *route
  - *permission
  - {type: TrafficTrace, name: a, selectors: [*web]}
  - {type: MeshTimeout, name: a, spec: {targetRef: *by_name, to: [{targetRef: *by_name, default: *timeout}]}}
  - {type: MeshTimeout, name: b, spec: {targetRef: *by_labels, to: [{targetRef: *by_labels, default: *timeout}]}}
  - {type: MeshTimeout, name: c, spec: {targetRef: *by_tags, to: [{targetRef: {kind: Mesh}, default: *timeout}]}}
  - {type: MeshTrafficPermission, name: a, spec: {from: [{targetRef: *by_labels, default: {action: Allow}}]}}
  - {type: MeshTrafficPermission, name: b, spec: {from: [{targetRef: *by_tags, default: {action: Allow}}]}}
  - {type: MeshFaultInjection, name: a, spec: {targetRef: {kind: Dataplane}, from: [{targetRef: *by_name, default: {http: []}}]}}
