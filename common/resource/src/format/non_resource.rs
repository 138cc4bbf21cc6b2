//! Documents in people's files that are no resources: applications' objects for Kubernetes, and reports of control planes. To
//! leave it out by hand would be work for nothing.

use super::document::{DocumentFormat, ParseMode};
use super::metadata;
use super::node::DocumentNode;
use crate::meta::label;

/// Why a document is to be passed over, for its writer; `None` for one that is, or should be, a resource.
pub(crate) fn reason(
    node: &DocumentNode,
    format: DocumentFormat,
    purpose: ParseMode,
) -> Option<String> {
    if purpose == ParseMode::Exact {
        return None;
    }
    let text = |key: &str| {
        node.get(key)
            .and_then(DocumentNode::as_text)
            .unwrap_or_default()
    };
    let metadata = node.get("metadata");
    match format {
        DocumentFormat::Universal => of_kuma(text("type"), purpose),
        DocumentFormat::Kubernetes if text("apiVersion").starts_with("kuma.io/") => {
            of_kuma(text("kind"), purpose)
        }
        DocumentFormat::Kubernetes => {
            // A Secret with a mesh is meant for us, whatever its type: its reader says what is missing.
            let labels = metadata.and_then(|metadata| metadata.get("labels"));
            let ours = text("kind") == "Secret"
                && (text("type").starts_with("system.kuma.io/")
                    || labels.is_some_and(|labels| labels.get(label::MESH).is_some()));
            (!ours).then(|| "it is for Kubernetes, not for a control plane".to_owned())
        }
    }
}

fn of_kuma(kind: &str, purpose: ParseMode) -> Option<String> {
    if purpose != ParseMode::Look {
        return None;
    }
    if metadata::is_report(kind) {
        return Some("it is what a control plane reports, not what is written".to_owned());
    }
    metadata::is_for_kubernetes(kind)
        .then(|| "it has an effect in a zone on Kubernetes only".to_owned())
}
