//! Detects documents that are not resources, such as an application's Kubernetes objects and
//! control plane insights, so that users do not have to remove them from their files.

use super::node::DocumentNode;
use super::parsed::{DocumentFormat, ParseMode};
use super::{gateway_api, metadata};
use crate::gateway_api::label::POLICY_DATA;
use crate::meta::label;
use crate::registry;

/// Returns a user-facing reason to skip the document, or `None` if it should be parsed as a
/// resource.
pub(crate) fn skip_reason(
    node: &DocumentNode,
    format: DocumentFormat,
    mode: ParseMode,
) -> Option<String> {
    if mode == ParseMode::Exact {
        return None;
    }
    let text = |key: &str| {
        node.get(key)
            .and_then(DocumentNode::as_text)
            .unwrap_or_default()
    };
    let metadata = node.get("metadata");
    match format {
        DocumentFormat::Universal => kuma_skip_reason(text("type"), mode),
        DocumentFormat::Kubernetes if text("apiVersion").starts_with("kuma.io/") => {
            kuma_skip_reason(text("kind"), mode)
        }
        DocumentFormat::Kubernetes if gateway_api::stored_kind(node).is_some() => None,
        DocumentFormat::Kubernetes => {
            // A Secret with a mesh label is meant for Torii whatever its type. The parser reports
            // what is missing.
            let labels = metadata.and_then(|metadata| metadata.get("labels"));
            let is_resource = text("kind") == "Secret"
                && (text("type").starts_with("system.kuma.io/")
                    || labels.is_some_and(|labels| labels.get(label::MESH).is_some()));
            let hint = match text("kind") {
                "Secret" | "ConfigMap" => {
                    format!(". If a policy refers to it, give it the label {POLICY_DATA}: \"true\"")
                }
                kind if crate::gateway_api::is_kind(kind) => {
                    ". If Torii should serve it, correct its apiVersion".to_owned()
                }
                _ => String::new(),
            };
            (!is_resource)
                .then(|| format!("it is a Kubernetes object, not a control plane resource{hint}"))
        }
    }
}

/// Kinds with which other gateways refuse requests, or can. Torii's own kinds count with another `apiVersion`.
const FOREIGN_RESTRICTIONS: [&str; 15] = [
    "AgentgatewayPolicy",
    "AuthConfig",
    "AuthPolicy",
    "AuthenticationFilter",
    "BackendTrafficPolicy",
    "GCPBackendPolicy",
    "KongClusterPlugin",
    "KongPlugin",
    "Middleware",
    "MiddlewareTCP",
    "RequestAuthentication",
    "RouteOption",
    "SecurityPolicy",
    "TrafficPolicy",
    "WebApplicationFirewallPolicy",
];

/// Why a document is skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkipReason {
    text: String,
    /// Whether it is a security policy of another product.
    pub is_restriction: bool,
}

impl SkipReason {
    pub(super) fn new(node: &DocumentNode, text: String) -> Self {
        let kind = node
            .get("kind")
            .and_then(DocumentNode::as_text)
            .unwrap_or_default();
        Self {
            text,
            is_restriction: FOREIGN_RESTRICTIONS.contains(&kind)
                || crate::edge::is_restriction(kind),
        }
    }
}

impl std::fmt::Display for SkipReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// Returns the top-level field in which a document that would be skipped has resources, as a
/// misspelled or nested list does. Skipping it would drop them, and `--prune` would delete them.
pub(crate) fn field_with_resources(node: &DocumentNode) -> Option<&str> {
    let DocumentNode::Map(entries) = node else {
        return None;
    };
    let (field, _) = entries.iter().find(|(field, value)| {
        let items = match value {
            DocumentNode::List(items) => items.as_slice(),
            _ if **field == *"items" => std::slice::from_ref(value),
            _ => &[],
        };
        let mut items = items.iter();
        items.any(|item| is_resource(item) || field_with_resources(item).is_some())
    })?;
    Some(&**field)
}

fn is_resource(node: &DocumentNode) -> bool {
    if node.get("apiVersion").is_none() {
        let kind = node.get("type").and_then(DocumentNode::as_text);
        return kind.and_then(registry::by_name).is_some() && node.get("name").is_some();
    }
    node.get("metadata").is_some()
        && skip_reason(node, DocumentFormat::Kubernetes, ParseMode::Write).is_none()
}

fn kuma_skip_reason(kind: &str, mode: ParseMode) -> Option<String> {
    if mode != ParseMode::ReadOnly {
        return None;
    }
    if metadata::is_status_kind(kind) {
        return Some("it is read-only status reported by a control plane".to_owned());
    }
    metadata::is_kubernetes_only(kind)
        .then(|| "it only has an effect in a Kubernetes zone".to_owned())
}
