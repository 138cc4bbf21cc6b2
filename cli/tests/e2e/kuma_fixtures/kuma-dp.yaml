# A builtin gateway run by kuma-dp 2.13, and its Envoy. The tests replace addresses, ports, paths and credentials with
# those of their deployment, and resource names, versions and nonces with those that the zone sends.

start:
  - headers:
      Accept: [application/json]
      Accept-Encoding: [gzip]
      Content-Type: [application/json]
      User-Agent: [Go-http-client/1.1]
    # kuma-dp sends every field, even if it is empty.
    body:
      mesh: default
      name: gw-east
      proxyType: dataplane
      dataplaneToken: TOKEN
      dataplaneTokenPath: /run/secrets/token
      dataplaneResource: &dataplane >-
        {"type":"Dataplane","mesh":"default","name":"gw-east","creationTime":"0001-01-01T00:00:00Z",
        "modificationTime":"0001-01-01T00:00:00Z","kri":"kri_dp_default___gw-east_","networking":{"address":"192.0.2.3",
        "gateway":{"type":"BUILTIN","tags":{"kuma.io/service":"edge-gateway"}},"admin":{"port":9901}}}
      version:
        kumaDp: &kuma-dp {version: 2.13.9, gitTag: v2.13.9, gitCommit: abcdef0, buildDate: "2026-01-01"}
        envoy: {version: 1.40.0, build: abcdef0/1.40.0/Clean/RELEASE/BoringSSL, kumaDpCompatible: false}
      caCert: CA
      dynamicMetadata: {}
      dnsPort: 15154
      readinessPort: 9912
      operatingSystem: linux
      features: &features
        [feature-readiness-unix-socket, feature-reuse-port, feature-strict-inbound-ports, feature-tcp-accesslog-via-named-pipe]
      resources: {maxHeapSizeBytes: 0}
      workdir: /run/kuma-dp
      metricsResources: {certPath: "", keyPath: ""}
      systemCaPath: /etc/ssl/cert.pem
      ipv6Enabled: false
      spireResources: {socketPath: ""}

    kumaSidecarConfiguration:
      networking: {address: 192.0.2.3, corefileTemplate: null}
      metrics: {aggregate: []}
    # Leaves out the fields in which Torii differs on purpose (INTENTIONAL_DIFFERENCES in kuma_dp/bootstrap.rs).
    bootstrap:
      node: &node
        id: default.gw-east
        cluster: edge-gateway
        # Ports are strings here.
        metadata:
          dataplane.admin.address: 127.0.0.1
          dataplane.admin.port: "9901"
          dataplane.dns.port: "15154"
          dataplane.proxyType: dataplane
          dataplane.readinessReporter.port: "9912"
          dataplane.resource: *dataplane
          features: *features
          ipv6Enabled: false
          metricsCertPath: ""
          metricsKeyPath: ""
          systemCaPath: /etc/ssl/cert.pem
          version: {kumaDp: *kuma-dp, envoy: {version: 1.40.0, build: abcdef0/1.40.0/Clean/RELEASE/BoringSSL}}
          workdir: /run/kuma-dp
      admin:
        address: {socketAddress: {address: 127.0.0.1, portValue: 9901}}
        accessLog:
          - name: envoy.access_loggers.file
            typedConfig: {"@type": type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog, path: /dev/null}
      dynamicResources:
        # State of the world, with the bare token as the authorization header.
        adsConfig:
          apiType: GRPC
          transportApiVersion: V3
          setNodeOnFirstMessageOnly: true
          grpcServices: [{envoyGrpc: {clusterName: ads_cluster}, initialMetadata: [{key: authorization, value: TOKEN}]}]
        cdsConfig: &from-ads {ads: {}, resourceApiVersion: V3, initialFetchTimeout: 0s}
        ldsConfig: *from-ads
      layeredRuntime:
        layers:
          - name: kuma
            staticLayer: {re2.max_program_size.warn_level: 1000, re2.max_program_size.error_level: 4294967295}
          - name: gateway.listeners
            rtdsLayer: {name: gateway.listeners, rtdsConfig: {ads: {}, resourceApiVersion: V3}}
      defaultRegexEngine:
        name: envoy.regex_engines.google_re2
        typedConfig: {"@type": type.googleapis.com/envoy.extensions.regex_engines.v3.GoogleRE2}
      overloadManager:
        refreshInterval: 0.250s
        resourceMonitors:
          - name: envoy.resource_monitors.global_downstream_max_connections
            typedConfig:
              "@type": type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
              maxActiveDownstreamConnections: "50000"
      staticResources:
        clusters:
          - name: access_log_sink
            type: STATIC
            connectTimeout: 1s
            loadAssignment:
              clusterName: access_log_sink
              endpoints: [{lbEndpoints: [{endpoint: {address: {pipe: {path: /run/kuma-dp/kuma-al-gw-east-default.sock}}}}]}]
            typedExtensionProtocolOptions: &http2
              envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
                "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
                explicitHttpConfig: {http2ProtocolOptions: {}}
            upstreamConnectionOptions: &keepalive {tcpKeepalive: {keepaliveTime: 10, keepaliveInterval: 10, keepaliveProbes: 3}}
          - name: ads_cluster
            type: STATIC
            connectTimeout: 1s
            loadAssignment:
              clusterName: ads_cluster
              endpoints: [{lbEndpoints: [{endpoint: {address: {socketAddress: {address: 192.0.2.1, portValue: 5678}}}}]}]
            typedExtensionProtocolOptions: *http2
            upstreamConnectionOptions: *keepalive
            transportSocket:
              name: envoy.transport_sockets.tls
              typedConfig:
                "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
                sni: 192.0.2.1
                commonTlsContext:
                  tlsParams: {tlsMinimumProtocolVersion: TLSv1_2}
                  validationContextSdsSecretConfig: {name: cp_validation_ctx}
        secrets:
          - name: cp_validation_ctx
            validationContext:
              trustedCa: {inlineBytes: CA}
              matchTypedSubjectAltNames:
                - {sanType: DNS, matcher: {exact: 192.0.2.1}}
                - {sanType: IP_ADDRESS, matcher: {exact: 192.0.2.1}}

  # Envoy requests each type after the response to the previous one. Only the first request has the node. The test adds
  # the ACKs.
  - rpc: StreamAggregatedResources
    dir: client->server
    type: envoy.service.discovery.v3.DiscoveryRequest
    messages:
      - {typeUrl: &rtds type.googleapis.com/envoy.service.runtime.v3.Runtime, resourceNames: [gateway.listeners], node: *node}
      - {typeUrl: &cds type.googleapis.com/envoy.config.cluster.v3.Cluster}
      - {typeUrl: &eds type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment, resourceNames: [CLUSTER]}
      - {typeUrl: &lds type.googleapis.com/envoy.config.listener.v3.Listener}
      - {typeUrl: &rds type.googleapis.com/envoy.config.route.v3.RouteConfiguration, resourceNames: [ROUTES]}

