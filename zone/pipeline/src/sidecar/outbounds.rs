//! Renders the outbounds of a sidecar incrementally, so that the cost of a change to one service
//! does not grow with the number of services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_index::{SidecarView, UpstreamView, ViewChanges};
use torii_ir::{Diagnostic, Diagnostics};
use torii_translate::outbound::OutboundKey;

use crate::interner::resources::ResourceInterner;
use crate::sidecar::outbound::{self, OutboundRenderer};
use crate::sidecar::outbound_cache::{OutboundCache, RenderedOutbound};
use torii_render::DataplaneFeatures;
use torii_render::ecds::{split_listener, split_sidecar_listeners};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// The listeners, clusters and endpoints of all outbounds of a sidecar.
#[derive(Debug)]
pub(super) struct RenderedOutbounds {
    pub(super) snapshot: XdsSnapshot,
    pub(super) cache: OutboundCache,
    /// The number of listeners that use each [shared](XdsResource::shared_routes) route configuration.
    pub(super) route_users: BTreeMap<Arc<str>, usize>,
    /// Errors and notes of the Dataplane's outbounds that get no listener.
    invalid: (Vec<Diagnostic>, Vec<Diagnostic>),
}

impl RenderedOutbounds {
    pub(super) fn new(view: &SidecarView, features: &DataplaneFeatures) -> Self {
        let mut snapshot = XdsSnapshot::new();
        let mut report = Diagnostics::default();
        let renderer = OutboundRenderer::new(view, features);
        let mut cache = OutboundCache::default();
        for key in OutboundKey::all(view, &mut report) {
            let rendered = renderer.render(&key);
            cache.insert(key, rendered, &mut snapshot);
        }
        cache.finish();
        let mut route_users = BTreeMap::new();
        let listeners = snapshot.of_type(TypeUrl::Listener);
        for name in listeners.filter_map(|listener| listener.shared_routes.clone()) {
            *route_users.entry(name).or_default() += 1;
        }
        Self {
            route_users,
            snapshot,
            cache,
            invalid: report.finish(),
        }
    }

    /// Copies the diagnostics of all outbounds into `report`.
    pub(super) fn replay_diagnostics(&self, report: &mut Diagnostics) {
        let (errors, notes) = &self.invalid;
        report.extend_errors(errors);
        report.extend_notes(notes);
        self.cache.replay_diagnostics(report);
    }
}

/// Outbounds in ECDS form, with the inputs that they were rendered from.
#[derive(Debug)]
pub(super) struct IncrementalOutbounds {
    view: SidecarView,
    features: DataplaneFeatures,
    pub(super) rendered: RenderedOutbounds,
    interner: ResourceInterner,
}

impl IncrementalOutbounds {
    pub(super) fn new(
        view: SidecarView,
        features: DataplaneFeatures,
        interner: ResourceInterner,
    ) -> Self {
        let mut rendered = RenderedOutbounds::new(&view, &features);
        rendered.snapshot = interner.intern_snapshot(&split_sidecar_listeners(&rendered.snapshot));
        Self {
            view,
            features,
            rendered,
            interner,
        }
    }

    /// Brings the outbounds up to date. If only services, hostnames or addresses changed, only the
    /// affected outbounds are rendered again.
    pub(super) fn refresh(&mut self, view: SidecarView) {
        if self.update(&view) {
            self.view = view;
        } else {
            *self = Self::new(view, self.features.clone(), self.interner.clone());
        }
    }

    /// Renders the outbounds that changed. Returns `false` if a full render is needed, in which
    /// case this state must be discarded.
    fn update(&mut self, view: &SidecarView) -> bool {
        let Some(changes) = view.changes_since(&self.view) else {
            return false;
        };
        if changes == ViewChanges::default() {
            return true;
        }
        let removed = OutboundKey::changed(&self.view, &changes);
        let added = OutboundKey::changed(view, &changes);
        let outbounds = &self.rendered.cache;
        let Some(mut keys) = outbounds
            .keys_for_services(&changes.services)
            .filter(|keys| outbounds.prefers_incremental(keys.len() + removed.len() + added.len()))
        else {
            return false;
        };
        keys.retain(|key| !removed.contains(key));
        let endpoints_only =
            !changes.policies && only_endpoints_changed(&self.view, view, &changes.services);
        (endpoints_only && self.update_endpoints(view, &keys) || self.update_outbounds(view, keys))
            && self.remove_and_add(view, &removed, &added)
    }

    /// Renders these outbounds again. Returns `false` if that adds or removes a resource.
    fn update_outbounds(&mut self, view: &SidecarView, keys: OutboundKeys) -> bool {
        // The previous resources are not cached, because rendering a few outbounds is cheap.
        let before = outbound::render_keys(&self.view, &self.features, &keys);
        let after = outbound::render_keys(view, &self.features, &keys);
        let mut all = keys.into_iter().zip(before.into_iter().zip(after));
        all.all(|(key, (before, after))| {
            let same_layout = after.has_same_layout(&before);
            if same_layout {
                self.replace(&key, before, after);
            }
            same_layout
        })
    }

