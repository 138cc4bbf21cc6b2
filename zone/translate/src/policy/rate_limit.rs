//! Decides the limits on requests. As in Kuma, a RateLimit overrides all MeshRateLimits.

pub mod legacy;
pub mod mesh;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::{GatewayGroupView, ListenerPolicies};
use torii_ir::{self as ir, Diagnostics};
use torii_resource::kinds::RateLimit;
use torii_resource::policy::{self, Policy};

use crate::policy::context::{PolicyContext, PolicyScope, PolicyTarget};
use crate::policy::inbound::InboundContext;
use crate::policy::translate_or_report;
use crate::upstream::policies::SidecarPolicies;

/// Returns the limits on the requests and on the connections of an inbound. As in Kuma, a sidecar
/// ignores the MeshRateLimits of an inbound that has a RateLimit, and a zone egress applies both kinds.
pub(super) fn for_inbound(
    context: &InboundContext<'_>,
    report: &mut Diagnostics,
) -> (
    Vec<ir::ForClients<Option<ir::RateLimit>>>,
    Option<ir::ConnectionRate>,
) {
    let policies = context.select::<RateLimit>();
    let translate = |policy: &_| Ok(legacy::translate(policy)?.map(Some));
    let mut limits = context.translate_all(&policies, translate, report);
    if !context.is_external && !policies.is_empty() {
        return (limits, None);
    }
    let mesh = mesh::inbound(context.matched, context.xds_name, report);
    let by_client = mesh
        .by_client
        .into_iter()
        .map(|(id, limit)| (Some(id), limit));
    let all = by_client.chain(mesh.requests.map(|limit| (None, Some(limit))));
    limits.extend(all.map(|(spiffe_id, value)| {
        let client = ir::ClientCondition {
            spiffe_id,
            ..ir::ClientCondition::default()
        };
        let clients = ir::Clients::Matching {
            client,
            except: Vec::new(),
        };
        ir::ForClients { clients, value }
    }));
    (limits, mesh.connections)
}

/// Returns the limit of a sidecar's requests to a service outside the mesh. Other requests are
/// limited at their destination (policies §4.6).
pub fn for_external_outbound(
    policies: SidecarPolicies<'_>,
    service: &str,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<ir::RateLimit> {
    let policy = policies.select::<RateLimit>(service)?;
    translate_or_report(policy, legacy::translate, xds_name, report)
}

/// Returns the limit of a gateway's route. A sidecar's requests are limited at their destination.
pub(super) fn for_route(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> Option<ir::RateLimit> {
    let PolicyScope::Listener { policies, .. } = context.scope else {
        return None;
    };
    if context.backends.is_empty() {
        return None;
    }
    select_legacy(policies, context.backends)
        .and_then(|policy| translate_or_report(policy, legacy::translate, context.xds_name, report))
        .or_else(|| mesh::route(context, report))
}

/// Returns every valid RateLimit that selects a listener of the gateway, oldest first, followed by
/// the MeshRateLimits. Each name occurs once.
///
/// The limits of single HTTPRoutes and GRPCRoutes are left out, so they stay in their route tables.
/// In a shared filter, a change by the route's owner would reset the buckets of other routes.
pub(crate) fn for_gateway(view: &GatewayGroupView) -> Vec<ir::RateLimit> {
    let listeners = view.listeners.iter().map(|listener| &listener.policies);
    let all = listeners.chain(view.api.iter().map(|api| &api.policies));
    let candidates = all
        .clone()
        .flat_map(|matched| matched.of_kind::<RateLimit>());
    let by_age: BTreeMap<_, _> = candidates
        .map(|candidate| candidate.policy)
        .map(|policy| ((policy.created, &policy.key.name), policy))
        .collect();
    let policies = by_age.into_values();
    let single = view.api.iter().flat_map(|api| {
        let listeners = api.gateway.listeners.of_gateway();
        let per_listener = listeners.map(|listener| api.policies_of([listener]));
        per_listener.filter(|policies| !Arc::ptr_eq(policies, &api.policies))
    });
    let merged = all
        .cloned()
        .chain(single)
        .flat_map(|policies| mesh::candidates(&policies.matched));
    let mut names = BTreeSet::new();
    policies
        .filter_map(|policy| legacy::translate(policy).ok()?)
        .chain(merged)
        .filter(|limit| names.insert(limit.source.resource.name.clone()))
        .collect()
}

/// Returns the RateLimit that applies to a route.
fn select_legacy<'a>(
    policies: &'a ListenerPolicies,
    backends: &[PolicyTarget<'_>],
) -> Option<&'a Policy<RateLimit>> {
    let candidates = policies.of_kind::<RateLimit>();
    policy::for_route(backends.iter().map(|backend| {
        let policy = policy::for_destination(&candidates, backend.destination);
        (backend.destination, policy)
    }))
}
