# The fields whose effect `../render/fields.rs` cannot observe. A path covers the fields below it.
#
# `read_by` quotes the code that reads a field, and the test checks the quotation. `describes` is for a field that asks for no behavior,
# so that a warning would only be noise.

- kinds: [Dataplane, ZoneEgress, ZoneIngress]
  fields: [networking.admin.port]
  read_by: {zone/src/proxies/bootstrap/handler.rs: 'admin_port: admin_port(networking.admin.as_ref())'}
- kinds: [BackendService]
  fields: [spec.gatewayZones, 'spec.ports[].endpoints[].hints']
  read_by: {zone/pipeline/src/gateway/per_proxy.rs: endpoints.nearby.get(node)}
- kinds: [Gateway]
  fields: [spec.addresses]
  read_by: {zone/kube/src/gateway_provisioner/desired.rs: requested_addresses(&definition.spec.addresses)}
- kinds: [Gateway]
  fields: [spec.infrastructure.annotations, spec.infrastructure.labels]
  read_by: {zone/kube/src/gateway_provisioner/desired.rs: "annotations: infrastructure.annotations,\n            labels: infrastructure.labels"}
- kinds: [Gateway]
  fields: [spec.infrastructure.parametersRef]
  read_by: {zone/kube/src/gateway_provisioner/references.rs: infrastructure.parameters_ref.as_ref()}
- kinds: [GatewayClass]
  fields: [spec.parametersRef]
  read_by: {zone/kube/src/gateway_api/cache/definition.rs: .parameters_ref}
- kinds: [GlobalSecret]
  fields: [data]
  read_by: {common/auth/src/keyring.rs: secret.data}
- kinds: [KubernetesService]
  fields: [spec.meshServices]
  read_by: {zone/src/reconcilers/mesh_services/index.rs: spec.mesh_services}
- kinds: [Mesh]
  fields: [mtls.skipValidation]
  read_by: {global/src/admission/mesh_ca.rs: mtls.skip_validation}
- kinds: [RolloutStrategy]
  fields: [spec.stages]
  read_by: {zone/src/rollouts/attempt.rs: strategy.stages}
- kinds: [RolloutStrategy]
  fields: [spec.baseline]
  read_by: {zone/src/rollouts/attempt.rs: strategy.baseline_seconds()}
- kinds: [RolloutStrategy]
  fields: [spec.minRequests]
  read_by: {zone/src/rollouts/attempt.rs: strategy.required_requests()}
- kinds: [RolloutStrategy]
  fields: [spec.onInsufficientTraffic]
  read_by: {common/rollout/src/progress.rs: strategy.on_insufficient_traffic}
- kinds: [RolloutStrategy]
  fields: [spec.maxBlockingPause]
  read_by: {common/rollout/src/progress.rs: strategy.max_blocking_seconds()}
- kinds: [RolloutStrategy]
  fields: [spec.requiredFor]
  read_by: {common/api/src/rollouts/requirements.rs: strategy.is_required_for(key)}
- kinds: [Zone]
  fields: [enabled]
  read_by: {global/src/zones/ingress_filter.rs: zone.enabled}
- kinds: [Zone]
  fields: [drain.reason, drain.closeConnectionsAfter]
  read_by: {zone/index/src/index/drain.rs: ZoneDrain::of(resource)}
- kinds: [Zone]
  fields: [drain.force]
  read_by: {global/src/admission/zone_drain.rs: drain.force}

# Validation ties these to another field, so no edit of one alone is both accepted and different.
- kinds: [BackendTLSPolicy]
  fields: [spec.validation.wellKnownCACertificates]
  read_by: {common/gateway-api/src/backend_tls.rs: well_known_ca_certificates}
- kinds: [BackendTLSPolicy]
  fields: ['spec.targetRefs[].group']
  read_by: {common/resource/src/gateway_api/policy.rs: self.group.is_empty()}
- kinds: [Mesh]
  fields: ['mtls.backends[].name']
  read_by: {common/resource/src/mesh_ca.rs: backend.name == mtls.enabled_backend}
- kinds: [MeshFaultInjection, MeshTrafficPermission]
  fields: ['spec.from[].targetRef.kind']
  read_by: {zone/translate/src/policy/enforcement.rs: target.kind}

- kinds: [Dataplane]
  fields: ['networking.inbound[].serviceProbe.tcp']
  describes: The only type of probe. It has no fields.
- kinds: [MeshExternalService]
  fields: [spec.match.type]
  describes: The only type of match.
