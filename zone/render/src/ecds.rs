//! State that outlives a change of its surroundings: the counters of RateLimits, and open TCP connections.
//!
//! Envoy makes a whole route configuration anew for one changed route, with empty buckets, and replaces a listener whose
//! connections go elsewhere. So filters of the listener count for the routes, and what sends bytes on is no longer in the
//! listener: both have configurations that come by themselves (ECDS; docs/decisions/028).
//!
//! What requests and connections get is the same, and stays where people read and change it: this takes parts as generators
//! and templates made them, as the last step before a gateway is sent anything.

mod listener;
mod rate_limit;
mod sidecar;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::resource::{TypeUrl, XdsResource, XdsSnapshot};

use listener::EcdsListener;
pub(crate) use rate_limit::{RateLimitFilters, is_counter};
pub(crate) use sidecar::divided;
pub use sidecar::lasting_sidecar;

/// The route configurations of one class whose limits are counted elsewhere, again and again: what is not changed is not
/// written.
#[derive(Debug, Default)]
pub struct EcdsRouteTables {
    counters: Arc<RateLimitFilters>,
    /// The route configurations of the last time, and what they became.
    last: Option<(XdsSnapshot, XdsSnapshot)>,
}

/// The listeners of one proxy, with those that they were made of.
#[derive(Debug, Default)]
pub(crate) struct EcdsListeners(BTreeMap<Arc<str>, (Arc<XdsResource>, EcdsListener)>);

impl EcdsRouteTables {
    /// The same parts.
    pub(crate) fn convert(
        &mut self,
        parts: &XdsSnapshot,
        counters: &Arc<RateLimitFilters>,
        listeners: &mut EcdsListeners,
    ) -> XdsSnapshot {
        if self.counters != *counters {
            self.last = None;
        }
        self.counters = counters.clone();
        let mut all = parts.clone();
        all.take_type(TypeUrl::Route, self.tables(parts));
        if listeners.update(&mut all) {
            for part in counters.parts() {
                all.insert(TypeUrl::ExtensionConfig, part.clone());
            }
        }
        all
    }

    fn tables(&mut self, parts: &XdsSnapshot) -> &XdsSnapshot {
        let last = self.last.take();
        let made = match last {
            Some((given, made)) if given.shares(TypeUrl::Route, parts) => made,
            last => {
                let mut all = parts.clone();
                for part in parts.of_type(TypeUrl::Route) {
                    let known = last.as_ref().and_then(|(given, made)| {
                        let given = given.get(TypeUrl::Route, &part.name)?;
                        Arc::ptr_eq(given, part).then(|| made.get(TypeUrl::Route, &part.name))?
                    });
                    let made = match known {
                        Some(known) => Some(known.clone()),
                        None => table::counted(part, &self.counters).map(Arc::new),
                    };
                    if let Some(made) = made.filter(|made| !Arc::ptr_eq(made, part)) {
                        all.insert(TypeUrl::Route, made);
                    }
                }
                all
            }
        };
        &self.last.insert((parts.clone(), made)).1
    }
}

impl EcdsListeners {
    /// Puts the listeners of the proxy into the place of those that they were made of, and what they ask for beside them. Tells
    /// whether one counts.
    fn update(&mut self, parts: &mut XdsSnapshot) -> bool {
        let given: Vec<_> = parts.of_type(TypeUrl::Listener).cloned().collect();
        self.0
            .retain(|name, _| parts.get(TypeUrl::Listener, name).is_some());
        let mut counts = false;
        for part in given {
            let name: Arc<str> = Arc::from(part.name.as_str());
            let known = self.0.get(&name);
            if !known.is_some_and(|(given, _)| Arc::ptr_eq(given, &part)) {
                let made = EcdsListener::new(&part);
                self.0.insert(name.clone(), (part, made));
            }
            let Some((_, lasting)) = self.0.get(&name) else {
                continue;
            };
            counts |= lasting.counts;
            parts.insert(TypeUrl::Listener, lasting.listener.clone());
            for target in &lasting.targets {
                parts.insert(TypeUrl::ExtensionConfig, target.clone());
            }
        }
        counts
    }
}
