//! Decides from the verified claims of a provider whether a login is allowed, and as whom.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use torii_auth::UserClaims;
use torii_runtime::untrusted;

use crate::tokens::is_valid_name;

/// Maximum total size of a user's groups in bytes. The token must fit into a request header.
const MAX_GROUP_BYTES: usize = 8 << 10;

/// An allowed value of a claim.
#[derive(Debug)]
pub(super) enum Pattern {
    Exact(String),
    /// Ends in a separator, so that `acme/*` cannot match the organization `acme-fan`.
    Prefix(String),
}

impl Pattern {
    /// Returns `None` for an empty value, and for a `*` that does not follow a final separator.
    pub(super) fn parse(text: &str) -> Option<Self> {
        match text.split_once('*') {
            None if !text.is_empty() => Some(Self::Exact(text.to_owned())),
            Some((prefix, "")) if prefix.ends_with(['/', ':']) => {
                Some(Self::Prefix(prefix.to_owned()))
            }
            _ => None,
        }
    }

    /// Returns false for a prefix such as `repo:*`, which ends before the name of an owner.
    pub(super) fn names_owner(&self) -> bool {
        match self {
            Self::Exact(_) => true,
            Self::Prefix(prefix) => {
                prefix.split_terminator(':').count() > 1 || prefix.contains('/')
            }
        }
    }

    fn matches(&self, value: &str) -> bool {
        match self {
            Self::Exact(exact) => value == exact,
            Self::Prefix(prefix) => value.starts_with(prefix),
        }
    }
}

/// The conditions and mappings of a provider. A claim is a name, or a JSON pointer if it starts with
/// a slash.
#[derive(Debug)]
pub(super) struct ClaimRules {
    /// Precedes each name that the provider chooses, so that it cannot equal any other.
    pub(super) prefix: String,
    /// Each claim must have a value that matches one of its patterns.
    pub(super) required: BTreeMap<String, Vec<Pattern>>,
    pub(super) user_claim: String,
    pub(super) groups_claim: Option<String>,
    /// Groups without the prefix, for the members of a provider's group.
    pub(super) group_mappings: BTreeMap<String, Vec<String>>,
    /// Groups without the prefix, for every user.
    pub(super) groups: Vec<String>,
}

impl ClaimRules {
    /// Returns whether `claims` has every claim that these rules read.
    pub(super) fn is_complete(&self, claims: &Value) -> bool {
        let mut names = self
            .required
            .keys()
            .chain([&self.user_claim])
            .chain(&self.groups_claim);
        names.all(|name| find(claims, name).is_some())
    }

    /// Returns the user, or why the login is refused. The reason does not reveal the allowed values.
    pub(super) fn user(&self, claims: &Value) -> Result<UserClaims, String> {
        // Many providers let users enter any address. Some omit this claim and verify all addresses.
        let uses_email = self.user_claim == "email" || self.required.contains_key("email");
        let is_verified = |value: &Value| value == true || value == "true";
        if uses_email && !claims.get("email_verified").is_none_or(is_verified) {
            return Err("the provider has not verified the email address".to_owned());
        }
        for (claim, patterns) in &self.required {
            let values = values(claims, claim);
            let is_allowed = |value: &String| patterns.iter().any(|pattern| pattern.matches(value));
            if !values.iter().any(is_allowed) {
                let found = values.join(", ");
                return Err(format!(
                    "claim {claim} is [{}], which requiredClaims does not allow",
                    untrusted(&found)
                ));
            }
        }
        let claim = &self.user_claim;
        let name = match values(claims, claim).as_slice() {
            [name] if !name.is_empty() => format!("{}{name}", self.prefix),
            _ => {
                return Err(format!(
                    "claim {claim} has no user name; check userClaim and scopes"
                ));
            }
        };
        if !is_valid_name(&name) {
            return Err(format!(
                "claim {claim} is too long or not printable; check userClaim"
            ));
        }
        Ok(UserClaims {
            name,
            groups: self.groups(claims)?,
        })
    }

    fn groups(&self, claims: &Value) -> Result<Vec<String>, String> {
        let mut groups: BTreeSet<_> = self.groups.iter().cloned().collect();
        for group in self
            .groups_claim
            .iter()
            .flat_map(|claim| values(claims, claim))
        {
            groups.extend(
                self.group_mappings
                    .get(&group)
                    .into_iter()
                    .flatten()
                    .cloned(),
            );
            // Groups only grant access, so one with an unusable name need not stop the login.
            groups
                .extend(Some(format!("{}{group}", self.prefix)).filter(|name| is_valid_name(name)));
        }
        // Each has quotes and a comma in the token.
        if groups.iter().map(|group| group.len() + 3).sum::<usize>() > MAX_GROUP_BYTES {
            return Err(format!(
                "{} groups do not fit into a token; make the provider send only those that Torii needs",
                groups.len()
            ));
        }
        Ok(groups.into_iter().collect::<Vec<_>>())
    }
}

fn find<'a>(claims: &'a Value, claim: &str) -> Option<&'a Value> {
    if claim.starts_with('/') {
        claims.pointer(claim)
    } else {
        claims.get(claim)
    }
}

/// Returns the value of a claim, or the items of a list, as text.
fn values(claims: &Value, claim: &str) -> Vec<String> {
    let text = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    };
    match find(claims, claim) {
        Some(Value::Array(items)) => items.iter().filter_map(text).collect(),
        value => value.and_then(text).into_iter().collect::<Vec<_>>(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn rules() -> ClaimRules {
        let required = vec![Pattern::parse("acme/*").unwrap()];
        ClaimRules {
            prefix: "oidc:corp:".to_owned(),
            required: [("/project/path".to_owned(), required)].into(),
            user_claim: "email".to_owned(),
            groups_claim: Some("groups".to_owned()),
            group_mappings: [("ops".to_owned(), vec!["editors".to_owned()])].into(),
            groups: vec!["staff".to_owned()],
        }
    }

    #[test]
    fn only_operator_grants_names_without_prefix() {
        let groups = ["mesh-system:admin", "ops", "\u{1b}[2J"];
        let claims = json!({"email": "mesh-system:admin", "groups": groups, "project": {"path": "acme/shop"}});
        let user = rules().user(&claims).unwrap();
        assert_eq!(user.name, "oidc:corp:mesh-system:admin");
        assert_eq!(
            user.groups,
            [
                "editors",
                "oidc:corp:mesh-system:admin",
                "oidc:corp:ops",
                "staff"
            ]
        );
    }

    #[test]
    fn refusal_names_claim() {
        let many: Vec<_> = (0..1000).map(|number| number.to_string()).collect();
        for (claim, value, reason) in [
            ("project", json!({"path": "acme-fan/shop"}), "/project/path"),
            ("project", json!(null), "/project/path"),
            ("email", json!(""), "userClaim"),
            ("email", json!("jo\n"), "userClaim"),
            ("email_verified", json!(false), "verified"),
            ("email_verified", json!("false"), "verified"),
            ("groups", json!(many), "do not fit"),
        ] {
            let mut claims = json!({"email": "jo@example.com", "project": {"path": "acme/shop"}});
            rules().user(&claims).unwrap();
            claims[claim] = value;
            let error = rules().user(&claims).unwrap_err();
            assert!(error.contains(reason), "{claims}: {error}");
        }
    }
}
