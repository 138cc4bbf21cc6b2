//! Walks two configurations side by side, and records each difference.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::clusters::REFERENCES;
use super::harmless::Rule;
use super::json::entries;
use super::part::{Part, Scope};
use super::routes::Match;
use super::{Difference, Differences, Effect, EnvoyConfig, Peers};
use crate::items;

/// The endings of the fields whose text is shown. Any other text can be a secret.
const SHOWN_FIELDS: [&str; 13] = [
    ".lbPolicy",
    ".sni",
    ".substitution",
    ".timeout",
    "Action",
    "Duration",
    "Interval",
    "Redirect",
    "Rewrite",
    "Time",
    "Timeout",
    "Version",
    "cluster.type",
];
const ENDPOINTS: &str = "cluster.endpoints";
const SERVER_NAME: &str = "cluster.transportSocket.typedConfig.sni";

pub(super) struct Diff<'a> {
    kuma: &'a EnvoyConfig,
    torii: &'a EnvoyConfig,
    rules: &'a [Rule],
    peers: &'a Peers,
    ignored_zone: Option<&'a str>,
    /// The labels of the parts that lead to the current one.
    place: Vec<&'a str>,
    /// Their scopes.
    scopes: Vec<Scope>,
    /// The names of the clusters that the same field refers to.
    paired: BTreeSet<(&'a str, &'a str)>,
    /// Those that are still to be compared.
    queue: Vec<(&'a Part, &'a Part)>,
    found: Differences,
}

impl<'a> Diff<'a> {
    pub(super) fn new(
        kuma: &'a EnvoyConfig,
        torii: &'a EnvoyConfig,
        rules: &'a [Rule],
        peers: &'a Peers,
        ignored_zone: Option<&'a str>,
    ) -> Self {
        Self {
            kuma,
            torii,
            rules,
            peers,
            ignored_zone,
            place: Vec::new(),
            scopes: torii.root.scopes.clone(),
            paired: BTreeSet::new(),
            queue: vec![(&kuma.root, &torii.root)],
            found: Differences::default(),
        }
    }

    pub(super) fn run(mut self) -> Differences {
        while let Some((old, new)) = self.queue.pop() {
            self.parts(Some(old), Some(new));
        }
        self.found
    }

    fn parts(&mut self, old: Option<&'a Part>, new: Option<&'a Part>) {
        let Some(part) = old.or(new) else {
            return;
        };
        let depth = self.scopes.len();
        self.place.push(&part.label);
        self.scopes.extend(&part.scopes);
        let is_closed = |part: &Part| part.scopes.contains(&Scope::Closed);
        match (old, new) {
            (Some(old), Some(new)) if is_closed(old) == is_closed(new) => self.contents(old, new),
            _ => {
                self.scopes.extend(new.iter().flat_map(|part| &part.scopes));
                let state = |part: Option<&Part>| match part {
                    Some(part) if is_closed(part) => json!("closed"),
                    Some(_) => json!("present"),
                    None => Value::Null,
                };
                if !self.is_harmless(&part.kind, &state(old), &state(new)) {
                    let change = match new {
                        Some(new) if is_closed(new) => "is closed",
                        Some(_) => "is added",
                        None => "disappears",
                    };
                    let passes_on = self.scopes.contains(&Scope::ZoneProxy)
                        && part.scopes.contains(&Scope::ToProxies);
                    let effect = if passes_on {
                        Effect::Refuses
                    } else {
                        Effect::Other
                    };
                    self.record(&part.kind, change.to_owned(), &json!([old, new]), effect);
                }
            }
        }
        self.place.pop();
        self.scopes.truncate(depth);
    }

    fn contents(&mut self, old: &'a Part, new: &'a Part) {
        self.values(&old.kind, &old.fields, &new.fields);
        if let (Some(before), Some(after)) = (&old.permission, &new.permission)
            && before != after
        {
            for change in before.changes(after, &self.peers.clients, self.ignored_zone) {
                self.record("permission", change, &json!([before, after]), Effect::Other);
            }
        }
        let keys: BTreeSet<_> = old.children.keys().chain(new.children.keys()).collect();
        for key in keys {
            if !self.is_unused_server_name(key, new) {
                self.parts(old.child(key), new.child(key));
            }
        }
        self.order(old, new);
    }

    /// Kuma's ingress sometimes lists a cross-mesh gateway a second time, with the tag of its zone.
    /// Clients send the name without that tag.
    fn is_unused_server_name(&self, key: &str, listener: &Part) -> bool {
        let Some((service, _)) = key.split_once('{') else {
            return false;
        };
        let tag = format!("kuma.io/zone={},", self.kuma.clusters.zone);
        self.scopes.contains(&Scope::ZoneProxy)
            && self.peers.gateways.contains(service)
            && !listener.children.contains_key(key)
            && listener.children.contains_key(&key.replace(&tag, ""))
    }

