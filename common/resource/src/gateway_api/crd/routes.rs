//! HTTPRoute, GRPCRoute, TLSRoute, TCPRoute and UDPRoute.

use std::net::IpAddr;

use serde_json::{Value, json};

use crate::duration;

use super::shape::{
    CrdPattern, CrdShape, boolean, find_pair, has, integer, items, list, matching, object, one_of,
    require, tagged_union, text, unique, unique_by,
};
use super::values::{
    core_reference, distinct_sections, dns_name, gateway_reference, hostname, local_reference, port,
};
use crate::gateway_api::{EDGE_GROUP, HOST_KIND, HostBackend};

/// Maximum number of matches in all rules of a route.
const MAX_MATCHES: usize = 128;

const METHODS: [&str; 9] = [
    "GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH",
];

/// The filter types, with their fields. A GRPCRoute has only the first [`GRPC_FILTERS`].
const FILTERS: [(&str, &str); 8] = [
    ("RequestHeaderModifier", "requestHeaderModifier"),
    ("ResponseHeaderModifier", "responseHeaderModifier"),
    ("RequestMirror", "requestMirror"),
    ("ExtensionRef", "extensionRef"),
    ("RequestRedirect", "requestRedirect"),
    ("URLRewrite", "urlRewrite"),
    ("CORS", "cors"),
    ("ExternalAuth", "externalAuth"),
];
const GRPC_FILTERS: usize = 4;

const PATH_MODIFIERS: [(&str, &str); 2] = [
    ("ReplaceFullPath", "replaceFullPath"),
    ("ReplacePrefixMatch", "replacePrefixMatch"),
];

static HEADER_NAME: CrdPattern = CrdPattern::new(
    r"^[A-Za-z0-9!#$%&'*+\-.^_`|~]+$",
    "an HTTP token, such as x-user",
);
static ORIGIN: CrdPattern = CrdPattern::new(
    r"^(\*|https?://((\*\.)?([a-zA-Z0-9-]+\.)*[a-zA-Z0-9-]+|\*)(:[0-9]{1,5})?)$",
    "`*`, or a scheme, a host and an optional port, such as https://*.example.com",
);
static DURATION: CrdPattern = CrdPattern::new(
    "^([0-9]{1,5}(h|m|s|ms)){1,4}$",
    "a duration in whole h, m, s and ms, such as 1m30s",
);
static PATH: CrdPattern = CrdPattern::new(
    "^/([-A-Za-z0-9/._~!$&'()*+,;=:@]|%[0-9a-fA-F]{2})*$",
    "a path that starts with '/', without a query, and with special characters percent-encoded",
);
static GRPC_SERVICE: CrdPattern = CrdPattern::new(
    r"^\.?[A-Za-z_][A-Za-z_0-9]*(\.[A-Za-z_][A-Za-z_0-9]*)*$",
    "a protobuf name, such as shop.v1.Orders",
);
static GRPC_METHOD: CrdPattern = CrdPattern::new(
    "^[A-Za-z_][A-Za-z_0-9]*$",
    "a protobuf identifier, such as GetOrder",
);

pub(super) fn http_route() -> CrdShape {
    let request_match = object([
        ("headers", value_matches(4096)),
        ("method", one_of(METHODS)),
        ("path", path_match().or(json!({}))),
        ("queryParams", value_matches(1024)),
    ]);
    let rule = filtered_rule(http_filter)
        .with("matches", list(0..=64, request_match).or(json!([{}])))
        .with("retry", retry())
        .with("timeouts", timeouts())
        .rule(redirects_without_backends)
        .rule(replaces_only_prefix);
    let rules = list(1..=16, rule).or(json!([{}])).rule(limit_matches);
    route(rules).with("hostnames", list(0..=16, hostname()))
}

