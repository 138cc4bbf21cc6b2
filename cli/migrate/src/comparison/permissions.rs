//! Compares the RBAC filters that depend only on the client's identity and the server name.
//!
//! The products write the same permissions as different Boolean expressions, so those that are not
//! equal are evaluated. Any other RBAC filter is compared field by field, like every filter.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use serde_json::Value;

use super::json::{entries, find_all};
use crate::{items, text};

/// Number of clients that a difference names.
const LISTED_CLIENTS: usize = 5;

/// A client, as the URI SANs of its certificate. Without any, it has no certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct MeshClient(Vec<String>);

impl MeshClient {
    /// Returns the client that has all of these sets of tags, such as those of its inbounds.
    pub fn new<'a>(mesh: &str, tags: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut ids = BTreeSet::new();
        let mut uris = BTreeSet::new();
        for (key, value) in tags.into_iter().filter_map(Value::as_object).flatten() {
            if key == "kuma.io/service" {
                ids.insert(format!("spiffe://{mesh}/{}", text(value)));
            }
            uris.insert(format!("kuma://{key}/{}", text(value)));
        }
        Self(ids.into_iter().chain(uris).collect())
    }
}

impl fmt::Display for MeshClient {
    /// Formats as `default/web (kuma.io/zone/east)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let with = |scheme: &str| -> Vec<_> {
            let uris = self.0.iter().filter_map(|uri| uri.strip_prefix(scheme));
            let is_implied = |uri: &str| {
                uri.starts_with("kuma.io/service/") || uri.starts_with("kuma.io/protocol/")
            };
            uris.filter(|uri| !is_implied(uri)).collect()
        };
        match (with("spiffe://").join("+"), with("kuma://").join(" ")) {
            (ids, _) if ids.is_empty() => f.write_str("clients without a certificate"),
            (ids, tags) if tags.is_empty() => f.write_str(&ids),
            (ids, tags) => write!(f, "{ids} ({tags})"),
        }
    }
}

/// What decides whether a client is let in.
#[derive(Clone, PartialEq, Serialize)]
pub(super) struct Permission {
    is_tls: bool,
    /// The `StringMatcher`s for the URIs of a client's certificate, if it needs one.
    accepted: Option<Vec<Value>>,
    /// Empty if the filter chain has any.
    server_name: String,
    /// RBAC filters that are [about identity](is_about_identity). A client must pass all.
    pub(super) filters: Vec<Value>,
}

impl Permission {
    /// Starts with the `DownstreamTlsContext` of a filter chain.
    pub(super) fn new(tls: Option<&Value>, server_name: &str) -> Self {
        let mutual = tls.filter(|tls| tls["requireClientCertificate"] == true);
        let accepted = mutual.map(|tls| {
            let names = find_all(tls, "matchTypedSubjectAltNames")
                .into_iter()
                .flat_map(items);
            names.map(|name| name["matcher"].clone()).collect()
        });
        Self {
            is_tls: tls.is_some(),
            accepted,
            server_name: server_name.to_owned(),
            filters: Vec::new(),
        }
    }

    fn allows(&self, client: &MeshClient, server_name: &str) -> bool {
        let is_trusted = self.accepted.as_ref().is_none_or(|names| {
            let may_match = |name| has_uri(&client.0, name) != Some(false);
            !client.0.is_empty() && (names.is_empty() || names.iter().any(may_match))
        });
        let peer = Peer {
            uris: self.is_tls.then_some(client.0.as_slice()),
            server_name,
        };
        is_trusted
            && self
                .filters
                .iter()
                .all(|filter| peer.is_allowed(filter) == Some(true))
    }

