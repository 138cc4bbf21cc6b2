//! GatewayClass, Gateway, ListenerSet, ReferenceGrant and BackendTLSPolicy.

use std::net::IpAddr;

use serde_json::{Value, json};

use super::shape::{
    CrdPattern, CrdShape, find_pair, has, items, list, map, matching, object, one_of, require,
    tagged_union, text, unique_by,
};
use super::values::{
    HOSTNAME, core_reference, distinct_sections, dns_name, gateway_group, gateway_reference, group,
    hostname, kind, local_reference, name, namespace, port, subdomain,
};

const UNLIMITED: usize = usize::MAX;

static CONTROLLER: CrdPattern = CrdPattern::new(
    concat!("^", subdomain!(), r"/[A-Za-z0-9/\-._~%!$&'()*+,;=:]+$"),
    "a domain and a path, such as torii.io/gateway-controller",
);
// In the next two, as in the CRDs, not every alternative is anchored at both ends.
static ADDRESS_TYPE: CrdPattern = CrdPattern::new(
    r"^Hostname|IPAddress|NamedAddress|[a-z0-9]/[A-Za-z0-9/\-._~%!$&'()*+,;=:]+$",
    "IPAddress, Hostname, or a name with a domain prefix",
);
static PROTOCOL: CrdPattern = CrdPattern::new(
    "^[a-zA-Z0-9]([-a-zA-Z0-9]*[a-zA-Z0-9])?$|[a-z0-9]/[A-Za-z0-9]+$",
    "HTTP, HTTPS, TLS, TCP, UDP, or a name with a domain prefix",
);
static LABEL_KEY: CrdPattern = CrdPattern::new(
    concat!(
        "^(",
        subdomain!(),
        "/)?([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9]$"
    ),
    "a name of at most 63 letters, digits, '-', '_' and '.', with an optional DNS prefix and '/'",
);
static LABEL_VALUE: CrdPattern = CrdPattern::new(
    "^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$",
    "letters, digits, '-', '_' and '.', with a letter or digit at both ends",
);
static URI: CrdPattern = CrdPattern::new(
    "^[^:/?#]+://",
    "an absolute URI, such as spiffe://example.com/shop",
);
static WELL_KNOWN_CA: CrdPattern = CrdPattern::new(
    concat!(
        "^(System|",
        subdomain!(),
        "/([A-Za-z0-9][-A-Za-z0-9_.]{0,61})?[A-Za-z0-9])$"
    ),
    "System, or a name with a domain prefix",
);

pub(super) fn gateway_class() -> CrdShape {
    object([
        ("controllerName", matching(1..=253, &CONTROLLER).required()),
        ("description", text(0..=64)),
        ("parametersRef", object_reference()),
    ])
}

pub(super) fn gateway() -> CrdShape {
    let allowed = namespaces(&["All", "Selector", "Same", "None"], "None");
    object([
        ("addresses", addresses()),
        ("allowedListeners", object([("namespaces", allowed)])),
        ("gatewayClassName", name().required()),
        ("infrastructure", infrastructure()),
        ("listeners", listeners()),
        ("tls", gateway_tls()),
    ])
}

pub(super) fn listener_set() -> CrdShape {
    object([
        ("listeners", listeners()),
        ("parentRef", gateway_reference().required()),
    ])
}

pub(super) fn reference_grant() -> CrdShape {
    let side = |field, shape| {
        let item = object([("group", group().required()), ("kind", kind().required())]);
        list(1..=16, item.with(field, shape)).required()
    };
    object([
        ("from", side("namespace", namespace().required())),
        ("to", side("name", name())),
    ])
}

pub(super) fn backend_tls_policy() -> CrdShape {
    let target = local_reference().with("sectionName", dns_name());
    let alternative_name = object([
        ("hostname", hostname()),
        ("type", one_of(["Hostname", "URI"]).required()),
        ("uri", matching(1..=253, &URI)),
    ])
    .rule(|name| tagged_union(name, &[("Hostname", "hostname"), ("URI", "uri")]));
    let validation = object([
        ("caCertificateRefs", list(0..=8, local_reference())),
        ("hostname", dns_name().required()),
        ("subjectAltNames", list(0..=5, alternative_name)),
        ("wellKnownCACertificates", matching(1..=253, &WELL_KNOWN_CA)),
    ])
    .rule(|validation| {
        require(
            items(&validation["caCertificateRefs"]).is_empty()
                == has(validation, "wellKnownCACertificates"),
            "needs exactly one of caCertificateRefs and wellKnownCACertificates",
        )
    });
    let targets = list(1..=16, target).rule(distinct_sections);
    object([
        ("options", tls_options()),
        ("targetRefs", targets.required()),
        ("validation", validation.required()),
    ])
}

fn object_reference() -> CrdShape {
    local_reference().with("namespace", namespace())
}

fn tls_options() -> CrdShape {
    map(16, text(0..=4096))
}

