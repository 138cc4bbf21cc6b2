//! Builds the Envoy bootstrap configuration as protobuf JSON.
//!
//! Only extensions that `kuma-dp` also links may be used, because it decodes the configuration
//! before passing it to Envoy (control-plane-api §11.3).

use std::net::IpAddr;

use serde_json::{Map, Value, json};

use torii_ads::access_log_path;
use torii_ir::Retry;
use torii_render::unsent;

use super::request::BootstrapRequest;
use super::stats_tags;
use crate::proxies::token_exchange::is_service_account_token;

/// Bootstrap inputs that do not come from the request.
#[derive(Clone, Debug)]
pub(crate) struct Settings<'a> {
    /// Host at which the proxy reaches the zone control plane.
    pub(crate) xds_host: &'a str,
    /// ADS port.
    pub(crate) xds_port: u16,
    /// The proxy's service name.
    pub(crate) service: &'a str,
    /// The proxy type.
    pub(crate) proxy_type: BootstrapProxyType,
    /// Envoy admin port. 0 disables the admin API.
    pub(crate) admin_port: u32,
    /// Whether an inbound has a `serviceProbe`.
    pub(crate) has_service_probe: bool,
    pub(crate) trusted_ca_base64: &'a str,
}

/// The proxy types that need different bootstrap configurations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BootstrapProxyType {
    /// A sidecar.
    Sidecar,
    /// A builtin gateway.
    Gateway,
    /// A ZoneIngress.
    Ingress,
    /// A ZoneEgress.
    Egress,
}

/// Maximum downstream connections of a gateway (gateway-xds §0.5).
const MAX_DOWNSTREAM_CONNECTIONS: &str = "50000";
/// A sidecar has no connection limit, but Envoy logs a warning unless one is set.
const UNLIMITED_CONNECTIONS: &str = "2147483647";
const ADMIN_ADDRESS: &str = "127.0.0.1";
/// Oldest Envoy version known to support `admin.allow_paths`. An older version would fail to start
/// with it.
const MIN_ALLOW_PATHS_VERSION: (u32, u32) = (1, 38);
const HTTP_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";

