//! Which checks of a client a rule makes, so that rules can be compared (decision 058).

use std::sync::Arc;

use torii_core::gateway_api::original_name;
use torii_core::hostname::covers;

use crate::{Route, Source, TieBreak};

/// The checks of one rule. It does not affect what Envoy gets for that rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Protection {
    /// Those that apply, even if they cannot be enforced.
    pub checks: Vec<Arc<AccessCheck>>,
    /// Those of policies that reach the rule, and that exempt it or let another policy override them.
    pub waived: Vec<Arc<AccessCheck>>,
    /// The clusters that the rule would forward to, if it answers itself because of a policy.
    pub withheld_clusters: Vec<Arc<str>>,
    /// Whether it fails in place of a restriction whose backends or effect are not known.
    pub is_closed: bool,
}

/// A policy or filter that decides who may send a request. A limit is none.
#[derive(Debug, PartialEq, Eq)]
pub struct AccessCheck {
    /// The policy or filter.
    pub source: Source,
    /// Equal for two checks that admit the same clients.
    pub digest: [u8; 32],
    /// The rules that may serve its requests without it.
    pub exempt_rules: Vec<RuleName>,
    /// Where routes may reach its backends without it: each a hostname or wildcard, and a port. `None` is any.
    pub intended_bypasses: Vec<(Option<String>, Option<u32>)>,
}

impl AccessCheck {
    /// Returns whether the routes of a virtual host may reach its backends without it.
    pub fn is_intended(&self, domain: &str, port: u32) -> bool {
        self.intended_bypasses
            .iter()
            .any(|(hostname, intended_port)| {
                // A warning calls the hosts that no route names `*`, and its fix must not mark all others.
                let has_host = hostname
                    .as_deref()
                    .is_none_or(|name| name == domain || name != "*" && covers(name, domain));
                has_host && intended_port.is_none_or(|intended| intended == port)
            })
    }
}

/// Selects the rules of one route.
#[derive(Debug, PartialEq, Eq)]
pub struct RuleName {
    /// The kind of the route.
    pub kind: String,
    /// Its name, which for Gateway API is `NAME.NAMESPACE`.
    pub route: String,
    /// `None` selects all rules.
    pub rule: Option<String>,
}

impl RuleName {
    fn selects(&self, route: &Route) -> bool {
        let resource = &route.id.resource;
        let rule = match &route.tie_break {
            TieBreak::GatewayApi(order) => order.rule.as_deref(),
            _ => None,
        };
        self.kind == resource.kind
            && self.route == original_name(resource.kind, &resource.name)
            && (self.rule.is_none() || self.rule.as_deref() == rule)
    }
}

impl crate::Rule {
    /// Makes the rule answer itself. Its checks still keep its requests from other ways to its backends.
    pub fn replace_action(&mut self, action: crate::Action) {
        if let Some(protection) = &mut self.protection {
            Arc::make_mut(protection).withheld_clusters = self.action.clusters().cloned().collect();
        }
        self.action = action;
    }

    /// Returns a rule that answers 500, and has no policies or backends.
    pub fn failing(reason: String) -> Self {
        Self {
            request: crate::HeaderEdits::default(),
            response: crate::HeaderEdits::default(),
            policies: crate::HttpPolicies::none(),
            protection: None,
            action: crate::Action::Fail(crate::FailedRule {
                status: 500,
                reason,
            }),
        }
    }
}

impl Route {
    /// Returns the namespace of a route of Gateway API. Kuma's routes of one gateway all have one owner.
    pub fn namespace(&self) -> Option<&str> {
        match &self.tie_break {
            TieBreak::GatewayApi(order) => order.name.split('/').next(),
            _ => None,
        }
    }

    /// Returns the checks that its requests must pass.
    pub fn checks(&self) -> &[Arc<AccessCheck>] {
        let protection = self.rule.protection.as_ref();
        protection.map_or(&[], |protection| &protection.checks)
    }

    /// Returns whether it neither makes `check` nor is exempt from it.
    pub fn lacks(&self, check: &AccessCheck) -> bool {
        let is_known = self.rule.protection.as_ref().is_some_and(|protection| {
            let mut known = protection.checks.iter().chain(&protection.waived);
            known.any(|other| other.digest == check.digest)
        });
        !is_known && !check.exempt_rules.iter().any(|name| name.selects(self))
    }
}
