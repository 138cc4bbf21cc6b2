# The kinds that neither the demo nor deploy/examples/policies has, written on the global control plane.
{type: Secret, name: example, data: ZXhhbXBsZQ==}
---
{type: AccessRole, name: example, rules: [{access: [READ], types: [Mesh]}]}
---
{type: AccessRoleBinding, name: example, subjects: [{type: User, name: example}], roles: [example]}
---
{type: RolloutStrategy, name: example, spec: {stages: [{pause: true}]}}
---
{type: HostnameGenerator, name: example, spec: {template: '{{ .DisplayName }}.example', selector: {meshService: {matchLabels: {app: example}}}}}
---
{type: MeshExternalService, name: example, spec: {match: {port: 80}}}
---
{type: MeshIdentity, name: example, spec: {}}
---
{type: MeshMultiZoneService, name: example, spec: {selector: {meshService: {matchLabels: {app: example}}}, ports: [{port: 80}]}}
---
{type: MeshOpenTelemetryBackend, name: example, spec: {protocol: grpc}}
---
{type: MeshTrust, name: example, spec: {trustDomain: example, caBundles: []}}
---
{type: MeshAccessLog, name: example, spec: {to: [{targetRef: {kind: Mesh}, default: {backends: []}}]}}
---
{type: MeshCircuitBreaker, name: example, spec: {to: [{targetRef: {kind: Mesh}, default: {connectionLimits: {maxConnections: 1024}}}]}}
---
{type: MeshProxyPatch, name: example, spec: {default: {appendModifications: [{cluster: {operation: Remove, match: {name: example}}}]}}}
---
{type: MeshTimeout, name: example, spec: {to: [{targetRef: {kind: Mesh}, default: {connectionTimeout: 5s}}]}}
---
{type: MeshTrace, name: example, spec: {default: {backends: []}}}
---
{type: MeshTrafficPermission, name: example, spec: {from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]}}
