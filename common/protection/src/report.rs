//! Describes what requests lose, who gets them, and how to prevent that.

use std::fmt;

use torii_resource::ResourceKey;
use torii_resource::edge::MatchKind;

use crate::example::Sample;
use crate::listener::Listener;
use crate::policy::Restriction;
use crate::route::RouteMatch;

/// Why requests are served without a restriction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossCause {
    /// Their match is gone or has lost a tie, so they fall to another route. They can be closed.
    Fallthrough,
    /// A route asks for them in its own right, for example with a more specific match.
    Takeover,
    /// A policy was changed or deleted or exempts the route, or they lose only a limit. This needs no
    /// confirmation.
    PolicyChange,
}

/// Requests that lose a restriction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Loss {
    /// Why they do.
    pub cause: LossCause,
    /// The policy that they lose, or the route with the `ExternalAuth` filter.
    pub policy: ResourceKey,
    /// Their hostname, port and path.
    pub requests: String,
    /// The start of their paths, which a confirmation names. `None` for connections.
    pub path: Option<String>,
    /// What is no longer checked, in words.
    pub checks: String,
    /// The route or gateway that serves them without it.
    pub served_by: ResourceKey,
    /// Sentences with one of the requests, the rule that would get it, and the edit that prevents it.
    pub advice: String,
}

/// What serves requests without a restriction.
#[derive(Clone, Copy)]
pub(crate) enum Taker<'a> {
    Rule(&'a RouteMatch),
    Listener(&'a Listener),
}

impl<'a> Taker<'a> {
    pub(crate) fn listener(self) -> &'a Listener {
        match self {
            Self::Rule(entry) => &entry.listener,
            Self::Listener(listener) => listener,
        }
    }

    fn key(self) -> &'a ResourceKey {
        match self {
            Self::Rule(entry) => &entry.rule.route,
            Self::Listener(listener) => &listener.owner,
        }
    }

    fn describe(self) -> String {
        let key = self.key();
        match self {
            Self::Listener(_) => format!("a listener of {key}"),
            Self::Rule(entry) => match (&entry.rule.name, entry.requests.kind) {
                (Some(name), _) => format!("the rule {name} of {key}"),
                (None, MatchKind::HttpRoute | MatchKind::GrpcRoute(..)) => {
                    format!("spec.rules[{}] of {key}", entry.rule_index)
                }
                (None, _) => key.to_string(),
            },
        }
    }

    fn fix(self, cause: LossCause, policy: &Restriction) -> String {
        let key = policy.key();
        let Self::Rule(RouteMatch { rule, .. }) = self else {
            return format!("add that listener to the targetRefs of {key}");
        };
        let is_local = rule
            .namespace
            .as_ref()
            .is_none_or(|name| *name == policy.meta.name.namespace)
            || !rule.route.mesh.is_empty();
        let protect = if policy.is_filter() {
            "give that rule the same ExternalAuth filter".to_owned()
        } else if policy.exempts(rule) {
            format!("remove that route from the exemptRoutes of {key}")
        } else if is_local {
            format!("add that route to the targetRefs of {key}")
        } else {
            "give that route a policy of its own namespace".to_owned()
        };
        match cause {
            LossCause::Fallthrough => {
                format!("keep a protected match for the request, or {protect}")
            }
            _ => format!("{protect}, or make the rule leave the request to a protected one"),
        }
    }
}

impl Loss {
    /// Describes a listener that has left the client certificates of its port behind.
    pub(crate) fn of_moved_listener(old: &Listener, new: &Listener) -> Self {
        let [from, to] = [old, new].map(|listener| listener.port.number);
        Self {
            cause: LossCause::Takeover,
            policy: new.gateway.clone(),
            requests: format!("{}:{to}", new.hostname),
            path: None,
            checks: "the check of client certificates".to_owned(),
            served_by: new.owner.clone(),
            advice: format!(
                "Any client could connect to port {to}. To keep the check, change port {from} in spec.tls.frontend.perPort too"
            ),
        }
    }

    pub(crate) fn new(
        cause: LossCause,
        policy: &Restriction,
        sample: &Sample,
        taker: Taker<'_>,
    ) -> Self {
        Self {
            cause,
            policy: policy.key().clone(),
            requests: sample.requests.to_string(),
            path: sample.path(),
            checks: policy
                .checks
                .iter()
                .copied()
                .collect::<Vec<_>>()
                .join(" and "),
            served_by: taker.key().clone(),
            advice: format!(
                "For example, {} would go to {}. To keep the check, {}",
                sample.example,
                taker.describe(),
                taker.fix(cause, policy)
            ),
        }
    }
}

/// Leaves out `served_by`, which a caller may not be allowed to see.
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "removes {} ({}) from {}",
            self.checks, self.policy, self.requests
        )
    }
}
