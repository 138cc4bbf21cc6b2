//! The way of a request from an application: the name, its address, the proxy's listener, and the services behind it.
//!
//! It asks what the proxy's generator asks: `outbound::model` which listeners there are, `proxy::client` where each leads,
//! `reach` what is behind that. Permissions are those that the services' own proxies get.

mod rule;
#[cfg(test)]
mod tests;
mod types;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use torii_mesh::{SidecarView, VipOutbound};
use torii_resource::kinds::{self, TrafficPermission};
use torii_resource::tags::SERVICE;
use torii_resource::{CompactMap, ResourceKey, policy};

use crate::diagnostics::RenderDiagnostics;
use crate::dp_features::DataplaneFeatures;
use crate::explain::action;
use crate::explain::request::default_port;
use crate::explain::trace::{BackendProblem, BackendTrace, EndpointTrace, NormalizedRequest};
use crate::outbound::model::{self, ServedOutbound};
use crate::outbound::passthrough;
use crate::outbound::target::WeightedDestination;
use crate::proxy::outbound::OutboundParams;
use crate::upstream::backend::UpstreamKind;
use crate::upstream::cluster::{self, ClusterEndpoint};

pub use types::{
    OutboundContext, OutboundExplanation, OutboundOutcome, OutboundQuery, OutboundQueryError,
};

/// Explains what becomes of a request that an application beside this proxy makes.
pub fn explain_client(scene: &OutboundContext, question: &OutboundQuery) -> OutboundExplanation {
    let view = &scene.view;
    let mut report = RenderDiagnostics::default();
    let mut explanation = OutboundExplanation {
        proxy: view.proxy.id.to_string(),
        request: NormalizedRequest::of(&question.request),
        ..OutboundExplanation::default()
    };
    explanation.outcome = outcome(scene, question, &mut explanation, &mut report);
    let (errors, _) = report.finish();
    let errors = errors.iter().map(ToString::to_string);
    explanation.notes.extend(errors);
    explanation
}

/// Goes through the steps until one is the last.
fn outcome(
    scene: &OutboundContext,
    question: &OutboundQuery,
    explanation: &mut OutboundExplanation,
    report: &mut RenderDiagnostics,
) -> OutboundOutcome {
    let view = &scene.view;
    let request = &question.request;
    let port = request.port.unwrap_or_else(|| default_port(request.tls));
    let redirected = view
        .proxy
        .redirection()
        .is_some_and(|one| one.redirect_port_outbound != 0);
    let name = question.name();
    let named = named(view, &name);
    let address = match (named, address(&name)) {
        (Some(named), _) => named.addresses.first().copied().map(IpAddr::V4),
        (None, address) => address,
    };
    explanation.name = named
        .and_then(|one| one.names.first())
        .map(ToString::to_string);
    let Some(address) = address else {
        return unknown(scene, redirected, explanation);
    };
    explanation.address = Some(SocketAddr::new(address, port).to_string());

    let dataplane = ResourceKey::of::<kinds::Dataplane>(&view.proxy.id.mesh, &view.proxy.id.name);
    let own = model::outbounds(&view.proxy, &dataplane, report);
    let own = own.into_iter().find(|one| {
        one.port == u32::from(port) && one.address.parse::<IpAddr>().is_ok_and(|ip| ip == address)
    });
    let text = address.to_string();
    let all = view.client.iter();
    let mut all = all.flat_map(|client| client.names.values());
    let v4 = match address {
        IpAddr::V4(v4) => Some(v4),
        IpAddr::V6(v6) => view.ranges.v4_of(v6),
    };
    let of_address = all.find(|one| one.addresses.iter().any(|ip| Some(*ip) == v4));
    let tags = of_address.and_then(|one| Some(one.target(port)?.tags()));
    let virtual_one = tags
        .as_ref()
        .map(|tags| ServedOutbound::named(&text, port, tags));
    let Some(outbound) = own.or(virtual_one) else {
        return no_listener(view, redirected, named, (address, port));
    };
    explanation.listener = Some(outbound.listener());
    follow(view, outbound, question, explanation, report)
}

