//! Finds the Gateways that a change of certificates must reach.

use std::collections::BTreeMap;

use torii_resource::gateway_api::{
    Gateway, Listener, ListenerSet, NamespacedName, SourceMeta, TLSSecret,
};
use torii_resource::{JsonKind as _, ResourceKey};
use torii_store::View;

/// Returns the Gateways, as `NAMESPACE/NAME`, whose listeners have each TLS Secret in `changed`. A change
/// that has listeners too already waits for their Gateways, and so reads no others.
pub(super) fn certificate_users<'a>(
    view: &View,
    changed: impl Iterator<Item = &'a ResourceKey>,
) -> BTreeMap<ResourceKey, Vec<String>> {
    let mut users = BTreeMap::new();
    for key in changed {
        match key.kind.as_str() {
            kind if kind == TLSSecret::DESCRIPTOR.name => {
                drop(users.insert(key.clone(), Vec::new()))
            }
            kind if kind == Gateway::DESCRIPTOR.name || kind == ListenerSet::DESCRIPTOR.name => {
                return BTreeMap::new();
            }
            _ => {}
        }
    }
    if users.is_empty() {
        return users;
    }
    let mut add = |listeners: &[Listener], namespace: &str, gateway: &NamespacedName| {
        for reference in listeners
            .iter()
            .filter_map(|listener| listener.tls.as_ref())
            .flat_map(|tls| &tls.certificate_refs)
        {
            let name = NamespacedName::new(
                reference.namespace.as_deref().unwrap_or(namespace),
                &reference.name,
            );
            if let Some(gateways) = users.get_mut(&ResourceKey::new(
                TLSSecret::DESCRIPTOR.name,
                "",
                &name.resource_name(),
            )) {
                gateways.push(gateway.to_string());
            }
        }
    };
    for resource in view.list(Gateway::DESCRIPTOR.name) {
        let name = SourceMeta::of(resource).name;
        add(
            &Gateway::decode(&resource.spec)
                .unwrap_or_default()
                .listeners,
            &name.namespace,
            &name,
        );
    }
    for resource in view.list(ListenerSet::DESCRIPTOR.name) {
        let namespace = SourceMeta::of(resource).name.namespace;
        let set = ListenerSet::decode(&resource.spec).unwrap_or_default();
        let parent = NamespacedName::new(
            set.parent_ref.namespace.as_deref().unwrap_or(&namespace),
            &set.parent_ref.name,
        );
        add(&set.listeners, &namespace, &parent);
    }
    users
}
