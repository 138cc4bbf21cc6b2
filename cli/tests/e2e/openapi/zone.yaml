# The kinds that a zone does not receive from the global control plane.
type: Dataplane
name: sidecar
networking:
  address: 192.0.2.1
  inbound: [{port: 80, tags: {kuma.io/service: backend}}]
  outbound: [{port: 10001, tags: {kuma.io/service: demo-app_kuma-demo_svc_5000}}]
---
{type: ZoneIngress, name: example, networking: {address: 192.0.2.2, port: 10001}}
---
{type: ZoneEgress, name: example, networking: {address: 192.0.2.3, port: 10002}}
---
{type: MeshService, name: example, labels: {kuma.io/origin: zone}, spec: {ports: [{port: 80}]}}
---
{type: MeshZoneAddress, name: example, labels: {kuma.io/origin: zone}, spec: {address: 192.0.2.2, port: 10001}}
---
{type: Workload, name: example, labels: {kuma.io/origin: zone}, spec: {}}
---
{type: HostnameGenerator, name: example-local, labels: {kuma.io/origin: zone}, spec: {template: "{{ .Name }}.example", selector: {meshService: {matchLabels: {app: local}}}}}
---
{type: MeshExternalService, name: example-local, labels: {kuma.io/origin: zone}, spec: {match: {port: 80}}}
---
{type: MeshIdentity, name: example-local, labels: {kuma.io/origin: zone}, spec: {}}
---
{type: MeshOpenTelemetryBackend, name: example-local, labels: {kuma.io/origin: zone}, spec: {protocol: grpc}}
---
{type: MeshTrust, name: example-local, labels: {kuma.io/origin: zone}, spec: {trustDomain: example, caBundles: []}}
---
{type: Zone, name: east}
---
{type: KubernetesService, name: example.shop, labels: {kuma.io/origin: zone},
  spec: {clusterIPs: [10.96.0.3], ports: [{port: 80, service: example_shop_svc_80}], meshes: [default]}}
---
{type: BackendService, name: example.default, spec: {ports: [{port: 80, endpoints: [{address: 192.0.2.4, port: 8080}]}]}}
