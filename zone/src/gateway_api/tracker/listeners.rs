//! Finds the listeners that serve an object, without reading the others of its Gateway.

use std::sync::Arc;

use torii_gateway_api::{ResolvedGateway, ResolvedListener, RouteKind};
use torii_ir::ResourceRef;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::status::{ApiCondition, PROGRAMMED};
use torii_resource::gateway_api::{EDGE_KINDS, copy_name};
use torii_translate::{listener_uses, route_uses};

use super::{TrackedObject, edge};
use crate::gateway_api::conditions::GatewayProxies;

impl TrackedObject {
    /// Returns the listeners of `gateway` that the parents of a route have.
    pub(super) fn parent_listeners<'a>(
        &self,
        gateway: &'a ResolvedGateway,
    ) -> Vec<&'a ResolvedListener> {
        let mut listeners = Vec::new();
        for (kind, parent) in &*self.parents {
            let name = parent.resource_name();
            for stored in [copy_name(&name), name] {
                listeners.extend(
                    gateway
                        .listeners
                        .of_owner(&ResourceKey::new(kind, "", &stored)),
                );
            }
        }
        listeners
    }
}

/// Returns `Programmed` for the listener `name` of a Gateway or ListenerSet, if Envoy rejects it.
pub(super) fn withheld_listener(
    proxies: &GatewayProxies,
    gateway: Option<&Arc<ResolvedGateway>>,
    key: &ResourceKey,
    name: &str,
) -> Option<ApiCondition> {
    proxies.withheld(PROGRAMMED, key, "")?;
    let listener = gateway?
        .listeners
        .of_owner(key)
        .find(|listener| *listener.name == *name)?;
    proxies.withheld(PROGRAMMED, key, &listener.source.field)
}

pub(super) fn route_ref(key: &ResourceKey) -> Option<ResourceRef> {
    Some(ResourceRef {
        kind: RouteKind::of(key)?.name(),
        mesh: key.mesh.as_str().into(),
        name: key.name.as_str().into(),
    })
}

/// Returns whether an object uses an xDS resource of `gateway`. If `name` is set, only the listeners
/// with that name count.
pub(super) fn uses(
    gateway: &ResolvedGateway,
    key: &ResourceKey,
    object: &TrackedObject,
    name: Option<&str>,
    xds: &str,
) -> bool {
    if EDGE_KINDS.contains(&key.kind.as_str()) {
        return edge::uses(gateway, key, xds);
    }
    let has_name = |listener: &&ResolvedListener| name.is_none_or(|name| *name == *listener.name);
    let Some(route) = route_ref(key) else {
        return gateway
            .listeners
            .of_owner(key)
            .filter(has_name)
            .any(|listener| listener_uses(gateway, listener, xds));
    };
    object
        .parent_listeners(gateway)
        .into_iter()
        .filter(has_name)
        .any(|listener| {
            let attached = listener.routes.get(&route);
            attached.is_some_and(|route| {
                listener_uses(gateway, listener, xds) || route_uses(route, xds)
            })
        })
}
