//! Applies patches to the parts of a sidecar's configuration.
//!
//! A patch changes each resource independently of the others. Each outbound is therefore patched
//! when it is rendered, which keeps updates incremental and lets replicas share the result.

use torii_ir::{Diagnostics, PatchTarget, Patches, ResourceOperation};

use super::edit::SnapshotEditor;
use super::{ResourceOrigins, apply_reported, report_match};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// Patches the resources that belong to no outbound, and adds the new clusters and listeners.
pub(crate) fn patch_own(snapshot: &mut XdsSnapshot, all: &[Patches], report: &mut Diagnostics) {
    let mut origins = ResourceOrigins::of_sidecar();
    for patches in all {
        super::apply(snapshot, patches, &mut origins, report);
    }
}

/// Patches or removes the clusters and listeners of one outbound.
pub(crate) fn patch_outbound(
    resources: &mut Vec<(TypeUrl, XdsResource)>,
    all: &[Patches],
    report: &mut Diagnostics,
) {
    if all.is_empty() {
        return;
    }
    let mut snapshot = XdsSnapshot::new();
    for (type_url, resource) in &*resources {
        snapshot.insert(*type_url, resource.clone());
    }
    let mut origins = ResourceOrigins::of_sidecar();
    let mut edit = SnapshotEditor::new(&mut snapshot, &mut origins);
    let patches = all.iter().flat_map(|patches| &patches.patches);
    for patch in patches.filter(|patch| !adds_resource(&patch.target)) {
        if apply_reported(&mut edit, patch, report) && !may_match_any_outbound(&patch.target) {
            report_match(patch, true, report);
        }
    }
    // Endpoints stay even if their cluster is removed, because they are updated without it.
    resources.retain_mut(|(type_url, resource)| {
        let patched = snapshot.get(*type_url, &resource.name);
        if let Some(patched) = patched {
            // A patch can tell apart the listeners that had the same routes.
            let is_same = patched.version == resource.version;
            let shared_routes = if is_same {
                resource.shared_routes.take()
            } else {
                None
            };
            resource.clone_from(patched);
            resource.shared_routes = shared_routes;
        }
        patched.is_some() || *type_url == TypeUrl::Endpoint
    });
}

/// Returns whether a patch selects outbounds without naming one. It counts as matched, because
/// recording that for each outbound would take memory for every pair of a sidecar and a service.
pub(super) fn may_match_any_outbound(target: &PatchTarget) -> bool {
    let selector = match target {
        PatchTarget::Resource => return false,
        PatchTarget::VirtualHost { name, .. } if !name.is_empty() => return false,
        PatchTarget::Cluster { clusters, .. } => clusters,
        PatchTarget::Listener { listeners, .. }
        | PatchTarget::NetworkFilter { listeners, .. }
        | PatchTarget::HttpFilter { listeners, .. } => listeners,
        PatchTarget::VirtualHost {
            route_configurations,
            ..
        } => route_configurations,
    };
    ["", "outbound"].contains(&selector.origin.as_str())
        && selector.name.is_empty()
        && selector.tags.is_empty()
}

fn adds_resource(target: &PatchTarget) -> bool {
    match target {
        PatchTarget::Resource => true,
        PatchTarget::Cluster { operation, .. } | PatchTarget::Listener { operation, .. } => {
            *operation == ResourceOperation::Add
        }
        PatchTarget::NetworkFilter { .. }
        | PatchTarget::HttpFilter { .. }
        | PatchTarget::VirtualHost { .. } => false,
    }
}
