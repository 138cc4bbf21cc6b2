//! The parts under a template's hands: who they come from, and their exchange with dependencies made anew.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::{Message, Name as _};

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

use crate::policy::proxy_template::effect::Effect;
use crate::policy::proxy_template::{order, references};
use crate::policy::tracing::CLUSTER_PREFIX;
use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};
use crate::wire;

/// Origin of a template's `resources`.
pub(super) const RAW: &str = "proxy-template-raw";
/// Origin of what its modifications add.
pub(super) const ADDED: &str = "proxy-template-modifications";

/// The parts of a proxy while a template changes them.
pub(super) struct Edit<'p> {
    parts: &'p mut XdsSnapshot,
    /// Origins of what the template brought.
    brought: BTreeMap<(TypeUrl, String), &'static str>,
}

/// Parts with their new bodies.
pub(super) type PatchedResources = Vec<(Arc<XdsResource>, Vec<u8>)>;

/// Conditions of a modification on a part: nothing where empty.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PatchMatch<'a> {
    pub(super) origin: &'a str,
    pub(super) name: &'a str,
}

impl<'p> Edit<'p> {
    pub(super) fn new(parts: &'p mut XdsSnapshot) -> Self {
        Self {
            parts,
            brought: BTreeMap::new(),
        }
    }

    /// The parts of a type that a modification means, in order of name.
    pub(super) fn matching(&self, of: TypeUrl, wanted: PatchMatch<'_>) -> Vec<Arc<XdsResource>> {
        self.parts
            .of_type(of)
            .filter(|part| wanted.name.is_empty() || part.name == wanted.name)
            .filter(|part| wanted.origin.is_empty() || self.origin(of, &part.name) == wanted.origin)
            .cloned()
            .collect()
    }

    /// Origin of a part (policies §4.5). Secrets, which are never asked for, would have one of their own.
    fn origin(&self, of: TypeUrl, name: &str) -> &'static str {
        let brought = self.brought.get(&(of, name.to_owned()));
        brought.copied().unwrap_or_else(|| match of {
            TypeUrl::Cluster if name.starts_with(CLUSTER_PREFIX) => "tracing",
            _ => "gateway",
        })
    }

    /// Adds a part, in the place of one of the same name.
    pub(super) fn add(
        &mut self,
        of: TypeUrl,
        body: Vec<u8>,
        origin: &'static str,
    ) -> Result<Effect, String> {
        let part = part(of, body)?;
        self.brought.insert((of, part.name.clone()), origin);
        let version = part.version.clone();
        let before = self.parts.insert(of, part);
        let same = before.is_some_and(|before| before.version == version);
        Ok(Effect::of(!same))
    }

    /// Exchanges the bodies of parts, all or none.
    pub(super) fn replace(&mut self, of: TypeUrl, bodies: PatchedResources) -> Result<(), String> {
        let mut changed = Vec::with_capacity(bodies.len());
        for (before, body) in bodies {
            let after = part(of, body)?;
            if after.name != before.name {
                return Err(format!("must not change the name '{}'", before.name));
            }
            if after.version != before.version {
                changed.push(after);
            }
        }
        for part in changed {
            self.parts.insert(of, part);
        }
        Ok(())
    }

    /// Takes a part out, and what only it asked for.
    pub(super) fn remove(&mut self, of: TypeUrl, part: &XdsResource) {
        self.parts.remove(of, &part.name);
        if of == TypeUrl::Cluster {
            self.parts.remove(TypeUrl::Endpoint, &part.name);
        }
        let users = [TypeUrl::Listener, TypeUrl::ScopedRoute];
        self.remove_unused(TypeUrl::Route, &part.routes, &users, |user| &user.routes);
        let users = [TypeUrl::Listener, TypeUrl::Route];
        self.remove_unused(TypeUrl::ExtensionConfig, &part.extensions, &users, |user| {
            &user.extensions
        });
        let scoped = |listener: &Arc<XdsResource>| listener.scoped;
        if part.scoped && !self.parts.of_type(TypeUrl::Listener).any(scoped) {
            for scope in self.matching(TypeUrl::ScopedRoute, PatchMatch::default()) {
                self.remove(TypeUrl::ScopedRoute, &scope);
            }
        }
    }

    /// Takes those of `names` out that none of the users asks for any more.
    fn remove_unused(
        &mut self,
        of: TypeUrl,
        names: &[Arc<str>],
        users: &[TypeUrl],
        asks: impl Fn(&XdsResource) -> &[Arc<str>],
    ) {
        for name in names {
            let asked = users
                .iter()
                .flat_map(|of| self.parts.of_type(*of))
                .any(|user| asks(user).contains(name));
            if !asked {
                self.parts.remove(of, name);
            }
        }
    }

    /// The new bodies of the listeners that a modification changes; `change` tells what it does to one.
    pub(super) fn changed_listeners(
        &self,
        wanted: PatchMatch<'_>,
        mut change: impl FnMut(&mut Listener) -> Result<Effect, String>,
    ) -> Result<(Effect, PatchedResources), String> {
        let mut all = Effect::Missed;
        let mut bodies = Vec::new();
        for part in self.matching(TypeUrl::Listener, wanted) {
            let mut listener: Listener = decode(&part.body)?;
            let effect = change(&mut listener)?;
            if effect == Effect::Changed {
                bodies.push((part, canonical(TypeUrl::Listener, &listener)?));
            }
            all = all.max(effect);
        }
        Ok((all, bodies))
    }
}

