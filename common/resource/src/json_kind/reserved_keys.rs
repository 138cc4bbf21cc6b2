//! Rejects the keys that `serde_json` uses internally. It does not always read them as ordinary keys, so
//! two readers of a spec could see different fields.

use crate::format::node::DocumentNode;
use crate::format::yaml;
use crate::violation::Violations;

/// The start of every reserved key.
pub(super) const PREFIX: &str = "$serde_json::private::";

/// Fails with the path of the first object of a JSON spec that has a reserved key, in any spelling.
pub(super) fn check(spec: &[u8]) -> Result<(), Violations> {
    // The first character is either literal or escaped.
    if memchr::memchr2(b'$', b'\\', spec).is_none() {
        return Ok(());
    }
    let mut violations = Violations::new();
    match yaml::parse_json(spec, "spec").map(|parsed| find(&parsed.node)) {
        Ok(None) => return Ok(()),
        Ok(Some(path)) => violations.add(
            format!("spec{path}"),
            format!("has a key that starts with {PREFIX:?}, which is reserved: remove it"),
        ),
        Err(error) => violations.add("spec", format!("must be an object: {error}")),
    }
    Err(violations)
}

fn find(node: &DocumentNode) -> Option<String> {
    match node {
        DocumentNode::List(items) => {
            let mut items = items.iter().enumerate();
            items.find_map(|(index, item)| Some(format!("[{index}]{}", find(item)?)))
        }
        DocumentNode::Map(entries) => entries.iter().find_map(|(key, value)| {
            if key.starts_with(PREFIX) {
                return Some(String::new());
            }
            Some(format!(".{}{}", &**key, find(value)?))
        }),
        _ => None,
    }
}
