//! Explains the path of an application's outbound request: hostname, VIP, sidecar listener and
//! upstream services.
//!
//! Evaluates the IR of the outbound, whose routes are matched like a gateway's.
//! Permissions are those that the destination's sidecars enforce.

mod access;
mod context;
mod endpoints;
mod telemetry;
#[cfg(test)]
mod tests;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use torii_api_types::explain::{
    BackendProblem, NormalizedRequest, OutboundExplanation, OutboundOutcome, OutboundQuery,
    default_port,
};
use torii_index::{SidecarView, VipOutbound};
use torii_ir::{self as ir, Diagnostics};
use torii_resource::ResourceKey;
use torii_resource::http_path;
use torii_resource::kinds;
use torii_resource::tags::SERVICE;
use torii_translate::SidecarTranslator;
use torii_translate::outbound::{AddressOutbound, ServedOutbound, WeightedDestination, outbounds};
use torii_translate::policy::telemetry::ProxyHost;

use self::endpoints::{TracedDestination, trace_endpoints};
use crate::headers::Headers;
use crate::observations::Observations;
use crate::{action, backend, limits, matching};

pub use context::{OutboundContext, OutboundQueryError};

/// Explains how a sidecar handles an outbound request from its application, given what was
/// `observed`.
pub fn explain_outbound(
    context: &OutboundContext,
    query: &OutboundQuery,
    observed: &Observations<'_>,
) -> OutboundExplanation {
    let view = &context.view;
    let mut report = Diagnostics::default();
    let mut explanation = OutboundExplanation {
        proxy: view.proxy.id.to_string(),
        request: NormalizedRequest::from_request(&query.request),
        ..OutboundExplanation::default()
    };
    explanation.outcome = match observed.proxy_failure.clone() {
        Some(reason) => OutboundOutcome::Refused { reason },
        None => evaluate_request(context, observed, query, &mut explanation, &mut report),
    };
    let (errors, _) = report.finish();
    let errors = errors.iter().map(ToString::to_string);
    explanation.notes.extend(errors);
    explanation
}

/// Runs the steps in order until one determines the outcome.
fn evaluate_request(
    context: &OutboundContext,
    observed: &Observations<'_>,
    query: &OutboundQuery,
    explanation: &mut OutboundExplanation,
    report: &mut Diagnostics,
) -> OutboundOutcome {
    let view = &context.view;
    let request = &query.request;
    let port = request.port.unwrap_or_else(|| default_port(request.tls));
    let redirected = view
        .proxy
        .transparent_proxying()
        .is_some_and(|item| item.redirect_port_outbound != 0);
    let name = context::hostname(query);
    let hostname = find_hostname(view, &name);
    let address = match (hostname, literal_address(&name)) {
        (Some(hostname), _) => hostname.addresses.first().copied().map(IpAddr::V4),
        (None, address) => address.or(context.kubernetes_address),
    };
    explanation.name = hostname
        .and_then(|item| item.names.first())
        .map(ToString::to_string);
    let Some(address) = address else {
        return unresolved_outcome(context, query, redirected, explanation);
    };
    explanation.address = Some(SocketAddr::new(address, port).to_string());

    let dataplane = ResourceKey::of::<kinds::Dataplane>(&view.proxy.id.mesh, &view.proxy.id.name);
    let configured = outbounds(&view.proxy, &dataplane, report)
        .into_iter()
        .find(|item| {
            item.port == u32::from(port)
                && item.address.parse::<IpAddr>().is_ok_and(|ip| ip == address)
        });
    let address_text = address.to_string();
    let mut entries = view
        .outbound
        .iter()
        .flat_map(|client| client.hostnames.values());
    let v4 = match address {
        IpAddr::V4(v4) => Some(v4),
        IpAddr::V6(v6) => view.vip_cidrs.to_v4(v6),
    };
    let by_address = entries.find(|item| item.addresses.iter().any(|ip| Some(*ip) == v4));
    let tags = by_address.and_then(|item| Some(item.target(port)?.tags()));
    let vip_outbound = tags
        .as_ref()
        .map(|tags| ServedOutbound::for_vip(&address_text, port, tags));
    let generated = if view.proxy.own_ips().contains(&address) {
        None
    } else {
        AddressOutbound::find(view, SocketAddr::new(address, port))
    };
    let generated = generated.as_ref().map(AddressOutbound::served);
    let Some(outbound) = configured.or(vip_outbound).or(generated) else {
        return no_listener_outcome(
            view,
            query,
            redirected,
            hostname,
            address,
            port,
            &mut explanation.notes,
        );
    };
    explanation.listener = Some(outbound.listener_name());
    route_outcome(context, observed, outbound, query, explanation, report)
}

