//! Reads the `spec` of a Kubernetes object.

use super::node::DocumentNode;
use super::parsed::ReadOptions;
use super::{metadata, proto_json, spec};
use crate::registry::KindEntry;
use crate::violation::Violations;

pub(super) fn read_spec(
    kind: &KindEntry,
    node: &DocumentNode,
    options: &ReadOptions<'_>,
    violations: &mut Violations,
) -> Vec<u8> {
    const KEYS: [&str; 6] = ["apiVersion", "kind", "mesh", "metadata", "spec", "status"];
    if let (DocumentNode::Map(entries), proto_json::Strictness::Strict) = (node, options.strictness)
    {
        for (key, _) in entries.iter().filter(|(key, _)| !KEYS.contains(&&**key)) {
            violations.add(&**key, "unknown field: resource fields belong under spec");
        }
    }
    match spec::read(
        kind,
        node.get("spec").unwrap_or(&DocumentNode::Null),
        options.strictness,
        &[],
    ) {
        Ok(spec) => spec.to_vec(),
        Err(spec_violations) => {
            violations.extend(metadata::prefix_paths("spec", spec_violations));
            Vec::new()
        }
    }
}
