//! The names and references that several kinds share.

use serde_json::Value;

use super::shape::{CrdPattern, CrdShape, find_pair, integer, matching, object, text};

/// Expands to the pattern of a lowercase RFC 1123 subdomain.
macro_rules! subdomain {
    () => {
        r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
    };
}
pub(super) use subdomain;

const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";

pub(super) static HOSTNAME: CrdPattern = CrdPattern::new(
    concat!(r"^(\*\.)?", subdomain!(), "$"),
    "a lowercase DNS name without a port, which may start with `*.`",
);
static SUBDOMAIN: CrdPattern = CrdPattern::new(
    concat!("^", subdomain!(), "$"),
    "lowercase letters, digits, '-' and '.', as in a DNS name",
);
static GROUP: CrdPattern = CrdPattern::new(
    concat!("^(", subdomain!(), ")?$"),
    "an API group without a version, or empty for the core group",
);
static KIND: CrdPattern = CrdPattern::new(
    "^[a-zA-Z]([-a-zA-Z0-9]*[a-zA-Z0-9])?$",
    "a kind, such as Service",
);
static NAMESPACE: CrdPattern = CrdPattern::new(
    "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$",
    "a namespace: lowercase letters, digits and '-'",
);

pub(super) fn hostname() -> CrdShape {
    matching(1..=253, &HOSTNAME)
}

/// A section name, or a hostname without a wildcard.
pub(super) fn dns_name() -> CrdShape {
    matching(1..=253, &SUBDOMAIN)
}

pub(super) fn group() -> CrdShape {
    matching(0..=253, &GROUP)
}

/// A group that defaults to that of Gateway API.
pub(super) fn gateway_group() -> CrdShape {
    group().or(GATEWAY_GROUP)
}

pub(super) fn kind() -> CrdShape {
    matching(1..=63, &KIND)
}

pub(super) fn name() -> CrdShape {
    text(1..=253)
}

pub(super) fn namespace() -> CrdShape {
    matching(1..=63, &NAMESPACE)
}

pub(super) fn port() -> CrdShape {
    integer(1..=65535)
}

/// A reference within a namespace, without defaults.
pub(super) fn local_reference() -> CrdShape {
    object([
        ("group", group().required()),
        ("kind", kind().required()),
        ("name", name().required()),
    ])
}

/// A reference that defaults to an object of the core group.
pub(super) fn core_reference(default_kind: &str) -> CrdShape {
    reference(group().or(""), default_kind)
}

/// A reference that defaults to a Gateway.
pub(super) fn gateway_reference() -> CrdShape {
    reference(gateway_group(), "Gateway")
}

fn reference(group: CrdShape, default_kind: &str) -> CrdShape {
    object([
        ("group", group),
        ("kind", kind().or(default_kind)),
        ("name", name().required()),
        ("namespace", namespace()),
    ])
}

/// Requires that references to the same object each name a different section.
pub(super) fn distinct_sections(references: &Value) -> Result<(), String> {
    let overlap = |a: &Value, b: &Value| {
        let first = &a["sectionName"];
        let second = &b["sectionName"];
        let identity = ["group", "kind", "name", "namespace"];
        identity.iter().all(|field| a[field] == b[field])
            && (first == second || first.is_null() || second.is_null())
    };
    find_pair(references, overlap).map_or(Ok(()), |(first, second)| {
        Err(format!(
            "items {first} and {second} refer to the same object: give each a different sectionName"
        ))
    })
}
