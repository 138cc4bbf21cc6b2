//! Translates the MeshProxyPatches of a proxy into patches of its Envoy resources
//! (targetref §4.12).

use torii_ir::{
    Diagnostics, FilterOperation, Patch, PatchTarget, Patches, ResourceOperation, ResourceRef,
    ResourceSelector, SecretString,
};
use torii_resource::kinds::MeshProxyPatch;
use torii_resource::kinds::mesh_proxy_patch::{
    ProxyChange, ProxyFilterMatch, ProxyModification, ProxyOperation,
};
use torii_resource::tags::Tags;
use torii_resource::targetref::{MatchedPolicies, TargetKind};

use crate::policy::telemetry::report_error;

const INVALID_OPERATION: &str = "the operation does not apply to this type of modification";

/// Returns the patches of each policy, in the order in which they apply. An invalid modification is
/// reported and skipped.
pub fn translate(matched: &MatchedPolicies, report: &mut Diagnostics) -> Vec<Patches> {
    let all = matched
        .of_kind::<MeshProxyPatch>()
        .iter()
        .filter_map(|policy| {
            let modifications = &policy
                .spec::<MeshProxyPatch>()?
                .default
                .append_modifications;
            let list = ResourceRef::from(&**policy).field("spec.default.appendModifications");
            let patches = modifications
                .iter()
                .enumerate()
                .filter_map(|(index, modification)| {
                    let source = list.resource.field(format!("{}[{index}]", list.field));
                    let (change, target) = modification
                        .change()
                        .and_then(|change| {
                            Ok((change, target(modification).ok_or(INVALID_OPERATION)?))
                        })
                        .map_err(|reason| report_error(&source, reason, report))
                        .ok()?;
                    let edit = change.edit;
                    let is_json_patch =
                        edit.operation == ProxyOperation::Patch && !edit.json_patches.is_empty();
                    let (field, value) = if is_json_patch {
                        (
                            "jsonPatches",
                            serde_json::json!(edit.json_patches).to_string(),
                        )
                    } else {
                        ("value", edit.value.clone().unwrap_or_default())
                    };
                    Some(Patch {
                        value_field: format!("{}.{}.{field}", source.field, change.member),
                        source,
                        // Any other target may select proxies of many shapes.
                        for_other_proxies: !matches!(
                            policy.target.kind,
                            TargetKind::MeshGateway | TargetKind::Gateway
                        ),
                        target,
                        is_json_patch,
                        value: SecretString::new(value),
                    })
                });
            Some(Patches {
                patches: patches.collect(),
                source: list,
                omit_generated: false,
            })
        });
    all.collect()
}

/// Returns what a modification changes, or `None` if its operation is for another type.
fn target(modification: &ProxyModification) -> Option<PatchTarget> {
    let selector = |origin, name, tags| ResourceSelector { origin, name, tags };
    if let Some(change) = &modification.cluster {
        let matches = change.matches.clone().unwrap_or_default();
        Some(PatchTarget::Cluster {
            clusters: selector(matches.origin, matches.name, Tags::new()),
            operation: resource_operation(change.edit.operation)?,
        })
    } else if let Some(change) = &modification.listener {
        let matches = change.matches.clone().unwrap_or_default();
        Some(PatchTarget::Listener {
            listeners: selector(matches.origin, matches.name, matches.tags),
            operation: resource_operation(change.edit.operation)?,
        })
    } else if let Some(change) = &modification.virtual_host {
        let matches = change.matches.clone().unwrap_or_default();
        let config_name = matches.route_configuration_name;
        Some(PatchTarget::VirtualHost {
            route_configurations: selector(matches.origin, config_name, Tags::new()),
            name: matches.name,
            operation: resource_operation(change.edit.operation)?,
        })
    } else if let Some(change) = &modification.network_filter {
        let (listeners, name, operation) = filter_change(change)?;
        Some(PatchTarget::NetworkFilter {
            listeners,
            name,
            operation,
        })
    } else {
        let (listeners, name, operation) = filter_change(modification.http_filter.as_ref()?)?;
        Some(PatchTarget::HttpFilter {
            listeners,
            name,
            operation,
        })
    }
}

fn resource_operation(operation: ProxyOperation) -> Option<ResourceOperation> {
    match operation {
        ProxyOperation::Add => Some(ResourceOperation::Add),
        ProxyOperation::Remove => Some(ResourceOperation::Remove),
        ProxyOperation::Patch => Some(ResourceOperation::Patch),
        _ => None,
    }
}

/// Returns the listeners, the name of the filter and the operation.
fn filter_change(
    change: &ProxyChange<ProxyFilterMatch>,
) -> Option<(ResourceSelector, String, FilterOperation)> {
    let operation = match change.edit.operation {
        ProxyOperation::AddFirst => FilterOperation::AddFirst,
        ProxyOperation::AddLast => FilterOperation::AddLast,
        ProxyOperation::AddBefore => FilterOperation::AddBefore,
        ProxyOperation::AddAfter => FilterOperation::AddAfter,
        ProxyOperation::Remove => FilterOperation::Remove,
        ProxyOperation::Patch => FilterOperation::Patch,
        ProxyOperation::Add => return None,
    };
    let matches = change.matches.clone().unwrap_or_default();
    let listeners = ResourceSelector {
        origin: matches.origin,
        name: matches.listener_name,
        tags: matches.listener_tags,
    };
    Some((listeners, matches.name, operation))
}
