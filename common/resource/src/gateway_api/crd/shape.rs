//! The part of a structural schema that the CRDs use, and its evaluation.

use std::ops::RangeInclusive;
use std::sync::OnceLock;

use regex::Regex;
use serde_json::{Map, Value};

use crate::format::path::Path;
use crate::format::proto_json::nearest;
use crate::violation::Violations;

/// The counterpart of a CEL rule: returns why a value is invalid. It only sees values that match
/// their shape, with defaults, so lists are within their limits.
pub(super) type CrdRule = fn(&Value) -> Result<(), String>;

/// A regular expression that strings must match.
pub(super) struct CrdPattern {
    source: &'static str,
    /// Completes "must be".
    expected: &'static str,
    compiled: OnceLock<Option<Regex>>,
}

impl CrdPattern {
    pub(super) const fn new(source: &'static str, expected: &'static str) -> Self {
        Self {
            source,
            expected,
            compiled: OnceLock::new(),
        }
    }

    /// Returns what is expected if `text` does not match.
    pub(super) fn check(&self, text: &str) -> Result<(), String> {
        match self.compiled.get_or_init(|| Regex::new(self.source).ok()) {
            Some(regex) if regex.is_match(text) => Ok(()),
            _ => Err(format!("must be {}", self.expected)),
        }
    }
}

/// The type, limits, default and rules of a value.
pub(super) struct CrdShape {
    form: Form,
    default: Option<Value>,
    required: bool,
    rules: Vec<CrdRule>,
}

