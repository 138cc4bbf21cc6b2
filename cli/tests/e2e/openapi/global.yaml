# The kinds that neither the demo nor deploy/examples/policies has, written on the global control plane.
{type: Secret, name: example, data: ZXhhbXBsZQ==}
---
{type: HostnameGenerator, name: example, spec: {template: "{{ .Name }}.example"}}
---
{type: MeshExternalService, name: example, spec: {match: {port: 80}}}
---
{type: MeshIdentity, name: example, spec: {}}
---
{type: MeshMultiZoneService, name: example, spec: {selector: {}, ports: [{port: 80}]}}
---
{type: MeshOpenTelemetryBackend, name: example, spec: {protocol: grpc}}
---
{type: MeshTrust, name: example, spec: {trustDomain: example, caBundles: []}}
