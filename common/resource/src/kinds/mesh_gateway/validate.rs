//! Kuma's validation rules for a MeshGateway (resources §3.8, gateway-xds §1.2). Violations are in
//! document order.

use std::collections::{BTreeMap, BTreeSet};

use torii_proto::kuma::mesh::v1alpha1::MeshGateway as Spec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;

use crate::tags;
use crate::validation::{
    CANNOT_BE_EMPTY, TagRules, check_port, check_selectors, check_tags, hostname_error,
};
use crate::violation::Violations;

/// Maximum number of certificates per listener: one per key type.
const MAX_CERTIFICATES: usize = 2;

/// Rules for the tags of gateways and listeners, which must not use the reserved keys.
const GATEWAY_TAG_RULES: TagRules<'static> = TagRules {
    is_selector: true,
    require_non_empty: false,
    require_service: false,
    reserved_keys: &[
        tags::EXTERNAL_SERVICE,
        tags::PROTOCOL,
        tags::SERVICE,
        tags::ZONE,
    ],
    only_service: false,
    allowed_protocols: &[],
};

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    check_selectors(&spec.selectors, &mut violations);
    let listeners = spec
        .conf
        .as_ref()
        .map_or(&[][..], |conf| conf.listeners.as_slice());
    if listeners.iter().any(|listener| listener.cross_mesh) {
        for index in 1..spec.selectors.len() {
            violations.add(
                format!("selectors[{index}]"),
                "there can be at most one selector",
            );
        }
    }
    check_tags("tags", &spec.tags, GATEWAY_TAG_RULES, &mut violations);
    if spec.conf.is_none() {
        violations.add("conf", CANNOT_BE_EMPTY);
        return violations;
    }
    if listeners.is_empty() {
        violations.add("conf.listeners", CANNOT_BE_EMPTY);
    }
    for (index, listener) in listeners.iter().enumerate() {
        check_listener(&listener_path(index), listener, &mut violations);
    }
    check_ports(listeners, &mut violations);
    violations
}

/// Returns the field path of a listener.
pub(super) fn listener_path(index: usize) -> String {
    format!("conf.listeners[{index}]")
}

fn check_listener(path: &str, listener: &Listener, violations: &mut Violations) {
    if !listener.hostname.is_empty()
        && let Some(reason) = hostname_error(&listener.hostname)
    {
        violations.add(format!("{path}.hostname"), reason);
    }
    check_port(format!("{path}.port"), listener.port, violations);
    let https = listener.protocol == i32::from(Protocol::Https);
    if listener.protocol == i32::from(Protocol::None) {
        violations.add(format!("{path}.protocol"), CANNOT_BE_EMPTY);
    } else if https && listener.cross_mesh {
        violations.add(
            format!("{path}.protocol"),
            "protocol is not supported with crossMesh",
        );
    } else if https {
        match &listener.tls {
            None => violations.add(format!("{path}.tls"), CANNOT_BE_EMPTY),
            Some(tls) if tls.mode == i32::from(Mode::Passthrough) => {
                violations.add(
                    format!("{path}.tls.mode"),
                    "mode is not supported on HTTPS listeners",
                );
            }
            Some(_) => {}
        }
    }
    check_tls(path, listener, violations);
    check_tags(
        &format!("{path}.tags"),
        &listener.tags,
        GATEWAY_TAG_RULES,
        violations,
    );
}

fn check_tls(path: &str, listener: &Listener, violations: &mut Violations) {
    let Some(tls) = &listener.tls else {
        return;
    };
    if listener.cross_mesh {
        if tls.mode != i32::from(Mode::None) || !tls.certificates.is_empty() {
            violations.add(format!("{path}.tls"), "must be empty with crossMesh");
        }
        return;
    }
    match Mode::try_from(tls.mode) {
        Ok(Mode::None) => violations.add(format!("{path}.tls.mode"), CANNOT_BE_EMPTY),
        Ok(Mode::Terminate) if tls.certificates.is_empty() => violations.add(
            format!("{path}.tls.certificates"),
            "cannot be empty in TLS termination mode",
        ),
        Ok(Mode::Terminate) if tls.certificates.len() > MAX_CERTIFICATES => violations.add(
            format!("{path}.tls.certificates"),
            "cannot have more than 2 certificates",
        ),
        Ok(Mode::Terminate | Mode::Passthrough) | Err(_) => {}
    }
}

/// Listeners on the same port must have the same protocol and connection limit, and distinct
/// hostnames. A conflict is reported for each listener.
fn check_ports(listeners: &[Listener], violations: &mut Violations) {
    let mut ports: BTreeMap<u32, Vec<(usize, &Listener)>> = BTreeMap::new();
    for (index, listener) in listeners.iter().enumerate() {
        ports
            .entry(listener.port)
            .or_default()
            .push((index, listener));
    }
    for group in ports.values() {
        let protocols: BTreeSet<i32> = group
            .iter()
            .map(|(_, listener)| listener.protocol)
            .collect();
        let limits: BTreeSet<u32> = group
            .iter()
            .map(|(_, listener)| connection_limit(listener))
            .filter(|limit| *limit != 0)
            .collect();
        for (index, listener) in group {
            if protocols.len() > 1 {
                violations.add(
                    listener_path(*index),
                    "protocol conflicts with other listeners on this port",
                );
            }
            let same_hostname_count = group
                .iter()
                .filter(|(_, other)| effective_hostname(other) == effective_hostname(listener))
                .count();
            if same_hostname_count > 1 {
                violations.add(
                    listener_path(*index),
                    "multiple listeners for hostname on this port",
                );
            }
            if limits.len() > 1 && connection_limit(listener) != 0 {
                violations.add(
                    format!("{}.resources.connectionLimit", listener_path(*index)),
                    "conflicting values for this port",
                );
            }
        }
    }
}

fn connection_limit(listener: &Listener) -> u32 {
    listener
        .resources
        .as_ref()
        .map_or(0, |resources| resources.connection_limit)
}

/// An empty hostname is equivalent to `*`.
fn effective_hostname(listener: &Listener) -> &str {
    if listener.hostname.is_empty() {
        tags::ANY
    } else {
        &listener.hostname
    }
}