fn addresses() -> CrdShape {
    let address = object([
        ("type", matching(1..=253, &ADDRESS_TYPE).or("IPAddress")),
        ("value", text(0..=253)),
    ])
    .rule(
        |address| match (address["type"].as_str(), address["value"].as_str()) {
            (Some("IPAddress"), Some(value)) => require(
                value.parse::<IpAddr>().is_ok(),
                "value must be an IP address; omit it to have one assigned",
            ),
            (Some("Hostname"), Some(value)) => HOSTNAME
                .check(value)
                .map_err(|reason| format!("value {reason}")),
            _ => Ok(()),
        },
    );
    list(0..=16, address).rule(|addresses| {
        let is_repeated = |a: &Value, b: &Value| {
            a == b && has(a, "value") && (a["type"] == "IPAddress" || a["type"] == "Hostname")
        };
        require(
            find_pair(addresses, is_repeated).is_none(),
            "has the same address twice: remove one",
        )
    })
}

/// The namespaces from which routes or ListenerSets may attach.
fn namespaces(choices: &[&str], default: &str) -> CrdShape {
    let any_text = || text(0..=UNLIMITED);
    let expression = object([
        ("key", any_text().required()),
        ("operator", any_text().required()),
        ("values", list(0..=UNLIMITED, any_text())),
    ]);
    let selector = object([
        ("matchExpressions", list(0..=UNLIMITED, expression)),
        ("matchLabels", map(UNLIMITED, any_text())),
    ]);
    let from = one_of(choices.iter().copied()).or(default);
    object([("from", from), ("selector", selector)]).or(json!({}))
}

fn infrastructure() -> CrdShape {
    let label_value = matching(0..=63, &LABEL_VALUE);
    object([
        ("annotations", map(16, text(0..=4096)).rule(label_keys)),
        ("labels", map(8, label_value).rule(label_keys)),
        ("parametersRef", local_reference()),
    ])
}

fn label_keys(labels: &Value) -> Result<(), String> {
    for (key, _) in labels.as_object().into_iter().flatten() {
        let prefix = key.split('/').next().unwrap_or_default();
        require(
            prefix.len() < 253,
            "must have a prefix of at most 252 characters",
        )
        .and_then(|()| LABEL_KEY.check(key))
        .map_err(|reason| format!("the key {key:?} {reason}"))?;
    }
    Ok(())
}

fn listeners() -> CrdShape {
    let route_kind = object([("group", gateway_group()), ("kind", kind().required())]);
    let allowed_routes = object([
        ("kinds", list(0..=8, route_kind)),
        (
            "namespaces",
            namespaces(&["All", "Selector", "Same"], "Same"),
        ),
    ]);
    let listener = object([
        ("allowedRoutes", allowed_routes.or(json!({}))),
        ("hostname", hostname()),
        ("name", dns_name().required()),
        ("port", port().required()),
        ("protocol", matching(1..=255, &PROTOCOL).required()),
        ("tls", listener_tls()),
    ]);
    list(1..=64, listener.rule(fits_protocol))
        .rule(|listeners| unique_by(listeners, &["name"]))
        .rule(|listeners| unique_by(listeners, &["port", "protocol", "hostname"]))
        .required()
}

fn fits_protocol(listener: &Value) -> Result<(), String> {
    let protocol = listener["protocol"].as_str().unwrap_or_default();
    let problem = match (protocol, listener["tls"]["mode"].as_str()) {
        ("HTTP" | "TCP" | "UDP", Some(_)) => "has no TLS: remove tls",
        ("HTTPS", Some("Passthrough")) => "terminates TLS: use protocol TLS for Passthrough",
        ("TLS", None) => "needs tls, with mode Terminate or Passthrough",
        ("TCP" | "UDP", _) if has(listener, "hostname") => "has no hostnames: remove hostname",
        _ => return Ok(()),
    };
    Err(format!("protocol {protocol} {problem}"))
}

fn listener_tls() -> CrdShape {
    object([
        ("certificateRefs", list(0..=64, core_reference("Secret"))),
        ("mode", one_of(["Terminate", "Passthrough"]).or("Terminate")),
        ("options", tls_options()),
    ])
    .rule(|tls| {
        let has_options = tls["options"]
            .as_object()
            .is_some_and(|all| !all.is_empty());
        require(
            tls["mode"] != "Terminate" || has_options || !items(&tls["certificateRefs"]).is_empty(),
            "mode Terminate needs certificateRefs",
        )
    })
}

fn gateway_tls() -> CrdShape {
    let client_validation = || {
        let certificates = list(1..=16, object_reference()).required();
        let mode = one_of(["AllowValidOnly", "AllowInsecureFallback"]).or("AllowValidOnly");
        let validation = object([("caCertificateRefs", certificates), ("mode", mode)]);
        object([("validation", validation)]).required()
    };
    let for_port = object([("port", port().required()), ("tls", client_validation())]);
    let per_port = list(0..=64, for_port).rule(|ports| unique_by(ports, &["port"]));
    let frontend = object([("default", client_validation()), ("perPort", per_port)]);
    let backend = object([("clientCertificateRef", core_reference("Secret"))]);
    object([("backend", backend), ("frontend", frontend)])
}
