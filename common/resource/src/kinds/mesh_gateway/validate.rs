//! Kuma's validation rules for a MeshGateway (resources §3.8, gateway-xds §1.2). Violations are in
//! document order.

use std::collections::{BTreeMap, BTreeSet};

use torii_proto::kuma::mesh::v1alpha1::MeshGateway as Spec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode;

use crate::tags;
use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, TagRules, hostname_error};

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

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.selectors("selectors", &spec.selectors, TagRules::SERVICE_SELECTOR);
    let listeners = spec
        .conf
        .as_ref()
        .map_or(&[][..], |conf| conf.listeners.as_slice());
    if listeners.iter().any(|listener| listener.cross_mesh) {
        for index in 1..spec.selectors.len() {
            let reason = "there can be at most one selector";
            checker.at_index("selectors", index).reject("", reason);
        }
    }
    checker.tags("tags", &spec.tags, GATEWAY_TAG_RULES);
    if spec.conf.is_none() {
        return checker.reject("conf", CANNOT_BE_EMPTY);
    }
    let mut checker = checker.at("conf.listeners");
    checker.reject_if(listeners.is_empty(), "", CANNOT_BE_EMPTY);
    checker.each("", listeners, check_listener);
    check_ports(listeners, &mut checker);
}

fn check_listener(listener: &Listener, checker: &mut FieldChecker<'_>) {
    if !listener.hostname.is_empty() {
        checker.reject_if_some("hostname", hostname_error(&listener.hostname));
    }
    checker.port("port", listener.port);
    let https = listener.protocol == i32::from(Protocol::Https);
    if listener.protocol == i32::from(Protocol::None) {
        checker.reject("protocol", CANNOT_BE_EMPTY);
    } else if https && listener.cross_mesh {
        checker.reject("protocol", "protocol is not supported with crossMesh");
    } else if https {
        match &listener.tls {
            None => checker.reject("tls", CANNOT_BE_EMPTY),
            Some(tls) if tls.mode == i32::from(Mode::Passthrough) => {
                checker.reject("tls.mode", "mode is not supported on HTTPS listeners");
            }
            Some(_) => {}
        }
    }
    check_tls(listener, &mut checker.at("tls"));
    checker.tags("tags", &listener.tags, GATEWAY_TAG_RULES);
}

fn check_tls(listener: &Listener, checker: &mut FieldChecker<'_>) {
    let Some(tls) = &listener.tls else {
        return;
    };
    if listener.cross_mesh {
        let is_set = tls.mode != i32::from(Mode::None) || !tls.certificates.is_empty();
        return checker.reject_if(is_set, "", "must be empty with crossMesh");
    }
    match Mode::try_from(tls.mode) {
        Ok(Mode::None) => checker.reject("mode", CANNOT_BE_EMPTY),
        Ok(Mode::Terminate) if tls.certificates.is_empty() => {
            checker.reject("certificates", "cannot be empty in TLS termination mode");
        }
        Ok(Mode::Terminate) if tls.certificates.len() > MAX_CERTIFICATES => {
            checker.reject("certificates", "cannot have more than 2 certificates");
        }
        Ok(Mode::Terminate | Mode::Passthrough) | Err(_) => {}
    }
}

/// Listeners on the same port must have the same protocol and connection limit, and distinct
/// hostnames. A conflict is reported for each listener.
fn check_ports(listeners: &[Listener], checker: &mut FieldChecker<'_>) {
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
        let mut hostnames: BTreeMap<&str, usize> = BTreeMap::new();
        for (_, listener) in group {
            *hostnames.entry(effective_hostname(listener)).or_default() += 1;
        }
        for (index, listener) in group {
            let mut checker = checker.at_index("", *index);
            let reason = "protocol conflicts with other listeners on this port";
            checker.reject_if(protocols.len() > 1, "", reason);
            let is_repeated = hostnames.get(effective_hostname(listener)) > Some(&1);
            let reason = "multiple listeners for hostname on this port";
            checker.reject_if(is_repeated, "", reason);
            if limits.len() > 1 && connection_limit(listener) != 0 {
                let reason = "conflicting values for this port";
                checker.reject("resources.connectionLimit", reason);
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