    /// Describes whom `new` newly allows and denies, of the `known` clients and those that a rule names.
    pub(super) fn changes(
        &self,
        new: &Self,
        known: &BTreeSet<MeshClient>,
        ignored_zone: Option<&str>,
    ) -> Vec<String> {
        let rules: Value = self.filters.iter().chain(&new.filters).cloned().collect();
        let mut matchers = find_all(&rules, "principalName");
        matchers.extend(find_all(&rules, "valueMatch"));
        matchers.extend(find_all(&rules, "requestedServerName"));
        matchers.extend(self.accepted.iter().chain(&new.accepted).flatten());
        let named: BTreeSet<_> = matchers.into_iter().filter_map(sample).collect();
        let mut server_names = vec![&self.server_name];
        if self.server_name.is_empty() || self.server_name.starts_with('*') {
            server_names.extend(named.iter().filter(|name| !name.contains("://")));
        }
        let ignored = ignored_zone.map(|zone| format!("kuma://kuma.io/zone/{zone}"));
        let mut changed = BTreeMap::<&str, BTreeSet<String>>::new();
        for client in known.union(&named_clients(&named, &rules)) {
            if ignored.as_ref().is_some_and(|tag| client.0.contains(tag)) {
                continue;
            }
            for name in &server_names {
                let is_allowed = new.allows(client, name);
                if self.allows(client, name) != is_allowed {
                    let verb = if is_allowed { "allows" } else { "denies" };
                    changed.entry(verb).or_default().insert(client.to_string());
                }
            }
        }
        let mut changes = Vec::new();
        for (verb, clients) in changed {
            let mut names: Vec<_> = clients.iter().take(LISTED_CLIENTS).cloned().collect();
            if clients.len() > LISTED_CLIENTS {
                names.push(format!("{} more", clients.len() - LISTED_CLIENTS));
            }
            changes.push(format!("now {verb} {}", names.join(", ")));
        }
        changes
    }
}

/// Returns whether an RBAC filter can be evaluated.
pub(super) fn is_about_identity(filter: &Value) -> bool {
    // The evaluation visits every condition, whatever the peer.
    Peer {
        uris: None,
        server_name: "",
    }
    .is_allowed(filter)
    .is_some()
}

/// A rule can name a client that is not running. Returns each identity in `named` with each set of
/// tags in the rules, and a client without a certificate.
fn named_clients(named: &BTreeSet<String>, rules: &Value) -> BTreeSet<MeshClient> {
    let tags = named.iter().filter(|uri| uri.starts_with("kuma://"));
    let mut tag_sets: BTreeSet<_> = tags.map(|tag| vec![tag.clone()]).collect();
    tag_sets.insert(Vec::new());
    for conjunction in find_all(rules, "andIds") {
        let mut by_key = BTreeMap::new();
        for uri in find_all(conjunction, "principalName")
            .into_iter()
            .filter_map(sample)
        {
            if let Some((key, _)) = uri
                .strip_prefix("kuma://")
                .and_then(|tag| tag.rsplit_once('/'))
            {
                by_key.insert(key.to_owned(), uri.clone());
            }
        }
        tag_sets.insert(by_key.into_values().collect());
    }
    let mut clients = BTreeSet::from([MeshClient::default()]);
    for id in named.iter().filter(|uri| uri.starts_with("spiffe://")) {
        for tags in &tag_sets {
            clients.insert(MeshClient([id].into_iter().chain(tags).cloned().collect()));
        }
    }
    clients
}

/// Returns a text that a `StringMatcher` matches.
fn sample(matcher: &Value) -> Option<String> {
    match matcher["prefix"].as_str() {
        Some(prefix) => Some(format!("{prefix}other")),
        None => matcher["exact"].as_str().map(str::to_owned),
    }
}

fn is_match(matcher: &Value, value: &str) -> Option<bool> {
    only_fields(matcher, &["exact", "prefix"])?;
    match matcher["prefix"].as_str() {
        Some(prefix) => Some(value.starts_with(prefix)),
        None => Some(matcher["exact"].as_str()? == value),
    }
}

