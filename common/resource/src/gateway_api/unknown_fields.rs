//! Finds the fields of an object that this version does not know. An API server with newer or
//! experimental CRDs accepts them. One may be a restriction, such as a filter of a listener, so the
//! part that has it is never served without it.

use std::collections::BTreeMap;

use serde_json::Value;

use super::KINDS;
use crate::json_kind::{self, Shape};
use crate::meta::Resource;
use crate::registry;

/// The lists whose items fail one by one. No kind has both.
const LISTS: [&str; 2] = ["listeners", "rules"];

/// The first unknown field in each part of an object, as a message that starts with its path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnknownFields {
    in_object: Option<String>,
    in_items: BTreeMap<usize, String>,
}

impl UnknownFields {
    /// Searches a resource of one of [`KINDS`]. Finds nothing in other kinds, or in a spec that is not
    /// a JSON object.
    pub fn of(resource: &Resource) -> Self {
        let mut found = Self::default();
        let kind = resource.key.kind.as_str();
        if !KINDS.contains(&kind) {
            return found;
        }
        let Some(shape) = registry::by_name(kind).map(|kind| kind.json_shape()) else {
            return found;
        };
        if shape.is_regular(&resource.spec) {
            return found;
        }
        let mut spec = json_kind::parse(&resource.spec).unwrap_or_default();
        for name in LISTS {
            let Some(list) = shape.field(name) else {
                continue;
            };
            let Some(Value::Array(items)) = spec.get_mut(name).map(Value::take) else {
                continue;
            };
            for (index, item) in items.iter().enumerate() {
                if let Some(message) = first(list.items(), item, &format!("spec.{name}[{index}]")) {
                    found.in_items.insert(index, message);
                }
            }
        }
        found.in_object = first(shape, &spec, "spec");
        found
    }

    /// Returns the field that is outside of all listeners and rules.
    pub fn in_object(&self) -> Option<&str> {
        self.in_object.as_deref()
    }

    /// Returns the field in the listener or rule at `index`, or else the one outside, which could
    /// restrict each of them.
    pub fn for_item(&self, index: usize) -> Option<&str> {
        let field = self.in_items.get(&index).or(self.in_object.as_ref());
        field.map(String::as_str)
    }
}

fn first(shape: &Shape, value: &Value, root: &str) -> Option<String> {
    let fields = json_kind::unknown_fields(shape, value, root);
    let (path, _) = fields.first()?;
    Some(format!(
        "{path}: Torii does not support this field: remove it"
    ))
}