/// Builds the bootstrap configuration (control-plane-api §11.5, gateway-xds §0.5).
pub(crate) fn build_bootstrap(request: &BootstrapRequest, settings: &Settings<'_>) -> Value {
    // Zone proxies belong to no mesh, regardless of the request.
    let mesh = match settings.proxy_type {
        BootstrapProxyType::Ingress | BootstrapProxyType::Egress => "",
        BootstrapProxyType::Sidecar | BootstrapProxyType::Gateway => &request.mesh,
    };
    // Envoy's default backoff grows to 30 s, which would delay changes after a zone restarts.
    let mut ads = ads_service(&request.dataplane_token);
    ads["envoyGrpc"]["retryPolicy"] =
        json!({ "retryBackOff": { "baseInterval": "0.500s", "maxInterval": "3s" } });
    let mut document = json!({
        "node": {
            "id": format!("{mesh}.{}", request.name),
            "cluster": settings.service,
            "metadata": node_metadata(request, settings),
        },
        "layeredRuntime": { "layers": runtime_layers(settings.proxy_type) },
        "dynamicResources": {
            "adsConfig": {
                "apiType": if request.supports_delta() { "DELTA_GRPC" } else { "GRPC" },
                "transportApiVersion": "V3",
                "setNodeOnFirstMessageOnly": true,
                "grpcServices": [ads],
            },
            "cdsConfig": { "ads": {}, "initialFetchTimeout": "0s", "resourceApiVersion": "V3" },
            "ldsConfig": { "ads": {}, "initialFetchTimeout": "0s", "resourceApiVersion": "V3" },
        },
        // A cluster gets its traffic stats, and its state on a worker, when it is first used.
        "deferredStatOptions": { "enableDeferredCreationStats": true },
        "statsConfig": { "statsMatcher": { "exclusionList": { "patterns": excluded_stats() } } },
        "clusterManager": {
            "enableDeferredClusterCreation": true,
            // Load reports are used to detect unreachable endpoints (decision 008).
            "loadStatsConfig": {
                "apiType": "GRPC",
                "transportApiVersion": "V3",
                "grpcServices": [ads_service(&request.dataplane_token)],
            },
        },
        // Every response is searched for this header. Unless it is inline, Envoy first builds a hash map
        // of all headers.
        "inlineHeaders": [{ "inlineHeaderName": unsent::HEADER, "inlineHeaderType": "RESPONSE_HEADER" }],
        "staticResources": {
            "secrets": [validation_context(settings)],
            "clusters": [access_log_sink(request), ads_cluster(settings)],
        },
        "defaultRegexEngine": {
            "name": "envoy.regex_engines.google_re2",
            "typedConfig": { "@type": "type.googleapis.com/envoy.extensions.regex_engines.v3.GoogleRE2" },
        },
    });
    if settings.admin_port != 0 {
        document["admin"] = admin(settings.admin_port);
        if request
            .envoy_version()
            .is_some_and(|version| version >= MIN_ALLOW_PATHS_VERSION)
        {
            document["admin"]["allowPaths"] = allowed_paths();
        }
    }
    // `kuma-dp` answers the kubelet's probes only on the admin address, unless that is a socket.
    if is_service_account_token(&request.dataplane_token) && !request.workdir.is_empty() {
        let path = format!("{}/kuma-envoy-admin.sock", request.workdir);
        document["admin"]["address"] = json!({ "pipe": { "path": path, "mode": 0o600 } });
        document["node"]["metadata"]["dataplane.admin.socketPath"] = path.into();
    }
    let is_zone_proxy = matches!(
        settings.proxy_type,
        BootstrapProxyType::Ingress | BootstrapProxyType::Egress
    );
    if is_zone_proxy && request.supports_tunnels() {
        document["bootstrapExtensions"] = tunnel_extensions();
    }
    if settings.proxy_type != BootstrapProxyType::Sidecar {
        document["overloadManager"] = overload_manager(
            MAX_DOWNSTREAM_CONNECTIONS,
            request.resources.max_heap_size_bytes,
        );
    } else {
        document["overloadManager"] = overload_manager(UNLIMITED_CONNECTIONS, 0);
        if settings.has_service_probe {
            // Application health checks (control-plane-api §13). Enabled only when needed: if the
            // stream is rejected, Envoy reopens it twice a second without backoff and sends its
            // whole node each time.
            document["hdsConfig"] = json!({
                "apiType": "GRPC",
                "transportApiVersion": "V3",
                "setNodeOnFirstMessageOnly": true,
                "grpcServices": [ads_service(&request.dataplane_token)],
            });
        }
        // Gateways have no stats tags (decision 012).
        document["statsConfig"]["statsTags"] = json!(stats_tags::all());
    }
    document
}

/// Returns patterns for the stats that Envoy must not create (decision 012).
fn excluded_stats() -> [Value; 15] {
    // The virtual clusters select the requests to retry. Envoy puts all remaining requests in `other`.
    let virtual_cluster = |name| json!({ "contains": format!(".vcluster.{name}.") });
    [
        virtual_cluster(Retry::SAFE_METHOD_CONDITION),
        virtual_cluster(Retry::RESET_CONDITION),
        virtual_cluster("other"),
        // The names of these resources have hostnames, which Envoy does not turn into tags.
        json!({ "safeRegex": { "regex": r"http\.[^.]*\.rds\..*" } }),
        json!({ "prefix": "extension_config_discovery." }),
        // So do those of on-demand certificates. In the names of all other secrets, `:` becomes `_`.
        json!({ "safeRegex": { "regex": r"sds\.[^_]+\.(control_plane\.)?[^.]+" } }),
        json!({ "contains": ".on_demand_secret.ssl.certificate." }),
        // Every cluster would get these at once, and they stay 0: no route has high priority, and
        // Envoy's zone-aware routing needs a local cluster.
        json!({ "contains": ".circuit_breakers.high." }),
        json!({ "suffix": ".lb_local_cluster_not_ok" }),
        json!({ "suffix": ".lb_recalculate_zone_structures" }),
        json!({ "suffix": ".lb_zone_cluster_too_small" }),
        json!({ "suffix": ".lb_zone_no_capacity_left" }),
        json!({ "suffix": ".lb_zone_routing_all_directly" }),
        json!({ "suffix": ".lb_zone_routing_cross_zone" }),
        json!({ "suffix": ".lb_zone_routing_sampled" }),
    ]
}

