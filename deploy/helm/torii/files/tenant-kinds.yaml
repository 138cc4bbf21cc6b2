# The kinds that a namespace's owner can safely write, by API group. A test keeps them equal to the kinds for which
# `KindEntry::is_safe_for_tenants` holds.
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
  - meshproxypatches
  - meshratelimits
  - meshretries
  - meshservices
  - meshtcproutes
  - meshtimeouts
  - meshtlses
  - meshtraces
  - meshtrafficpermissions
