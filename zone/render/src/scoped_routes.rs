//! A table for each host: how Envoy gets a route configuration of many hosts, so that a change costs what it touches.
//!
//! Envoy builds a whole route configuration anew for one changed route. So that of a listener which serves any host is
//! divided: each virtual host with exact names gets a route configuration of its own, found by a scope (SRDS) of that name, and
//! the rest stays together. What requests get is the same (docs/decisions/027).
//!
//! What the tables say is none of its business: it takes parts as generators and templates made them.

mod listener;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};

use table::SplitRouteTable;

/// The header in which a listener notes where the table of a request is: a word for the listener, and the host.
const PLACE: &str = "x-torii-table";
/// The filter that finds the common table for hosts without one of their own.
const COMMON: &str = "common-table";
/// The filter that looks again for hosts in capitals.
const CASE: &str = "host-case";
/// Host in the key of the scope for all hosts that have none of their own.
const ANY: &str = "*";

/// Whether a route configuration is one that is divided: whoever asks its listener for any host gets there.
fn is_divided(name: &str) -> bool {
    name.ends_with(":*")
}

/// The key of a scope: a word for the listener, and the host. Colons end the host in a request.
fn key(table: &str, host: &str) -> String {
    let listener = table.trim_end_matches(ANY).replace(':', "/");
    format!("{listener}{host}")
}

/// Divides the tables of the proxies of one class again and again, and writes only what differs from the last time.
#[derive(Debug, Default)]
pub struct ScopedRouteTables {
    /// The route configurations of the last time, and what they became.
    last: Option<(XdsSnapshot, XdsSnapshot)>,
    /// By name of the route configuration.
    divided: BTreeMap<String, SplitRouteTable>,
}

/// The listeners of one proxy that find their tables by scopes, with those that they were made of.
#[derive(Debug, Default)]
pub struct ScopedListeners(BTreeMap<Arc<str>, (Arc<XdsResource>, Arc<XdsResource>)>);

impl ScopedRouteTables {
    /// The same parts with a table for each host.
    pub fn divide(&mut self, parts: &XdsSnapshot, listeners: &mut ScopedListeners) -> XdsSnapshot {
        let mut all = parts.clone();
        let tables = self.tables(parts);
        all.take_type(TypeUrl::Route, tables);
        all.take_type(TypeUrl::ScopedRoute, tables);
        listeners.update(&mut all);
        all
    }

    fn tables(&mut self, parts: &XdsSnapshot) -> &XdsSnapshot {
        let known = self.last.take().filter(|(given, _)| {
            given.shares(TypeUrl::Route, parts) && given.shares(TypeUrl::ScopedRoute, parts)
        });
        let made = match known {
            Some((_, made)) => made,
            None => self.make(parts),
        };
        &self.last.insert((parts.clone(), made)).1
    }

    fn make(&mut self, parts: &XdsSnapshot) -> XdsSnapshot {
        let mut all = XdsSnapshot::new();
        all.take_type(TypeUrl::ScopedRoute, parts);
        let given = parts.of_type(TypeUrl::Route);
        self.divided
            .retain(|name, _| parts.get(TypeUrl::Route, name).is_some());
        for part in given {
            if !is_divided(&part.name) {
                all.insert(TypeUrl::Route, part.clone());
                continue;
            }
            let divided = self.divided.entry(part.name.clone()).or_default();
            divided.update(part);
            for (scopes, table) in divided.tables() {
                all.insert(TypeUrl::Route, table.clone());
                for scope in scopes {
                    all.insert(TypeUrl::ScopedRoute, scope.clone());
                }
            }
        }
        all
    }
}

impl ScopedListeners {
    fn update(&mut self, parts: &mut XdsSnapshot) {
        let given: Vec<_> = parts.of_type(TypeUrl::Listener).cloned().collect();
        self.0
            .retain(|name, _| parts.get(TypeUrl::Listener, name).is_some());
        for part in given {
            if !part.routes.iter().any(|name| is_divided(name)) {
                continue;
            }
            let known = self.0.get(part.name.as_str());
            let known = known.filter(|(given, _)| Arc::ptr_eq(given, &part));
            let scoped = match known {
                Some((_, scoped)) => scoped.clone(),
                None => Arc::new(listener::scoped(&part)),
            };
            let name = Arc::from(part.name.as_str());
            self.0.insert(name, (part, scoped.clone()));
            parts.insert(TypeUrl::Listener, scoped);
        }
    }
}

#[cfg(test)]
mod tests;
