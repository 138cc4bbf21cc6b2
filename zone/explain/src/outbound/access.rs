//! Explains whether the destination's proxy accepts a request, and whether the sidecar lets it leave
//! the mesh.

use std::net::IpAddr;

use torii_api_types::explain::{BackendProblem, OutboundQuery, default_port};
use torii_index::{SidecarView, UpstreamView};
use torii_ir::{
    Diagnostics, Endpoint, PassthroughProtocol, PassthroughRule, PassthroughTarget,
    PermissionAction, Source,
};
use torii_resource::kinds::{Mesh, MeshPassthrough};
use torii_resource::{Kind as _, hostname};
use torii_translate::policy::passthrough;
use torii_translate::policy::permission::Authorizer;

use super::OutboundContext;
use super::context::hostname as requested_host;

/// Returns the denial if the proxies of all `endpoints` deny the sidecar. Otherwise returns a note
/// on the MeshTrafficPermission that decides, or `None` if none does.
pub(super) fn verdict(
    context: &OutboundContext,
    upstreams: &UpstreamView,
    endpoints: &[&Endpoint],
    http: bool,
) -> Option<Result<String, BackendProblem>> {
    let view = &context.view;
    let authorizer = Authorizer::new(&view.mesh, &view.access, view.policies());
    let tag_sets = view.proxy.tag_sets();
    let mut decisions: Vec<_> = endpoints
        .iter()
        .map(|endpoint| {
            let authorization = authorizer.endpoint(&context.access, upstreams, endpoint)?;
            Some(authorization.decide(&view.mesh.name, &tag_sets))
        })
        .collect();
    let allowing = decisions
        .iter()
        .flatten()
        .find(|all| all.action != PermissionAction::Deny);
    if let Some(decision) = allowing {
        if !decision.by_rules {
            return None;
        }
        let Source { resource, field } = decision.source.as_ref()?;
        let shadow = match decision.action {
            PermissionAction::AllowWithShadowDeny => ", and counted as a shadow denial",
            _ => "",
        };
        return Some(Ok(format!("allowed by {field} of {resource}{shadow}")));
    }
    if decisions.contains(&None) {
        let note = "the permissions of endpoints in other zones are not evaluated";
        return Some(Ok(note.to_owned()));
    }
    let decision = decisions.pop()??;
    let reason = match (decision.source, decision.by_rules) {
        (None, false) => {
            "denied because no TrafficPermission applies to the destination".to_owned()
        }
        (None, true) => {
            "denied because no MeshTrafficPermission of the destination matches this proxy"
                .to_owned()
        }
        (Some(Source { resource, .. }), false) => format!(
            "denied by {resource}, which applies to the destination and does not list this proxy as a source"
        ),
        (Some(Source { resource, field }), true) => format!("denied by {field} of {resource}"),
    };
    Some(Err(BackendProblem {
        status: http.then_some(if decision.by_rules { 403 } else { 503 }),
        ..BackendProblem::new(reason)
    }))
}

/// Returns why the sidecar refuses a request to a destination outside the mesh, or adds a note on
/// the policy that allows it. `address` is `None` if the hostname is not resolved.
pub(super) fn passthrough_denial(
    view: &SidecarView,
    query: &OutboundQuery,
    address: Option<IpAddr>,
    notes: &mut Vec<String>,
) -> Option<String> {
    let passthrough = passthrough::translate(view, &mut Diagnostics::default());
    let Source { resource, field } = &passthrough.source;
    let Some(rules) = &passthrough.allowed else {
        let has_policy = !view.matched.of_kind::<MeshPassthrough>().is_empty();
        notes.extend(has_policy.then(|| format!("allowed by {field} of {resource}")));
        return None;
    };
    if resource.kind == Mesh::DESCRIPTOR.name {
        let mesh = &view.mesh.name;
        return Some(format!(
            "Mesh {mesh} has networking.outbound.passthrough: false"
        ));
    }
    let request = &query.request;
    let port = u32::from(request.port.unwrap_or_else(|| default_port(request.tls)));
    let host = requested_host(query);
    let candidates = rules.iter().filter(|rule| {
        rule.port.is_none_or(|allowed| allowed == port)
            && request.tls == (rule.protocol == PassthroughProtocol::Tls)
    });
    let matches = |rule: &&PassthroughRule| match &rule.target {
        PassthroughTarget::Domain(domain) => hostname::covers(domain, &host),
        PassthroughTarget::Network(network) => address.is_some_and(|ip| network.contains(&ip)),
    };
    let is_network = |rule: &&PassthroughRule| matches!(rule.target, PassthroughTarget::Network(_));
    if let Some(rule) = candidates.clone().find(matches) {
        let Source { resource, field } = &rule.source;
        notes.push(format!("allowed by {field} of {resource}"));
    } else if let Some(rule) = candidates.clone().find(is_network)
        && address.is_none()
    {
        let resource = &rule.source.resource;
        notes.push(format!(
            "allowed only if the hostname resolves to an address in {resource}"
        ));
    } else {
        return Some(format!(
            "{field} of {resource} does not allow the destination"
        ));
    }
    None
}
