//! The differences that do not block a migration.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::Value;

use super::ConfigError;
use super::part::Scope;

static RULES: LazyLock<Option<Vec<Rule>>> =
    LazyLock::new(|| serde_saphyr::from_str(include_str!("harmless.yaml")).ok());

/// An entry of `harmless.yaml`, which describes the format.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rule {
    pub(super) reason: String,
    #[serde(default)]
    pub(super) noticeable: bool,
    #[serde(default, rename = "in")]
    pub(super) scopes: Vec<Scope>,
    pub(super) fields: BTreeMap<String, Vec<Vec<Value>>>,
}

pub(super) fn rules() -> Result<&'static [Rule], ConfigError> {
    RULES
        .as_deref()
        .ok_or(ConfigError::BuiltIn("harmless.yaml"))
}

impl Rule {
    pub(super) fn permits(
        &self,
        scopes: &[Scope],
        field: &str,
        kuma: &Value,
        torii: &Value,
    ) -> bool {
        let fits = |pattern: &Value, value: &Value| pattern == "*" || pattern == value;
        let is_named = |name: &str| match name.strip_prefix('*') {
            Some(suffix) => field.ends_with(suffix),
            None => field == name,
        };
        let named = self.fields.iter().filter(|(name, _)| is_named(name));
        self.scopes.iter().all(|scope| scopes.contains(scope))
            && named.flat_map(|(_, pairs)| pairs).any(
                |pair| matches!(pair.as_slice(), [old, new] if fits(old, kuma) && fits(new, torii)),
            )
    }
}
