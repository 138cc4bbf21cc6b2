//! Describes the answer to a request in a form that two versions of a gateway can be compared in.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Map, Value, json};
use torii_api_types::explain::{GatewayRequest, RequestOutcome, ResponseSource};
use torii_api_types::plan::AnswerChange;
use torii_ir::{self as ir, Action};

use super::lockout::AddressCache;
use super::{Located, address};
use crate::action::MatchedRoute;
use crate::pattern::PatternCache;
use crate::{Observations, backend_name, evaluate_request, gateway};

/// The policies whose effect on a request depends on something that a sample lacks.
const UNDECIDED: [(&str, &str); 6] = [
    ("allowedClients", "the client's identity"),
    ("clientCertificates", "the client's certificate"),
    ("addresses", "the client's address"),
    ("authentication", "credentials"),
    ("externalAuthorization", "credentials"),
    ("identityRules", "credentials"),
];
const BACKEND_SETTINGS: &str = "backendSettings";

/// Parts of the IR by camel-case name, without their sources. Their serialized form includes
/// future fields, but omits credentials and bodies. Only the names are ever shown.
type Settings = Arc<Map<String, Value>>;

/// What a gateway does with a request, assuming that the policies admit it.
#[derive(Debug, PartialEq)]
pub(super) struct Answer {
    /// The backends, or the gateway's own response.
    summary: String,
    /// Percentage of the requests that fail.
    failing: f64,
    /// Those of the request, the virtual host and the route.
    settings: [Settings; 3],
    /// Compared apart, because the settings lack the accepted keys and passwords.
    authentication: Option<Arc<ir::edge::Authentication>>,
}

impl Answer {
    /// Returns the answer to a request that reaches no virtual host.
    pub(super) fn without_host(gateway: &ir::Gateway, request: &GatewayRequest) -> Self {
        Self::new(&evaluate_request(gateway, request, &Observations::default()).outcome)
    }

    fn new(outcome: &RequestOutcome) -> Self {
        let (summary, outcome_settings) = match outcome {
            RequestOutcome::Forwarded(sent) => (
                describe_backends(outcome),
                json!({"host": sent.host, "path": sent.path}),
            ),
            RequestOutcome::Connected { .. } => {
                (format!("TCP to {}", describe_backends(outcome)), json!({}))
            }
            RequestOutcome::Answered(reply) => {
                let cause = match (reply.by, reply.status) {
                    _ if reply.location.is_some() => "redirect",
                    (ResponseSource::Route, _) => "from the gateway",
                    (_, 404) => "no route",
                    _ => "rejected",
                };
                let summary = format!("{} ({cause})", reply.status);
                (summary, json!({"location": reply.location}))
            }
            _ => ("connection closed".to_owned(), json!({})),
        };
        let is_error = matches!(outcome, RequestOutcome::Answered(reply) if reply.status >= 400);
        let backends = outcome.backends().iter();
        let failing = backends.filter(|backend| backend.problem.is_some());
        Self {
            summary,
            authentication: None,
            failing: if outcome.is_served() && !is_error {
                failing.map(|backend| backend.percentage).sum()
            } else {
                100.0
            },
            settings: [
                settings([outcome_settings]),
                Settings::default(),
                Settings::default(),
            ],
        }
    }

    /// Makes all requests fail for a reason that the route does not show.
    pub(super) fn fail(&mut self, summary: &str) {
        summary.clone_into(&mut self.summary);
        self.failing = 100.0;
    }

    /// Returns `None` if a client and a backend would notice no difference.
    pub(super) fn change_to(&self, after: &Self) -> Option<AnswerChange> {
        let mut names = BTreeSet::new();
        // Settings do not matter to a request that fails.
        if self.failing < 100.0 && after.failing < 100.0 {
            for (old, new) in self.settings.iter().zip(&after.settings) {
                let keys = old.keys().chain(new.keys());
                let differing = keys.filter(|key| old.get(*key) != new.get(*key));
                names.extend(differing.map(String::as_str));
            }
            let old = self.authentication.as_ref().map(|check| &check.methods);
            if old != after.authentication.as_ref().map(|check| &check.methods) {
                names.insert("authentication");
            }
        }
        if self.summary != after.summary {
            names.remove(BACKEND_SETTINGS);
        } else if names.is_empty() && after.failing <= self.failing {
            return None;
        }
        let is_set = |name: &str| {
            after
                .settings
                .iter()
                .any(|settings| settings.contains_key(name))
        };
        let undecided: BTreeSet<_> = UNDECIDED
            .into_iter()
            .filter(|(name, _)| names.contains(name) && is_set(name))
            .map(|(_, input)| input.to_owned())
            .collect();
        Some(AnswerChange {
            route: String::new(),
            before: self.summary.clone(),
            after: after.summary.clone(),
            differences: names.into_iter().map(words).collect(),
            depends_on: undecided.into_iter().collect(),
            breaking: after.failing > self.failing,
        })
    }
}

fn describe_backends(outcome: &RequestOutcome) -> String {
    let backends = outcome.backends();
    let described = backends.iter().map(|backend| {
        let mut text = backend_name(backend);
        if backends.len() > 1 {
            text += &format!(" {}%", (backend.percentage * 100.0).round() / 100.0);
        }
        match backend.problem.as_ref().map(|problem| problem.status) {
            Some(Some(status)) => format!("{text} (fails with {status})"),
            Some(None) => format!("{text} (fails)"),
            None => text,
        }
    });
    described.collect::<Vec<_>>().join(", ")
}

