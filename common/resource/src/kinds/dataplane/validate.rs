//! Kuma's validation rules for a Dataplane (resources §3.5, as of 2.13, which does not require an
//! inbound).

use torii_proto::kuma::mesh::v1alpha1::Dataplane as Spec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::ServiceProbe;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::{
    Gateway, Inbound, Outbound, TransparentProxying,
};
use torii_proto::kuma::mesh::v1alpha1::dataplane::{Networking, Probes};

use crate::kinds::Dataplane;
use crate::kinds::mesh::check_metrics_backend;
use crate::tags::{PROTOCOL, SERVICE};
use crate::validation::{
    CANNOT_BE_EMPTY, TagRules, address_error, check_port, check_positive_duration, check_protocol,
    check_tags, is_ip, is_url_path, overlaps_admin_address,
};
use crate::violation::Violations;

const LOCALHOST: &str = "127.0.0.1";

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    let Some(networking) = &spec.networking else {
        violations.add("networking", CANNOT_BE_EMPTY);
        return violations;
    };
    check_admin(networking, &mut violations);
    if let Some(redirection) = &networking.transparent_proxying {
        check_reachable_backends(redirection, &mut violations);
    }
    let gateway = networking
        .gateway
        .as_ref()
        .map(|gateway| (gateway, GatewayType::try_from(gateway.r#type)));
    match gateway {
        Some((gateway, Ok(GatewayType::Delegated))) => {
            if !networking.inbound.is_empty() {
                violations.add(
                    "networking.inbound",
                    "inbound cannot be defined for delegated gateways",
                );
            }
            check_gateway(gateway, &mut violations);
            check_networking(networking, &mut violations);
            check_probes(spec.probes.as_ref(), &mut violations);
        }
        Some((gateway, Ok(GatewayType::Builtin))) => {
            if !networking.inbound.is_empty() {
                violations.add(
                    "networking.inbound",
                    "inbound cannot be defined for builtin gateways",
                );
            }
            if !networking.outbound.is_empty() {
                violations.add(
                    "networking.outbound",
                    "outbound cannot be defined for builtin gateways",
                );
            }
            if spec.probes.is_some() {
                violations.add(
                    "networking.probes",
                    "probes cannot be defined for builtin gateways",
                );
            }
            check_gateway(gateway, &mut violations);
            check_networking(networking, &mut violations);
        }
        Some((_, Err(_))) | None => {
            check_networking(networking, &mut violations);
            check_probes(spec.probes.as_ref(), &mut violations);
            if let Some(metrics) = &spec.metrics {
                check_metrics_backend("metrics", metrics, &mut violations);
            }
        }
    }
    violations
}

/// Checks that the admin port, explicit or default, does not conflict with a listener on the same
/// address.
fn check_admin(networking: &Networking, violations: &mut Violations) {
    let explicit = networking.admin.as_ref().map(|admin| admin.port);
    let port = explicit.unwrap_or(Dataplane::DEFAULT_ADMIN_PORT);
    let conflict_reason = |listeners: &str| match explicit {
        Some(_) => format!("must differ from the ports of the {listeners}"),
        None => format!("defaults to {port}, and must differ from the ports of the {listeners}"),
    };
    let inbound = networking.inbound.iter().any(|inbound| {
        let address = or_default(&inbound.address, &networking.address);
        let service_address = or_default(&inbound.service_address, address);
        let service_port = if inbound.service_port == 0 {
            inbound.port
        } else {
            inbound.service_port
        };
        (inbound.port == port && overlaps_admin_address(address))
            || (service_port == port && overlaps_admin_address(service_address))
    });
    if inbound {
        violations.add("networking.admin.port", conflict_reason("inbounds"));
    }
    let outbound = networking.outbound.iter().any(|outbound| {
        outbound.port == port && overlaps_admin_address(or_default(&outbound.address, LOCALHOST))
    });
    if outbound {
        violations.add("networking.admin.port", conflict_reason("outbounds"));
    }
}

fn or_default<'a>(text: &'a str, default: &'a str) -> &'a str {
    if text.is_empty() { default } else { text }
}

fn check_networking(networking: &Networking, violations: &mut Violations) {
    if let Some(reason) = address_error(&networking.address) {
        violations.add("networking.address", reason);
    }
    for (index, inbound) in networking.inbound.iter().enumerate() {
        check_inbound(
            &format!("networking.inbound[{index}]"),
            inbound,
            &networking.address,
            violations,
        );
    }
    for (index, outbound) in networking.outbound.iter().enumerate() {
        check_outbound(
            &format!("networking.outbound[{index}]"),
            outbound,
            violations,
        );
    }
}

fn check_inbound(path: &str, inbound: &Inbound, proxy_address: &str, violations: &mut Violations) {
    check_port(format!("{path}.port"), inbound.port, violations);
    if inbound.service_port != 0 {
        check_port(
            format!("{path}.servicePort"),
            inbound.service_port,
            violations,
        );
    }
    if !inbound.service_address.is_empty() {
        let field = format!("{path}.serviceAddress");
        if !is_ip(&inbound.service_address) {
            violations.add(
                field.as_str(),
                "serviceAddress has to be valid IP address. To reach an application by hostname, use an ExternalService",
            );
        }
        let same_port = inbound.service_port == 0 || inbound.service_port == inbound.port;
        for (other, name) in [
            (proxy_address, "networking.address"),
            (&inbound.address, "the inbound's address"),
        ] {
            if same_port && !other.is_empty() && inbound.service_address == other {
                violations.add(
                    field.as_str(),
                    format!("serviceAddress and servicePort have to differ from {name} and port"),
                );
            }
        }
    }
    if !inbound.address.is_empty() && !is_ip(&inbound.address) {
        violations.add(
            format!("{path}.address"),
            "address has to be valid IP address",
        );
    }
    check_tags(
        &format!("{path}.tags"),
        &inbound.tags,
        TagRules::default(),
        violations,
    );
    check_protocol(&format!("{path}.tags"), &inbound.tags, violations);
    if let Some(probe) = &inbound.service_probe {
        check_service_probe(&format!("{path}.serviceProbe"), probe, violations);
    }
    if !inbound.tags.contains_key(SERVICE) {
        violations.add(format!("{path}.tags[{SERVICE:?}]"), "tag has to exist");
    }
}

fn check_service_probe(path: &str, probe: &ServiceProbe, violations: &mut Violations) {
    check_positive_duration(
        format!("{path}.interval"),
        probe.interval.as_ref(),
        violations,
    );
    check_positive_duration(
        format!("{path}.timeout"),
        probe.timeout.as_ref(),
        violations,
    );
    for (name, threshold) in [
        ("unhealthyThreshold", probe.unhealthy_threshold),
        ("healthyThreshold", probe.healthy_threshold),
    ] {
        if threshold == Some(0) {
            violations.add(format!("{path}.{name}"), "must have a positive value");
        }
    }
}

fn check_outbound(path: &str, outbound: &Outbound, violations: &mut Violations) {
    check_port(format!("{path}.port"), outbound.port, violations);
    if !outbound.address.is_empty() && !is_ip(&outbound.address) {
        violations.add(
            format!("{path}.address"),
            "address has to be valid IP address",
        );
    }
    // Since Kuma 2.7, an outbound selects its destination by tags or by a backend reference.
    if let Some(reference) = &outbound.backend_ref {
        let path = format!("{path}.backendRef");
        check_backend_kind(&path, &reference.kind, violations);
        if reference.name.is_empty() && reference.labels.is_empty() {
            violations.add(&path, "either 'name' or 'labels' should be specified");
        }
        if reference.kind != "MeshExternalService" {
            check_port(format!("{path}.port"), reference.port, violations);
        }
        if !outbound.tags.is_empty() {
            violations.add(path, "both backendRef and tags/service cannot be defined");
        }
        return;
    }
    let rules = TagRules {
        require_non_empty: false,
        ..TagRules::SERVICE_TAGS
    };
    check_tags(&format!("{path}.tags"), &outbound.tags, rules, violations);
}

fn check_backend_kind(path: &str, kind: &str, violations: &mut Violations) {
    const KINDS: [&str; 3] = ["MeshExternalService", "MeshMultiZoneService", "MeshService"];
    if !KINDS.contains(&kind) {
        let reason = format!("invalid value. Available values are: {}", KINDS.join(","));
        violations.add(format!("{path}.kind"), reason);
    }
}

fn check_reachable_backends(redirection: &TransparentProxying, violations: &mut Violations) {
    let references = redirection
        .reachable_backends
        .iter()
        .flat_map(|all| &all.refs);
    for (index, reference) in references.enumerate() {
        let path = format!("networking.transparentProxying.reachableBackends.refs[{index}]");
        check_backend_kind(&path, &reference.kind, violations);
        let (has_name, has_namespace) =
            (!reference.name.is_empty(), !reference.namespace.is_empty());
        if !has_name && has_namespace {
            violations.add(
                format!("{path}.name"),
                "name is required, when namespace is defined",
            );
        } else if !has_name && reference.labels.is_empty() {
            violations.add(format!("{path}.name"), "name or labels are required");
        }
        if (has_name || has_namespace) && !reference.labels.is_empty() {
            let reason = "labels cannot be defined when name is specified";
            violations.add(format!("{path}.labels"), reason);
        }
    }
}

/// Rejects ports that Envoy cannot listen on, which would make it NACK the whole update. Kuma
/// accepts them.
pub(super) fn check_redirection(redirection: &TransparentProxying, violations: &mut Violations) {
    let path = "networking.transparentProxying";
    let (inbound, outbound) = (
        redirection.redirect_port_inbound,
        redirection.redirect_port_outbound,
    );
    for (name, port) in [
        ("redirectPortInbound", inbound),
        ("redirectPortOutbound", outbound),
        (
            "redirectPortInboundV6",
            redirection.redirect_port_inbound_v6,
        ),
    ] {
        if port > u32::from(u16::MAX) {
            violations.add(
                format!("{path}.{name}"),
                format!("{port} is not a valid port: use 1 to 65535, or 0 for none"),
            );
        }
    }
    if outbound != 0 && [inbound, redirection.redirect_port_inbound_v6].contains(&outbound) {
        violations.add(
            format!("{path}.redirectPortOutbound"),
            "must differ from the inbound redirect port: `torii install transparent-proxy` redirects to 15006 and 15001",
        );
    }
}

fn check_gateway(gateway: &Gateway, violations: &mut Violations) {
    let path = "networking.gateway.tags";
    check_tags(path, &gateway.tags, TagRules::SERVICE_TAGS, violations);
    if let Some(protocol) = gateway.tags.get(PROTOCOL)
        && protocol != "tcp"
    {
        violations.add(
            format!("{path}[{PROTOCOL:?}]"),
            format!("other values than \"tcp\" are not allowed, provided value {protocol:?}"),
        );
    }
}

fn check_probes(probes: Option<&Probes>, violations: &mut Violations) {
    let Some(probes) = probes else {
        return;
    };
    check_port("probes.port", probes.port, violations);
    for (index, endpoint) in probes.endpoints.iter().enumerate() {
        let path = format!("probes.endpoints[{index}]");
        check_port(
            format!("{path}.inboundPort"),
            endpoint.inbound_port,
            violations,
        );
        for (name, value) in [
            ("inboundPath", &endpoint.inbound_path),
            ("path", &endpoint.path),
        ] {
            if !is_url_path(value) {
                violations.add(format!("{path}.{name}"), "should be a valid URL path");
            }
        }
    }
}
