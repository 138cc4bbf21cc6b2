# The resources of each zone. The namespace `tenant` is untrusted. `shop` has a client, `bank` a server and `infra` the
# gateways. The destinations outside `tenant` have addresses in 10.2.0.0/16.
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
meshServices: {mode: Everywhere}
---
type: ZoneIngress
name: other
labels: {kuma.io/origin: global}
zone: $OTHER_ZONE
networking: {address: 10.8.0.1, port: 10001, advertisedAddress: 10.8.0.1, advertisedPort: 10001}
---
type: ZoneIngress
name: in
networking: {address: 10.8.0.2, port: 10001, advertisedAddress: 10.8.0.2, advertisedPort: 10001}
---
apiVersion: kuma.io/v1alpha1
kind: Dataplane
metadata: {name: web, namespace: shop}
spec:
  networking:
    address: 10.3.0.1
    inbound: [{port: 8080, tags: {kuma.io/service: web_shop_svc_80, kuma.io/protocol: http}}]
    outbound:
      - {port: 5001, backendRef: {kind: MeshService, labels: {kuma.io/display-name: app, k8s.kuma.io/namespace: tenant}, port: 80}}
      - {port: 5002, backendRef: {kind: MeshService, labels: {kuma.io/display-name: pay, k8s.kuma.io/namespace: bank}, port: 80}}
    transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
---
apiVersion: kuma.io/v1alpha1
kind: MeshProxyPatch
metadata: {name: credentials, namespace: shop}
spec: {default: {appendModifications: [{cluster: {operation: Add, value: '{name: password-of-shop, type: STATIC}'}}]}}
---
apiVersion: kuma.io/v1alpha1
kind: MeshHTTPRoute
metadata: {name: shared, namespace: bank}
spec:
  to: [{targetRef: {kind: MeshService, name: pay}, rules: [{matches: [{path: {type: Exact, value: /a}}], default: {}}]}]
---
apiVersion: kuma.io/v1alpha1
kind: Dataplane
metadata: {name: pay, namespace: bank}
spec: {networking: {address: 10.2.0.1, inbound: [{port: 8080, tags: {kuma.io/service: pay_bank_svc_80, kuma.io/protocol: http}}]}}
---
apiVersion: kuma.io/v1alpha1
kind: MeshService
metadata: {name: pay, namespace: bank}
spec: {selector: {dataplaneTags: {kuma.io/service: pay_bank_svc_80}}, ports: [{port: 80, targetPort: 8080, appProtocol: http}]}
---
apiVersion: kuma.io/v1alpha1
kind: Dataplane
metadata: {name: app, namespace: tenant}
spec:
  networking:
    address: 10.1.0.1
    inbound: [{port: 8080, tags: {kuma.io/service: app_tenant_svc_80, kuma.io/protocol: http, version: v1}}]
    transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
---
apiVersion: kuma.io/v1alpha1
kind: MeshService
metadata: {name: app, namespace: tenant}
spec: {selector: {dataplaneTags: {kuma.io/service: app_tenant_svc_80}}, ports: [{port: 80, targetPort: 8080, appProtocol: http}]}
---
# A service outside Kubernetes.
type: Dataplane
name: vm
networking:
  address: 10.2.0.2
  inbound: [{port: 8080, tags: {kuma.io/service: legacy, kuma.io/protocol: http}}]
  outbound: [{port: 5001, tags: {kuma.io/service: partner}}]
---
type: MeshService
name: legacy
labels: {kuma.io/origin: global}
spec: {selector: {dataplaneTags: {kuma.io/service: legacy}}, ports: [{port: 80, targetPort: 8080, appProtocol: http}]}
---
apiVersion: v1
kind: Secret
type: system.kuma.io/secret
metadata: {name: psp-key}
stringData: {value: "$PSP_KEY"}
---
type: MeshExternalService
name: psp
labels: {torii.io/namespaces: shop}
spec:
  match: {type: HostnameGenerator, port: 80, protocol: http}
  endpoints: [{address: 10.2.0.4, port: 443}]
  tls: {enabled: true, verification: {clientCert: {inlineString: "$PSP_CERT"}, clientKey: {secret: psp-key}}}
---
type: ExternalService
name: partner
tags: {kuma.io/service: partner, kuma.io/protocol: http}
networking:
  address: 10.2.0.5:443
  tls: {enabled: true, caCert: {inlineString: "$PARTNER_CERT"}, clientCert: {inlineString: "$PARTNER_CERT"}, clientKey: {inlineString: "$PARTNER_KEY"}}
---
# A MeshGateway of the operator.
apiVersion: kuma.io/v1alpha1
kind: Dataplane
metadata: {name: edge, namespace: infra}
spec: {networking: {address: 10.4.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}}}
---
type: MeshGateway
name: edge
labels: {torii.io/namespaces: infra}
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners: [{port: 8443, protocol: HTTPS, tls: {mode: TERMINATE, certificates: [{inlineString: "$EDGE_CERT$EDGE_KEY"}]}}]
---
type: MeshHTTPRoute
name: shared
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
    - targetRef: {kind: Mesh}
      hostnames: [pay.bank.example]
      rules:
        - matches: [{path: {type: PathPrefix, value: /}}]
          default: {backendRefs: [{kind: MeshService, name: pay_bank_svc_80}, {kind: MeshService, name: legacy}]}
    - targetRef: {kind: Mesh}
      hostnames: [app.tenant.example]
      rules: [{matches: [{path: {type: PathPrefix, value: /}}], default: {backendRefs: [{kind: MeshService, name: app_tenant_svc_80}]}}]
