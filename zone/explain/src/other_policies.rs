//! Shows the values of the policies that no other module describes. A new node on a rule therefore
//! appears in explanations and route lists without any code here.

use serde_json::Value;

use torii_ir::{self as ir, Action};

/// The serialized fields of a rule and of its traffic policy that have their own description.
const DESCRIBED: [&str; 20] = [
    "action",
    "addresses",
    "authentication",
    "bodyLimit",
    "compression",
    "cors",
    "errorPages",
    "externalAuthorization",
    "fault",
    "hash",
    "identityHeaders",
    "identityRules",
    "rateLimit",
    "request",
    "requestTimeout",
    "response",
    "retry",
    "sessionPersistence",
    "sharedRateLimits",
    "streamIdleTimeout",
];

/// Returns one note for each other node of a rule, with the values that `torii translate --ir` shows.
pub(crate) fn notes(rule: &ir::Rule) -> Vec<String> {
    parents(rule).flat_map(|parent| describe(&parent)).collect()
}

/// Returns the name of each other node of a rule.
pub(crate) fn names(rule: &ir::Rule) -> Vec<String> {
    let mut names = Vec::new();
    for parent in parents(rule) {
        names.extend(other_nodes(&parent).map(|(name, _)| name.clone()));
    }
    names
}

/// Serializes a rule and its traffic policy.
fn parents(rule: &ir::Rule) -> impl Iterator<Item = Value> {
    let traffic = match &rule.action {
        Action::Forward(forward) => Some(serde_json::to_value(&*forward.traffic)),
        Action::Redirect(_) | Action::Respond(_) | Action::Fail(_) => None,
    };
    [serde_json::to_value(rule)]
        .into_iter()
        .chain(traffic)
        .flatten()
}

fn other_nodes(parent: &Value) -> impl Iterator<Item = (&String, &Value)> {
    parent
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| !DESCRIBED.contains(&name.as_str()))
        .flat_map(|(name, node)| {
            // Each entry of a list of policies has its own source.
            let policies = node
                .as_array()
                .filter(|all| all.iter().all(Value::is_object));
            let nodes = policies.map_or_else(|| std::slice::from_ref(node), Vec::as_slice);
            nodes.iter().map(move |node| (name, node))
        })
}

fn describe(parent: &Value) -> Vec<String> {
    other_nodes(parent)
        .map(|(name, node)| {
            let mut values = node.clone();
            let source = values.as_object_mut().and_then(|all| all.remove("source"));
            match source
                .as_ref()
                .and_then(|source| source["resource"].as_str())
            {
                Some(policy) => format!("{name}: {values} ({policy})"),
                None => format!("{name}: {values}"),
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::describe;

    #[test]
    fn only_node_without_description_is_shown() {
        let source = json!({"resource": "MeshBuffer default/uploads", "field": "spec.to[0]"});
        let traffic = json!({
            "buffer": {"source": source, "maxBytes": 1024},
            "quotas": [{"source": source, "bytes": 1}, {"bytes": 2}],
            "rateLimit": {"source": source, "requests": 1},
        });
        assert_eq!(
            describe(&traffic),
            [
                r#"buffer: {"maxBytes":1024} (MeshBuffer default/uploads)"#,
                r#"quotas: {"bytes":1} (MeshBuffer default/uploads)"#,
                r#"quotas: {"bytes":2}"#
            ]
        );
    }
}