fn has_uri(uris: &[String], matcher: &Value) -> Option<bool> {
    let example = sample(matcher)?;
    is_match(matcher, &example)?;
    let is_of_mesh = example.starts_with("spiffe://") || example.starts_with("kuma://");
    is_of_mesh.then(|| uris.iter().any(|uri| is_match(matcher, uri) == Some(true)))
}

fn only_fields(object: &Value, known: &[&str]) -> Option<()> {
    entries(object)
        .all(|(field, _)| known.contains(&field.as_str()))
        .then_some(())
}

/// A connection, as an RBAC filter sees it. Its methods return `None` for what they cannot evaluate.
struct Peer<'a> {
    /// The URI SANs, or `None` if the listener does not terminate TLS.
    uris: Option<&'a [String]>,
    server_name: &'a str,
}

impl Peer<'_> {
    fn is_allowed(&self, filter: &Value) -> Option<bool> {
        // Shadow rules only count.
        only_fields(
            filter,
            &[
                "@type",
                "matcher",
                "rules",
                "shadowMatcher",
                "shadowRules",
                "statPrefix",
            ],
        )?;
        if let Some(matcher) = filter.get("matcher") {
            return self.is_allowed_by_matcher(matcher);
        }
        let Some(rules) = filter.get("rules") else {
            return Some(true);
        };
        only_fields(rules, &["action", "policies"])?;
        let mut is_match = false;
        for (_, policy) in entries(&rules["policies"]) {
            only_fields(policy, &["permissions", "principals"])?;
            is_match |= self.each(&policy["permissions"])?.contains(&true)
                & self.each(&policy["principals"])?.contains(&true);
        }
        match text(&rules["action"]) {
            "DENY" => Some(!is_match),
            "LOG" => None,
            _ => Some(is_match),
        }
    }

    fn is_allowed_by_matcher(&self, matcher: &Value) -> Option<bool> {
        only_fields(matcher, &["matcherList", "onNoMatch"])?;
        let mut outcome = &matcher["onNoMatch"];
        only_fields(outcome, &["action"])?;
        // The first match wins.
        for entry in items(&matcher["matcherList"]["matchers"]).iter().rev() {
            only_fields(&entry["onMatch"], &["action"])?;
            if self.holds(&entry["predicate"])? {
                outcome = &entry["onMatch"];
            }
        }
        Some(!outcome.is_null() && outcome["action"]["typedConfig"]["action"] != "DENY")
    }

    fn each(&self, conditions: &Value) -> Option<Vec<bool>> {
        items(conditions)
            .iter()
            .map(|condition| self.holds(condition))
            .collect()
    }

    /// Evaluates a `Permission`, a `Principal` or a `Predicate`.
    fn holds(&self, condition: &Value) -> Option<bool> {
        let (kind, value) = entries(condition).next()?;
        let operands = || self.each(entries(value).next()?.1);
        let uris = self.uris.unwrap_or_default();
        Some(match kind.as_str() {
            "any" => true,
            "andIds" | "andRules" | "andMatcher" => !operands()?.contains(&false),
            "orIds" | "orRules" | "orMatcher" => operands()?.contains(&true),
            "notId" | "notRule" | "notMatcher" => !self.holds(value)?,
            "requestedServerName" => is_match(value, self.server_name)?,
            "authenticated" => match value.get("principalName") {
                Some(name) => has_uri(uris, name)?,
                None => self.uris.is_some(),
            },
            "singlePredicate" => {
                let type_url = text(&value["input"]["typedConfig"]["@type"]);
                let input = match type_url.rsplit('.').next()? {
                    // Envoy joins all URIs, so an exact match fails for a certificate with several.
                    "UriSanInput" => uris.join(","),
                    "ServerNameInput" => self.server_name.to_owned(),
                    _ => return None,
                };
                is_match(&value["valueMatch"], &input)? && !input.is_empty()
            }
            _ => return None,
        })
    }
}
