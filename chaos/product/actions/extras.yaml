# The kinds and the writing commands that no other action has. None of them may change what a client gets.
resources:
  source-destination:
    documents:
      - {type: CircuitBreaker, mesh: default, name: extra, sources: &all [match: {kuma.io/service: "*"}], destinations: *all, conf: {thresholds: {maxRequests: 2000}}}
      - {type: FaultInjection, mesh: default, name: extra, sources: *all, destinations: [match: {kuma.io/service: "*", kuma.io/protocol: http}], conf: {delay: {value: 5ms, percentage: 50}}}
      - {type: RateLimit, mesh: default, name: extra, sources: *all, destinations: *all, conf: {http: {requests: 10000, interval: 1s}}}
      - {type: Retry, mesh: default, name: extra, sources: *all, destinations: *all, conf: {tcp: {maxConnectAttempts: 7}}}
      - {type: Timeout, mesh: default, name: extra, sources: *all, destinations: *all, conf: {connectTimeout: 9s, http: {requestTimeout: 15s}}}
      - {type: TrafficLog, mesh: default, name: extra, sources: *all, destinations: *all}
      - {type: TrafficRoute, mesh: default, name: extra, sources: *all, destinations: *all, conf: {destination: {kuma.io/service: "*"}, loadBalancer: {random: {}}}}
      - {type: TrafficTrace, mesh: default, name: extra, selectors: *all}
      - {type: VirtualOutbound, mesh: default, name: extra, selectors: *all, conf: {host: "{{.service}}.extra", port: "80", parameters: [{name: service, tagKey: kuma.io/service}]}}
  health-checks:
    documents:
      - {type: HealthCheck, mesh: default, name: extra, sources: *all, destinations: *all, conf: {interval: 9s, timeout: 9s, unhealthyThreshold: 9, healthyThreshold: 1}}
      - {type: MeshHealthCheck, mesh: default, name: extra, spec: {to: [{targetRef: {kind: Mesh}, default: {interval: 9s, timeout: 9s, noTrafficInterval: 9s, tcp: {}}}]}}
  target-ref:
    documents:
      - {type: MeshCircuitBreaker, mesh: default, name: extra, spec: {to: [{targetRef: {kind: Mesh}, default: {connectionLimits: {maxRequests: 2000}}}]}}
      - {type: MeshFaultInjection, mesh: default, name: extra, spec: {targetRef: {kind: Mesh, proxyTypes: [Gateway]}, to: [{targetRef: {kind: Mesh}, default: {http: [delay: {value: 5ms, percentage: 50}]}}]}}
      - {type: MeshLoadBalancingStrategy, mesh: default, name: extra, spec: {to: [{targetRef: {kind: Mesh}, default: {loadBalancer: {type: LeastRequest}}}]}}
      - {type: MeshPassthrough, mesh: default, name: extra, spec: {default: {passthroughMode: None}}}
      - {type: MeshRateLimit, mesh: default, name: extra, spec: {targetRef: {kind: Mesh, proxyTypes: [Gateway]}, to: [{targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 10000, interval: 1s}}}}}]}}
      - {type: MeshRetry, mesh: default, name: extra, spec: {to: [{targetRef: {kind: Mesh}, default: {tcp: {maxConnectAttempt: 7}}}]}}
      - {type: MeshTimeout, mesh: default, name: extra, spec: {to: [{targetRef: {kind: Mesh}, default: {idleTimeout: 10m}}]}}
      - {type: MeshTLS, mesh: default, name: extra, spec: {rules: [default: {tlsVersion: {min: TLS12, max: TLS13}}]}}
  telemetry:
    documents:
      - {type: MeshAccessLog, mesh: default, name: extra, spec: {to: [{targetRef: {kind: Mesh}, default: {backends: [{type: File, file: {path: $DIR/access.log}}]}}]}}
      - {type: MeshMetric, mesh: default, name: extra, spec: {default: {backends: [{type: Prometheus, prometheus: {}}]}}}
      - {type: MeshOpenTelemetryBackend, mesh: default, name: extra, spec: {endpoint: {address: 10.1.9.2}}}
      - {type: MeshTrace, mesh: default, name: extra, spec: {default: {backends: [{type: Zipkin, zipkin: {url: "http://10.1.9.2:9411/api/v2/spans"}}]}}}
  # Several of these would remove the default permission of the mesh with the gateway.
  second-mesh:
    documents:
      - {type: Mesh, name: extra}
      - {type: GlobalSecret, name: extra, data: ZXh0cmE=}
      - {type: HostnameGenerator, name: extra, spec: {selector: {meshService: {matchLabels: {team: extra}}}, template: "{{ .DisplayName }}.extra"}}
      - {type: MeshExternalService, mesh: extra, name: extra, spec: {match: {type: HostnameGenerator, port: 80, protocol: http}, endpoints: [{address: 10.1.9.2, port: 80}]}}
      - {type: MeshIdentity, mesh: extra, name: extra, spec: {selector: {dataplane: {matchLabels: {team: extra}}}}}
      - {type: MeshMultiZoneService, mesh: extra, name: extra, spec: {selector: {meshService: {matchLabels: {team: extra}}}, ports: [port: 80]}}
      - {type: MeshTrafficPermission, mesh: extra, name: extra, spec: {from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]}}
      - {type: MeshTrust, mesh: extra, name: extra, spec: {trustDomain: extra, caBundles: [{type: Pem, pem: {value: $CA_PEM}}]}}
  gateway-api:
    documents:
      - {type: ACMECertificate, name: extra.extra, spec: {dnsNames: [extra.example.com], secretName: extra, acceptTerms: true, directory: "https://10.1.9.2/directory"}}
      - {type: BackendTLSPolicy, name: extra.extra, spec: {targetRefs: [{group: "", kind: Service, name: extra}], validation: {hostname: extra.example.com, caCertificateRefs: [{group: "", kind: ConfigMap, name: extra}]}}}
      - {type: CABundle, name: extra.extra, spec: {certificates: $CA_PEM}}
      - {type: ConfigMapData, name: pages.extra, spec: {data: {error.html: Sorry}}}
      - {type: GatewayClass, name: extra, spec: {controllerName: example.com/controller}}
      - {type: GRPCRoute, name: extra.extra, spec: {parentRefs: &edge [{name: edge, namespace: platform}], hostnames: [extra.example.com], rules: &rules [backendRefs: [{name: extra, port: 80}]]}}
      - {type: KubernetesNamespace, name: extra, spec: {labels: {team: extra}}}
      - {type: ListenerSet, name: extra.extra, spec: {parentRef: {name: edge, namespace: platform}, listeners: [{name: extra, port: 80, protocol: HTTP, hostname: www.blog.example.com}]}}
      - {type: ReferenceGrant, name: extra.extra, spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], to: [{group: "", kind: Service}]}}
      - {type: TLSRoute, name: extra.extra, spec: {parentRefs: *edge, hostnames: [www.blog.example.com], rules: *rules}}
      - {type: UDPRoute, name: extra.extra, spec: {parentRefs: *edge, rules: *rules}}
  existing-zone:
    stays: true
    documents:
      - {type: Zone, name: east, labels: {step: number-$STEP}}
  zone:
    at: east
    documents:
      - {type: Dataplane, mesh: default, name: extra, networking: {address: 10.1.9.2, inbound: [{port: 80, tags: {kuma.io/service: extra}}]}}
      - {type: KubernetesService, name: extra.extra, spec: {clusterIPs: [10.1.9.2], ports: [{port: 80, service: extra}]}}
      - {type: MeshService, mesh: default, name: extra, spec: {selector: {dataplaneTags: {kuma.io/service: extra}}, ports: [{port: 80, targetPort: 80}]}}
      - {type: MeshZoneAddress, mesh: default, name: extra, spec: {address: 10.1.9.2, port: 10001}}
      - {type: Workload, mesh: default, name: extra, spec: {}}
      - {type: ZoneEgress, name: extra, networking: {address: 10.1.9.2, port: 10002}}
      - {type: ZoneIngress, name: extra, networking: {address: 10.1.9.2, port: 10001}}
  # Only the control planes may write these.
  reserved:
    at: east
    refused: true
    documents:
      - {type: ACMEStatus, name: extra.extra, spec: {thumbprint: extra}}
      - {type: RetainedMatches, name: extra.extra, spec: {}}
      - {type: IssuerMetadata, name: extra.extra, spec: {issuer: "https://id.example.com"}}

