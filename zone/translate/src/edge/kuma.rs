//! Finds the edge policies of a MeshGateway's listeners and routes.

use std::sync::Arc;

use torii_gateway_api::edge::{AttachedPolicy, MeshEdgePolicies};
use torii_index::{GatewayGroupView, ListenerView};
use torii_ir::name::ANY_HOST;
use torii_ir::{self as ir, Diagnostics};
use torii_proto::kuma::system::v1alpha1::data_source::Type;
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
        .flat_map(|all| all.iter())
        .map(|(_, attached)| attached)
}

fn of_gateway(view: &GatewayGroupView) -> &[(Tags, AttachedPolicy)] {
    let all = view
        .gateway
        .as_ref()
        .and_then(|gateway| view.edge_policies.by_target.get(&gateway.key));
    all.map_or(&[], |all| all)
}

/// Only the MeshGateway's own tags count, because whoever runs a proxy chooses the others.
fn selects(tags: &Tags, view: &GatewayGroupView, listener: &ListenerView) -> bool {
    let common = view.gateway.as_ref().map(|gateway| &gateway.tags);
    tags.iter()
        .all(|(key, value)| listener.spec.tags.get(key).or_else(|| common?.get(key)) == Some(value))
}

/// Returns the policies of a listener.
pub(crate) fn of_listener(view: &GatewayGroupView, listener: &ListenerView) -> Vec<AttachedPolicy> {
    let selected = of_gateway(view)
        .iter()
        .filter(|(tags, _)| selects(tags, view, listener));
    let mut attached: Vec<_> = selected.map(|(_, attached)| attached.clone()).collect();
    for closed in &view.edge_policies.closed {
        if view
            .gateway
            .as_ref()
            .is_some_and(|gateway| gateway.key == closed.gateway)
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
                &attached.policy,
                "the tags in targetRefs select no listener of the MeshGateway: correct them",
                "all listeners",
                report,
            );
        }
    }
}

/// Returns the edge policies of an HTTP listener of `group`, which `chain` serves.
pub(crate) fn listener_edge(
    view: &GatewayGroupView,
    group: &ListenerGroup<'_>,
    listener: &ListenerView,
    chain: &ir::Chain,
) -> ListenerEdge {
    let secrets = view
        .listeners
        .iter()
        .flat_map(|own| certificate::sources(&own.spec))
        .filter_map(|source| match &source.r#type {
            Some(Type::Secret(name)) => view.edge_policies.challenges.get(name.as_str()),
            _ => None,
        });
    let challenges = secrets
        .flatten()
        .filter(|_| chain.tls == ir::DownstreamTls::None);
    let wildcard = group
        .listeners
        .iter()
        .find(|(hostname, own)| hostname == ANY_HOST && own.index != listener.index);
    ListenerEdge {
        attached: of_listener(view, listener).into(),
        client: chain.client.clone(),
        is_masqueraded: super::client::is_masqueraded(view),
        verification: chain.client_validation.clone(),
        challenges: challenges
            .map(|(name, own)| (name.clone(), own.clone()))
            .collect(),
        of_mesh: Some(Arc::clone(&view.edge_policies)),
        of_wildcard: wildcard
            .map(|(_, own)| of_listener(view, own))
            .unwrap_or_default(),
    }
}
