//! The fields of edge policies that are in effect on the listeners of a Gateway, or on the rules of a route.
//!
//! It runs the zones' resolver on what the caller may read, so it needs no zone and no proxy.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use torii_client::{ClientError, RestClient};
use torii_gateway_api::edge::{AttachedPolicy, MergedPolicies, ResolvedPolicy};
use torii_gateway_api::{GatewayResolver, ResolvedListener};
use torii_resource::edge::{SetField, policy_kind};
use torii_resource::format::{self, ReadOptions, Strictness};
use torii_resource::gateway_api::{EDGE_KINDS, label::CREATED};
use torii_resource::meta::label::ORIGIN;
use torii_resource::{Resource, ResourceKey, Stamp, registry};

const PARENT_KINDS: [&str; 3] = ["Gateway", "KubernetesNamespace", "ListenerSet"];
const ROUTE_KINDS: [&str; 4] = ["GRPCRoute", "HTTPRoute", "TCPRoute", "TLSRoute"];
/// Longer values, such as pages, are cut.
const MAX_VALUE_CHARS: usize = 60;

/// Returns the lines for the object `key`, whose stored form is `document`. Empty if it has no policies, or is of
/// another kind.
///
/// # Errors
/// Fails if a request fails.
pub(super) async fn read(
    client: &RestClient,
    key: &ResourceKey,
    document: &Value,
    is_global: bool,
) -> Result<Vec<String>, ClientError> {
    let kind = key.kind.as_str();
    if !PARENT_KINDS.contains(&kind) && !ROUTE_KINDS.contains(&kind) {
        return Ok(Vec::new());
    }
    let mut documents = list(client, EDGE_KINDS.into_iter().filter_map(policy_kind)).await?;
    if documents.is_empty() {
        return Ok(Vec::new());
    }
    documents.extend(list(client, PARENT_KINDS).await?);
    documents.push(document.clone());
    Ok(describe(key, &documents, is_global))
}