/// Looks up a mesh hostname among those that the sidecar resolves for its application.
fn find_hostname<'a>(view: &'a SidecarView, name: &str) -> Option<&'a VipOutbound> {
    let client = view.outbound.as_ref()?;
    let vips = client.vips();
    vips.filter(|vip| vip.names.iter().any(|alias| **alias == *name))
        .last()
}

/// Returns the address of a host that needs no DNS lookup: `localhost` or an IP literal.
fn literal_address(host: &str) -> Option<IpAddr> {
    if host == "localhost" {
        return Some(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    let host = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
        .unwrap_or(host);
    host.parse().ok()
}

/// Returns the outcome for a hostname that the sidecar does not resolve.
fn unresolved_outcome(
    context: &OutboundContext,
    query: &OutboundQuery,
    redirected: bool,
    explanation: &mut OutboundExplanation,
) -> OutboundOutcome {
    let view = &context.view;
    let reason = match &context.unresolved {
        Some(_) if !redirected => {
            explanation.notes.extend(outbound_port_notes(view));
            "this is a mesh hostname, but the sidecar does not resolve it because its Dataplane has no transparentProxying; add networking.transparentProxying and run `torii install transparent-proxy` on the host, or connect to an outbound port of the sidecar"
                .to_owned()
        }
        Some(unresolved) => unresolved.to_string(),
        None => format!("mesh {} has no such hostname", view.mesh.name),
    };
    if context.unresolved.is_some() {
        return OutboundOutcome::Refused { reason };
    }
    if redirected
        && let Some(denial) = access::passthrough_denial(view, query, None, &mut explanation.notes)
    {
        return OutboundOutcome::Refused {
            reason: format!("{reason}; {denial}"),
        };
    }
    OutboundOutcome::Passthrough {
        reason: format!("{reason}; the DNS query is forwarded to the upstream resolvers"),
    }
}

/// Returns a note for each outbound port that the application can use instead of a hostname.
fn outbound_port_notes(view: &SidecarView) -> impl Iterator<Item = String> {
    view.proxy.outbounds().iter().map(|outbound| {
        let address = match outbound.address.as_str() {
            "" => "127.0.0.1",
            address => address,
        };
        let service = outbound.tags.get(SERVICE).map_or("?", String::as_str);
        format!("{address}:{} routes to service {service}", outbound.port)
    })
}

/// Returns the outcome for an address and port that match no listener of the sidecar.
fn no_listener_outcome(
    view: &SidecarView,
    query: &OutboundQuery,
    redirected: bool,
    hostname: Option<&VipOutbound>,
    address: IpAddr,
    port: u16,
    notes: &mut Vec<String>,
) -> OutboundOutcome {
    let refused = |reason: String| OutboundOutcome::Refused { reason };
    if let Some(hostname) = hostname {
        let ports: Vec<_> = hostname
            .ports
            .iter()
            .map(|(port, _)| port.to_string())
            .collect();
        return refused(format!(
            "the hostname has no port {port}; use port {}",
            ports.join(" or ")
        ));
    }
    if redirected && view.vip_cidrs.contains(address) {
        return refused("no mesh hostname uses this VIP and port".to_owned());
    }
    if redirected
        && !address.is_loopback()
        && let Some(denial) = access::passthrough_denial(view, query, Some(address), notes)
    {
        return refused(format!("{denial}, and this address is outside the mesh"));
    }
    OutboundOutcome::Passthrough {
        reason: "no sidecar listener matches this address and port".to_owned(),
    }
}

/// Returns the outcome for a connection that an outbound listener accepts.
fn route_outcome(
    context: &OutboundContext,
    observed: &Observations<'_>,
    outbound: ServedOutbound<'_>,
    query: &OutboundQuery,
    explanation: &mut OutboundExplanation,
    report: &mut Diagnostics,
) -> OutboundOutcome {
    let refused = |reason: &str| OutboundOutcome::Refused {
        reason: reason.to_owned(),
    };
    let view = &context.view;
    let sidecar = SidecarTranslator::new(view, ProxyHost::ASSUMED, report);
    let Some(client) = sidecar.resolver() else {
        return refused("the proxy has no outbounds");
    };
    let Some((node, target)) = sidecar.outbound(outbound, report) else {
        return refused("the matching route has no usable destination");
    };
    let protocol = client.protocol(&target);
    explanation.protocol = Some(protocol.as_str().to_owned());
    let request = &query.request;
    let mut headers = Headers::from_request(request, request.target.clone());
    let mut matched = None;
    if let ir::OutboundTraffic::Http(http) = &node.traffic {
        if request.tls {
            return refused(
                "this outbound expects plain HTTP, not TLS; use http://, because the sidecar encrypts the traffic itself",
            );
        }
        if let Some(path) = http_path::resolve_dot_segments(&request.target)
            && http.normalizes_path
        {
            headers.path = path;
        }
        for (name, value) in &request.headers {
            headers.add(name, value);
        }
        let mut routes = http.routes.iter().enumerate();
        matched = routes.find(|(_, route)| matching::check(route, &headers).is_ok());
    }
    // The routes are those of the rules, followed by the default.
    let rule = matched.and_then(|(index, _)| target.rules.get(index));
    let route = matched.map(|(_, route)| route);
    let http = protocol
        .is_http()
        .then(|| rule.map(std::slice::from_ref).unwrap_or_default());
    let notes = telemetry::notes(view, outbound.service, http, report);
    explanation.notes.extend(notes);
    explanation.route = match rule.and(route).map(|route| &route.source) {
        Some(source) => Some(format!("{}, {}", source.resource, source.field)),
        None => target
            .source
            .as_ref()
            .map(|source| source.resource.to_string()),
    };
    let destinations = rule.map_or(&target.default_destinations, |rule| &rule.destinations);
    let cluster =
        |share: &WeightedDestination| node.clusters.iter().find(|node| node.name == share.cluster);
    match route.map(|route| (route, &route.rule.action)) {
        Some((route, ir::Action::Redirect(redirect))) => {
            return OutboundOutcome::Redirected {
                status: redirect.status as u16,
                location: action::location(route, redirect, "http", &mut headers),
            };
        }
        Some((_, ir::Action::Fail(ir::FailedRule { status, reason }))) => {
            return refused(&format!("{reason}, so the sidecar answers {status}"));
        }
        Some((_, ir::Action::Forward(forward))) => {
            let clusters = destinations
                .iter()
                .filter_map(cluster)
                .map(|node| (&node.cluster, node.endpoints.as_ref()));
            let method = &explanation.request.method;
            let limits = limits::for_route(&forward.traffic, &clusters.collect::<Vec<_>>(), method);
            // Only those that a targetRef policy contributes to are shown.
            explanation.limits = (!limits.set_by.is_empty()).then(|| Box::new(limits));
        }
        None if protocol.is_http() => {
            return refused(
                "the rule for the prefix / has no usable backend, so the sidecar answers 404",
            );
        }
        None if destinations.is_empty() => {
            return refused(
                "all backends of the rule have weight 0, so the sidecar closes the connection",
            );
        }
        Some((_, ir::Action::Respond(_))) | None => {}
    }
    for (to, share) in rule.iter().flat_map(|rule| &rule.mirrors) {
        let share = share.get();
        let service = to.service();
        explanation.notes.push(format!(
            "{share}% of the requests are mirrored to {service}"
        ));
    }
    let total: f64 = destinations
        .iter()
        .map(|share| f64::from(share.weight))
        .sum();
    let backends = destinations.iter().map(|share| {
        let trace = backend::share(&share.cluster, share.weight, total);
        let destination = TracedDestination {
            share,
            cluster: cluster(share),
            pod: share
                .pod_protocol
                .map(|_| (outbound.address, outbound.port)),
            http: protocol.is_http(),
        };
        let mut trace = trace_endpoints(
            context,
            observed,
            &client,
            destination,
            trace,
            &mut explanation.notes,
            report,
        );
        if let Some(gateway) = &trace.gateway
            && let Some(reason) = context.cross_mesh_denial(gateway, query.request.host())
            && trace.problem.is_none()
        {
            trace.gateway = None;
            trace.problem = Some(BackendProblem {
                status: Some(403),
                ..BackendProblem::new(reason)
            });
        }
        trace
    });
    OutboundOutcome::Sent {
        backends: backends.collect(),
    }
}