# A command runs against the control plane in `at`, or on a `host`. `codes` are its exit codes, by default only 0.
commands:
  resources:
    - {command: create secret tls, arguments: created --namespace=extra --cert=$CERTIFICATE --key=$KEY}
    - {command: edit, arguments: rolloutstrategy east, environment: {VISUAL: sed -i /minRequests/s/5/6/}}
    - {command: global compact, arguments: --before=2, codes: [0, 1]}
    - {command: global finalize-upgrade}
  tokens:
    - {command: generate zone-token, arguments: --zone=north}
    - {command: host invite, arguments: --no-store --data-dir=/dev/shm/east, host: east}
    - {command: global members add, arguments: node-9=10.0.0.109}
    - {command: global admin-token, arguments: --data-dir=/dev/shm/east/global, host: east}
    - {command: zone admin-token, arguments: --name=east --data-dir=/dev/shm/east/zone, host: east}
    - {command: global init, arguments: --out=$DIR/cluster-$STEP --node=other=10.0.0.107, host: east}
  # The deployment has no Kuma and no identity provider, so these are commands for the wrong installation.
  mistaken:
    - {command: global members remove, arguments: node-7, codes: [0, 1]}
    - {command: host remove, arguments: north, codes: [1]}
    - {command: host join, arguments: torii-invitation-abc, host: replica, codes: [1, 2]}
    - {command: host reload, host: replica, codes: [1]}
    - {command: host apply-files, host: replica, codes: [1]}
    - {command: host recover, arguments: --yes, host: replica, codes: [1]}
    - {command: migrate accept-kuma-zone, arguments: west, codes: [0, 1]}
    - {command: migrate adopt-zone, arguments: west --accept, codes: [0, 1]}
    - {command: zone members add, arguments: west-9=10.0.0.119, at: west, codes: [0, 1]}
    - {command: zone members remove, arguments: west-7, at: west, codes: [0, 1]}
    - {command: zone members transfer-leader, arguments: west-7, at: west, codes: [0, 1]}
    - {command: zone accept-global, at: west, codes: [0, 1]}
    - {command: migrate, arguments: "--from=https://10.1.9.2:5681", codes: [1]}
    - {command: migrate forget, arguments: west default/gone, codes: [0, 1]}
    - {command: migrate take-over, arguments: west --file=$DIR/resources/base.yaml, codes: [1, 3]}
    - {command: login, arguments: --device, codes: [1]}
    - {command: logout, host: replica, codes: [1]}
