//! The virtual host from which all others start.

use std::collections::BTreeMap;

use crate::edge::Guards;
use crate::{HeaderEdits, HttpPolicies, Source, VirtualHost};

impl VirtualHost {
    /// Returns a host that has no routes and no settings.
    pub fn new(source: Source, domain: &str) -> Self {
        Self {
            source,
            domain: domain.to_owned(),
            require_tls: false,
            allowed_clients: None,
            faults: Vec::new(),
            response: HeaderEdits::default(),
            common_retry: None,
            routes: Vec::new(),
            fallback: None,
            policies: HttpPolicies::none(),
            challenges: BTreeMap::new(),
            health: None,
            guards: Guards::default(),
            request: HeaderEdits::default(),
        }
    }
}
