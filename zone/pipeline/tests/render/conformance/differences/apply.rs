//! Applies a [`Difference`] to the configuration that a Kuma case expects.

use serde_json::Value;

use super::Difference;

impl Difference {
    /// Applies the difference to the expected configuration of `case`. Returns whether it matched
    /// anywhere.
    pub(crate) fn apply(&self, case: &str, expected: &mut Value) -> bool {
        case.contains(self.case) && {
            let path: Vec<&str> = self.path.split('/').collect();
            self.apply_at(expected, &path) > 0
        }
    }

    fn matches_kuma_value(&self, value: Option<&Value>) -> bool {
        let kuma_value = || serde_json::from_str::<Value>(self.kuma).unwrap();
        self.kuma.is_empty() || value == Some(&kuma_value())
    }

    /// Applies the difference at `path` under `value` and returns the number of matches.
    fn apply_at(&self, value: &mut Value, path: &[&str]) -> usize {
        match (path, value) {
            ([], Value::Object(fields))
                if fields.contains_key(self.required_field)
                    && self.matches_kuma_value(fields.get(self.field)) =>
            {
                fields.remove(self.field);
                if !self.torii.is_empty() {
                    let torii_value = serde_json::from_str(self.torii).unwrap();
                    fields.insert(self.field.to_owned(), torii_value);
                }
                1
            }
            (["*", rest @ ..], Value::Object(fields)) => fields
                .values_mut()
                .map(|child| self.apply_at(child, rest))
                .sum(),
            (["*", rest @ ..], Value::Array(elements)) => elements
                .iter_mut()
                .map(|child| self.apply_at(child, rest))
                .sum(),
            ([first, rest @ ..], value) => value
                .get_mut(*first)
                .map_or(0, |child| self.apply_at(child, rest)),
            _ => 0,
        }
    }
}
