//! Generates valid specs of any kind from its schema.
//!
//! A random spec is rarely valid, so the generator replaces or removes the field that validation
//! names until none is left.

use std::collections::BTreeMap;

use proptest::prelude::RngExt as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use serde_json::{Map, Value, json};
use torii_resource::schema::{self, SchemaDialect};
use torii_resource::{KindEntry, registry};

use super::zones::{TenantObject, read_data};

const MAX_REPAIRS: usize = 60;

pub(super) struct Generator {
    rng: TestRng,
    /// The contents of `values.yaml`.
    values: BTreeMap<String, Vec<Value>>,
    /// The name of the kind that is being generated.
    kind: &'static str,
}

impl Generator {
    /// Each `stream` has its own sequence, so that a new kind does not change the cases of others.
    pub(super) fn new(seed: u64, stream: &'static str) -> Self {
        let mut bytes = [0; 32];
        let source = seed.to_le_bytes().into_iter().chain(stream.bytes());
        bytes
            .iter_mut()
            .zip(source)
            .for_each(|(byte, value)| *byte = value);
        Self {
            rng: TestRng::from_seed(RngAlgorithm::ChaCha, &bytes),
            values: serde_saphyr::from_str(&read_data("values.yaml")).unwrap(),
            kind: stream,
        }
    }

    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.rng.random_range(0..limit)
    }

    pub(super) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }

    fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }

    /// Returns an object that is valid apart from the rules of its namespace, unless repairs fail.
    pub(super) fn object(&mut self, kind: &'static KindEntry) -> Option<TenantObject> {
        let mut schema = schema::spec(kind, SchemaDialect::JsonSchema);
        if kind.is_target_ref_policy() && self.percent(40) {
            // Unknown fields are accepted, and those of other policies must not be acted on.
            let other = registry::by_name("MeshTimeout").unwrap();
            let other = schema::spec(other, SchemaDialect::JsonSchema);
            let fields = schema["properties"].as_object_mut().unwrap();
            let field = *self.pick(&["to", "to", "to", "from", "rules"]);
            fields
                .entry(field)
                .or_insert_with(|| other["properties"][field].clone());
        }
        let mut spec = self.value(&schema, &[]);
        let name = self.listed(&["metadata", "name"]).unwrap();
        for _ in 0..MAX_REPAIRS {
            match TenantObject::new(kind, name.as_str().unwrap(), spec.clone(), self.percent(25)) {
                Ok(object) => return Some(object),
                Err(field) => {
                    let path: Vec<_> = field
                        .split(['.', '[', ']', '"'])
                        .filter(|step| !step.is_empty())
                        .skip_while(|step| *step == "spec")
                        .collect();
                    self.repair(&mut spec, &schema, &path, &mut Vec::new());
                }
            }
        }
        None
    }

    /// Changes the value at `path`, or occasionally a value around it. `names` lead to `value`.
    fn repair<'a>(
        &mut self,
        value: &mut Value,
        schema: &Value,
        path: &[&'a str],
        names: &mut Vec<&'a str>,
    ) {
        if let [step, rest @ ..] = path
            && (names.is_empty() || self.percent(94))
        {
            let field = &schema["properties"][step];
            match value {
                Value::Array(items) => {
                    if let Some(item) = step
                        .parse()
                        .ok()
                        .and_then(|index: usize| items.get_mut(index))
                    {
                        return self.repair(item, &schema["items"], rest, names);
                    }
                }
                Value::Object(fields) if !field.is_null() => {
                    names.push(step);
                    if !fields.contains_key(*step) {
                        fields.insert((*step).to_owned(), self.value(field, names));
                    } else if rest.is_empty() && self.percent(50) {
                        fields.remove(*step);
                    } else {
                        self.repair(&mut fields[*step], field, rest, names);
                    }
                    return;
                }
                _ => {}
            }
        }
        *value = self.value(schema, names);
    }

    /// Picks one of the values that are listed for the longest suffix of the path.
    fn listed(&mut self, names: &[&str]) -> Option<Value> {
        let path = [&[self.kind, "spec"], names].concat();
        let of_kind = names.last().map(|name| format!("{}/{name}", self.kind));
        let suffixes = (0..path.len()).map(|start| path[start..].join("."));
        let mut keys: Vec<_> = suffixes.collect();
        keys.splice(keys.len() - 1..keys.len() - 1, of_kind);
        let key = keys.into_iter().find(|key| self.values.contains_key(key))?;
        let index = self.below(self.values[&key].len());
        Some(self.values[&key][index].clone())
    }

    fn value(&mut self, schema: &Value, names: &[&str]) -> Value {
        let schema = schema.pointer("/anyOf/0").unwrap_or(schema);
        let r#type = schema
            .pointer("/type/0")
            .unwrap_or_else(|| &schema["type"])
            .as_str();
        if r#type == Some("array") {
            let length = *self.pick(&[1, 1, 1, 1, 2]);
            return (0..length)
                .map(|_| self.value(&schema["items"], names))
                .collect();
        }
        if let Some(choices) = schema["enum"].as_array() {
            return self.pick(choices).clone();
        }
        if self.percent(92)
            && let Some(value) = self.listed(names)
        {
            return value;
        }
        let fallback = match (r#type, schema["properties"].as_object()) {
            (_, Some(fields)) => return self.fields(fields, &schema["required"], names),
            (Some("boolean"), _) => return json!(self.percent(30)),
            (Some("object"), _) => "any map",
            (Some("integer" | "number"), _) => "any number",
            _ if schema.get("pattern").is_some() => "any duration",
            _ => "any text",
        };
        self.listed(&[fallback]).unwrap()
    }

    fn fields(&mut self, schemas: &Map<String, Value>, required: &Value, names: &[&str]) -> Value {
        let mut fields = Map::new();
        for (name, schema) in schemas {
            let is_required = required
                .as_array()
                .is_some_and(|all| all.contains(&json!(name)));
            let is_usual = self.values["usual fields"].contains(&json!(name));
            if is_required || self.percent(if is_usual { 85 } else { 35 }) {
                fields.insert(
                    name.clone(),
                    self.value(schema, &[names, &[name.as_str()]].concat()),
                );
            }
        }
        fields.into()
    }
}