fn admin(port: u32) -> Value {
    json!({
        "accessLog": [{
            "name": "envoy.access_loggers.file",
            "typedConfig": {
                "@type": "type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog",
                "path": "/dev/null",
            },
        }],
        "address": { "socketAddress": { "address": ADMIN_ADDRESS, "portValue": port } },
    })
}

/// Returns the admin paths that `kuma-dp` needs (control-plane-api §15.4). Any local user can
/// request them, so they must neither stop Envoy nor expose the configuration, which contains the
/// token. `torii dp run` uses a private Unix socket instead.
fn allowed_paths() -> Value {
    json!([
        { "exact": "/ready" },
        { "prefix": "/stats" },
        { "exact": "/healthcheck/fail" },
        { "prefix": "/drain_listeners" },
    ])
}

fn ads_service(token: &str) -> Value {
    let mut service = json!({ "envoyGrpc": { "clusterName": "ads_cluster" } });
    if !token.is_empty() {
        service["initialMetadata"] = json!([{ "key": "authorization", "value": token }]);
    }
    service
}

fn runtime_layers(proxy_type: BootstrapProxyType) -> Value {
    let mut layers = vec![json!({
        "name": "kuma",
        "staticLayer": {
            "re2.max_program_size.error_level": 4_294_967_295_u32,
            "re2.max_program_size.warn_level": 1000,
            // Otherwise `localhost` can lack `::1` (findings/envoy-getaddrinfo-omits-ipv6-loopback.sh).
            "envoy.reloadable_features.getaddrinfo_no_ai_flags": true,
            // Otherwise WebSockets end with the drain time, also after a reload (findings/envoy-drain-closes-websockets-early.sh).
            "envoy.reloadable_features.non_graceful_drain_notifies_connections": false,
        },
    })];
    if proxy_type == BootstrapProxyType::Gateway {
        layers.push(json!({
            "name": "gateway.listeners",
            "rtdsLayer": {
                "name": "gateway.listeners",
                "rtdsConfig": { "ads": {}, "resourceApiVersion": "V3" },
            },
        }));
    }
    Value::Array(layers)
}

fn validation_context(settings: &Settings<'_>) -> Value {
    let matcher =
        |kind: &str| json!({ "sanType": kind, "matcher": { "exact": settings.xds_host } });
    json!({
        "name": "cp_validation_ctx",
        "validationContext": {
            "trustedCa": { "inlineBytes": settings.trusted_ca_base64 },
            "matchTypedSubjectAltNames": [matcher("DNS"), matcher("IP_ADDRESS")],
        },
    })
}

fn static_cluster(name: &str, kind: &str, address: &Value) -> Value {
    json!({
        "name": name,
        "type": kind,
        "connectTimeout": "1s",
        "typedExtensionProtocolOptions": {
            HTTP_OPTIONS: {
                "@type": format!("type.googleapis.com/{HTTP_OPTIONS}"),
                "explicitHttpConfig": { "http2ProtocolOptions": {} },
            },
        },
        "upstreamConnectionOptions": {
            "tcpKeepalive": { "keepaliveProbes": 3, "keepaliveTime": 10, "keepaliveInterval": 10 },
        },
        "loadAssignment": {
            "clusterName": name,
            "endpoints": [{ "lbEndpoints": [{ "endpoint": { "address": address } }] }],
        },
    })
}