    /// Renders only the load assignments of these outbounds. Returns `false` if that is not
    /// sufficient.
    fn update_endpoints(&mut self, view: &SidecarView, keys: &OutboundKeys) -> bool {
        let RenderedOutbounds {
            snapshot,
            cache: outbounds,
            ..
        } = &mut self.rendered;
        if keys.iter().any(|key| outbounds.has_diagnostics(key)) {
            return false;
        }
        let Some(assignments) = OutboundRenderer::new(view, &self.features).assignments(keys)
        else {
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
        let RenderedOutbounds {
            snapshot,
            cache: outbounds,
            route_users,
            ..
        } = &mut self.rendered;
        outbounds.set_diagnostics(key, after.report);
        for ((type_url, before), (_, after)) in before.resources.into_iter().zip(after.resources) {
            if before == after || !outbounds.is_owned_by(key, type_url, &after.name) {
                continue;
            }
            if type_url == TypeUrl::Listener {
                replace_listener(snapshot, route_users, interner, Some(before), Some(after));
            } else {
                snapshot.insert(type_url, interner.intern(type_url, Arc::new(after)));
            }
        }
    }

    /// Removes the outbounds of deleted hostnames and addresses, and adds those of new ones. Returns
    /// `false` if a full render is needed.
    fn remove_and_add(
        &mut self,
        view: &SidecarView,
        removed: &OutboundKeys,
        added: &OutboundKeys,
    ) -> bool {
        let before = outbound::render_keys(&self.view, &self.features, removed);
        let after = outbound::render_keys(view, &self.features, added);
        let outbounds = &mut self.rendered.cache;
        let mut removed_outbounds = removed.iter().zip(&before);
        if !removed_outbounds.all(|(key, rendered)| outbounds.untrack(key, rendered)) {
            return false;
        }
        let mut all = before.into_iter();
        if !all.all(|rendered| self.remove_outbound(view, rendered, removed)) {
            return false;
        }
        let mut all = added.iter().zip(after);
        all.all(|(key, rendered)| self.add_outbound(view, key, rendered))
    }

    /// Removes the resources of a deleted outbound. For a resource that other outbounds also
    /// define, the last one's version is kept.
    fn remove_outbound(
        &mut self,
        view: &SidecarView,
        rendered: RenderedOutbound,
        removed: &OutboundKeys,
    ) -> bool {
        let mut others = None;
        for ((type_url, name), resource) in by_name(rendered.resources) {
            let RenderedOutbounds {
                snapshot,
                cache: outbounds,
                route_users,
                ..
            } = &mut self.rendered;
            if outbounds.owner(type_url, &name).is_none() {
                if type_url == TypeUrl::Listener {
                    replace_listener(snapshot, route_users, &self.interner, Some(resource), None);
                } else {
                    snapshot.remove(type_url, &name);
                }
                continue;
            }
            if type_url == TypeUrl::Listener {
                return false;
            }
            // This is the usual case for the cluster that the pods of a service share.
            let owner = outbounds.owner(type_url, &name);
            if owner.is_some_and(|owner| !removed.contains(owner)) {
                continue;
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
        let outbounds = &mut self.rendered.cache;
        let Some(keys) = outbounds.keys_for_services(&rendered.services) else {
            return false;
        };
        if !outbounds.track(key, &rendered) {
            return false;
        }
        let mut others = None;
        outbounds.set_diagnostics(key, rendered.report);
        for ((type_url, name), resource) in by_name(rendered.resources) {
            let RenderedOutbounds {
                snapshot,
                cache: outbounds,
                route_users,
                ..
            } = &mut self.rendered;
            if snapshot.get(type_url, &name).is_none() {
                if type_url == TypeUrl::Listener {
                    replace_listener(snapshot, route_users, &self.interner, None, Some(resource));
                } else {
                    snapshot.insert(type_url, self.interner.intern(type_url, Arc::new(resource)));
                }
                continue;
            }
            let owner = outbounds.owner(type_url, &name).cloned().or_else(|| {
                let others = others.get_or_insert_with(|| {
                    let others = outbound::render_keys(view, &self.features, &keys);
                    owners_by_resource(keys.clone(), others)
                });
                let owners = others.remove(&(type_url, name.clone()))?;
                owners.into_keys().next_back()
            });
            // The existing resource does not belong to an outbound. Only a full render can resolve
            // that conflict.
            let Some(owner) = owner else {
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
    let before = &before.upstreams;
    let after = &after.upstreams;
    let protocol = |upstream: &UpstreamView, name: &str| {
        let service = upstream.services.get(name)?;
        (!service.endpoints.is_empty()).then_some(service.protocol)
    };
    no_cross_mesh
        && services.iter().all(|name| {
            if let Some(backend) = after.backends.get(name) {
                let previous = before.backends.get(name);
                return previous.is_some_and(|previous| backend.has_same_cluster(previous));
            }
            !before.backends.contains_key(name)
                && protocol(after, name).is_some()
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
    resources
        .into_iter()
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
    snapshot: &mut XdsSnapshot,
    route_users: &mut BTreeMap<Arc<str>, usize>,
    interner: &ResourceInterner,
    before: Option<XdsResource>,
    after: Option<XdsResource>,
) {
    if let Some(name) = after
        .as_ref()
        .and_then(|outbound| outbound.shared_routes.clone())
    {
        *route_users.entry(name).or_default() += 1;
    }
    if let Some(name) = before
        .as_ref()
        .and_then(|outbound| outbound.shared_routes.as_ref())
        && let Some(count) = route_users.remove(name).filter(|count| *count > 1)
    {
        route_users.insert(name.clone(), count - 1);
    }
    let to_ecds = |listener: Option<XdsResource>| {
        let Some(listener) = listener else {
            return Vec::new();
        };
        let split = split_listener(&listener);
        split.unwrap_or_else(|| vec![(TypeUrl::Listener, Arc::new(listener))])
    };
    let before = to_ecds(before);
    let after = to_ecds(after);
    for (type_url, resource) in &before {
        let mut others = after.iter();
        if !route_users.contains_key(resource.name.as_str())
            && !others.any(|(other, after)| (other, &after.name) == (type_url, &resource.name))
        {
            snapshot.remove(*type_url, &resource.name);
        }
    }
    for entry in after {
        if !before.contains(&entry) {
            snapshot.upsert(entry.0, interner.intern(entry.0, entry.1));
        }
    }
}