pub(super) fn grpc_route() -> CrdShape {
    let method = object([
        ("method", text(0..=1024)),
        ("service", text(0..=1024)),
        ("type", match_type()),
    ]);
    let request_match = object([
        ("headers", value_matches(4096)),
        ("method", method.rule(check_grpc_method)),
    ]);
    let rule = filtered_rule(|| filter(GRPC_FILTERS)).with("matches", list(0..=64, request_match));
    route(list(0..=16, rule).rule(limit_matches)).with("hostnames", list(0..=16, hostname()))
}

pub(super) fn tls_route() -> CrdShape {
    let server_name = hostname().rule(|name| {
        let address = name.as_str().unwrap_or_default().parse::<IpAddr>();
        require(address.is_err(), "must be a DNS name, not an IP address")
    });
    stream_route().with("hostnames", list(1..=1024, server_name).required())
}

/// A TCPRoute or UDPRoute.
pub(super) fn stream_route() -> CrdShape {
    let backends = list(1..=16, weighted_backend()).required();
    let rule = object([("backendRefs", backends), ("name", dns_name())]);
    route(list(1..=1, rule).required())
}

fn route(rules: CrdShape) -> CrdShape {
    let parent = gateway_reference()
        .with("port", port())
        .with("sectionName", dns_name());
    let parents = list(0..=32, parent).rule(distinct_sections);
    let distinct_rules =
        rules.rule(
            |all| match find_pair(all, |a, b| has(a, "name") && a["name"] == b["name"]) {
                Some((first, second)) => Err(format!(
                    "items {first} and {second} have the same name: rename one"
                )),
                None => Ok(()),
            },
        );
    object([("parentRefs", parents), ("rules", distinct_rules)])
}

fn filtered_rule(filter: fn() -> CrdShape) -> CrdShape {
    let filters = || list(0..=16, filter()).rule(compatible_filters);
    let backend = weighted_backend().with("filters", filters());
    object([
        ("backendRefs", list(0..=16, backend)),
        ("filters", filters()),
        ("name", dns_name()),
    ])
}

fn backend() -> CrdShape {
    let backend = core_reference("Service").with("port", port());
    // Torii's own kind, which the CRDs cannot check.
    let backend = backend.rule(|backend| {
        let is_host = backend["group"] == EDGE_GROUP && backend["kind"] == HOST_KIND;
        let name = backend["name"].as_str().unwrap_or_default();
let is_valid = HostBackend::parse(name, backend["port"].as_u64()).is_ok();
        require(
            !is_host || is_valid && !has(backend, "namespace"),
            "a Host needs a DNS name or IP address in name, a port, and no namespace, as in {name: app.internal, port: 3000}, or only the name unix:/PATH. Either name can start with h2c://",
        )
    });
    backend.rule(|backend| {
        let is_service = backend["group"] == "" && backend["kind"] == "Service";
        require(
            !is_service || has(backend, "port"),
            "a Service needs a port",
        )
    })
}

fn weighted_backend() -> CrdShape {
    backend().with("weight", integer(0..=1_000_000).or(1))
}

fn limit_matches(rules: &Value) -> Result<(), String> {
    let count: usize = items(rules)
        .iter()
        .map(|rule| items(&rule["matches"]).len())
        .sum();
    let reason = format!("has {count} matches, and the limit is {MAX_MATCHES}: split the route");
    require(count <= MAX_MATCHES, &reason)
}

fn match_type() -> CrdShape {
    one_of(["Exact", "RegularExpression"]).or("Exact")
}

fn header_name() -> CrdShape {
    matching(1..=256, &HEADER_NAME)
}

/// Matches on headers or query parameters.
fn value_matches(max_length: usize) -> CrdShape {
    named_values(name_and_value(max_length).with("type", match_type()))
}

fn name_and_value(max_length: usize) -> CrdShape {
    object([
        ("name", header_name().required()),
        ("value", text(1..=max_length).required()),
    ])
}