fn access_log_sink(request: &BootstrapRequest) -> Value {
    let path = if request.access_log_socket_path.is_empty() {
        access_log_path(&request.workdir, &request.name, &request.mesh)
    } else {
        request.access_log_socket_path.clone()
    };
    static_cluster(
        "access_log_sink",
        "STATIC",
        &json!({ "pipe": { "path": path } }),
    )
}

fn ads_cluster(settings: &Settings<'_>) -> Value {
    let address = json!({ "socketAddress": { "address": settings.xds_host, "portValue": settings.xds_port } });
    let mut cluster = static_cluster("ads_cluster", "STATIC", &address);
    if settings.xds_host.parse::<IpAddr>().is_err() {
        // The zone may listen on only one of the name's addresses. With these settings, Envoy tries
        // all of them for each connection, as the agent did for the bootstrap request
        // (findings/envoy-resolves-localhost-to-ipv6.sh).
        cluster["type"] = "LOGICAL_DNS".into();
        cluster["dnsLookupFamily"] = "ALL".into();
    }
    cluster["transportSocket"] = json!({
        "name": "envoy.transport_sockets.tls",
        "typedConfig": {
            "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
            "sni": settings.xds_host,
            "commonTlsContext": {
                "tlsParams": { "tlsMinimumProtocolVersion": "TLSv1_2" },
                "validationContextSdsSecretConfig": { "name": "cp_validation_ctx" },
            },
        },
    });
    cluster
}

/// Returns the extensions for both ends of reverse tunnels and for their internal listener
/// (names §9). They are idle without tunnels, but cannot be added to a running Envoy.
fn tunnel_extensions() -> Value {
    const SOCKETS: &str = "envoy.extensions.bootstrap.reverse_tunnel";
    json!([
        {
            "name": "envoy.bootstrap.reverse_tunnel.downstream_socket_interface",
            "typedConfig": {
                "@type": format!("type.googleapis.com/{SOCKETS}.downstream_socket_interface.v3.DownstreamReverseConnectionSocketInterface"),
                "statPrefix": "tunnels_opened",
                "maxReconnectBackoff": "2s",
                // Envoy opens missing tunnels at this interval (default 10 s). Keep it short,
                // because a new ingress dials before its peer knows about it.
                "maintainInterval": "1s",
            },
        },
        {
            "name": "envoy.bootstrap.reverse_tunnel.upstream_socket_interface",
            "typedConfig": {
                "@type": format!("type.googleapis.com/{SOCKETS}.upstream_socket_interface.v3.UpstreamReverseConnectionSocketInterface"),
                "statPrefix": "tunnels_taken",
            },
        },
        {
            "name": "envoy.bootstrap.internal_listener",
            "typedConfig": {
                "@type": "type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener",
            },
        },
    ])
}

fn overload_manager(max_connections: &str, max_heap_size_bytes: u64) -> Value {
    let mut monitors = vec![json!({
        "name": "envoy.resource_monitors.global_downstream_max_connections",
        "typedConfig": {
            "@type": "type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig",
            "maxActiveDownstreamConnections": max_connections,
        },
    })];
    let mut actions = Vec::new();
    if max_heap_size_bytes > 0 {
        monitors.push(json!({
            "name": "envoy.resource_monitors.fixed_heap",
            "typedConfig": {
                "@type": "type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig",
                "maxHeapSizeBytes": max_heap_size_bytes.to_string(),
            },
        }));
        actions = memory_actions();
    }
    let mut manager = json!({ "refreshInterval": "0.250s", "resourceMonitors": monitors });
    if !actions.is_empty() {
        manager["actions"] = Value::Array(actions);
        // The buffers of a burst of requests can fill the reserve within the longer interval.
        manager["refreshInterval"] = "0.050s".into();
        // Envoy tracks the memory of streams that buffer at least 256 KiB.
        manager["bufferFactoryConfig"] = json!({ "minimumAccountToTrackPowerOfTwo": 18 });
    }
    manager
}

