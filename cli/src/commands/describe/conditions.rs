//! The status of a Gateway API object, as `kubectl describe` would show it in a cluster.

use torii_api_types::gateway_api::{StatusChange, parent_title};
use torii_client::{ClientError, RestClient};
use torii_resource::ResourceKey;
use torii_resource::gateway_api::budget::BudgetResource;
use torii_resource::gateway_api::status::{
    ApiCondition, ObjectStatus, ParentStatus, mesh_gateways,
};
use torii_resource::gateway_api::{EDGE_KINDS, NamespacedName, original_name};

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
    let matching = statuses(client).await?.into_iter().find(|change| {
        let name = NamespacedName::new(&change.namespace, &change.name).resource_name();
        change.kind == kind && change.global == is_global && name == original_name(kind, &key.name)
    });
    Ok(lines(
        &matching
            .and_then(|change| change.status)
            .unwrap_or_default(),
    ))
}

/// Returns a line for each edge policy on a Gateway or its routes, or on one of Kuma's gateways and routes.
/// The conditions of a Gateway API route name its own policies.
///
/// # Errors
/// Fails if the request fails.
pub(super) async fn policies(
    client: &RestClient,
    key: &ResourceKey,
) -> Result<Vec<String>, ClientError> {
    let kind = key.kind.as_str();
    if ![
        "Gateway",
        "MeshGateway",
        "MeshGatewayRoute",
        "MeshHTTPRoute",
    ]
    .contains(&kind)
    {
        return Ok(Vec::new());
    }
    let name = original_name(kind, &key.name);
    let is_own = |ancestor: &&ParentStatus| {
        let reference = &ancestor.parent_ref;
        if kind == "Gateway" {
            NamespacedName::parse(&ancestor.gateway)
                .is_some_and(|gateway| gateway.resource_name() == name)
        } else {
            ancestor.gateway == mesh_gateways(&key.mesh)
                && reference.kind.as_deref() == Some(kind)
                && reference.name == name
        }
    };
    let all = statuses(client).await?;
    let policies = all
        .iter()
        .filter(|change| EDGE_KINDS.contains(&&*change.kind));
    let lines = policies.filter_map(|policy| {
        let ancestor = policy.status.as_ref()?.parents.iter().find(is_own)?;
        let conditions: Vec<_> = ancestor.conditions.iter().map(summary).collect();
        Some(format!(
            "{} {}/{}: {}",
            policy.kind,
            policy.namespace,
            policy.name,
            conditions.join(", ")
        ))
    });
    Ok(lines.collect())
}

async fn statuses(client: &RestClient) -> Result<Vec<StatusChange>, ClientError> {
    let mut changes = Vec::new();
    let watch = client.watch_gateway_api_status(|event| {
        changes = event.changes;
        async { false }
    });
    watch.await?;
    Ok(changes)
}

fn lines(status: &ObjectStatus) -> Vec<String> {
    let mut lines: Vec<_> = status.conditions.iter().map(line).collect();
    if !status.addresses.is_empty() {
        let addresses: Vec<_> = status
            .addresses
            .iter()
            .map(|address| &*address.value)
            .collect();
        lines.push(format!("Addresses: {}", addresses.join(", ")));
    }
    if let Some(budget) = &status.budget {
        for (namespace, used) in &budget.used {
            let amounts = BudgetResource::ALL.map(|resource| {
                let amount = resource.format(used.get(resource));
                let limit = resource.format(budget.limit.get(resource));
                format!("{} {amount} of {limit}", resource.name())
            });
            lines.push(format!(
                "Budget of namespace {namespace}: {}",
                amounts.join(", ")
            ));
        }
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
            Some(section) if !parent.gateway.is_empty() => {
                format!("{}, listener {section}:", parent_title(parent))
            }
            _ => format!("{}:", parent_title(parent)),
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

fn summary(condition: &ApiCondition) -> String {
    let mut line = format!("{}={:?}", condition.r#type, condition.status);
    if !condition.r#type.ends_with(&condition.reason) {
        line.extend([" (", &condition.reason, ")"]);
    }
    line
}

fn line(condition: &ApiCondition) -> String {
    let mut line = summary(condition);
    if !condition.message.is_empty() {
        line.extend([": ", &condition.message]);
    }
    line
}