- kinds: [MeshGateway]
  fields: ['conf.listeners[].tls.options']
  describes: Nothing. It has no fields.
- kinds: [MeshLoadBalancingStrategy]
  fields: ['spec.to[].default.loadBalancer.random', 'spec.to[].default.loadBalancer.roundRobin']
  describes: The algorithm that `type` selects. They have no fields.
- kinds: [TrafficRoute]
  fields: [conf.loadBalancer.roundRobin]
  describes: The default algorithm. It has no fields.
- kinds: [ProxyTemplate]
  fields: ['conf.resources[].name', 'conf.resources[].version']
  describes: The entry. Kuma requires both, and the Envoy resource has its own name.
- kinds: [GatewayClass]
  fields: [spec.description]
  describes: The class, for people.
- kinds: [GRPCRoute, HTTPRoute, TCPRoute, TLSRoute, UDPRoute]
  fields: ['spec.rules[].name']
  describes: The rule, for people.

# The edge policies. The zone's pipeline sees only the result of fetching keys and ordering certificates.
- kinds: [AuthenticationPolicy]
  fields: ['spec.jwt.providers[].caRef', 'spec.jwt.providers[].jwks.url', 'spec.anyOf[].jwt.providers[].caRef', 'spec.anyOf[].jwt.providers[].jwks.url']
  read_by: {common/resource/src/edge/authentication.rs: "key_set_url,\n            ..IssuerRequest::new(&self.issuer, self.ca_ref.as_ref(), policy)"}
- kinds: [AuthenticationPolicy, AuthorizationPolicy, ClientTrafficPolicy]
  fields: [spec.intendedBypasses]
  # It only ends a warning. zone/explain/tests/protection/bypass.rs changes each field.
  read_by: {zone/translate/src/edge/bypass/ways.rs: 'check.is_intended(&host.domain, port)'}
- kinds: [IssuerMetadata]
  fields: [spec]
  read_by: {common/gateway-api/src/edge/authentication.rs: 'self.reader.depend_on("IssuerMetadata", &name)'}
- kinds: [RetainedMatches]
  fields: [spec]
  read_by: {common/gateway-api/src/objects.rs: 'change.decode::<RetainedMatches, _>'}
- kinds: [ACMECertificate, ACMEStatus]
  fields: [spec]
  read_by: {common/gateway-api/src/edge/acme.rs: state.request_id == certificate.spec}
- kinds: [GlobalTrafficPolicy]
  fields: [spec.failover]
  # Only a global Gateway fails over. tests/render/failover.rs changes each field.
  read_by: {common/gateway-api/src/resolver/failover.rs: 'policy.failover.as_ref()?'}
- kinds: [GlobalTrafficPolicy]
  fields: ['spec.health.hosts[].requires']
  read_by: {zone/translate/src/edge/health.rs: 'condition(host, paths)'}
- kinds: [AuthenticationPolicy]
  fields: ['spec.jwt.providers[].jwks.backendRef', 'spec.anyOf[].jwt.providers[].jwks.backendRef']
  read_by: {common/resource/src/edge/authentication.rs: 'jwks.server(policy)'}
- kinds: [AuthenticationPolicy]
  fields: [spec.oidc.backendRef.group, spec.oidc.backendRef.kind, 'spec.anyOf[].oidc.backendRef.group', 'spec.anyOf[].oidc.backendRef.kind']
  read_by: {common/resource/src/edge/key_set.rs: 'match (backend.group.as_str(), backend.kind.as_deref())'}
- kinds: [RateLimitPolicy]
  fields: ['spec.key[].client', 'spec.key[].clientAddress']
  read_by: {common/gateway-api/src/edge/compile.rs: 'part.client_address.then_some(ir::LimitKey::ClientAddress)'}
- kinds: [AuthenticationPolicy]
  fields: [spec.none]
  describes: The absence of authentication. It has no fields.
- kinds: [AuthenticationPolicy, AuthorizationPolicy, BackendTrafficPolicy, BodyLimitPolicy, CORSPolicy, ClientTrafficPolicy, CompressionPolicy,
    ErrorPagePolicy, GlobalTrafficPolicy, HTTPRouteFilter, RateLimitPolicy, SessionPersistencePolicy]
  fields: ['spec.targetRefs[].group']
  describes: The group of `kind`, which is the only value that is accepted.
- kinds: [HTTPRoute]
  fields: ['spec.rules[].filters[].externalAuth.protocol']
  read_by: {common/resource/src/edge/authorization.rs: match self.protocol.as_str()}
