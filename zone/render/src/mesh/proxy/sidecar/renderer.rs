//! Renders a sidecar incrementally, so that the cost of a change to one service does not grow with
//! the number of services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_mesh::{SidecarView, UpstreamView};

use crate::dp_features::DataplaneFeatures;
use crate::ecds::{split_listener, split_sidecar_listeners};
use crate::interner::XdsInterner;
use crate::mesh::proxy::outbound;
use crate::mesh::proxy::outbound_cache::{OutboundKey, RenderedOutbound};
use crate::mesh::proxy::sidecar::RenderedSidecar;
use crate::resource::{Rendered, TypeUrl, XdsResource, XdsSnapshot};
use crate::tls::identity::ProxyIdentity;

/// Incrementally renders one sidecar in ECDS form, which preserves connections across updates.
///
/// If only services or hostnames changed, only the affected outbounds are rendered again. Any other
/// change causes a full render.
#[derive(Debug, Default)]
pub struct SidecarRenderer {
    last: Option<Box<CachedSidecar>>,
    interner: XdsInterner,
}

#[derive(Debug)]
struct CachedSidecar {
    view: SidecarView,
    identity: Option<Arc<ProxyIdentity>>,
    features: DataplaneFeatures,
    /// The proxy's configuration, in ECDS form.
    sidecar: RenderedSidecar,
    interner: XdsInterner,
}

impl SidecarRenderer {
    /// Deduplicates resources with other proxies through `interner`.
    pub fn with_interner(&mut self, interner: &XdsInterner) -> &mut Self {
        self.interner = interner.clone();
        self
    }

    /// Returns the result of [`render_sidecar`], converted to ECDS form.
    ///
    /// [`render_sidecar`]: crate::render_sidecar
    pub fn render(
        &mut self,
        view: SidecarView,
        identity: Option<Arc<ProxyIdentity>>,
        features: DataplaneFeatures,
    ) -> Rendered {
        let updated = self.last.take().and_then(|mut last| {
            let same_inputs = last.identity == identity && last.features == features;
            (same_inputs && last.update(&view)).then_some(last)
        });
        let last = match updated {
            Some(mut last) => {
                last.view = view;
                last
            }
            None => {
                let mut sidecar = RenderedSidecar::new(&view, identity.as_deref(), &features);
                sidecar.snapshot = self
                    .interner
                    .intern_snapshot(&split_sidecar_listeners(&sidecar.snapshot));
                Box::new(CachedSidecar {
                    view,
                    identity,
                    features,
                    sidecar,
                    interner: self.interner.clone(),
                })
            }
        };
        let (errors, notes) = last.sidecar.diagnostics();
        let rendered = Rendered {
            resources: last.sidecar.snapshot.clone(),
            errors,
            notes,
        };
        self.last = Some(last).filter(|last| last.sidecar.conflict_free);
        rendered
    }
}

impl CachedSidecar {
    /// Renders the outbounds that changed. Returns `false` if a full render is needed, in which
    /// case this state must be discarded.
    fn update(&mut self, view: &SidecarView) -> bool {
        let Some(changes) = view.changes_since(&self.view) else {
            return false;
        };
        let removed = outbound::keys_for_hostnames(&self.view, &changes.hostnames);
        let added = outbound::keys_for_hostnames(view, &changes.hostnames);
        let outbounds = &self.sidecar.outbounds;
        let Some(mut keys) = outbounds
            .keys_for_services(&changes.services)
            .filter(|keys| outbounds.prefers_incremental(keys.len() + removed.len() + added.len()))
        else {
            return false;
        };
        keys.retain(|key| !removed.contains(key));
        let endpoints_only = changes.hostnames.is_empty()
            && only_endpoints_changed(&self.view, view, &changes.services);
        if endpoints_only && self.update_endpoints(view, &keys) {
            return true;
        }
        // The previous resources are not cached, because rendering a few outbounds is cheap.
        let before = outbound::render_keys(&self.view, &self.features, &keys);
        let after = outbound::render_keys(view, &self.features, &keys);
        let mut all = keys.into_iter().zip(before.into_iter().zip(after));
        let replaced = all.all(|(key, (before, after))| {
            let same_layout = after.has_same_layout(&before);
            if same_layout {
                self.replace(&key, before, after);
            }
            same_layout
        });
        replaced && (changes.hostnames.is_empty() || self.update_hostnames(view, &removed, &added))
    }

