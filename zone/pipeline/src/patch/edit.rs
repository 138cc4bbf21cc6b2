//! Edits a snapshot for a patch. Tracks the origin of each resource and recomputes the
//! dependencies of changed resources.

use std::sync::Arc;

use bytes::Bytes;
use prost::{Message, Name as _};

use torii_ir::ResourceSelector;
use torii_proto::descriptor;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, Listener};
use torii_proto::envoy::config::route::v3::{RouteConfiguration, ScopedRouteConfiguration};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::Secret;
use torii_proto::envoy::service::runtime::v3::Runtime;

use crate::patch::effect::Effect;
use crate::patch::{ResourceOrigins, order, references};
use torii_render::wire;
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// Origin of resources from a template's `resources` list.
pub(super) const ORIGIN_RAW: &str = "proxy-template-raw";
/// Origin of resources that a modification adds.
pub(super) const ORIGIN_MODIFICATIONS: &str = "proxy-template-modifications";

/// A proxy's snapshot while patches are applied to it.
pub(super) struct SnapshotEditor<'p> {
    snapshot: &'p mut XdsSnapshot,
    origins: &'p mut ResourceOrigins,
}

/// Resources paired with their new bodies.
pub(super) type PatchedResources = Vec<(Arc<XdsResource>, Vec<u8>)>;

/// Selects the resources that a modification applies to. An empty field matches everything.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PatchMatch<'a> {
    pub(super) origin: &'a str,
    pub(super) name: &'a str,
}

impl<'a> From<&'a ResourceSelector> for PatchMatch<'a> {
    fn from(selector: &'a ResourceSelector) -> Self {
        Self {
            origin: &selector.origin,
            name: &selector.name,
        }
    }
}

impl<'p> SnapshotEditor<'p> {
    pub(super) fn new(snapshot: &'p mut XdsSnapshot, origins: &'p mut ResourceOrigins) -> Self {
        Self { snapshot, origins }
    }

    pub(super) fn is_sidecar(&self) -> bool {
        self.origins.is_sidecar
    }

    /// Returns the matching resources of one type, sorted by name.
    pub(super) fn matching(
        &self,
        type_url: TypeUrl,
        matcher: PatchMatch<'_>,
    ) -> Vec<Arc<XdsResource>> {
        let unhashed = if self.is_sidecar() {
            None
        } else {
            without_hash(matcher.name)
        };
        self.snapshot
            .of_type(type_url)
            .filter(|resource| {
                matcher.name.is_empty()
                    || resource.name == matcher.name
                    || unhashed.as_ref() == Some(&resource.name)
            })
            .filter(|resource| {
                matcher.origin.is_empty()
                    || self.origins.get(type_url, &resource.name) == matcher.origin
            })
            .cloned()
            .collect()
    }

    /// Adds a resource, replacing any with the same name.
    pub(super) fn add(
        &mut self,
        type_url: TypeUrl,
        body: Vec<u8>,
        origin: &'static str,
    ) -> Result<Effect, String> {
        let resource = build_resource(type_url, body)?;
        self.origins.insert(type_url, &resource.name, origin);
        let version = resource.version.clone();
        let before = self.snapshot.insert(type_url, resource);
        let unchanged = before.is_some_and(|before| before.version == version);
        Ok(Effect::from_changed(!unchanged))
    }

    /// Replaces the bodies of resources. If one is invalid, none is replaced.
    pub(super) fn replace(
        &mut self,
        type_url: TypeUrl,
        bodies: PatchedResources,
    ) -> Result<(), String> {
        let mut changed = Vec::with_capacity(bodies.len());
        for (before, body) in bodies {
            let after = build_resource(type_url, body)?;
            if after.name != before.name {
                return Err(format!("must not change the name '{}'", before.name));
            }
            if after.version != before.version {
                changed.push(after);
            }
        }
        for resource in changed {
            self.snapshot.insert(type_url, resource);
        }
        Ok(())
    }

    /// Removes a resource and the dependencies that nothing else references.
    pub(super) fn remove(&mut self, type_url: TypeUrl, resource: &XdsResource) {
        self.snapshot.remove(type_url, &resource.name);
        if type_url == TypeUrl::Cluster {
            self.snapshot.remove(TypeUrl::Endpoint, &resource.name);
        }
        let referrer_types = [TypeUrl::Listener, TypeUrl::ScopedRoute];
        self.remove_unused(
            TypeUrl::Route,
            &resource.routes,
            &referrer_types,
            |referrer| &referrer.routes,
        );
        let referrer_types = [TypeUrl::Listener, TypeUrl::Route];
        self.remove_unused(
            TypeUrl::ExtensionConfig,
            &resource.extensions,
            &referrer_types,
            |referrer| &referrer.extensions,
        );
        let scoped = |listener: &Arc<XdsResource>| listener.scoped;
        if resource.scoped && !self.snapshot.of_type(TypeUrl::Listener).any(scoped) {
            for scope in self.matching(TypeUrl::ScopedRoute, PatchMatch::default()) {
                self.remove(TypeUrl::ScopedRoute, &scope);
            }
        }
    }

