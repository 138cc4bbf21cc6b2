//! Kuma's validation rules for a Dataplane (resources §3.5, as of 2.13, which does not require an
//! inbound).

use torii_proto::kuma::mesh::v1alpha1::Dataplane as Spec;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::ServiceProbe;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::outbound::BackendRef;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::{
    Gateway, Inbound, Outbound, TransparentProxying,
};
use torii_proto::kuma::mesh::v1alpha1::dataplane::{Networking, Probes};

use crate::kinds::Dataplane;
use crate::kinds::mesh::check_metrics_backend;
use crate::tags::{PROTOCOL, SERVICE};
use crate::validation::{
    CANNOT_BE_EMPTY, FieldChecker, TagRules, address_error, is_ip, is_url_path,
    overlaps_admin_address,
};

const LOCALHOST: &str = "127.0.0.1";

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(networking) = &spec.networking else {
        return checker.reject("networking", CANNOT_BE_EMPTY);
    };
    let gateway = networking
        .gateway
        .as_ref()
        .and_then(|gateway| Some((gateway, GatewayType::try_from(gateway.r#type).ok()?)));
    let has_probes = spec.probes.is_some();
    check_networking(
        networking,
        gateway,
        has_probes,
        &mut checker.at("networking"),
    );
    if !matches!(gateway, Some((_, GatewayType::Builtin))) {
        checker.optional("probes", spec.probes.as_ref(), check_probes);
    }
    if gateway.is_none() {
        checker.optional("metrics", spec.metrics.as_ref(), check_metrics_backend);
    }
}

/// `gateway` is `None` for a sidecar, and for a gateway of an unknown type.
fn check_networking(
    networking: &Networking,
    gateway: Option<(&Gateway, GatewayType)>,
    has_probes: bool,
    checker: &mut FieldChecker<'_>,
) {
    check_admin(networking, checker);
    let redirection = networking.transparent_proxying.as_ref();
    checker.optional("transparentProxying", redirection, check_reachable_backends);
    if let Some((gateway, gateway_type)) = gateway {
        let has_inbounds = !networking.inbound.is_empty();
        match gateway_type {
            GatewayType::Delegated => {
                let reason = "inbound cannot be defined for delegated gateways";
                checker.reject_if(has_inbounds, "inbound", reason);
            }
            GatewayType::Builtin => {
                for (field, is_set) in [
                    ("inbound", has_inbounds),
                    ("outbound", !networking.outbound.is_empty()),
                    ("probes", has_probes),
                ] {
                    let reason = format_args!("{field} cannot be defined for builtin gateways");
                    checker.reject_if(is_set, field, reason);
                }
            }
        }
        check_gateway(gateway, &mut checker.at("gateway"));
    }
    checker.reject_if_some("address", address_error(&networking.address));
    checker.each("inbound", &networking.inbound, |inbound, checker| {
        check_inbound(inbound, &networking.address, checker)
    });
    checker.each("outbound", &networking.outbound, check_outbound);
}

/// Checks that the admin port, explicit or default, does not conflict with a listener on the same
/// address.
fn check_admin(networking: &Networking, checker: &mut FieldChecker<'_>) {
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
        checker.reject("admin.port", conflict_reason("inbounds"));
    }
    let outbound = networking.outbound.iter().any(|outbound| {
        outbound.port == port && overlaps_admin_address(or_default(&outbound.address, LOCALHOST))
    });
    if outbound {
        checker.reject("admin.port", conflict_reason("outbounds"));
    }
}

fn or_default<'a>(text: &'a str, default: &'a str) -> &'a str {
    if text.is_empty() { default } else { text }
}

fn check_inbound(inbound: &Inbound, proxy_address: &str, checker: &mut FieldChecker<'_>) {
    checker.port("port", inbound.port);
    if inbound.service_port != 0 {
        checker.port("servicePort", inbound.service_port);
    }
    if !inbound.service_address.is_empty() {
        let reason = "serviceAddress has to be valid IP address. To reach an application by hostname, use an ExternalService";
        checker.reject_if(!is_ip(&inbound.service_address), "serviceAddress", reason);
        let same_port = inbound.service_port == 0 || inbound.service_port == inbound.port;
        for (other, name) in [
            (proxy_address, "networking.address"),
            (&inbound.address, "the inbound's address"),
        ] {
            if same_port && inbound.service_address == other {
                let reason =
                    format!("serviceAddress and servicePort have to differ from {name} and port");
                checker.reject("serviceAddress", reason);
            }
        }
    }
    check_optional_ip(&inbound.address, checker);
    checker.tags("tags", &inbound.tags, TagRules::default());
    checker.protocol_tag("tags", &inbound.tags);
    let probe = inbound.service_probe.as_ref();
    checker.optional("serviceProbe", probe, check_service_probe);
    if !inbound.tags.contains_key(SERVICE) {
        checker
            .at_key("tags", SERVICE)
            .reject("", "tag has to exist");
    }
}

fn check_optional_ip(address: &str, checker: &mut FieldChecker<'_>) {
    if !address.is_empty() && !is_ip(address) {
        checker.reject("address", "address has to be valid IP address");
    }
}

fn check_service_probe(probe: &ServiceProbe, checker: &mut FieldChecker<'_>) {
    checker.nonzero_duration("interval", probe.interval);
    checker.nonzero_duration("timeout", probe.timeout);
    for (field, threshold) in [
        ("unhealthyThreshold", probe.unhealthy_threshold),
        ("healthyThreshold", probe.healthy_threshold),
    ] {
        checker.reject_if(threshold == Some(0), field, "must have a positive value");
    }
}

fn check_outbound(outbound: &Outbound, checker: &mut FieldChecker<'_>) {
    checker.port("port", outbound.port);
    check_optional_ip(&outbound.address, checker);
    // Since Kuma 2.7, an outbound selects its destination by tags or by a backend reference.
    if let Some(reference) = &outbound.backend_ref {
        check_backend(reference, &mut checker.at("backendRef"));
        let reason = "both backendRef and tags/service cannot be defined";
        checker.reject_if(!outbound.tags.is_empty(), "backendRef", reason);
    } else {
        let rules = TagRules {
            require_non_empty: false,
            ..TagRules::SERVICE_TAGS
        };
        checker.tags("tags", &outbound.tags, rules);
    }
}

fn check_backend(reference: &BackendRef, checker: &mut FieldChecker<'_>) {
    check_backend_kind(&reference.kind, checker);
    if reference.name.is_empty() && reference.labels.is_empty() {
        checker.reject("", "either 'name' or 'labels' should be specified");
    }
    if reference.kind != "MeshExternalService" {
        checker.port("port", reference.port);
    }
}

fn check_backend_kind(kind: &str, checker: &mut FieldChecker<'_>) {
    const KINDS: [&str; 3] = ["MeshExternalService", "MeshMultiZoneService", "MeshService"];
    if !KINDS.contains(&kind) {
        let reason = format!("invalid value. Available values are: {}", KINDS.join(","));
        checker.reject("kind", reason);
    }
}

fn check_reachable_backends(redirection: &TransparentProxying, checker: &mut FieldChecker<'_>) {
    let Some(all) = &redirection.reachable_backends else {
        return;
    };
    checker.each("reachableBackends.refs", &all.refs, |reference, checker| {
        check_backend_kind(&reference.kind, checker);
        let has_name = !reference.name.is_empty();
        let has_namespace = !reference.namespace.is_empty();
        if !has_name && has_namespace {
            checker.reject("name", "name is required, when namespace is defined");
        } else if !has_name && reference.labels.is_empty() {
            checker.reject("name", "name or labels are required");
        }
        if (has_name || has_namespace) && !reference.labels.is_empty() {
            checker.reject("labels", "labels cannot be defined when name is specified");
        }
    });
}

fn check_gateway(gateway: &Gateway, checker: &mut FieldChecker<'_>) {
    checker.tags("tags", &gateway.tags, TagRules::SERVICE_TAGS);
    if let Some(protocol) = gateway.tags.get(PROTOCOL)
        && protocol != "tcp"
    {
        let reason =
            format!("other values than \"tcp\" are not allowed, provided value {protocol:?}");
        checker.at_key("tags", PROTOCOL).reject("", reason);
    }
}

fn check_probes(probes: &Probes, checker: &mut FieldChecker<'_>) {
    checker.port("port", probes.port);
    checker.each("endpoints", &probes.endpoints, |endpoint, checker| {
        checker.port("inboundPort", endpoint.inbound_port);
        let reason = "should be a valid URL path";
        checker.reject_if(!is_url_path(&endpoint.inbound_path), "inboundPath", reason);
        checker.reject_if(!is_url_path(&endpoint.path), "path", reason);
    });
}

/// Rejects the values in `networking` that Kuma accepts but that cannot work.
pub(super) fn check_strict(networking: &Networking, checker: &mut FieldChecker<'_>) {
    if !networking.advertised_address.is_empty() {
        let error = address_error(&networking.advertised_address);
        checker.reject_if_some("advertisedAddress", error);
    }
    let redirection = networking.transparent_proxying.as_ref();
    checker.optional("transparentProxying", redirection, check_redirection);
    if let Some(gateway) = &networking.gateway
        && GatewayType::try_from(gateway.r#type).is_err()
    {
        checker.reject("gateway.type", "must be BUILTIN or DELEGATED");
    }
}

/// Rejects ports that Envoy cannot listen on, which would make it NACK the whole update.
fn check_redirection(redirection: &TransparentProxying, checker: &mut FieldChecker<'_>) {
    let inbound = redirection.redirect_port_inbound;
    let outbound = redirection.redirect_port_outbound;
    let inbound_v6 = redirection.redirect_port_inbound_v6;
    for (field, port) in [
        ("redirectPortInbound", inbound),
        ("redirectPortOutbound", outbound),
        ("redirectPortInboundV6", inbound_v6),
    ] {
        let reason = format_args!("{port} is not a valid port: use 1 to 65535, or 0 for none");
        checker.reject_if(port > u32::from(u16::MAX), field, reason);
    }
    if outbound != 0 && [inbound, inbound_v6].contains(&outbound) {
        let reason = "must differ from the inbound redirect port: `torii install transparent-proxy` redirects to 15006 and 15001";
        checker.reject("redirectPortOutbound", reason);
    }
}
