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
---
{type: OpaqueSecret, name: example.default, spec: {data: {example: example}}}
---
{type: ConfigMapData, name: example.default, spec: {data: {example: example}}}
---
{type: ACMECertificate, name: example.default, spec: {dnsNames: [example.com], secretName: acme, directory: 'https://127.0.0.1:1/', acceptTerms: true}}
---
{type: AuthenticationPolicy, name: example.default, spec: {none: {}}}
---
{type: AuthorizationPolicy, name: example.default, spec: {sourceIPs: {deny: [192.0.2.0/24]}}}
---
{type: BackendTrafficPolicy, name: example.default, spec: {healthCheck: {path: /health}}}
---
{type: BodyLimitPolicy, name: example.default, spec: {maxRequestSize: 1Mi}}
---
{type: CORSPolicy, name: example.default, spec: {allowOrigins: ['https://example.com']}}
---
{type: ClientTrafficPolicy, name: example.default, spec: {targetRefs: [{kind: Gateway, name: example}], http3: {}}}
---
{type: CompressionPolicy, name: example.default, spec: {encodings: [gzip]}}
---
{type: ErrorPagePolicy, name: example.default, spec: {maintenance: {}}}
---
{type: GlobalTrafficPolicy, name: example.default, spec: {targetRefs: [{kind: Gateway, name: example}]}}
---
{type: HTTPRouteFilter, name: example.default, spec: {directResponse: {statusCode: 204}}}
---
{type: RateLimitPolicy, name: example.default, spec: {requests: 1, interval: 1m, key: [{header: x-example}]}}
---
{type: SessionPersistencePolicy, name: example.default, spec: {}}
