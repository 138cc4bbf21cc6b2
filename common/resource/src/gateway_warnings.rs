//! Finds combinations of a MeshGateway, its routes and its policies that are served as in Kuma, but
//! not as their author would expect.
//!
//! The REST API runs these checks on a write, and each zone runs them for `torii status`, so both
//! report the same text. A zone knows the tags of the proxies. The API substitutes the selectors of
//! the MeshGateway, and so misses a route or policy that selects any other tag of a proxy.

mod hostnames;
mod policies;
mod related;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;

use crate::kinds::{TrafficLog, TrafficPermission};
use crate::meta::{Resource, ResourceKey};
use crate::policy::{Policy, first_match};
use crate::tags::{Tags, match_rank};
use crate::{Kind, kinds};

/// A MeshGateway as bound to proxies with the same tags.
#[derive(Debug)]
pub struct GatewayBinding<'a> {
    /// Key of the MeshGateway, or of a Gateway of Gateway API.
    pub key: &'a ResourceKey,
    /// Tags of the proxies.
    pub proxy_tags: &'a Tags,
    /// All listeners, in document order.
    pub listeners: Vec<ListenerBinding<'a>>,
    /// Backends that the gateway has besides those of [`ListenerBinding::routes`]. It suffices to
    /// list those that `logs` select.
    pub backends: Vec<Tags>,
    /// At least the TrafficLogs whose sources match a listener.
    pub logs: Vec<&'a Policy<TrafficLog>>,
    /// At least the TrafficPermissions whose destinations match a listener.
    pub permissions: Vec<&'a Policy<TrafficPermission>>,
}

/// A listener with its routes.
#[derive(Debug)]
pub struct ListenerBinding<'a> {
    /// The listener's spec.
    pub spec: &'a Listener,
    /// Merged tags (gateway-xds §1.4).
    pub tags: &'a Tags,
    /// The routes that select the listener, sorted by name. [`depend_on_change`] lists the fields
    /// that the checks read.
    pub routes: Vec<(&'a ResourceKey, &'a Route)>,
}

/// A field that does not have the expected effect.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{resource}: {field}: {reason}")]
pub struct GatewayWarning {
    /// The resource to correct.
    pub resource: ResourceKey,
    /// Path of the field in that resource.
    pub field: String,
    /// The effect and the fix.
    pub reason: String,
}

/// Selects the resources that warnings must involve, as their subject or their cause.
type IsRelevant<'a> = &'a dyn Fn(&ResourceKey) -> bool;

impl GatewayBinding<'_> {
    /// Returns the warnings that involve a resource for which `is_relevant` holds. There may be
    /// duplicates.
    pub fn warnings(&self, is_relevant: IsRelevant<'_>) -> Vec<GatewayWarning> {
        let is_gateway_relevant = is_relevant(self.key);
        let is_relevant = |key: &ResourceKey| is_gateway_relevant || is_relevant(key);
        let mut warnings = hostnames::check(self, &is_relevant);
        let others = policies::check(self)
            .into_iter()
            .chain(self.ambiguous_cross_mesh_listeners());
        warnings.extend(others.filter(|warning| is_relevant(&warning.resource)));
        warnings
    }

    /// Warns about cross-mesh listeners whose tags also match one on another port. Clients and
    /// ingresses select a listener by tags alone (mesh-traffic §5.3).
    fn ambiguous_cross_mesh_listeners(&self) -> impl Iterator<Item = GatewayWarning> {
        let listeners = self
            .listeners
            .iter()
            .enumerate()
            .filter(|(_, listener)| listener.spec.cross_mesh);
        listeners.clone().filter_map(move |(index, listener)| {
            let (_, other) = listeners.clone().find(|(_, other)| {
                other.spec.port != listener.spec.port
                    && match_rank(listener.tags, other.tags).is_some()
            })?;
            let port = listener.spec.port;
            let other_port = other.spec.port;
            Some(GatewayWarning {
                resource: self.key.clone(),
                field: format!("conf.listeners[{index}].tags"),
                reason: format!(
                    "also match the crossMesh listener on port {other_port}, which therefore gets a share of the requests for port {port}: add a tag that only this listener has, such as port: \"{port}\""
                ),
            })
        })
    }
}

/// Returns whether replacing one version of a route with another can change any warning.
pub fn depend_on_change(before: &Route, after: &Route) -> bool {
    let (Route::Http(before), Route::Http(after)) = (before, after) else {
        return before != after;
    };
    let mut rules = before.rules.iter().zip(&after.rules);
    before.hostnames != after.hostnames
        || before.rules.len() != after.rules.len()
        || rules.any(|(before, after)| {
            let [old, new] = [before, after]
                .map(|rule| rule.backends.iter().map(|backend| &backend.destination));
            before.matches != after.matches || old.ne(new)
        })
}

/// The kinds that [`for_mesh`] reads.
pub const KINDS: [&str; 4] = [
    kinds::MeshGateway::DESCRIPTOR.name,
    kinds::MeshGatewayRoute::DESCRIPTOR.name,
    TrafficLog::DESCRIPTOR.name,
    TrafficPermission::DESCRIPTOR.name,
];

/// Returns the sorted warnings about the resources of one mesh that involve a resource for which
/// `is_relevant` holds. `resources` must be sorted by key. Those that do not decode are skipped.
pub fn for_mesh(resources: &[Arc<Resource>], is_relevant: IsRelevant<'_>) -> Vec<GatewayWarning> {
    let gateways = decode_all::<kinds::MeshGateway>(resources);
    if gateways.is_empty() {
        return Vec::new();
    }
    let routes = decode_all::<kinds::MeshGatewayRoute>(&related::routes(resources, is_relevant));
    let logs = decode_all(resources);
    let permissions = decode_all(resources);
    let routes_for = |tags: &Tags| {
        let selecting = routes
            .iter()
            .filter(|route| first_match(&route.spec.selectors, tags).is_some());
        selecting
            .filter_map(|route| Some((&route.key, route.spec.conf.as_ref()?.route.as_ref()?)))
            .collect()
    };
    let mut warnings = Vec::new();
    for gateway in &gateways {
        let listeners = gateway.spec.conf.iter().flat_map(|conf| &conf.listeners);
        for selector in &gateway.spec.selectors {
            let merged: Vec<Tags> = listeners
                .clone()
                .map(|listener| {
                    let layers = [&selector.r#match, &gateway.spec.tags, &listener.tags];
                    let pairs = layers.into_iter().flatten();
                    pairs
                        .map(|(key, value)| (key.clone(), value.clone()))
                        .collect::<Tags>()
                })
                .collect();
            let listeners = listeners.clone().zip(&merged);
            let binding = GatewayBinding {
                key: &gateway.key,
                proxy_tags: &selector.r#match,
                listeners: listeners
                    .map(|(spec, tags)| ListenerBinding {
                        spec,
                        tags,
                        routes: routes_for(tags),
                    })
                    .collect(),
                backends: Vec::new(),
                logs: logs.iter().collect(),
                permissions: permissions.iter().collect(),
            };
            warnings.extend(binding.warnings(is_relevant));
        }
    }
    warnings.sort_unstable();
    warnings.dedup();
    warnings
}

fn decode_all<K: Kind>(resources: &[Arc<Resource>]) -> Vec<Policy<K>> {
    resources
        .iter()
        .filter(|resource| resource.key.kind.as_str() == K::DESCRIPTOR.name)
        .filter_map(|resource| Policy::decode(resource).ok())
        .collect()
}