/// Returns what Envoy does as its heap fills: it closes idle connections sooner and resets the
/// streams that buffer the most, and only then refuses requests and connections.
fn memory_actions() -> Vec<Value> {
    const MONITOR: &str = "envoy.resource_monitors.fixed_heap";
    let action = |name: &str, trigger: Value| json!({ "name": format!("envoy.overload_actions.{name}"), "triggers": [trigger] });
    let at = |value: f64| json!({ "name": MONITOR, "threshold": { "value": value } });
    let between = |from: f64, to: f64| json!({ "name": MONITOR, "scaled": { "scalingThreshold": from, "saturationThreshold": to } });
    let mut reduce_timeouts = action("reduce_timeouts", between(0.8, 0.95));
    reduce_timeouts["typedConfig"] = json!({
        "@type": "type.googleapis.com/envoy.config.overload.v3.ScaleTimersOverloadActionConfig",
        "timerScaleFactors": [
            { "timer": "HTTP_DOWNSTREAM_CONNECTION_IDLE", "minTimeout": "2s" },
            { "timer": "HTTP_DOWNSTREAM_STREAM_IDLE", "minTimeout": "10s" },
        ],
    });
    vec![
        reduce_timeouts,
        action("shrink_heap", at(0.85)),
        action("reset_high_memory_stream", between(0.85, 0.95)),
        action("stop_accepting_requests", at(0.95)),
        // Not `stop_accepting_connections`: Envoy would later accept the whole backlog at once.
        action("reject_incoming_connections", at(0.99)),
    ]
}

/// Builds the node metadata (control-plane-api §11.6). Keys with dots are flat keys, not nested
/// objects, and ports are strings.
fn node_metadata(request: &BootstrapRequest, settings: &Settings<'_>) -> Value {
    let mut metadata = Map::new();
    let mut put = |key: &str, value: Value| metadata.insert(key.to_owned(), value);
    if settings.admin_port != 0 {
        put(
            "dataplane.admin.port",
            settings.admin_port.to_string().into(),
        );
        put("dataplane.admin.address", ADMIN_ADDRESS.into());
    }
    let proxy_type = match settings.proxy_type {
        BootstrapProxyType::Ingress => "ingress",
        BootstrapProxyType::Egress => "egress",
        BootstrapProxyType::Sidecar | BootstrapProxyType::Gateway => "dataplane",
    };
    put("dataplane.proxyType", proxy_type.into());
    if request.dns_port != 0 {
        put("dataplane.dns.port", request.dns_port.to_string().into());
    }
    if request.readiness_port != 0 {
        put(
            "dataplane.readinessReporter.port",
            request.readiness_port.to_string().into(),
        );
    }
    if !request.dataplane_resource.is_empty() {
        put(
            "dataplane.resource",
            request.dataplane_resource.clone().into(),
        );
    }
    if let Some(dynamic) = request
        .dynamic_metadata
        .as_ref()
        .filter(|map| !map.is_empty())
    {
        put("dynamicMetadata", Value::Object(dynamic.clone()));
    }
    if !request.access_log_socket_path.is_empty() {
        put(
            "accessLogSocketPath",
            request.access_log_socket_path.clone().into(),
        );
    }
    if !request.metrics_resources.socket_path.is_empty() {
        put(
            "metricsSocketPath",
            request.metrics_resources.socket_path.clone().into(),
        );
    }
    put(
        "metricsCertPath",
        request.metrics_resources.cert_path.clone().into(),
    );
    put(
        "metricsKeyPath",
        request.metrics_resources.key_path.clone().into(),
    );
    put("systemCaPath", request.system_ca_path.clone().into());
    put("ipv6Enabled", request.ipv6_enabled.unwrap_or(true).into());
    put("workdir", request.workdir.clone().into());
    put("features", json!(request.features));
    if !request.version.is_null() {
        put("version", request.version.clone());
    }
    Value::Object(metadata)
}

#[cfg(test)]
mod tests;