/// Every network filter of a listener's chains.
pub(super) fn filter_lists(listener: &mut Listener) -> impl Iterator<Item = &mut Vec<Filter>> {
    listener
        .filter_chains
        .iter_mut()
        .chain(&mut listener.default_filter_chain)
        .map(|chain| &mut chain.filters)
}

/// Changes each HTTP connection manager of a listener; `change` tells what it does to one.
pub(super) fn each_manager(
    listener: &mut Listener,
    mut change: impl FnMut(&mut HttpConnectionManager) -> Result<Effect, String>,
) -> Result<Effect, String> {
    let mut all = Effect::Missed;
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
        all = all.max(effect);
    }
    Ok(all)
}

/// A message of the generator or of the pool.
pub(super) fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, String> {
    M::decode(bytes).map_err(|error| error.to_string())
}

/// The body of a changed message.
pub(super) fn canonical(of: TypeUrl, message: &impl Message) -> Result<Vec<u8>, String> {
    descriptor::canonical(of.as_str(), &message.encode_to_vec()).map_err(|error| error.to_string())
}

/// A part with its dependencies, under the name that the message has.
fn part(of: TypeUrl, mut body: Vec<u8>) -> Result<XdsResource, String> {
    let name = match of {
        TypeUrl::Cluster => decode::<Cluster>(&body)?.name,
        TypeUrl::Endpoint => decode::<ClusterLoadAssignment>(&body)?.cluster_name,
        TypeUrl::Listener => {
            let mut listener: Listener = decode(&body)?;
            if order::read_proxy_protocol_first(&mut listener) {
                body = canonical(of, &listener)?;
            }
            listener.name
        }
        TypeUrl::Route => decode::<RouteConfiguration>(&body)?.name,
        TypeUrl::Secret => decode::<Secret>(&body)?.name,
        TypeUrl::Runtime => decode::<Runtime>(&body)?.name,
        TypeUrl::ScopedRoute => decode::<ScopedRouteConfiguration>(&body)?.name,
        TypeUrl::ExtensionConfig => decode::<TypedExtensionConfig>(&body)?.name,
    };
    if name.is_empty() {
        return Err("the resource has no name".to_owned());
    }
    let uses = references::of(of, &body).map_err(|error| error.to_string())?;
    Ok(uses.of_part(XdsResource::from_body(name, Bytes::from(body))))
}
