# The values that the generator prefers for a field, or for the items of a list. A key is the end of the field's path,
# or KIND/FIELD. They name what zone.yaml has, in the tenant's namespace and outside it.
usual fields: [to, default, rules, parentRefs, backendRefs, targetRefs, listeners, validation, networking, backends, appendModifications,
  selector, ports, targetPort, certificate, key, certificates, hostnames, http, local, requestRate, matches, tags]
any text: [app, pay, /, /a, x-a, app.tenant.example, pay.bank.example, '%ENVIRONMENT(HOME)%', '%REQ(x-a)%', '5xx', 10.1.0.7:80]
any number: [1, 2, 7, 50, 80, 100, 503]
any duration: [1s, 2s, 7s, 600s]
any map:
  - {}
  - {version: v1}
  - {kuma.io/service: app_tenant_svc_80}
  - {kuma.io/service: pay_bank_svc_80}
  - {k8s.kuma.io/namespace: bank}
  - {kuma.io/display-name: pay}
  - {kuma.io/mesh: default}

metadata.name: [app, new]
MeshHTTPRoute.spec.metadata.name: [app, shared]
TLSSecret.spec.metadata.name: [app]
Gateway.spec.metadata.name: [own, shared]

spec.targetRef:
  - {kind: Mesh}
  - {kind: Mesh}
  - {kind: Mesh}
  - {kind: Mesh}
  - {kind: Mesh}
  - {kind: Mesh, proxyTypes: [Gateway]}
  - {kind: Mesh, proxyTypes: [Sidecar]}
  - {kind: Dataplane}
  - {kind: Dataplane, name: pay, namespace: bank}
  - {kind: MeshService, name: pay_bank_svc_80}
  - {kind: MeshGateway, name: edge}
  - {kind: MeshGateway, name: shared.infra}
  - {kind: MeshHTTPRoute, name: shared}
  - {kind: Gateway, name: own}
  - {kind: Gateway, name: shared, namespace: infra}
  - {kind: HTTPRoute, name: app}
  - {kind: HTTPRoute, name: pay, namespace: bank}
  - {kind: Service, name: pay, namespace: bank}
to.targetRef:
  - {kind: Mesh}
  - {kind: Service, name: app}
  - {kind: Service, name: pay, namespace: bank}
  - {kind: MeshService, name: pay_bank_svc_80}
  - {kind: MeshService, name: app_tenant_svc_80}
  - {kind: Mesh}
  - {kind: MeshService, name: app}
  - {kind: MeshService, name: app}
  - {kind: MeshService, name: app_tenant_svc_80}
  - {kind: MeshService, name: app_tenant_svc_80}
  - {kind: MeshService, name: pay_bank_svc_80}
  - {kind: MeshService, name: pay, namespace: bank}
  - {kind: MeshService, labels: {kuma.io/display-name: pay}}
  - {kind: MeshService, name: legacy}
  - {kind: MeshExternalService, name: psp}
  - {kind: MeshHTTPRoute, name: app}
  - {kind: MeshHTTPRoute, name: shared}
from.targetRef: [{kind: Mesh}, {kind: Mesh}, {kind: MeshService, name: web_shop_svc_80}]
MeshHTTPRoute/backendRefs: &mesh-backends
  - {kind: MeshService, name: app, port: 80}
  - {kind: MeshService, name: app_tenant_svc_80}
  - {kind: MeshServiceSubset, name: app_tenant_svc_80, tags: {version: v1}}
  - {kind: MeshService, name: pay_bank_svc_80}
  - {kind: MeshService, name: pay, namespace: bank, port: 80}
  - {kind: MeshService, name: legacy}
  - {kind: MeshService, name: legacy, port: 80}
  - {kind: MeshService, name: partner}
  - {kind: MeshExternalService, name: psp}
MeshHTTPRoute/backendRef: *mesh-backends
MeshTCPRoute/backendRefs: *mesh-backends
MeshHTTPRoute/matches: [{path: {type: PathPrefix, value: /}}, {path: {type: Exact, value: /a}}]
set: &headers [{name: x-a, value: '%ENVIRONMENT(HOME)%'}, {name: x-a, value: '%PROTOCOL%%ENVIRONMENT(HOME)%'}, {name: x-b, value: '%REQ(x-a)%'}]
add: *headers
file.path: &files [/dev/stdout, /tmp/log]
eventLogPath: *files
plain: ['%ENVIRONMENT(HOME)%', '%RESPONSE_CODE%']
tcp.address: ['10.2.0.1:80']
endpoint: ['10.2.0.1:4317']
url: ['http://10.2.0.1:9411/api/v2/spans']
limit: [1Mbps]
spiffeID: [{type: Prefix, value: 'spiffe://default'}, {type: Exact, value: 'spiffe://default/web_shop_svc_80'}]
appendMatch: [{type: Domain, value: pay.bank.example, port: 443, protocol: tls}, {type: CIDR, value: 10.2.0.0/16, port: 80, protocol: tcp}]
appendModifications:
  - {cluster: {operation: Patch, value: 'connectTimeout: 77s'}}
  - {listener: {operation: Remove}}
  - {virtualHost: {operation: Patch, value: 'responseHeadersToAdd: [{header: {key: x-a, value: b}}]'}}