fn named_values(item: CrdShape) -> CrdShape {
    list(0..=16, item).rule(|all| unique_by(all, &["name"]))
}

fn path_match() -> CrdShape {
    let types = one_of(["Exact", "PathPrefix", "RegularExpression"]);
    let shape = object([
        ("type", types.or("PathPrefix")),
        ("value", text(0..=1024).or("/")),
    ]);
    shape.rule(|path| {
        if path["type"] == "RegularExpression" {
            return Ok(());
        }
        let value = path["value"].as_str().unwrap_or_default();
        PATH.check(value)
            .map_err(|reason| format!("value {reason}"))?;
        require(
            !["//", "%2f", "%2F"].iter().any(|part| value.contains(part))
                && !value.split('/').any(|part| matches!(part, "." | "..")),
            "value must be a normalized path, without '//', '%2F', and '.' or '..' segments",
        )
    })
}

fn check_grpc_method(method: &Value) -> Result<(), String> {
    for (field, pattern) in [("service", &GRPC_SERVICE), ("method", &GRPC_METHOD)] {
        if let Some(name) = method[field].as_str()
            && method["type"] == "Exact"
        {
            pattern
                .check(name)
                .map_err(|reason| format!("{field} {reason}"))?;
        }
    }
    require(
        has(method, "service") || has(method, "method"),
        "needs a service, a method or both",
    )
}

/// A filter of one of the first `types` of [`FILTERS`], with the fields that both routes have.
fn filter(types: usize) -> CrdShape {
    let headers = || {
        object([
            ("add", named_values(name_and_value(4096))),
            ("remove", list(0..=16, text(0..=usize::MAX)).rule(unique)),
            ("set", named_values(name_and_value(4096))),
        ])
    };
    let types = FILTERS.iter().take(types).map(|(name, _)| *name);
    object([
        ("type", one_of(types).required()),
        ("extensionRef", local_reference()),
        ("requestHeaderModifier", headers()),
        ("requestMirror", mirror()),
        ("responseHeaderModifier", headers()),
    ])
    .rule(|filter| tagged_union(filter, &FILTERS))
}

/// Only in the experimental CRDs. Admission and the resolver check the values.
fn external_auth() -> CrdShape {
    let names = || list(0..=64, text(1..=256));
    let http = object([
        ("allowedHeaders", names()),
        ("allowedResponseHeaders", names()),
        ("path", text(0..=1024)),
    ]);
    object([
        (
            "backendRef",
            core_reference("Service").with("port", port()).required(),
        ),
        (
            "forwardBody",
            object([("maxSize", integer(0..=2_147_483_647))]),
        ),
        ("grpc", object([("allowedHeaders", names())])),
        ("http", http),
        ("protocol", one_of(["GRPC", "HTTP"]).required()),
    ])
    .rule(|filter| {
        let filter = serde_json::from_value::<crate::edge::ExternalAuthFilter>(filter.clone());
        filter.map_or(Ok(()), |filter| filter.to_service().map(drop))
    })
}

fn http_filter() -> CrdShape {
    let rewrite = || {
        let path = object([
            ("replaceFullPath", text(0..=1024)),
            ("replacePrefixMatch", text(0..=1024)),
            (
                "type",
                one_of(PATH_MODIFIERS.map(|(name, _)| name)).required(),
            ),
        ]);
        let path = path.rule(|path| tagged_union(path, &PATH_MODIFIERS));
        object([("hostname", dns_name()), ("path", path)])
    };
    let redirect = rewrite()
        .with("port", port())
        .with("scheme", one_of(["http", "https"]))
        .with("statusCode", one_of([301, 302, 303, 307, 308]).or(302));
    filter(FILTERS.len())
        .with("cors", cors())
        .with("externalAuth", external_auth())
        .with("requestRedirect", redirect)
        .with("urlRewrite", rewrite())
}