# On a new stream, Envoy requests all types at once, with versions but without nonces.
reconnect:
  - rpc: StreamAggregatedResources
    dir: client->server
    type: envoy.service.discovery.v3.DiscoveryRequest
    messages:
      - {typeUrl: *rtds, versionInfo: VERSION, resourceNames: [gateway.listeners], node: *node}
      - {typeUrl: *cds, versionInfo: VERSION}
      - {typeUrl: *eds, versionInfo: VERSION, resourceNames: [CLUSTER]}
      - {typeUrl: *lds, versionInfo: VERSION}
      - {typeUrl: *rds, versionInfo: VERSION, resourceNames: [ROUTES]}

# A sidecar whose inbound has a TCP `serviceProbe` with Kuma's defaults (control-plane-api §13).
health-checks:
  - rpc: StreamHealthCheck
    dir: client->server
    type: envoy.service.health.v3.HealthCheckRequestOrEndpointHealthResponse
    messages:
      - healthCheckRequest:
          node: {id: default.stock-1, cluster: stock, metadata: {dataplane.proxyType: dataplane, features: *features}}
          capability: {healthCheckProtocols: [HTTP, TCP]}
  # Kuma also probes Envoy's own admin port. Torii does not, and it has its own cluster names and report interval.
  - rpc: StreamHealthCheck
    dir: server->client
    type: envoy.service.health.v3.HealthCheckSpecifier
    messages:
      - clusterHealthChecks:
          - clusterName: localhost:5162
            healthChecks:
              - {timeout: 2s, interval: 1s, noTrafficInterval: 1s, healthyThreshold: 1, unhealthyThreshold: 1, tcpHealthCheck: {}}
            localityEndpoints: [{endpoints: [&application {address: {socketAddress: {address: 127.0.0.1, portValue: 5162}}}]}]
  # Envoy reports each result twice: in a flat list, and by cluster with an empty locality.
  - rpc: StreamHealthCheck
    dir: client->server
    type: envoy.service.health.v3.HealthCheckRequestOrEndpointHealthResponse
    messages:
      - endpointHealthResponse:
          endpointsHealth: &down [{endpoint: *application, healthStatus: UNHEALTHY}]
          clusterEndpointsHealth: [{clusterName: "localhost:5162", localityEndpointsHealth: [{locality: {}, endpointsHealth: *down}]}]
      - endpointHealthResponse:
          endpointsHealth: &up [{endpoint: *application, healthStatus: HEALTHY}]
          clusterEndpointsHealth: [{clusterName: "localhost:5162", localityEndpointsHealth: [{locality: {}, endpointsHealth: *up}]}]
