//! The tree in which two configurations are compared.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::json::{package, set, take};
use super::permissions::Permission;
use crate::text;

/// A property of a part and of all that is below it, to which a harmless difference can be limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Scope {
    /// A builtin gateway.
    Gateway,
    /// A sidecar or a delegated gateway.
    Sidecar,
    /// A zone ingress or egress.
    ZoneProxy,
    Inbound,
    Outbound,
    /// A listener for redirected connections.
    Passthrough,
    /// A listener on all IPv6 addresses.
    Ipv6,
    /// A filter chain that closes every connection.
    Closed,
    /// A listener that has only such chains.
    Empty,
    /// A listener or filter chain whose backends are all proxies, which authorize the client.
    ToProxies,
    /// A connection manager that does not take the client's address from a header.
    DirectClients,
    /// A route that answers by itself.
    Reply,
    /// A route that answers with 404.
    NotFound,
    /// A cluster that a control plane makes for a service or for itself.
    Generated,
    /// The cluster of a tracing backend.
    Collector,
}

/// A listener, filter chain, filter, virtual host, route, cluster or hostname.
#[derive(Clone, Default, PartialEq, Serialize)]
pub(super) struct Part {
    /// The first segment of the paths of its fields, such as `route` or `lua`.
    pub(super) kind: String,
    /// Names it for the operator, without values that can be secrets. Can be empty.
    pub(super) label: String,
    pub(super) scopes: Vec<Scope>,
    /// All of its message that is not in a child.
    pub(super) fields: Value,
    /// Who may use a route, or a filter chain without HTTP.
    pub(super) permission: Option<Permission>,
    /// Its place among its siblings, if their order matters.
    pub(super) position: Option<usize>,
    /// By a key that is the same in both products.
    pub(super) children: BTreeMap<String, Self>,
}

impl Part {
    pub(super) fn new(kind: &str, name: &str, fields: Value) -> Self {
        Self {
            kind: kind.to_owned(),
            label: if name.is_empty() {
                String::new()
            } else {
                format!("{kind} {name}")
            },
            fields,
            ..Self::default()
        }
    }

    /// Converts a listener, network or HTTP filter. Its type identifies it, because it can have any name.
    pub(super) fn filter(mut filter: Value) -> Self {
        let name = take(&mut filter, "name");
        let mut config = take(&mut filter, "typedConfig");
        let kind = match package(&config) {
            "" => text(&name),
            "http_connection_manager" => "http",
            "tcp_proxy" => "tcp",
            other => other,
        }
        .to_owned();
        if config.is_null() {
            return Self::new(&kind, "", filter);
        }
        set(&mut config, "filter", filter);
        Self::new(&kind, "", config)
    }

    pub(super) fn scope_if(&mut self, condition: bool, scope: Scope) {
        self.scopes.extend(condition.then_some(scope));
    }

    /// Returns a child. In place of a missing virtual host, returns the wildcard that serves its domain.
    pub(super) fn child(&self, key: &str) -> Option<&Self> {
        self.children.get(key).or_else(|| {
            let wildcards = self.children.iter().filter(|(other, _)| {
                other
                    .strip_prefix("host *")
                    .is_some_and(|suffix| key.ends_with(suffix))
            });
            wildcards
                .max_by_key(|(other, _)| other.len())
                .map(|(_, host)| host)
        })
    }

    /// Adds a child. One with the key of an earlier child is matched with the next such child.
    pub(super) fn add(&mut self, mut key: String, child: Self) {
        while self.children.contains_key(&key) {
            key.push('+');
        }
        self.children.insert(key, child);
    }

    /// Adds a child that Envoy uses after the earlier ones.
    pub(super) fn push(&mut self, key: String, mut child: Self) {
        child.position = Some(self.children.len());
        self.add(key, child);
    }
}