enum Form {
    Object(Vec<(&'static str, CrdShape)>),
    /// The maximum number of entries, and their values.
    Map(usize, Box<CrdShape>),
    List(RangeInclusive<usize>, Box<CrdShape>),
    /// The length in characters.
    Text(RangeInclusive<usize>, Option<&'static CrdPattern>),
    OneOf(Vec<Value>),
    Integer(RangeInclusive<i64>),
    Boolean,
}

pub(super) fn object(fields: impl IntoIterator<Item = (&'static str, CrdShape)>) -> CrdShape {
    Form::Object(fields.into_iter().collect()).into()
}

pub(super) fn map(max_entries: usize, value: CrdShape) -> CrdShape {
    Form::Map(max_entries, Box::new(value)).into()
}

pub(super) fn list(length: RangeInclusive<usize>, item: CrdShape) -> CrdShape {
    Form::List(length, Box::new(item)).into()
}

pub(super) fn text(length: RangeInclusive<usize>) -> CrdShape {
    Form::Text(length, None).into()
}

pub(super) fn matching(length: RangeInclusive<usize>, pattern: &'static CrdPattern) -> CrdShape {
    Form::Text(length, Some(pattern)).into()
}

pub(super) fn one_of(values: impl IntoIterator<Item = impl Into<Value>>) -> CrdShape {
    Form::OneOf(values.into_iter().map(Into::into).collect()).into()
}

pub(super) fn integer(range: RangeInclusive<i32>) -> CrdShape {
    Form::Integer(i64::from(*range.start())..=i64::from(*range.end())).into()
}

pub(super) fn boolean() -> CrdShape {
    Form::Boolean.into()
}

impl From<Form> for CrdShape {
    fn from(form: Form) -> Self {
        Self {
            form,
            default: None,
            required: false,
            rules: Vec::new(),
        }
    }
}

impl CrdShape {
    pub(super) fn required(mut self) -> Self {
        self.required = true;
        self
    }

    /// Sets the value of a missing field. The defaults of its own fields apply to it.
    pub(super) fn or(mut self, default: impl Into<Value>) -> Self {
        self.default = Some(default.into());
        self
    }

    pub(super) fn rule(mut self, rule: CrdRule) -> Self {
        self.rules.push(rule);
        self
    }

    /// Adds a field to an object.
    pub(super) fn with(mut self, name: &'static str, shape: Self) -> Self {
        if let Form::Object(fields) = &mut self.form {
            fields.push((name, shape));
        }
        self
    }

    /// Fills in defaults and adds violations. Returns whether the value is valid.
    pub(super) fn apply(&self, value: &mut Value, path: &mut Path, found: &mut Violations) -> bool {
        if let Err(reason) = self.form.check(value) {
            found.add(path.as_str(), reason);
            return false;
        }
        let mut is_valid = true;
        match (&self.form, &mut *value) {
            (Form::Object(known), Value::Object(fields)) => {
                is_valid = apply_fields(known, fields, path, found);
            }
            (Form::Map(_, shape), Value::Object(entries)) => {
                for (key, entry) in entries {
                    let parent = path.push_key(key);
                    is_valid &= shape.apply(entry, path, found);
                    path.truncate(parent);
                }
            }
            (Form::List(_, shape), Value::Array(items)) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let parent = path.push_index(index);
                    is_valid &= shape.apply(item, path, found);
                    path.truncate(parent);
                }
            }
            _ => {}
        }
        if is_valid {
            for reason in self.rules.iter().filter_map(|rule| rule(value).err()) {
                found.add(path.as_str(), reason);
                is_valid = false;
            }
        }
        is_valid
    }
}

fn apply_fields(
    known: &[(&'static str, CrdShape)],
    fields: &mut Map<String, Value>,
    path: &mut Path,
    found: &mut Violations,
) -> bool {
    let names = || known.iter().map(|(name, _)| *name);
    let mut is_valid = true;
    // kubectl also rejects unknown fields, unless it is told not to.
    for name in fields.keys() {
        if names().any(|known| known == name) {
            continue;
        }
        let similar = (!found.is_full()).then(|| nearest(name, names()));
        let reason = match similar.flatten() {
            Some(similar) => format!("unknown field, did you mean {similar:?}?"),
            None => "is not in the standard channel of Gateway API: remove it".to_owned(),
        };
        let parent = path.push_field(name);
        found.add(path.as_str(), reason);
        path.truncate(parent);
        is_valid = false;
    }
    for (name, shape) in known {
        if let Some(default) = &shape.default {
            fields.entry(*name).or_insert_with(|| default.clone());
        }
        let parent = path.push_field(name);
        match fields.get_mut(*name) {
            Some(value) => is_valid &= shape.apply(value, path, found),
            None if shape.required => {
                found.add(path.as_str(), "must be set");
                is_valid = false;
            }
            None => {}
        }
        path.truncate(parent);
    }
    is_valid
}

impl Form {
    /// Checks the value's own type and limits, but not its fields or items.
    fn check(&self, value: &Value) -> Result<(), String> {
        match (self, value) {
            (Self::Object(_), Value::Object(_)) | (Self::Boolean, Value::Bool(_)) => Ok(()),
            (Self::Map(max, _), Value::Object(entries)) => {
                check_length(entries.len(), &(0..=*max), "entries")
            }
            (Self::List(length, _), Value::Array(items)) => {
                check_length(items.len(), length, "items")
            }
            (Self::Text(length, pattern), Value::String(text)) => {
                check_length(text.chars().count(), length, "characters")?;
                pattern.map_or(Ok(()), |pattern| pattern.check(text))
            }
            (Self::OneOf(values), value) if values.contains(value) => Ok(()),
            (Self::OneOf(values), _) => {
                let values: Vec<_> = values.iter().map(Value::to_string).collect();
                Err(format!("must be one of {}", values.join(", ")))
            }
            (Self::Integer(range), value) => match value.as_i64() {
                Some(number) if range.contains(&number) => Ok(()),
                _ => Err(format!(
                    "must be an integer from {} to {}",
                    range.start(),
                    range.end()
                )),
            },
            (Self::Object(_) | Self::Map(..), _) => Err("must be an object".to_owned()),
            (Self::List(..), _) => Err("must be a list".to_owned()),
            (Self::Text(..), _) => Err("must be a string (put it in quotes)".to_owned()),
            (Self::Boolean, _) => Err("must be true or false".to_owned()),
        }
    }
}

fn check_length(length: usize, range: &RangeInclusive<usize>, unit: &str) -> Result<(), String> {
    if length > *range.end() {
        let max = range.end();
        return Err(format!("has {length} {unit}, and the limit is {max}"));
    }
    // No minimum is greater than one.
    require(length >= *range.start(), "cannot be empty")
}

/// Returns `reason` unless `condition` holds.
pub(super) fn require(condition: bool, reason: &str) -> Result<(), String> {
    condition.then_some(()).ok_or_else(|| reason.to_owned())
}

/// Returns the items of a list, or none for a missing field.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns whether an object has a field.
pub(super) fn has(object: &Value, field: &str) -> bool {
    object.get(field).is_some()
}

/// Returns the indexes of the first two items for which `conflict` holds.
pub(super) fn find_pair(
    list: &Value,
    conflict: impl Fn(&Value, &Value) -> bool,
) -> Option<(usize, usize)> {
    let all = items(list);
    all.iter().enumerate().find_map(|(second, item)| {
        let mut earlier = all.iter().take(second);
        Some((earlier.position(|other| conflict(other, item))?, second))
    })
}

/// Requires that no two objects agree in all of `fields`.
pub(super) fn unique_by(list: &Value, fields: &[&str]) -> Result<(), String> {
    let same = |a: &Value, b: &Value| fields.iter().all(|field| a[field] == b[field]);
    find_pair(list, same).map_or(Ok(()), |(first, second)| {
        let fields = fields.join(", ");
        Err(format!(
            "items {first} and {second} have the same {fields}: change or remove one"
        ))
    })
}

/// Requires that no two items are equal.
pub(super) fn unique(list: &Value) -> Result<(), String> {
    find_pair(list, |a, b| a == b).map_or(Ok(()), |(first, second)| {
        Err(format!("items {first} and {second} are equal: remove one"))
    })
}

/// Requires of an object with a `type` that it has the field of that type, and no other type's.
/// `members` are the types with their fields.
pub(super) fn tagged_union(object: &Value, members: &[(&str, &str)]) -> Result<(), String> {
    for (name, field) in members {
        match (object["type"] == *name, has(object, field)) {
            (true, false) => return Err(format!("type {name} needs the field {field}")),
            (false, true) => return Err(format!("the field {field} needs type {name}")),
            _ => {}
        }
    }
    Ok(())
}