    /// Removes each resource in `names` that no resource of the `referrer_types` references.
    fn remove_unused(
        &mut self,
        type_url: TypeUrl,
        names: &[Arc<str>],
        referrer_types: &[TypeUrl],
        dependencies: impl Fn(&XdsResource) -> &[Arc<str>],
    ) {
        for name in names {
            let referenced = referrer_types
                .iter()
                .flat_map(|type_url| self.snapshot.of_type(*type_url))
                .any(|referrer| dependencies(referrer).contains(name));
            if !referenced {
                self.snapshot.remove(type_url, name);
            }
        }
    }

    /// Runs `change` on each matching listener. Returns the combined effect and the new bodies of
    /// the changed listeners.
    pub(super) fn changed_listeners(
        &self,
        matcher: PatchMatch<'_>,
        mut change: impl FnMut(&mut Listener) -> Result<Effect, String>,
    ) -> Result<(Effect, PatchedResources), String> {
        let mut combined = Effect::NoMatch;
        let mut bodies = Vec::new();
        for resource in self.matching(TypeUrl::Listener, matcher) {
            let mut listener: Listener = decode(&resource.body)?;
            let effect = change(&mut listener)?;
            if effect == Effect::Changed {
                bodies.push((resource, canonical(TypeUrl::Listener, &listener)?));
            }
            combined = combined.max(effect);
        }
        Ok((combined, bodies))
    }
}

/// Returns the name in Torii of a gateway's listener or route configuration that a Kuma zone names
/// `GATEWAY-HASH:PROTOCOL:PORT...` (kds §4.7). One patch then serves the zones of both.
fn without_hash(name: &str) -> Option<String> {
    let (gateway, rest) = name.split_once(':')?;
    let (gateway, _) = torii_resource::name::split_hash(gateway)?;
    Some(format!("{gateway}:{rest}"))
}

/// Returns the network filter list of each of the listener's filter chains.
pub(super) fn filter_lists(listener: &mut Listener) -> impl Iterator<Item = &mut Vec<Filter>> {
    listener
        .filter_chains
        .iter_mut()
        .chain(&mut listener.default_filter_chain)
        .map(|chain| &mut chain.filters)
}

/// Runs `change` on each HTTP connection manager of a listener and returns the combined effect.
pub(super) fn for_each_manager(
    listener: &mut Listener,
    mut change: impl FnMut(&mut HttpConnectionManager) -> Result<Effect, String>,
) -> Result<Effect, String> {
    let mut combined = Effect::NoMatch;
    for filter in filter_lists(listener).flatten() {
        let Some(ConfigType::TypedConfig(config)) = &mut filter.config_type else {
            continue;
        };
        if config.type_url != HttpConnectionManager::type_url() {
            continue;
        }
        let mut manager: HttpConnectionManager = decode(&config.value)?;
        let effect = change(&mut manager)?;
        if effect == Effect::Changed {
            *config = wire::any(&manager);
        }
        combined = combined.max(effect);
    }
    Ok(combined)
}

/// Decodes a message that was encoded by the renderer or through the descriptor pool.
pub(super) fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, String> {
    M::decode(bytes).map_err(|error| error.to_string())
}

/// Returns the canonical encoding of a changed message.
pub(super) fn canonical(type_url: TypeUrl, message: &impl Message) -> Result<Vec<u8>, String> {
    descriptor::canonical(type_url.as_str(), &message.encode_to_vec())
        .map_err(|error| error.to_string())
}

/// Builds a resource from an encoded message, taking its name and dependencies from the message.
fn build_resource(type_url: TypeUrl, mut body: Vec<u8>) -> Result<XdsResource, String> {
    let name = match type_url {
        TypeUrl::Cluster => decode::<Cluster>(&body)?.name,
        TypeUrl::Endpoint => decode::<ClusterLoadAssignment>(&body)?.cluster_name,
        TypeUrl::Listener => {
            let mut listener: Listener = decode(&body)?;
            if order::move_proxy_protocol_first(&mut listener) {
                body = canonical(type_url, &listener)?;
            }
            listener.name
        }
        TypeUrl::Route => decode::<RouteConfiguration>(&body)?.name,
        TypeUrl::Secret | TypeUrl::Certificate => decode::<Secret>(&body)?.name,
        TypeUrl::Runtime => decode::<Runtime>(&body)?.name,
        TypeUrl::ScopedRoute => decode::<ScopedRouteConfiguration>(&body)?.name,
        TypeUrl::ExtensionConfig => decode::<TypedExtensionConfig>(&body)?.name,
    };
    if name.is_empty() {
        return Err("the resource has no name".to_owned());
    }
    let dependencies = references::find(type_url, &body).map_err(|error| error.to_string())?;
    Ok(dependencies
        .attach_to(XdsResource::from_body(name, Bytes::from(body)).with_decoded_filters(type_url)))
}