    /// Finds filters that change places, and routes that do so and can match the same request.
    fn order(&mut self, old: &Part, new: &Part) {
        let mut common = Vec::new();
        for (key, child) in &old.children {
            if let Some(position) = new.children.get(key).and_then(|other| other.position) {
                common.push((child, position, Match::new(&child.fields["match"])));
            }
        }
        common.sort_by_key(|(child, ..)| child.position);
        let name = |part: &Part| {
            if part.label.is_empty() {
                part.kind.clone()
            } else {
                part.label.clone()
            }
        };
        for (index, (child, position, matcher)) in common.iter().enumerate() {
            let mut earlier = common.iter().take(index);
            let overtaken =
                earlier.find(|(_, later, other)| later > position && other.overlaps(matcher));
            if let Some((other, ..)) = overtaken {
                let change = format!("changes: {} now comes before {}", name(child), name(other));
                self.record("order", change, &json!([child, other]), Effect::Other);
            }
        }
    }

    fn values(&mut self, field: &str, old: &'a Value, new: &'a Value) {
        if self.pair_clusters(field, old, new) || old != new && self.is_harmless(field, old, new) {
            return;
        }
        let count = self.found.blocking.len();
        match (old, new) {
            (Value::Object(_), Value::Object(_)) => return self.members(field, old, new),
            (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
                return self.members(field, old, new);
            }
            _ if old == new => return,
            // A message that only one side has is harmless if all of its fields are.
            (Value::Null, only) | (only, Value::Null)
                if entries(only).count() + items(only).len() > 0 =>
            {
                self.members(field, old, new);
                if self.found.blocking.len() == count {
                    return;
                }
                self.found.blocking.truncate(count);
            }
            _ => {}
        }
        let effect = match field {
            ENDPOINTS if new.is_null() => Effect::Refuses,
            _ if self.scopes.contains(&Scope::Generated)
                && (field == SERVER_NAME || field.starts_with(ENDPOINTS)) =>
            {
                Effect::Moves
            }
            _ => Effect::Other,
        };
        self.record(field, describe(field, old, new), &json!([old, new]), effect);
    }

    fn members(&mut self, field: &str, old: &'a Value, new: &'a Value) {
        let keys: BTreeSet<_> = entries(old)
            .chain(entries(new))
            .map(|(key, _)| key)
            .collect();
        for key in keys {
            self.values(&format!("{field}.{key}"), &old[key], &new[key]);
        }
        for index in 0..items(old).len().max(items(new).len()) {
            self.values(field, &old[index], &new[index]);
        }
    }

    /// Handles a field that refers to a cluster, and returns whether it is one.
    fn pair_clusters(&mut self, field: &str, old: &'a Value, new: &'a Value) -> bool {
        let is_reference = field
            .rsplit('.')
            .next()
            .is_some_and(|name| REFERENCES.contains(&name));
        if !is_reference {
            return false;
        }
        let Some((left, right)) = old.as_str().zip(new.as_str()) else {
            return false;
        };
        let change = match (
            self.kuma.clusters.parts.get(left),
            self.torii.clusters.parts.get(right),
        ) {
            (Some(before), Some(after)) => {
                if self.paired.insert((left, right)) {
                    self.queue.push((before, after));
                }
                return true;
            }
            (Some(_), None) => format!("names {right}, which Torii does not have"),
            (None, Some(_)) => format!("names {left}, which Kuma does not have"),
            (None, None) => return false,
        };
        self.record(field, change, &json!([old, new]), Effect::Other);
        true
    }

    fn is_harmless(&mut self, field: &str, old: &Value, new: &Value) -> bool {
        let rule = self
            .rules
            .iter()
            .find(|rule| rule.permits(&self.scopes, field, old, new));
        self.found
            .harmless
            .extend(rule.map(|rule| (rule.reason.clone(), rule.noticeable)));
        rule.is_some()
    }

    fn record(&mut self, field: &str, change: String, values: &Value, effect: Effect) {
        let labels: Vec<_> = self
            .place
            .iter()
            .copied()
            .filter(|label| !label.is_empty())
            .collect();
        self.found.blocking.push(Difference {
            effect,
            ..Difference::new(labels.join(" > "), field, change, values)
        });
    }
}

fn describe(field: &str, old: &Value, new: &Value) -> String {
    let show = |value: &Value| match value {
        Value::Null => Some("unset".to_owned()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::String(text) if SHOWN_FIELDS.iter().any(|name| field.ends_with(name)) => {
            Some(text.clone())
        }
        _ => None,
    };
    match (show(old), show(new)) {
        _ if old == "[redacted]" => "cannot be compared, because Envoy hides it".to_owned(),
        (Some(old), Some(new)) => format!("changes from {old} to {new}"),
        _ if new.is_null() => "disappears".to_owned(),
        _ if old.is_null() => "is added".to_owned(),
        _ => "changes".to_owned(),
    }
}
