//! Intentional differences between Torii's output and that of Kuma 2.4.10, with both values and the
//! reason.

use serde_json::Value;

use crate::cases::Case;

/// A difference in the output of one case.
struct Difference {
    case: &'static str,
    /// JSON pointer into the output. `+` selects the first entry of a map or list, and `-` the last
    /// entry of a list.
    path: &'static str,
    /// Torii's value as JSON, or empty if absent.
    torii: &'static str,
    /// The value in Kuma 2.4.10.
    kuma: &'static str,
    /// The reason, and where it is documented.
    reason: &'static str,
}

const DIFFERENCES: &[Difference] = &[
    Difference {
        case: "listener_without_routes_serves_default_page",
        path: "/routes/+/name",
        torii: r#""edge:HTTP:8080:*""#,
        kuma: "the listener's name",
        reason: "one route configuration per server name, as in Kuma 2.6 and later (gateway-xds §1.6)",
    },
    Difference {
        case: "listener_without_routes_serves_default_page",
        path: "/listeners/+/filterChains/0/filters/0/typedConfig/commonHttpProtocolOptions/maxHeadersCount",
        torii: "500",
        kuma: "nothing",
        reason: "over HTTP/2, each cookie is a header (docs/reference/defaults.md)",
    },
    Difference {
        case: "listener_without_routes_serves_default_page",
        path: "/listeners/+/filterChains/0/filters/0/typedConfig/upgradeConfigs/0/upgradeType",
        torii: r#""websocket""#,
        kuma: "nothing",
        reason: "WebSockets are supported (choices §1)",
    },
    Difference {
        case: "listener_without_routes_serves_default_page",
        path: "/listeners/+/filterChains/0/filters/0/typedConfig/httpFilters/-/typedConfig/startChildSpan",
        torii: "",
        kuma: "true",
        reason: "deprecated (gateway-xds §11.1)",
    },
    Difference {
        case: "traces_use_mesh_collector",
        path: "/listeners/+/filterChains/0/filters/0/typedConfig/tracing/spawnUpstreamSpan",
        torii: "true",
        kuma: "nothing",
        reason: "replaces startChildSpan (gateway-xds §2.2)",
    },
    Difference {
        case: "matches_sort_paths_before_regexes_and_use_queries",
        path: "/routes/+/requestHeadersToRemove",
        torii: "",
        kuma: r#"["x-kuma-tags"]"#,
        reason: "it would remove the header that is added (gateway-xds §3.1)",
    },
    Difference {
        case: "matches_sort_paths_before_regexes_and_use_queries",
        path: "/routes/+/requestHeadersToAdd/0/header/key",
        torii: r#""x-kuma-tags""#,
        kuma: "nothing: the header is set on every cluster of every route",
        reason: "setting it once is enough (decision 011)",
    },
    Difference {
        case: "matches_sort_paths_before_regexes_and_use_queries",
        path: "/routes/+/virtualHosts/0/routes/2/match",
        torii: r#"{"pathSeparatedPrefix":"/match/baz"}"#,
        kuma: "only paths below the prefix, because an exact match for the path exists",
        reason: "the exact match applies only to GET (gateway-xds §3.3)",
    },
    Difference {
        case: "prefix_rewrites_replace_or_strip_segments",
        path: "/routes/+/virtualHosts/0/routes/4/match",
        torii: r#"{"path":"/"}"#,
        kuma: "nothing: / becomes /root/b/",
        reason: "as in Kuma 2.7 and later (gateway-xds §3.3)",
    },
    Difference {
        case: "https_hostnames_get_separate_chains_and_routes",
        path: "/listeners/+/filterChains/0/filterChainMatch/serverNames",
        torii: r#"["bar.example.com"]"#,
        kuma: r#"["foo.example.com"]"#,
        reason: "exact hostnames are sorted in ascending order, as in Kuma 2.6 and later (gateway-xds §1.6)",
    },
    Difference {
        case: "https_hostnames_get_separate_chains_and_routes",
        path: "/routes/+/virtualHosts/3/responseHeadersToAdd/0/append",
        torii: "",
        kuma: "false",
        reason: "deprecated in favor of appendAction (gateway-xds §3.2)",
    },
    Difference {
        case: "https_hostnames_get_separate_chains_and_routes",
        path: "/routes/+/virtualHosts/3/responseHeadersToAdd/0/header/value",
        torii: r#""max-age=31536000""#,
        kuma: "also includeSubDomains",
        reason: "the user did not configure HSTS for subdomains (decision 011)",
    },
    Difference {
        case: "connection_limit_uses_runtime_layer",
        path: "/listeners",
        torii: "{}",
        kuma: "a listener with one empty chain",
        reason: "a listener without routes is omitted (gateway-xds §5.2)",
    },
    Difference {
        case: "tcp_listener_balances_across_all_routes",
        path: "/listeners/+/filterChains/0/filters/0/typedConfig/weightedClusters/clusters/2",
        torii: "",
        kuma: "pay, with a weight of 0",
        reason: "Envoy rejects a weight of 0 (gateway-xds §5.2)",
    },
    Difference {
        case: "rate_limits_apply_to_routes_not_mirrors",
        path: "/routes/+/virtualHosts/0/routes/0/typedPerFilterConfig/envoy.filters.http.local_ratelimit/responseHeadersToAdd/0/append",
        torii: "",
        kuma: "false",
        reason: "deprecated (gateway-xds §6.5)",
    },
    Difference {
        case: "external_service_is_allowed_when_mesh_has_no_permissions",
        path: "/clusters/+/type",
        torii: r#""STRICT_DNS""#,
        kuma: "EDS, with no endpoints",
        reason: "as in Kuma 2.6 and later (gateway-xds §4.3)",
    },
    Difference {
        case: "cross_mesh_listener_accepts_all_meshes",
        path: "/listeners/+/filterChains/1",
        torii: "",
        kuma: "an identical filter chain for each route hostname, which Envoy rejects",
        reason: "as in Kuma 2.5 and later (gateway-xds §2.6)",
    },
];

/// Returns the value at a pointer.
fn lookup<'a>(config: &'a Value, pointer: &str) -> Option<&'a Value> {
    let mut steps = pointer.split('/').skip(1);
    steps.try_fold(config, |value, step| match value {
        Value::Object(fields) if step == "+" => fields.values().next(),
        Value::Array(items) if step == "+" => items.first(),
        Value::Array(items) if step == "-" => items.last(),
        value => value.pointer(&format!("/{step}")),
    })
}

#[test]
fn output_has_each_documented_difference_from_kuma() {
    for difference in DIFFERENCES {
        let Difference {
            case,
            path: pointer,
            torii,
            kuma,
            reason,
        } = difference;
        let config = Case::read(case).output();
        let found = lookup(&config, pointer).map(ToString::to_string);
        assert_eq!(
            found.unwrap_or_default(),
            *torii,
            "{case}: {pointer}: Kuma has {kuma}; {reason}"
        );
    }
}