    /// Renders only the load assignments of these outbounds. Returns `false` if that is not
    /// sufficient.
    fn update_endpoints(&mut self, view: &SidecarView, keys: &OutboundKeys) -> bool {
        let RenderedSidecar {
            snapshot,
            outbounds,
            ..
        } = &mut self.sidecar;
        if keys.iter().any(|key| outbounds.has_diagnostics(key)) {
            return false;
        }
        let Some(assignments) = outbound::assignments(view, &self.features, keys) else {
            return false;
        };
        let type_url = TypeUrl::Endpoint;
        for (key, after) in assignments {
            let existing = snapshot.get(type_url, &after.name);
            if outbounds.is_owned_by(key, type_url, &after.name)
                && existing.is_none_or(|existing| **existing != after)
            {
                snapshot.insert(type_url, self.interner.intern(type_url, Arc::new(after)));
            }
        }
        true
    }

    fn replace(&mut self, key: &OutboundKey, before: RenderedOutbound, after: RenderedOutbound) {
        let interner = &self.interner;
        let RenderedSidecar {
            snapshot,
            outbounds,
            ..
        } = &mut self.sidecar;
        outbounds.set_diagnostics(key, after.report);
        for ((type_url, before), (_, after)) in before.resources.into_iter().zip(after.resources) {
            if before == after || !outbounds.is_owned_by(key, type_url, &after.name) {
                continue;
            }
            if type_url == TypeUrl::Listener {
                replace_listener((&mut *snapshot, interner), Some(before), Some(after));
            } else {
                snapshot.insert(type_url, interner.intern(type_url, Arc::new(after)));
            }
        }
    }

    /// Removes the outbounds of deleted hostnames and adds those of new ones. Returns `false` if a
    /// full render is needed.
    fn update_hostnames(
        &mut self,
        view: &SidecarView,
        removed: &OutboundKeys,
        added: &OutboundKeys,
    ) -> bool {
        let before = outbound::render_keys(&self.view, &self.features, removed);
        let after = outbound::render_keys(view, &self.features, added);
        let outbounds = &mut self.sidecar.outbounds;
        let mut removed_outbounds = removed.iter().zip(&before);
        if !removed_outbounds.all(|(key, rendered)| outbounds.untrack(key, rendered)) {
            return false;
        }
        let mut all = before.into_iter();
        if !all.all(|rendered| self.remove_outbound(view, rendered)) {
            return false;
        }
        let mut all = added.iter().zip(after);
        if !all.all(|(key, rendered)| self.add_outbound(view, key, rendered)) {
            return false;
        }
        let [before, after] =
            [&self.view, view].map(|view| outbound::dns_table_resource(view, &self.features));
        replace_listener((&mut self.sidecar.snapshot, &self.interner), before, after);
        true
    }

    /// Removes the resources of a deleted outbound. For a resource that other outbounds also
    /// define, the last one's version is kept.
    fn remove_outbound(&mut self, view: &SidecarView, rendered: RenderedOutbound) -> bool {
        let mut others = None;
        for ((type_url, name), resource) in by_name(rendered.resources) {
            let RenderedSidecar {
                snapshot,
                outbounds,
                ..
            } = &mut self.sidecar;
            if outbounds.owner(type_url, &name).is_none() {
                if type_url == TypeUrl::Listener {
                    replace_listener((snapshot, &self.interner), Some(resource), None);
                } else {
                    snapshot.remove(type_url, &name);
                }
                continue;
            }
            if type_url == TypeUrl::Listener {
                return false;
            }
            let others = match &mut others {
                Some(others) => others,
                None => {
                    let Some(keys) = outbounds.keys_for_services(&rendered.services) else {
                        return false;
                    };
                    let others_rendered = outbound::render_keys(view, &self.features, &keys);
                    others.insert(owners_by_resource(keys, others_rendered))
                }
            };
            let owners = others.remove(&(type_url, name.clone())).unwrap_or_default();
            match owners.into_iter().next_back() {
                Some((owner, resource)) => {
                    // Record the owner even if only one remains. Another outbound that is removed
                    // in this update may also define the resource and must not delete it.
                    outbounds.set_owner(type_url, &name, Some(owner));
                    snapshot.insert(type_url, self.interner.intern(type_url, Arc::new(resource)));
                }
                None => {
                    outbounds.set_owner(type_url, &name, None);
                    snapshot.remove(type_url, &name);
                }
            }
        }
        true
    }

