//! Names the resources behind a Kuma zone's NACK, whose message has only field paths.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use torii_kds::sender::RejectedResponse;
use torii_resource::meta::label;
use torii_resource::name::hashed;
use torii_resource::text::short_list;
use torii_resource::{Resource, ResourceKey};
use torii_store::View;

/// Maximum number of candidates to name.
const MAX_NAMES: usize = 5;

/// Returns the zone's message, preceded by the resources that can have caused it. The most recently
/// changed come first, under the names that they have on this control plane.
pub(super) fn describe(view: &View, rejected: &RejectedResponse) -> String {
    let sent: BTreeSet<(&str, &str)> = rejected
        .keys
        .iter()
        .map(|key| (&*key.mesh, &*key.name))
        .collect();
    let was_sent = |resource: &Resource| {
        let ResourceKey { mesh, name, .. } = &resource.key;
        let extra: Vec<&str> = [label::ZONE, label::NAMESPACE]
            .map(|label| resource.label(label))
            .into_iter()
            .flatten()
            .collect();
        let hashed = hashed(mesh, resource.display_name(), &extra);
        sent.contains(&(mesh.as_str(), name.as_str()))
            || sent.contains(&(mesh.as_str(), hashed.as_str()))
    };
    let stored = view.list(rejected.type_name.as_str());
    let mut candidates: Vec<_> = stored.filter(|resource| was_sent(resource)).collect();
    candidates.sort_by_key(|resource| Reverse(resource.modified));
    let keys = candidates.iter().map(|resource| &resource.key);
    let names = short_list(keys, ", ", MAX_NAMES);
    let message = &rejected.message;
    match candidates.len() {
        0 => message.clone(),
        1 => format!("{names}: {message}"),
        _ => format!("at least one of {names}: {message}"),
    }
}