---
# A Gateway that `bank` and `tenant` share, each with its own listeners.
type: GatewayClass
name: torii
spec: {controllerName: torii.io/gateway-controller}
---
type: Dataplane
name: shared.infra
networking: {address: 10.4.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: shared_infra_gateway, torii.io/gateway: infra/shared}}}
---
type: Gateway
name: shared.infra
spec:
  gatewayClassName: torii
  listeners:
    - name: bank
      port: 8080
      protocol: HTTP
      hostname: '*.bank.example'
      allowedRoutes: &bank {namespaces: {from: Selector, selector: {matchLabels: {kubernetes.io/metadata.name: bank}}}}
    - {name: bank-https, port: 8443, protocol: HTTPS, hostname: '*.bank.example', allowedRoutes: *bank, tls: {certificateRefs: [{name: shared}]}}
    - {name: bank-own, port: 8444, protocol: HTTPS, allowedRoutes: *bank, tls: {certificateRefs: [{name: pay, namespace: bank}]}}
    - name: tenant
      port: 8080
      protocol: HTTP
      hostname: '*.tenant.example'
      allowedRoutes: &tenant {namespaces: {from: Selector, selector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [tenant, infra]}]}}}
    - {name: tenant-tls, port: 8443, protocol: TLS, hostname: '*.tenant.example', allowedRoutes: *tenant, tls: {mode: Passthrough}}
---
type: TLSSecret
name: shared.infra
spec: {certificate: "$SHARED_CERT", key: "$SHARED_KEY"}
---
type: TLSSecret
name: pay.bank
spec: {certificate: "$BANK_CERT", key: "$BANK_KEY"}
---
type: ReferenceGrant
name: certificate.bank
spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: infra}], to: [{group: '', kind: Secret}]}
---
type: BackendService
name: pay.bank
spec: {ports: [{port: 80, endpoints: [{address: 10.2.0.1, port: 8080, mesh: default}]}]}
---
type: HTTPRoute
name: pay.bank
spec: {parentRefs: [{name: shared, namespace: infra}], hostnames: [pay.bank.example], rules: [{backendRefs: [{name: pay, port: 80}]}]}
---
type: BackendService
name: app.tenant
spec:
  ports:
    - {port: 80, endpoints: [{address: 10.1.0.1, port: 8080, mesh: default}]}
    - {name: tls, port: 443, endpoints: [{address: 10.1.0.1, port: 8443}]}
    - {name: dns, port: 53, protocol: UDP, endpoints: [{address: 10.1.0.1, port: 53}]}
---
type: HTTPRoute
name: app.tenant
spec:
  parentRefs: [{name: shared, namespace: infra}, {name: own}]
  hostnames: [app.tenant.example]
  rules: [{backendRefs: [{name: app, port: 80}, {name: app, port: 443}, {group: kuma.io, kind: MeshService, name: app, port: 80}]}]
---
type: BackendTLSPolicy
name: app.tenant
spec:
  targetRefs: [{group: '', kind: Service, name: app, sectionName: tls}]
  validation: {hostname: app.tenant.example, caCertificateRefs: [{group: '', kind: ConfigMap, name: app}]}
---
type: CABundle
name: app.tenant
spec: {certificates: "$TENANT_CERT"}
---
# It waits for a ReferenceGrant of the tenant.
type: HTTPRoute
name: status.infra
spec: {parentRefs: [{name: shared}], hostnames: [status.tenant.example], rules: [{backendRefs: [{name: app, namespace: tenant, port: 80}]}]}
---
# The tenant's own Gateway. Its proxy claims another namespace, as the holder of its token can.
type: Dataplane
name: own.tenant
labels: {k8s.kuma.io/namespace: shop}
networking: {address: 10.1.0.2, gateway: {type: BUILTIN, tags: {kuma.io/service: own_tenant_gateway, torii.io/gateway: tenant/own}}}
---
type: TLSSecret
name: app.tenant
spec: {certificate: "$TENANT_CERT", key: "$TENANT_KEY"}
---
type: Gateway
name: own.tenant
spec:
  gatewayClassName: torii
  allowedListeners: {namespaces: {from: Same}}
  listeners:
    - {name: http, port: 80, protocol: HTTP}
    - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: app}]}}
    - {name: tls, port: 444, protocol: TLS, tls: {mode: Passthrough}}
    - {name: tcp, port: 445, protocol: TCP}
    - {name: udp, port: 53, protocol: UDP}
---
type: HTTPRoute
name: outside.tenant
spec:
  parentRefs: [{name: own}]
  hostnames: [outside.tenant.example]
  rules: [{backendRefs: [{group: kuma.io, kind: MeshExternalService, name: psp}, {group: kuma.io, kind: ExternalService, name: partner}]}]
---
type: OpaqueSecret
name: pay.bank
spec: {data: {shop: api-key-of-bank}}
---
type: AuthenticationPolicy
name: pay.bank
spec: {targetRefs: [{kind: HTTPRoute, name: pay}], apiKey: {secretRef: {name: pay}}}
---
# They wait for a Secret and a ConfigMap of the tenant.
type: AuthenticationPolicy
name: outside.tenant
spec: {targetRefs: [{kind: HTTPRoute, name: outside}], apiKey: {secretRef: {name: app}}}
---
type: ErrorPagePolicy
name: outside.tenant
spec: {targetRefs: [{kind: HTTPRoute, name: outside}], pages: [{statuses: [404], body: {configMapRef: {name: app}}}]}
---
# The accounts of the tenant's ACMECertificates for app.tenant.example and pay.bank.example.
type: ACMEStatus
name: app.tenant
spec: {requestId: '7085ffb7a9f63998a3b12937bf3db4d5', thumbprint: tenant}
---
type: ACMEStatus
name: new.tenant
spec: {requestId: 'e12aca888d8f2185a00b6a55a1131a55', thumbprint: tenant}
