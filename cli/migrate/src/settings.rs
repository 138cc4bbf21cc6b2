//! Finds the settings of Kuma's zone control plane that differ from their defaults. Torii takes over
//! none of them, so `settings.yaml` says which ones block a migration.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::comparison::{ConfigError, Difference};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KnownSettings {
    unrelated: Vec<String>,
    reported: Vec<String>,
    blocking: Vec<String>,
    /// Lists are sorted.
    defaults: BTreeMap<String, Vec<Value>>,
}

/// The settings of one zone that differ from their defaults.
#[derive(Debug, Default)]
pub struct ChangedSettings {
    pub(crate) blocking: Vec<Difference>,
    /// A sentence for each of the others.
    pub(crate) reported: Vec<String>,
}

impl ChangedSettings {
    /// Reads what a control plane serves at `/config`.
    ///
    /// # Errors
    /// Fails if `config` is anything else.
    pub fn new(config: &Value) -> Result<Self, ConfigError> {
        if !config["dnsServer"]["domain"].is_string() {
            return Err(ConfigError::NoSettings);
        }
        let known: KnownSettings = serde_saphyr::from_str(include_str!("settings.yaml"))
            .map_err(|_| ConfigError::BuiltIn("settings.yaml"))?;
        let mut changed = Self::default();
        for (name, value) in config.as_object().into_iter().flatten() {
            changed.visit(&known, name, value.clone());
        }
        Ok(changed)
    }

    fn visit(&mut self, known: &KnownSettings, path: &str, mut value: Value) {
        if let Value::Object(fields) = value {
            for (name, child) in fields {
                self.visit(known, &format!("{path}.{name}"), child);
            }
            return;
        }
        if let Some(list) = value.as_array_mut() {
            list.sort_by_cached_key(ToString::to_string);
        }
        let defaults = known
            .defaults
            .iter()
            .find(|(end, _)| path.ends_with(end.as_str()));
        let unset = [json!(null), json!(false), json!(0), json!(""), json!([])];
        let change = match defaults {
            Some((_, values)) if values.contains(&value) => return,
            Some(_) => format!("is {value} in Kuma, and Torii does not take that over"),
            None if unset.contains(&value) => return,
            // It can be a secret.
            None => "is set in Kuma, and Torii does not take that over".to_owned(),
        };
        let dotted = format!("{path}.");
        let [unrelated, reported, blocking] = [&known.unrelated, &known.reported, &known.blocking]
            .map(|list| {
                let parents = list
                    .iter()
                    .filter(|parent| dotted.starts_with(&format!("{parent}.")));
                parents.map(String::len).max()
            });
        if blocking >= unrelated.max(reported) {
            self.blocking
                .push(Difference::new("settings".to_owned(), path, change, &value));
        } else if reported > unrelated {
            self.reported.push(format!("{path} {change}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_and_unknown_settings_block_or_are_reported() {
        let config = json!({
            "dnsServer": {"domain": "corp", "serviceVipPort": 80},
            "dpServer": {"authn": {"dpProxy": {"type": "none"}}, "port": 6678, "tlsCertFile": "a.crt"},
            "future": {"key": "hunter2", "off": false},
            "store": {"type": "postgres"},
        });
        let changed = ChangedSettings::new(&config).unwrap();
        let fields: Vec<_> = changed
            .blocking
            .iter()
            .map(|found| found.field.as_str())
            .collect();
        assert_eq!(
            fields,
            [
                "dnsServer.domain",
                "dpServer.authn.dpProxy.type",
                "future.key"
            ]
        );
        assert_eq!(
            changed.reported,
            ["dpServer.port is 6678 in Kuma, and Torii does not take that over"]
        );
        assert!(!format!("{changed:?}").contains("hunter2"));
        assert!(ChangedSettings::new(&json!({"store": {}})).is_err());
    }

    #[test]
    #[ignore = "needs Kuma recordings"]
    fn recorded_defaults_are_not_reported() {
        let path = torii_testing::shared().join("recordings/rest/rest.jsonl");
        let lines = std::fs::read_to_string(path).unwrap();
        let line = lines
            .lines()
            .rfind(|line| line.contains("\"/config\""))
            .unwrap();
        let exchange: Value = serde_json::from_str(line).unwrap();
        let config = serde_json::from_str(crate::text(&exchange["response_body"])).unwrap();
        let changed = ChangedSettings::new(&config).unwrap();
        assert!(
            changed.blocking.is_empty() && changed.reported.is_empty(),
            "{changed:?}"
        );
    }
}
