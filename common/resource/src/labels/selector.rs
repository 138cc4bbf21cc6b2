//! Kubernetes label selectors, as objects in specs and as text in `-l` and `?labelSelector=`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Kubernetes' label selector. All of its conditions must hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LabelSelector {
    /// Labels that must have these values.
    pub match_labels: BTreeMap<String, String>,
    /// Further conditions.
    pub match_expressions: Vec<LabelRequirement>,
}

/// A condition on one label.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LabelRequirement {
    /// The label.
    pub key: String,
    /// `In`, `NotIn`, `Exists` or `DoesNotExist`.
    pub operator: String,
    /// The values for `In` and `NotIn`.
    pub values: Vec<String>,
}

/// Why a text is not a label selector.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid condition {0:?}: must be KEY=VALUE, KEY!=VALUE, KEY, !KEY, KEY in (A,B) or KEY notin (A,B), with valid label keys and values"
)]
pub struct InvalidSelector(String);

impl LabelSelector {
    /// Returns whether the labels match. `value_of` looks up a label. An unknown operator matches
    /// nothing.
    pub fn matches<'a>(&self, value_of: impl Fn(&str) -> Option<&'a str>) -> bool {
        let holds = |requirement: &LabelRequirement| {
            let value = value_of(&requirement.key);
            let mut values = requirement.values.iter();
            let is_listed = value.is_some_and(|value| values.any(|listed| listed == value));
            match requirement.operator.as_str() {
                "In" => is_listed,
                "NotIn" => !is_listed,
                "Exists" => value.is_some(),
                "DoesNotExist" => value.is_none(),
                _ => false,
            }
        };
        self.match_labels
            .iter()
            .all(|(key, value)| value_of(key) == Some(value.as_str()))
            && self.match_expressions.iter().all(holds)
    }
}

impl FromStr for LabelSelector {
    type Err = InvalidSelector;

    /// Parses conditions separated by commas, such as `team=shop,env notin (dev,test)`. Unlike in
    /// Kubernetes, an empty text is invalid, so that an unset shell variable selects nothing.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut is_in_set = false;
        let conditions = text.split(|character: char| {
            is_in_set = character == '(' || is_in_set && character != ')';
            character == ',' && !is_in_set
        });
        let requirements = conditions.map(str::trim).map(|condition| {
            LabelRequirement::parse(condition).ok_or_else(|| InvalidSelector(condition.to_owned()))
        });
        Ok(Self {
            match_labels: BTreeMap::new(),
            match_expressions: requirements.collect::<Result<_, _>>()?,
        })
    }
}

impl fmt::Display for LabelSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels = self
            .match_labels
            .iter()
            .map(|(key, value)| format!("{key}={value}"));
        let expressions = self.match_expressions.iter().map(|requirement| {
            let key = &requirement.key;
            let values = requirement.values.join(",");
            match requirement.operator.as_str() {
                "Exists" => key.clone(),
                "DoesNotExist" => format!("!{key}"),
                operator => format!("{key} {} ({values})", operator.to_lowercase()),
            }
        });
        f.write_str(&labels.chain(expressions).collect::<Vec<_>>().join(","))
    }
}

impl LabelRequirement {
    /// Requires a label to have a value.
    pub fn equals(key: &str, value: &str) -> Self {
        Self {
            key: key.to_owned(),
            operator: "In".to_owned(),
            values: vec![value.to_owned()],
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let (key, operator, values) = if let Some((head, set)) = text.split_once('(') {
            let (key, operator) = head.trim_end().rsplit_once(char::is_whitespace)?;
            let operator = match operator {
                "in" => "In",
                "notin" => "NotIn",
                _ => return None,
            };
            (key, operator, set.strip_suffix(')')?.split(',').collect())
        } else if let Some((key, value)) = text.split_once("!=") {
            (key, "NotIn", vec![value])
        } else if let Some((key, value)) = text.split_once("==").or_else(|| text.split_once('=')) {
            (key, "In", vec![value])
        } else if let Some(key) = text.strip_prefix('!') {
            (key, "DoesNotExist", Vec::new())
        } else {
            (text, "Exists", Vec::new())
        };
        let key = key.trim();
        let values: Vec<_> = values
            .into_iter()
            .map(|value| value.trim().to_owned())
            .collect();
        let is_valid =
            super::is_valid(key, "") && values.iter().all(|value| super::is_valid(key, value));
        is_valid.then(|| Self {
            key: key.to_owned(),
            operator: operator.to_owned(),
            values,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::labels::Labels;

    #[test]
    fn text_selects_as_in_kubernetes_and_survives_formatting() {
        let labels = Labels::from_iter([("team", "shop"), ("a.io/env", "prod"), ("empty", "")]);
        for (text, expected) in [
            ("team=shop", true),
            ("team == shop", true),
            ("team=blog", false),
            ("team!=shop", false),
            ("missing!=shop", true),
            ("team", true),
            ("!team", false),
            ("! missing", true),
            ("empty=", true),
            ("missing=", false),
            ("team in (blog, shop),a.io/env notin(dev,test)", true),
            ("team in (blog)", false),
            ("missing notin (a)", true),
            ("team=shop,team=blog", false),
        ] {
            let selector: LabelSelector = text.parse().unwrap();
            assert_eq!(selector.matches(|key| labels.get(key)), expected, "{text}");
            assert_eq!(selector.to_string().parse(), Ok(selector), "{text}");
        }
    }

    #[test]
    fn malformed_text_is_rejected() {
        for text in [
            "",
            " ",
            ",",
            "a,",
            "=b",
            "a=b=c",
            "a b",
            "a>1",
            "!a=b",
            "a in b",
            "a in (b",
            "in (b)",
            "a is (b)",
            "a in (b) c",
            "a=b c",
        ] {
            assert!(text.parse::<LabelSelector>().is_err(), "{text:?}");
        }
    }
}
