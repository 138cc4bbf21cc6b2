//! References from edge policies to the Secrets and ConfigMaps of their namespace.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{MAX_PAGE_BYTES, MAX_RESPONSE_BYTES, credentials};
use crate::gateway_api::NamespacedName;
use crate::meta::ResourceKey;
use crate::validation::FieldChecker;

/// A Secret or ConfigMap in the policy's namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct NameRef {
    /// Its name. Required.
    pub name: String,
}

/// One entry of a Secret or ConfigMap in the policy's namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct KeyRef {
    /// Name of the Secret or ConfigMap. Required.
    pub name: String,
    /// Key of the entry. May be omitted if there is only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl NameRef {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.reject_if(self.name.is_empty(), "name", "must be set");
    }
}

impl KeyRef {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.reject_if(self.name.is_empty(), "name", "must be set");
    }

    /// Returns the entry of `data` that the reference selects.
    ///
    /// # Errors
    /// Returns why there is none.
    pub fn select<'a>(&self, data: &'a BTreeMap<String, String>) -> Result<&'a str, String> {
        let found = match &self.key {
            Some(key) => data
                .get(key)
                .ok_or_else(|| format!("it has no key {key:?}")),
            None => match data.values().next() {
                Some(only) if data.len() == 1 => Ok(only),
                _ => Err(format!(
                    "it has {} entries: name one with the field key",
                    data.len()
                )),
            },
        };
        found.map(String::as_str)
    }
}

/// An object that a policy reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataReference {
    /// Path of the reference below `spec`.
    pub field: String,
    /// The kind that stores the object: `OpaqueSecret`, `ConfigMapData` or `CABundle`.
    pub kind: &'static str,
    /// Its name in the policy's namespace.
    pub name: String,
    /// `None` if the policy needs all entries.
    pub key: Option<String>,
}

impl DataReference {
    /// Returns whether the object is a Secret.
    pub fn is_secret(&self) -> bool {
        self.kind == "OpaqueSecret"
    }

    /// Returns the key of the object's resource, for a policy in `namespace`.
    pub fn resource(&self, namespace: &str) -> ResourceKey {
        ResourceKey::new(
            self.kind,
            "",
            &NamespacedName::new(namespace, &self.name).resource_name(),
        )
    }
}

/// Returns the objects that the spec of a policy or ACMECertificate reads. It need not be valid.
pub fn references(spec: &Value) -> Vec<DataReference> {
    let mut found = Vec::new();
    collect(spec, "", &mut found);
    found
}

fn collect(value: &Value, path: &str, found: &mut Vec<DataReference>) {
    for (index, item) in value.as_array().into_iter().flatten().enumerate() {
        collect(item, &format!("{path}[{index}]"), found);
    }
    for (name, value) in value.as_object().into_iter().flatten() {
        let field = if path.is_empty() {
            name.clone()
        } else {
            format!("{path}.{name}")
        };
        let kind = match name.as_str() {
            "secretRef" | "clientSecretRef" => "OpaqueSecret",
            "configMapRef" => "ConfigMapData",
            "caRef" => "CABundle",
            _ => {
                collect(value, &field, found);
                continue;
            }
        };
        found.extend(value["name"].as_str().map(|name| DataReference {
            field,
            kind,
            name: name.to_owned(),
            key: value["key"].as_str().map(str::to_owned),
        }));
    }
}

/// Checks the entries of a Secret or ConfigMap for the use that `reference` makes of them. The
/// resolver decides with the same parsers.
///
/// # Errors
/// Returns the cause, which quotes no credential.
pub fn check_data(
    reference: &DataReference,
    data: &BTreeMap<String, String>,
) -> Result<(), String> {
    let entry = || {
        KeyRef {
            name: String::new(),
            key: reference.key.clone(),
        }
        .select(data)
    };
    let mut fields = reference.field.split('.');
    let field = fields
        .find(|field| !field.starts_with("anyOf["))
        .unwrap_or_default();
    match field.split('[').next().unwrap_or_default() {
        "jwt" => credentials::key_set(entry()?, true).map(drop),
        "apiKey" => credentials::api_keys(data).map(drop),
        "basic" => credentials::password_file(entry()?).map(drop),
        "pages" => super::values::check_length(entry()?, MAX_PAGE_BYTES),
        "directResponse" => super::values::check_length(entry()?, MAX_RESPONSE_BYTES),
        _ => credentials::single_value(entry()?).map(drop),
    }
}
