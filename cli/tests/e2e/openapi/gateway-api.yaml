# The Gateway API kinds, written on both control planes. No zone receives them, because the class is another controller's.
{type: GatewayClass, name: example, spec: {controllerName: example.com/other}}
---
{type: Gateway, name: example.default, spec: {gatewayClassName: example, listeners: [{name: web, port: 80, protocol: HTTP}]}}
---
{type: ListenerSet, name: example.default, spec: {parentRef: {name: example}, listeners: [{name: web, port: 81, protocol: HTTP}]}}
---
{type: HTTPRoute, name: example.default, spec: {parentRefs: [{name: example}]}}
---
{type: GRPCRoute, name: example.default, spec: {parentRefs: [{name: example}]}}
---
{type: TLSRoute, name: example.default, spec: {hostnames: [example.com], rules: [{backendRefs: [{name: example, port: 80}]}]}}
---
{type: TCPRoute, name: example.default, spec: {rules: [{backendRefs: [{name: example, port: 80}]}]}}
---
{type: UDPRoute, name: example.default, spec: {rules: [{backendRefs: [{name: example, port: 80}]}]}}
---
{type: ReferenceGrant, name: example.default, spec: {from: [{group: '', kind: Gateway, namespace: shop}], to: [{group: '', kind: Secret}]}}
---
{type: BackendTLSPolicy, name: example.default,
  spec: {targetRefs: [{group: '', kind: Service, name: example}], validation: {hostname: example.com, wellKnownCACertificates: System}}}
---
{type: TLSSecret, name: example.default, spec: {certificate: example, key: example}}
---
{type: CABundle, name: example.default, spec: {certificates: example}}
---
{type: KubernetesNamespace, name: example, spec: {labels: {team: shop}}}
