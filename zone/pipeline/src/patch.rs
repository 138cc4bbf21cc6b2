//! Applies a user's patches to a proxy's Envoy resources (policies §4.5, targetref §4.12).
//!
//! Patches run in order, each on the result of the previous ones. A patch that fails is reported
//! and changes nothing. Envoy messages are decoded only as far as a patch requires.

mod change;
mod edit;
mod effect;
mod filter;
mod order;
mod origin;
mod references;
mod removed;
mod resource;
pub(crate) mod sidecar;
mod slots;
mod virtual_host;

use torii_ir::{Category, DiagnosticLocation, Diagnostics, Patch, PatchTarget, Patches};
use torii_resource::JsonKind as _;
use torii_resource::kinds::MeshProxyPatch;
use torii_status_proto::status::v1::Severity;

use torii_render::{TypeUrl, XdsSnapshot};

use change::PatchText;
use edit::SnapshotEditor;
use effect::Effect;
pub(crate) use origin::ResourceOrigins;
pub(crate) use removed::report_removed;

const ALL_RESOURCES: &str = "all resources";

/// Applies the patches to `snapshot`, and reports those that fail or have no effect.
pub(crate) fn apply(
    snapshot: &mut XdsSnapshot,
    patches: &Patches,
    origins: &mut ResourceOrigins,
    report: &mut Diagnostics,
) {
    if patches.omit_generated {
        // Keep the runtime layer, because Envoy waits for it at startup (gateway-xds §0.4).
        let generated = std::mem::take(snapshot);
        snapshot.copy_type_from(TypeUrl::Runtime, &generated);
    }
    let generated = snapshot.clone();
    let mut edit = SnapshotEditor::new(snapshot, origins);
    for patch in &patches.patches {
        let is_matched = apply_reported(&mut edit, patch, report)
            || edit.is_sidecar() && sidecar::may_match_any_outbound(&patch.target);
        report_match(patch, is_matched, report);
    }
    slots::keep_enforced(&generated, snapshot, origins, &patches.source, report);
}

/// Applies a patch, and returns whether it matched something or failed.
fn apply_reported(edit: &mut SnapshotEditor<'_>, patch: &Patch, report: &mut Diagnostics) -> bool {
    let location = DiagnosticLocation {
        xds_name: ALL_RESOURCES,
        resource: &patch.source.resource.key(),
    };
    let result = apply_one(edit, patch);
    let is_matched = result != Ok(Effect::NoMatch);
    match result.map(Effect::reason) {
        Err(reason) => report.error(location, &patch.value_field, reason),
        Ok(Some(reason)) if !patch.for_other_proxies => {
            report.note(location, &*patch.source.field, reason);
        }
        Ok(_) => {}
    }
    is_matched
}

/// Records whether a modification of a MeshProxyPatch matches, if other proxies may differ in that.
fn report_match(patch: &Patch, is_matched: bool, report: &mut Diagnostics) {
    if !patch.for_other_proxies || patch.source.resource.kind != MeshProxyPatch::DESCRIPTOR.name {
        return;
    }
    let location = DiagnosticLocation {
        xds_name: ALL_RESOURCES,
        resource: &patch.source.resource.key(),
    };
    let (category, reason) = if is_matched {
        (Category::PatchMatched, "")
    } else {
        (
            Category::PatchUnmatched,
            "has no effect: 'match' selects no resource of any proxy that the policy selects. Run `torii inspect proxy MESH/NAME` to list a proxy's resources",
        )
    };
    report.note_in(
        (category, Severity::Warning),
        location,
        &*patch.source.field,
        reason,
    );
}

fn apply_one(edit: &mut SnapshotEditor<'_>, patch: &Patch) -> Result<Effect, String> {
    let value = PatchText {
        text: patch.value.expose(),
        is_json_patch: patch.is_json_patch,
    };
    match &patch.target {
        PatchTarget::Resource => resource::add_raw(edit, value.text).map(|()| Effect::Changed),
        PatchTarget::Cluster {
            clusters,
            operation,
        } => resource::change(edit, TypeUrl::Cluster, clusters, *operation, value),
        PatchTarget::Listener {
            listeners,
            operation,
        } => resource::change(edit, TypeUrl::Listener, listeners, *operation, value),
        PatchTarget::NetworkFilter {
            listeners,
            name,
            operation,
        } => filter::network(edit, listeners, name, *operation, value),
        PatchTarget::HttpFilter {
            listeners,
            name,
            operation,
        } => filter::http(edit, listeners, name, *operation, value),
        PatchTarget::VirtualHost {
            route_configurations,
            name,
            operation,
        } => virtual_host::change(edit, route_configurations, name, *operation, value),
    }
}

#[cfg(test)]
mod tests;
