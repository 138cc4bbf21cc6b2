# The kinds that a namespace's owner can safely write, by API group. A test keeps them equal to the kinds for which
# `KindEntry::is_safe_for_tenants` holds, except MeshProxyPatch: a short one can delay every update in its zone.
gateway.networking.k8s.io:
  - backendtlspolicies
  - gateways
  - grpcroutes
  - httproutes
  - listenersets
  - referencegrants
  - tcproutes
  - tlsroutes
  - udproutes
kuma.io:
  - meshaccesslogs
  - meshcircuitbreakers
  - meshfaultinjections
  - meshhealthchecks
  - meshhttproutes
  - meshloadbalancingstrategies
  - meshmetrics
  - meshpassthroughs
  - meshratelimits
  - meshretries
  - meshservices
  - meshtcproutes
  - meshtimeouts
  - meshtlses
  - meshtraces
  - meshtrafficpermissions
torii.io:
  - acmecertificates
  - authenticationpolicies
  - authorizationpolicies
  - backendtrafficpolicies
  - bodylimitpolicies
  - clienttrafficpolicies
  - compressionpolicies
  - corspolicies
  - errorpagepolicies
  - globaltrafficpolicies
  - httproutefilters
  - ratelimitpolicies
  - sessionpersistencepolicies