/// The mesh's name of this, among those that the proxy tells its application.
fn named<'a>(view: &'a SidecarView, name: &str) -> Option<&'a VipOutbound> {
    let client = view.client.as_ref()?;
    let known = client.names.get(name).or_else(|| {
        let mut names = client.names.values();
        names.find(|one| one.names.iter().any(|own| **own == *name))
    });
    known.map(Arc::as_ref)
}

/// The address that a host is without anybody being asked.
fn address(host: &str) -> Option<IpAddr> {
    if host == "localhost" {
        return Some(IpAddr::V4(Ipv4Addr::LOCALHOST));
    }
    let host = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
        .unwrap_or(host);
    host.parse().ok()
}

/// For a name that the proxy does not tell anybody.
fn unknown(
    scene: &OutboundContext,
    redirected: bool,
    explanation: &mut OutboundExplanation,
) -> OutboundOutcome {
    let view = &scene.view;
    let reason = match &scene.absence {
        Some(_) if !redirected => {
            explanation.notes.extend(instead(view));
            "the mesh has this name, but the proxy's Dataplane has no transparentProxying, so nobody tells the application: \
             add that to its networking, on a machine with `torii install transparent-proxy`, or ask a port of the proxy"
                .to_owned()
        }
        Some(absence) => absence.to_string(),
        None => format!("nothing in mesh {} gives this name", view.mesh.name),
    };
    let refused = scene.absence.is_some() || redirected && !passthrough::is_open(&view.mesh);
    if refused {
        return OutboundOutcome::Refused { reason };
    }
    OutboundOutcome::Past {
        reason: format!("{reason}: the machine's own DNS servers are asked"),
    }
}

/// The ports of the proxy that an application can ask in the place of names.
fn instead(view: &SidecarView) -> impl Iterator<Item = String> {
    let outbounds = view.proxy.outbounds().iter();
    outbounds.map(|outbound| {
        let address = match outbound.address.as_str() {
            "" => "127.0.0.1",
            address => address,
        };
        let service = outbound.tags.get(SERVICE).map_or("?", String::as_str);
        format!("{address}:{} leads to service {service}", outbound.port)
    })
}

/// For an address and a port that no listener of the proxy is for.
fn no_listener(
    view: &SidecarView,
    redirected: bool,
    named: Option<&VipOutbound>,
    (address, port): (IpAddr, u16),
) -> OutboundOutcome {
    let refused = |reason: String| OutboundOutcome::Refused { reason };
    if let Some(named) = named {
        let ports = named.ports.iter();
        let ports: Vec<_> = ports.map(|(port, _)| port.to_string()).collect();
        return refused(format!(
            "the name has no port {port}: ask port {}",
            ports.join(" or ")
        ));
    }
    if redirected && view.ranges.contain(address) {
        return refused("no name has this address with this port".to_owned());
    }
    if redirected && !address.is_loopback() && !passthrough::is_open(&view.mesh) {
        let mesh = &view.mesh.name;
        return refused(format!(
            "Mesh {mesh} has networking.outbound.passthrough: false, and this address is not of the mesh"
        ));
    }
    OutboundOutcome::Past {
        reason: "no listener of the proxy is for this address and port".to_owned(),
    }
}

