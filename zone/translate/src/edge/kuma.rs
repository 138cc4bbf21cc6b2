//! Finds the edge policies of a MeshGateway's listeners and routes.

use std::sync::Arc;

use torii_gateway_api::edge::{AttachedPolicy, MeshEdgePolicies};
use torii_index::{GatewayGroupView, ListenerView};
use torii_ir::edge::Challenges;
use torii_ir::name::ANY_HOST;
use torii_ir::{self as ir, Diagnostics};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::tls::Mode as TlsMode;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::edge::ListenerTraffic;
use torii_resource::tags::Tags;
use torii_resource::{ResourceKey, hostname};

use super::{ListenerEdge, report_not_applied};
use crate::kuma::certificate;
use crate::kuma::listener::ListenerGroup;

/// Returns the policies that target a route.
pub(crate) fn of_route<'a>(
    policies: &'a MeshEdgePolicies,
    route: &ResourceKey,
) -> impl Iterator<Item = &'a AttachedPolicy> + use<'a> {
    policies
        .by_target
        .get(route)
        .into_iter()
        .flat_map(|targeting| targeting.iter())
        .map(|(_, attached)| attached)
}

/// Returns the policies that target the MeshGateway, each with the tags that select its listeners.
fn of_gateway(view: &GatewayGroupView) -> &[(Tags, AttachedPolicy)] {
    if let Some(gateway) = &view.gateway
        && let Some(policies) = view.edge_policies.by_target.get(&gateway.key)
    {
        return policies;
    }
    &[]
}

/// Only the MeshGateway's own tags count, because the operator of a proxy chooses the others.
fn selects(tags: &Tags, view: &GatewayGroupView, listener: &ListenerView) -> bool {
    let common = view.gateway.as_ref().map(|gateway| &gateway.tags);
    tags.iter()
        .all(|(key, value)| listener.spec.tags.get(key).or_else(|| common?.get(key)) == Some(value))
}

/// Reports the fields of policies that none of the listeners which they select can use.
pub(crate) fn report_unused_fields(view: &GatewayGroupView, report: &mut Diagnostics) {
    for (tags, attached) in of_gateway(view) {
        let mut listeners = Vec::new();
        for listener in view
            .listeners
            .iter()
            .filter(|listener| selects(tags, view, listener))
        {
            let protocol = listener.spec.protocol();
            let mode = listener.spec.tls.as_ref().map(|tls| tls.mode());
            listeners.push(ListenerTraffic {
                is_http: matches!(protocol, Protocol::Http | Protocol::Https),
                terminates_tls: protocol == Protocol::Https || mode == Some(TlsMode::Terminate),
            });
        }
        if let Some(cause) = attached.policy.why_unused(&listeners) {
            report_not_applied(&attached.policy.source, &cause, "", report);
        }
    }
}

/// Returns the policies of a listener.
pub(crate) fn of_listener(view: &GatewayGroupView, listener: &ListenerView) -> Vec<AttachedPolicy> {
    let mut attached = Vec::new();
    for (tags, policy) in of_gateway(view) {
        if selects(tags, view, listener) {
            attached.push(policy.clone());
        }
    }
    for closed in &view.edge_policies.closed {
        if let Some(gateway) = &view.gateway
            && gateway.key == closed.gateway
            && let Some(hostname) = hostname::normalize(&listener.spec.hostname)
        {
            attached.extend(closed.attach(listener.spec.port, &hostname));
        }
    }
    attached
}

/// Warns about the policies whose tags select no listener.
pub(crate) fn report_unselected(view: &GatewayGroupView, report: &mut Diagnostics) {
    for (tags, attached) in of_gateway(view) {
        if !view
            .listeners
            .iter()
            .any(|listener| selects(tags, view, listener))
        {
            report_not_applied(
                &attached.policy.source,
                "the tags in targetRefs select no listener of the MeshGateway: correct them",
                "all listeners",
                report,
            );
        }
    }
}

/// Returns the ACME challenges for the certificates of all listeners.
fn pending_challenges(view: &GatewayGroupView) -> Challenges {
    let mut challenges = Challenges::default();
    for listener in &view.listeners {
        for source in certificate::sources(&listener.spec) {
            if let Some(Type::Secret(name)) = &source.r#type
                && let Some(pending) = view.edge_policies.challenges.get(name.as_str())
            {
                challenges.extend(pending.clone());
            }
        }
    }
    challenges
}

/// Returns the edge policies of an HTTP listener of `group`, which `chain` serves.
pub(crate) fn listener_edge(
    view: &GatewayGroupView,
    group: &ListenerGroup<'_>,
    listener: &ListenerView,
    chain: &ir::Chain,
) -> ListenerEdge {
    let challenges = if chain.tls == ir::DownstreamTls::None {
        pending_challenges(view)
    } else {
        Challenges::default()
    };
    let wildcard = group
        .listeners
        .iter()
        .find(|(hostname, other)| hostname == ANY_HOST && other.index != listener.index);
    ListenerEdge {
        attached: of_listener(view, listener).into(),
        client: chain.client.clone(),
        is_masqueraded: super::client::is_masqueraded(view),
        verification: chain.client_validation.clone(),
        certificate_check: None,
        challenges,
        of_mesh: Some(Arc::clone(&view.edge_policies)),
        of_wildcard: wildcard
            .map(|(_, wildcard)| of_listener(view, wildcard))
            .unwrap_or_default(),
    }
}