    /// Adds the resources of a new outbound. Returns `false` if a full render is needed.
    fn add_outbound(
        &mut self,
        view: &SidecarView,
        key: &OutboundKey,
        rendered: RenderedOutbound,
    ) -> bool {
        let outbounds = &mut self.sidecar.outbounds;
        let Some(keys) = outbounds.keys_for_services(&rendered.services) else {
            return false;
        };
        if !outbounds.track(key, &rendered) {
            return false;
        }
        let mut others = None;
        outbounds.set_diagnostics(key, rendered.report);
        for ((type_url, name), resource) in by_name(rendered.resources) {
            let RenderedSidecar {
                snapshot,
                outbounds,
                ..
            } = &mut self.sidecar;
            if snapshot.get(type_url, &name).is_none() {
                if type_url == TypeUrl::Listener {
                    replace_listener((snapshot, &self.interner), None, Some(resource));
                } else {
                    snapshot.insert(type_url, self.interner.intern(type_url, Arc::new(resource)));
                }
                continue;
            }
            let others = others.get_or_insert_with(|| {
                let others = outbound::render_keys(view, &self.features, &keys);
                owners_by_resource(keys.clone(), others)
            });
            let owners = others.remove(&(type_url, name.clone())).unwrap_or_default();
            // The existing resource does not belong to an outbound. Only a full render can resolve
            // that conflict.
            let Some((owner, _)) = owners.into_iter().next_back() else {
                return false;
            };
            if type_url == TypeUrl::Listener {
                return false;
            }
            if owner < *key {
                snapshot.insert(type_url, self.interner.intern(type_url, Arc::new(resource)));
            }
            outbounds.set_owner(type_url, &name, Some(owner.max(key.clone())));
        }
        true
    }
}

/// Returns whether only the endpoints of these services changed. Listeners and clusters also depend
/// on a service's protocol and on where it has endpoints, so those must be unchanged.
fn only_endpoints_changed(
    before: &SidecarView,
    after: &SidecarView,
    services: &BTreeSet<Arc<str>>,
) -> bool {
    let (Some(before), Some(after)) = (&before.outbound, &after.outbound) else {
        return false;
    };
    let no_cross_mesh = before.cross_mesh.is_empty() && after.cross_mesh.is_empty();
    let (before, after) = (&before.upstreams, &after.upstreams);
    let protocol = |upstream: &UpstreamView, name: &str| {
        let service = upstream.services.get(name)?;
        (!service.endpoints.is_empty()).then_some(service.protocol)
    };
    no_cross_mesh
        && services.iter().all(|name| {
            protocol(after, name).is_some()
                && protocol(before, name) == protocol(after, name)
                && before.last_protocols.get(name) == after.last_protocols.get(name)
                && before.remote_services.get(name) == after.remote_services.get(name)
                && before.externals.get(name) == after.externals.get(name)
        })
}

type OutboundKeys = BTreeSet<OutboundKey>;
type XdsResourceKey = (TypeUrl, String);

/// Indexes the resources of an outbound by type and name. The last of several with the same name
/// wins.
fn by_name(resources: Vec<(TypeUrl, XdsResource)>) -> BTreeMap<XdsResourceKey, XdsResource> {
    let named = resources.into_iter();
    named
        .map(|(type_url, resource)| ((type_url, resource.name.clone()), resource))
        .collect()
}

/// Maps each resource to the outbounds that define it and their versions of it.
fn owners_by_resource(
    keys: OutboundKeys,
    rendered: Vec<RenderedOutbound>,
) -> BTreeMap<XdsResourceKey, BTreeMap<OutboundKey, XdsResource>> {
    let mut owners: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for (outbound_key, rendered) in keys.into_iter().zip(rendered) {
        for (key, resource) in by_name(rendered.resources) {
            owners
                .entry(key)
                .or_default()
                .insert(outbound_key.clone(), resource);
        }
    }
    owners
}

/// Replaces the ECDS-form resources of the listener `before` with those of `after`. Unchanged
/// resources are kept.
fn replace_listener(
    (snapshot, interner): (&mut XdsSnapshot, &XdsInterner),
    before: Option<XdsResource>,
    after: Option<XdsResource>,
) {
    let to_ecds = |listener: Option<XdsResource>| {
        let Some(listener) = listener else {
            return Vec::new();
        };
        let split = split_listener(&listener);
        split.unwrap_or_else(|| vec![(TypeUrl::Listener, Arc::new(listener))])
    };
    let (before, after) = (to_ecds(before), to_ecds(after));
    for (type_url, resource) in &before {
        let mut others = after.iter();
        if !others.any(|(other, after)| (other, &after.name) == (type_url, &resource.name)) {
            snapshot.remove(*type_url, &resource.name);
        }
    }
    for entry in after {
        if !before.contains(&entry) {
            snapshot.insert(entry.0, interner.intern(entry.0, entry.1));
        }
    }
}