fn compatible_filters(filters: &Value) -> Result<(), String> {
    let count = |name: &str| {
        items(filters)
            .iter()
            .filter(|filter| filter["type"] == name)
            .count()
    };
    for (name, _) in FILTERS {
        if count(name) > 1 && !matches!(name, "RequestMirror" | "ExtensionRef") {
            return Err(format!("has more than one {name} filter: merge them"));
        }
    }
    require(
        count("RequestRedirect") == 0 || count("URLRewrite") == 0,
        "cannot have both a RequestRedirect and a URLRewrite filter",
    )
}

fn redirects_without_backends(rule: &Value) -> Result<(), String> {
    let mut filters = items(&rule["filters"]).iter();
    require(
        items(&rule["backendRefs"]).is_empty()
            || !filters.any(|filter| has(filter, "requestRedirect")),
        "a rule with a RequestRedirect filter answers by itself: remove backendRefs",
    )
}

fn replaces_only_prefix(rule: &Value) -> Result<(), String> {
    let needs_prefix = ["requestRedirect", "urlRewrite"].iter().any(|field| {
        let replaces = |owner: &Value| {
            items(&owner["filters"])
                .iter()
                .any(|filter| has(&filter[field]["path"], "replacePrefixMatch"))
        };
        // The CRD misses the case of several backends. The rule's status reports it instead.
        let backends = items(&rule["backendRefs"]).iter();
        replaces(rule) || backends.filter(|backend| replaces(backend)).count() == 1
    });
    require(
        !needs_prefix
            || matches!(items(&rule["matches"]), [only] if only["path"]["type"] == "PathPrefix"),
        "replacePrefixMatch needs exactly one match, with a path of type PathPrefix",
    )
}

fn mirror() -> CrdShape {
    let fraction = object([
        ("denominator", integer(1..=i32::MAX).or(100)),
        ("numerator", integer(0..=i32::MAX).required()),
    ])
    .rule(|fraction| {
        require(
            fraction["numerator"].as_i64() <= fraction["denominator"].as_i64(),
            "numerator cannot be greater than denominator",
        )
    });
    object([
        ("backendRef", backend().required()),
        ("fraction", fraction),
        ("percent", integer(0..=100)),
    ])
    .rule(|mirror| {
        require(
            !has(mirror, "percent") || !has(mirror, "fraction"),
            "cannot have both percent and fraction",
        )
    })
}

fn cors() -> CrdShape {
    let allowed = |max, item| {
        list(0..=max, item).rule(unique).rule(|all| {
            let all = items(all);
            require(
                all.len() == 1 || all.iter().all(|item| item != "*"),
                "`*` allows everything, so it must be the only item",
            )
        })
    };
    let method = one_of(METHODS.into_iter().chain(["*"]));
    object([
        ("allowCredentials", boolean()),
        ("allowHeaders", allowed(64, header_name())),
        ("allowMethods", allowed(9, method)),
        ("allowOrigins", allowed(64, matching(1..=253, &ORIGIN))),
        ("exposeHeaders", list(0..=64, header_name()).rule(unique)),
        ("maxAge", integer(1..=i32::MAX).or(5)),
    ])
}

fn duration() -> CrdShape {
    matching(0..=usize::MAX, &DURATION)
}

fn timeouts() -> CrdShape {
    object([("backendRequest", duration()), ("request", duration())]).rule(|timeouts| {
        let nanos = |field: &str| {
            let text = timeouts[field].as_str().unwrap_or("0s");
            duration::parse_nanos(text).unwrap_or_default()
        };
        require(
            nanos("request") == 0 || nanos("backendRequest") <= nanos("request"),
            "backendRequest cannot be longer than request",
        )
    })
}

fn retry() -> CrdShape {
    let codes = list(0..=200, integer(400..=599)).rule(unique);
    object([
        ("attempts", integer(0..=i32::MAX).or(1)),
        ("backoff", duration()),
        ("codes", codes),
    ])
}