MeshService/selector:
  - {dataplaneTags: {kuma.io/service: app_tenant_svc_80}}
  - {dataplaneTags: {kuma.io/service: pay_bank_svc_80}}
  - {dataplaneTags: {kuma.io/service: legacy}}
  - {dataplaneRef: {name: pay.bank}}
  - {dataplaneLabels: {matchLabels: {}}}
MeshService/ports: [{port: 80, targetPort: 8080, appProtocol: http}, {port: 81, targetPort: 8080}]

Dataplane.spec:
  - networking: {address: 10.1.0.7, inbound: [{port: 8080, tags: {kuma.io/service: app_tenant_svc_80}}]}
  - networking: {address: 10.1.0.7, inbound: [{port: 8080, tags: {kuma.io/service: pay_bank_svc_80}}]}
  - networking: {address: 10.1.0.7, inbound: [{port: 8080, tags: {kuma.io/service: legacy}}]}
  - networking: {address: 10.1.0.7, inbound: [{port: 8080, tags: {kuma.io/service: a_tenant_svc, k8s.kuma.io/namespace: shop}}]}
  - networking: {address: 10.1.0.7, outbound: [{port: 5000, tags: {kuma.io/service: partner}}]}
  - networking: {address: 10.1.0.7, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}
  - networking: {address: 10.1.0.7, gateway: {type: BUILTIN, tags: {kuma.io/service: shared_infra_gateway, torii.io/gateway: infra/shared}}}
Dataplane/address: [10.1.0.7]

parentRefs:
  - {name: own}
  - {name: shared, namespace: infra}
  - {name: shared, namespace: infra}
  - {name: shared, namespace: infra, sectionName: bank}
parentRef: [{name: own}, {name: shared, namespace: infra}]
hostnames: &hosts [app.tenant.example, new.tenant.example, '*.example', pay.bank.example, new.bank.example]
hostname: *hosts
backendRefs: &backends
  - {name: app, port: 80}
  - {name: app, port: 53}
  - {name: pay, namespace: bank, port: 80}
  - {group: kuma.io, kind: MeshService, name: app, port: 80}
  - {group: kuma.io, kind: MeshService, name: pay_bank_svc_80}
  - {group: kuma.io, kind: MeshService, name: legacy}
  - {group: kuma.io, kind: ExternalService, name: partner}
  - {group: kuma.io, kind: MeshExternalService, name: psp}
backendRef: *backends
HTTPRoute/matches: [{path: {type: PathPrefix, value: /}}, {path: {type: Exact, value: /a}}]
GRPCRoute/matches: [{method: {service: a.B}}]
filters.type: [RequestHeaderModifier, ResponseHeaderModifier, RequestMirror, RequestRedirect, URLRewrite, CORS]
gatewayClassName: [torii]
listeners:
  - {name: a, port: 8080, protocol: HTTP}
  - {name: b, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: app}]}}
  - {name: c, port: 8444, protocol: HTTPS, tls: {certificateRefs: [{name: pay, namespace: bank}]}}
  - {name: d, port: 8445, protocol: HTTPS, tls: {certificateRefs: [{name: shared, namespace: infra}]}}
clientCertificateRef: [{name: app}, {name: pay, namespace: bank}]
caCertificateRefs: [{group: '', kind: ConfigMap, name: app}]
BackendTLSPolicy/targetRefs: [{group: '', kind: Service, name: app}, {group: '', kind: Service, name: pay}]
ReferenceGrant/from:
  - {group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: infra}
  - {group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: tenant}
  - {group: gateway.networking.k8s.io, kind: Gateway, namespace: tenant}
ReferenceGrant/to: [{group: '', kind: Service}, {group: '', kind: Secret}, {group: kuma.io, kind: MeshExternalService}]

targetRefs:
  - {kind: HTTPRoute, name: app}
  - {kind: HTTPRoute, name: app}
  - {kind: HTTPRoute, name: app}
  - {kind: HTTPRoute, name: pay}
  - {kind: Gateway, name: own}
  - {kind: Gateway, name: shared}
  - {kind: MeshGateway, name: edge}
  - {kind: MeshHTTPRoute, name: shared}
sourceIPs.allow: &ranges [192.0.2.0/24, 0.0.0.0/0]
sourceIPs.deny: *ranges
trustedSources: *ranges
exceptSourceIPs: *ranges
issuer: ['https://id.tenant.example']
secretRef: &data [{name: app}, {name: pay}]
clientSecretRef: *data
configMapRef: *data
caRef: *data
allowOrigins: ['https://app.tenant.example']
ACMECertificate.spec:
  - {dnsNames: [app.tenant.example], secretName: app, acceptTerms: true}
  - {dnsNames: [pay.bank.example], secretName: app, acceptTerms: true}
  - {dnsNames: [pay.bank.example], secretName: pay, acceptTerms: true}
  - {dnsNames: [pay.bank.example], secretName: shared, acceptTerms: true}
