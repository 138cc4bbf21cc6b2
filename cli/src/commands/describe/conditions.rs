//! The status of a Gateway API object, as `kubectl describe` would show it in a cluster.

use torii_client::{ClientError, RestClient};
use torii_resource::ResourceKey;
use torii_resource::gateway_api::status::{ApiCondition, ObjectStatus};
use torii_resource::gateway_api::{NamespacedName, original_name};

/// Returns the lines that describe the object's status. `is_global` is whether it was written at the
/// global control plane.
///
/// # Errors
/// Fails if the request fails.
pub(super) async fn read(
    client: &RestClient,
    key: &ResourceKey,
    is_global: bool,
) -> Result<Vec<String>, ClientError> {
    let kind = key.kind.as_str();
    let mut changes = Vec::new();
    let watch = client.watch_gateway_api_status(|event| {
        changes = event.changes;
        async { false }
    });
    watch.await?;
    let own = changes.into_iter().find(|change| {
        let name = NamespacedName::new(&change.namespace, &change.name).resource_name();
        change.kind == kind && change.global == is_global && name == original_name(kind, &key.name)
    });
    Ok(lines(
        &own.and_then(|change| change.status).unwrap_or_default(),
    ))
}

fn lines(status: &ObjectStatus) -> Vec<String> {
    let mut lines = Vec::from_iter(status.conditions.iter().map(line));
    if !status.addresses.is_empty() {
        let addresses = Vec::from_iter(status.addresses.iter().map(|address| &*address.value));
        lines.push(format!("Addresses: {}", addresses.join(", ")));
    }
    let listeners = status.listeners.iter().map(|listener| {
        let title = format!(
            "Listener {} (routes: {}):",
            listener.name, listener.attached_routes
        );
        (title, &listener.conditions)
    });
    let parents = status.parents.iter().map(|parent| {
        let title = match &parent.parent_ref.section_name {
            Some(section) => format!("Gateway {}, listener {section}:", parent.gateway),
            None => format!("Gateway {}:", parent.gateway),
        };
        (title, &parent.conditions)
    });
    for (title, conditions) in listeners.chain(parents) {
        lines.push(title);
        lines.extend(
            conditions
                .iter()
                .map(|condition| format!("  {}", line(condition))),
        );
    }
    lines
}

fn line(condition: &ApiCondition) -> String {
    let mut line = format!("{}={:?}", condition.r#type, condition.status);
    if !condition.r#type.ends_with(&condition.reason) {
        line.extend([" (", &condition.reason, ")"]);
    }
    if !condition.message.is_empty() {
        line.extend([": ", &condition.message]);
    }
    line
}