/// Converts `requestTimeout` to `request timeout`.
fn words(name: &str) -> String {
    let letters = name.chars().flat_map(|letter| {
        let space = letter.is_ascii_uppercase().then_some(' ');
        space.into_iter().chain([letter.to_ascii_lowercase()])
    });
    letters.collect()
}

/// The settings of hosts and routes, by the addresses of their nodes.
#[derive(Debug, Default)]
pub(super) struct SettingsCache {
    hosts: BTreeMap<[usize; 2], Settings>,
    routes: BTreeMap<[usize; 2], Settings>,
    addresses: BTreeMap<usize, AddressCache>,
    guards: PatternCache,
}

impl SettingsCache {
    /// Returns the answer to a request that matches `route`, or none of its host's routes.
    pub(super) fn answer(&mut self, located: &Located<'_>, route: Option<&ir::Route>) -> Answer {
        if let Some(reply) = crate::normalize::reject_ambiguous_path(
            located.host,
            &located.headers,
            &mut self.guards,
        ) {
            return Answer::new(&RequestOutcome::Answered(reply));
        }
        let Some(route) = route else {
            return Answer::new(&gateway::unmatched(located.host, &located.headers));
        };
        let matched = MatchedRoute {
            gateway: located.gateway,
            table: located.table,
            host: located.host,
            route,
        };
        let outcome = matched.evaluate(&mut located.headers.clone(), &mut Vec::new());
        let mut answer = Answer::new(&outcome);
        let policies = &route.rule.policies;
        answer.authentication.clone_from(&policies.authentication);
        let of_route = route.traffic().and_then(|traffic| traffic.fault.as_ref());
        for fault in located.host.faults.iter().chain(of_route) {
            if let Some(abort) = fault.abort.as_ref().filter(|abort| abort.value >= 400) {
                answer.failing += (100.0 - answer.failing) * abort.percentage.get() / 100.0;
            }
        }
        let mut services = policies.external_authorization.iter();
        if services.any(|service| {
            !service.fails_open && located.gateway.endpoints_of(&service.cluster).is_empty()
        }) {
            answer.fail("refused (no authorization service)");
        }
        let pages = policies.error_pages.as_ref();
        if pages.is_some_and(|pages| pages.maintenance.is_some()) {
            answer.fail("503 (maintenance)");
        }
        let addresses = self.addresses.entry(address(located.gateway)).or_default();
        if addresses.admits_nobody(&policies.addresses) {
            answer.fail("403 (no address is allowed)");
        }
        let key = [address(located.gateway), address(&*route.rule)];
        let of_rule = self
            .routes
            .entry(key)
            .or_insert_with(|| rule_settings(located.gateway, &route.rule));
        answer.settings[2] = of_rule.clone();
        answer.settings[1] = self.of_host(located);
        answer
    }

    /// Returns what the chain and the virtual host do with all requests that match a route.
    pub(super) fn of_host(&mut self, located: &Located<'_>) -> Settings {
        let Located { chain, host, .. } = located;
        let entry = self.hosts.entry([address(*chain), address(*host)]);
        let known = entry.or_insert_with(|| {
            settings([json!({
                "allowedClients": host.allowed_clients,
                "clientCertificates": chain.client_validation,
                "clientSettings": [json!(chain.client), json!(chain.timeouts)],
                "connectionRate": chain.connection_rate,
                "fault": host.faults,
                "requestHeaders": host.request,
                "responseHeaders": host.response,
            })])
        });
        known.clone()
    }
}

fn rule_settings(gateway: &ir::Gateway, rule: &ir::Rule) -> Settings {
    let mut parts = vec![
        json!({"requestHeaders": rule.request, "responseHeaders": rule.response}),
        json!(rule.policies),
    ];
    match &rule.action {
        Action::Forward(forward) => {
            let backends = || forward.backends.iter();
            let edits = backends().filter_map(|backend| backend.edits.as_ref());
            let clusters = backends().map(|backend| gateway.clusters.get(backend.target.cluster()));
            parts.push(json!(forward.traffic));
            parts.push(json!({
                "backendHeaders": Vec::from_iter(edits),
                BACKEND_SETTINGS: Vec::from_iter(clusters),
                "host": forward.host,
                "mirrors": forward.mirrors,
            }));
        }
        Action::Respond(response) => parts.push(json!({"response": response})),
        Action::Redirect(_) | Action::Fail(_) => {}
    }
    settings(parts)
}

/// Joins the fields of objects.
fn settings(parts: impl IntoIterator<Item = Value>) -> Settings {
    let mut all = Map::new();
    for mut part in parts {
        remove_sources(&mut part);
        if let Value::Object(fields) = part {
            all.extend(fields);
        }
    }
    Arc::new(all)
}

/// Removes empty fields, and every [`ir::Source`], which changes when a rule or policy only moves.
fn remove_sources(value: &mut Value) {
    let is_source = |value: &Value| {
        value
            .get("resource")
            .and_then(|_| value.get("field"))
            .is_some()
    };
    match value {
        Value::Object(fields) => fields.retain(|_, field| {
            remove_sources(field);
            !(field.is_null() || is_source(field) || field.as_array().is_some_and(Vec::is_empty))
        }),
        Value::Array(items) => items.retain_mut(|item| {
            remove_sources(item);
            !is_source(item)
        }),
        _ => {}
    }
}
