# Kinds that only a zone can write.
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
{type: MeshService, name: example, spec: {ports: [{port: 80}]}}
---
{type: MeshZoneAddress, name: example, spec: {address: 192.0.2.2, port: 10001}}
---
{type: Workload, name: example, spec: {}}