/// Leaves out the kinds that the caller may not list.
async fn list(
    client: &RestClient,
    kinds: impl IntoIterator<Item = &str>,
) -> Result<Vec<Value>, ClientError> {
    let mut documents = Vec::new();
    for kind in kinds.into_iter().filter_map(registry::by_name) {
        match client.list(&kind.descriptor, None).await {
            Ok(items) => documents.extend(items),
            Err(error) if error.status() == Some(403) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(documents)
}

fn parse(document: &Value, is_global: bool) -> Option<Resource> {
    let options = ReadOptions {
        strictness: Strictness::Lenient,
        ..ReadOptions::default()
    };
    let parsed = format::from_json(document.to_string().as_bytes(), "", &options)
        .ok()?
        .resource;
    let mut labels = parsed.labels;
    // Only a zone stores global objects under other names.
    if is_global {
        labels.remove(ORIGIN);
    }
    let created: jiff::Timestamp = document["creationTime"].as_str()?.parse().ok()?;
    if !labels.contains_key(CREATED) {
        labels.insert(CREATED, created.as_second().to_string());
    }
    Some(Resource {
        key: parsed.key,
        labels,
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

fn describe(key: &ResourceKey, documents: &[Value], is_global: bool) -> Vec<String> {
    let mut resolver = GatewayResolver::default();
    resolver.use_placeholders();
    let mut specs = BTreeMap::new();
    let mut lines = Vec::new();
    for document in documents {
        let resource = parse(document, is_global).map(Arc::new);
        match resource {
            Some(found) if resolver.put(&found.key, Some(&found), None).is_ok() => {
                specs.insert(found.key.clone(), &document["spec"]);
            }
            _ => {
                let [kind, name] =
                    ["type", "name"].map(|field| document[field].as_str().unwrap_or_default());
                lines.push(format!("{kind} {name} is invalid, and is left out"));
            }
        }
    }
    resolver.flush(&|_, _| None, &|_| None);
    // The places that have the same settings are listed together.
    let mut groups: Vec<(Vec<String>, Vec<String>)> = Vec::new();
    for listener in resolver
        .gateways()
        .values()
        .flat_map(|gateway| &gateway.listeners)
    {
        for (place, attached) in places(key, listener) {
            let settings = settings(&attached, &specs);
            match groups.iter_mut().find(|(_, other)| *other == settings) {
                Some((places, _)) => places.push(place),
                None if settings.is_empty() => {}
                None => groups.push((vec![place], settings)),
            }
        }
    }
    for (places, settings) in groups {
        lines.push(format!("{}:", places.join(", ")));
        lines.extend(settings.iter().map(|setting| format!("  {setting}")));
    }
    lines
}

/// Returns the listener itself or the rules that the object has there, each with its policies.
fn places<'a>(
    key: &ResourceKey,
    listener: &'a ResolvedListener,
) -> Vec<(String, Vec<&'a AttachedPolicy>)> {
    let name = &listener.name;
    if listener.source.resource.key() == *key {
        return vec![(
            format!("listener {name}"),
            listener.policies.iter().collect(),
        )];
    }
    let mut found = Vec::new();
    for route in listener.routes.values() {
        for (index, rule) in route.rules.iter().enumerate() {
            let section = rule.name.as_deref();
            let mut attached: Vec<_> = listener.policies.iter().collect();
            attached.retain(|entry| {
                !entry
                    .policy
                    .exemptions
                    .contains(key.kind.as_str(), &key.name, section)
            });
            attached.extend(&rule.policies);
            let rule =
                section.map_or_else(|| format!("rules[{index}]"), |name| format!("rule {name}"));
            found.push((format!("{rule} on listener {name}"), attached));
        }
    }
    found
}

fn settings(attached: &[&AttachedPolicy], specs: &BTreeMap<ResourceKey, &Value>) -> Vec<String> {
    let line = |policy: &ResolvedPolicy, field: &SetField| {
        let source = policy.source.resource.key();
        let spec = specs.get(&source).copied().unwrap_or(&Value::Null);
        let mut value = field
            .path
            .split('.')
            .fold(spec, |parent, name| &parent[name])
            .to_string();
        if let Some((end, _)) = value.char_indices().nth(MAX_VALUE_CHARS) {
            value.replace_range(end.., "...");
        }
        format!("{}: {value} from {source}", field.path)
    };
    let merged = MergedPolicies::new(attached.iter().copied());
    let mut lines = Vec::new();
    for policy in merged.selected.iter().map(|entry| &*entry.policy) {
        if policy.source.resource.kind != policy.kind {
            lines.push(format!("ExternalAuth from {}", policy.source.field));
        }
        for (name, field) in policy.fields.iter() {
            if policy.adds_up() || merged.sets(policy, name) {
                lines.push(line(policy, field));
            }
        }
    }
    for lost in &merged.lost {
        lines.push(format!(
            "{} (overridden by {})",
            line(lost.policy, lost.field),
            lost.winner.source.resource
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_each_field_with_its_policy_and_marks_overridden_ones() {
        let object = |kind: &str, name: &str, spec: Value| json!({"type": kind, "name": format!("{name}.shop"), "creationTime": "2027-01-01T00:00:00Z", "spec": spec});
        let listeners = json!([{"name": "a", "port": 80, "protocol": "HTTP"}, {"name": "b", "port": 81, "protocol": "HTTP"}]);
        let whole = json!([{"kind": "Gateway", "name": "edge"}]);
        let second = json!([{"kind": "Gateway", "name": "edge", "sectionName": "b"}]);
        let documents = [
            object(
                "Gateway",
                "edge",
                json!({"gatewayClassName": "torii", "listeners": listeners}),
            ),
            object(
                "ClientTrafficPolicy",
                "all",
                json!({"targetRefs": whole, "escapedSlashes": "Keep", "timeouts": {"request": "5s"}}),
            ),
            object(
                "ClientTrafficPolicy",
                "slow",
                json!({"targetRefs": second, "timeouts": {"request": "1m"}}),
            ),
        ];
        let lines = describe(
            &ResourceKey::new("Gateway", "", "edge.shop"),
            &documents,
            true,
        );
        let expected = [
            "listener a:",
            "  escapedSlashes: \"Keep\" from ClientTrafficPolicy all.shop",
            "  timeouts.request: \"5s\" from ClientTrafficPolicy all.shop",
            "listener b:",
            "  escapedSlashes: \"Keep\" from ClientTrafficPolicy all.shop",
            "  timeouts.request: \"1m\" from ClientTrafficPolicy slow.shop",
            "  timeouts.request: \"5s\" from ClientTrafficPolicy all.shop (overridden by ClientTrafficPolicy slow.shop)",
        ];
        assert_eq!(lines, expected);
    }
}
