//! Evaluates Envoy's RBAC filters for a client. Conditions other than the client's identity and the
//! server name are errors.

use serde_json::Value;

use super::config::only_fields;
use super::matchers::Matchers;
use crate::migrate::{items, text};

/// A connection, as an RBAC filter sees it.
pub(super) struct Peer<'a> {
    /// The URI SANs, or `None` if the listener does not terminate TLS.
    pub(super) uris: Option<&'a [String]>,
    pub(super) server_name: &'a str,
    pub(super) matchers: &'a Matchers,
}

impl Peer<'_> {
    /// Returns whether a network or HTTP filter with this configuration lets the peer pass.
    pub(super) fn is_allowed(&self, filter: &Value) -> Result<bool, String> {
        if let Some(matcher) = filter.get("matcher") {
            return self.is_allowed_by_matcher(matcher);
        }
        let Some(rules) = filter.get("rules") else {
            return Ok(true);
        };
        let mut is_match = false;
        for policy in rules["policies"]
            .as_object()
            .into_iter()
            .flat_map(|map| map.values())
        {
            only_fields(policy, &["permissions", "principals"])?;
            is_match |= self.each(&policy["permissions"])?.contains(&true)
                & self.each(&policy["principals"])?.contains(&true);
        }
        Ok(match text(&rules["action"]) {
            "DENY" => !is_match,
            "LOG" => true,
            _ => is_match,
        })
    }

    fn is_allowed_by_matcher(&self, matcher: &Value) -> Result<bool, String> {
        only_fields(matcher, &["matcherList", "onNoMatch"])?;
        let mut outcome = &matcher["onNoMatch"];
        // The first match wins.
        for entry in items(&matcher["matcherList"]["matchers"]).iter().rev() {
            if self.holds(&entry["predicate"])? {
                outcome = &entry["onMatch"];
            }
        }
        only_fields(outcome, &["action"])?;
        Ok(!outcome.is_null() && outcome["action"]["typedConfig"]["action"] != "DENY")
    }

    fn each(&self, conditions: &Value) -> Result<Vec<bool>, String> {
        items(conditions)
            .iter()
            .map(|condition| self.holds(condition))
            .collect()
    }

    /// Evaluates a `Permission`, a `Principal` or a `Predicate`.
    fn holds(&self, condition: &Value) -> Result<bool, String> {
        let field = condition
            .as_object()
            .and_then(|fields| fields.iter().next());
        let (kind, value) = field.ok_or("cannot evaluate an empty condition")?;
        let operands = || {
            let list = ["ids", "rules", "predicate"]
                .into_iter()
                .find_map(|field| value.get(field));
            self.each(list.unwrap_or(&Value::Null))
        };
        Ok(match kind.as_str() {
            "any" => true,
            "andIds" | "andRules" | "andMatcher" => !operands()?.contains(&false),
            "orIds" | "orRules" | "orMatcher" => operands()?.contains(&true),
            "notId" | "notRule" | "notMatcher" => !self.holds(value)?,
            "requestedServerName" => self.matchers.string(value, self.server_name)?,
            "authenticated" => match (self.uris, value.get("principalName")) {
                (Some(uris), Some(name)) => self.has_uri(uris, name)?,
                (uris, _) => uris.is_some(),
            },
            "singlePredicate" => {
                let input = text(&value["input"]["typedConfig"]["@type"]);
                let input = match input.rsplit('.').next().unwrap_or_default() {
                    // Envoy joins all URIs, so an exact match fails for a certificate with several.
                    "UriSanInput" => self.uris.unwrap_or_default().join(","),
                    "ServerNameInput" => self.server_name.to_owned(),
                    other => return Err(format!("cannot evaluate the input {other}")),
                };
                !input.is_empty() && self.matchers.string(&value["valueMatch"], &input)?
            }
            other => return Err(format!("cannot evaluate the condition {other}")),
        })
    }

    /// Returns whether a `StringMatcher` matches one of `uris`.
    pub(super) fn has_uri(&self, uris: &[String], matcher: &Value) -> Result<bool, String> {
        let mut matches = uris.iter().map(|uri| self.matchers.string(matcher, uri));
        matches.try_fold(false, |found, is_match| Ok(found | is_match?))
    }
}