/// For a connection that a listener takes.
fn follow(
    view: &SidecarView,
    outbound: ServedOutbound<'_>,
    question: &OutboundQuery,
    explanation: &mut OutboundExplanation,
    report: &mut RenderDiagnostics,
) -> OutboundOutcome {
    let refused = |reason: &str| OutboundOutcome::Refused {
        reason: reason.to_owned(),
    };
    let (tag_sets, program) = (view.proxy.tag_sets(), DataplaneFeatures::default());
    let dataplane = ResourceKey::of::<kinds::Dataplane>(&view.proxy.id.mesh, &view.proxy.id.name);
    let Some(client) = OutboundParams::of(view, &tag_sets, (None, &program), &dataplane) else {
        return refused("the proxy has no outbounds");
    };
    let Some(target) = client.target(outbound, report) else {
        return refused("the TrafficRoute for it leads nowhere");
    };
    let protocol = client.protocol(&target);
    explanation.protocol = Some(protocol.as_str().to_owned());
    if question.request.tls && protocol.is_http() {
        return refused(
            "the proxy reads HTTP here, not TLS: ask with http://, it encrypts what it sends by itself",
        );
    }
    let mut rules = target.rules.iter().filter(|_| protocol.is_http());
    let rule = rules.find(|(_, rule, _)| rule::matches(rule, &question.request));
    let route = client.route(outbound.service);
    explanation.route = route.map(|route| match rule {
        Some((index, ..)) => format!("{}, conf.http[{index}]", route.key),
        None => route.key.to_string(),
    });
    let shares = rule.map_or(&target.rest, |(_, _, shares)| shares);
    let total: f64 = shares.iter().map(|share| f64::from(share.weight)).sum();
    let backends = shares.iter().map(|share| {
        let trace = action::backend(&share.cluster, (share.weight, total));
        behind(view, &client, share, trace, protocol.is_http(), report)
    });
    OutboundOutcome::Sent {
        backends: backends.collect(),
    }
}

/// Adds to the trace of a destination the endpoints behind it, and why nobody answers there.
fn behind(
    view: &SidecarView,
    client: &OutboundParams<'_>,
    share: &WeightedDestination,
    trace: BackendTrace,
    http: bool,
    report: &mut RenderDiagnostics,
) -> BackendTrace {
    let others = share.destination.iter().filter(|(key, _)| *key != SERVICE);
    let tags = others.map(|(key, value)| format!("{key}={value}"));
    let mesh = share.mesh.iter().map(|mesh| format!("kuma.io/mesh={mesh}"));
    let problem = |reason: String| BackendProblem {
        status: http.then_some(503),
        reason,
        response_edits: Vec::new(),
    };
    let trace = BackendTrace {
        service: share.service().to_owned(),
        tags: tags.chain(mesh).collect(),
        ..trace
    };
    let Some((reach, facts)) = client.facts(share) else {
        let reason = "no outbound names that mesh, so its gateways are not known".to_owned();
        return BackendTrace {
            problem: Some(problem(reason)),
            ..trace
        };
    };
    let (stops, nobody) = cluster::addresses(reach, &share.cluster, &share.destination, report);
    let reason = match (nobody, &share.mesh) {
        (Some(_), Some(mesh)) => Some(format!(
            "no gateway of mesh {mesh} with this service is ready and has a crossMesh listener with these tags"
        )),
        (Some(nobody), None) => Some(nobody.to_string()),
        // Gateways that are open to other meshes let everybody in, and what is outside has no proxy that would ask.
        (None, Some(_)) => None,
        (None, None) if facts.way == UpstreamKind::External => None,
        (None, None) => forbidden(view, &stops),
    };
    BackendTrace {
        endpoints: stops.len(),
        addresses: stops
            .into_iter()
            .map(|stop| EndpointTrace::of(stop, reach))
            .collect(),
        problem: reason.map(problem),
        ..trace
    }
}

/// Why the proxies of all these instances turn the own one away; none: one of them lets it in.
fn forbidden(view: &SidecarView, stops: &[ClusterEndpoint<'_>]) -> Option<String> {
    view.mesh.mtls()?;
    let own = view.proxy.tag_sets();
    let refusal = |tags: &CompactMap| {
        let permission = policy::for_inbound(view.policies::<TrafficPermission>(), tags);
        match permission {
            None => Some("no TrafficPermission lets anybody connect to it".to_owned()),
            Some(one) if policy::has_source(one, &own) => None,
            Some(one) => Some(format!(
                "{} decides who may connect to it, and has no source that is this proxy",
                one.key
            )),
        }
    };
    let refusals: Option<Vec<_>> = stops.iter().map(|stop| refusal(stop.tags)).collect();
    refusals?.pop()
}
