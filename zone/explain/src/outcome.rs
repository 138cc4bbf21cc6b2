//! Evaluates many requests against one IR, without the reasons that an explanation has.

use std::collections::BTreeMap;

use torii_api_types::explain::{BackendTrace, GatewayRequest, PolicyTrace, RequestOutcome};
use torii_ir::{self as ir, ResourceRef};
use torii_resource::tags::SERVICE;

use crate::gateway::{Detail, evaluate_with};
use crate::matching::describe_conditions;
use crate::observations::Observations;

/// A rule of a route resource. A TCP, TLS or UDP route counts as one rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RuleId {
    /// The route resource.
    pub resource: ResourceRef,
    /// Index of the rule, as in [`ir::RouteId`].
    pub rule: usize,
}

impl RuleId {
    fn of_route(route: &ir::Route) -> Self {
        Self {
            resource: route.id.resource.clone(),
            rule: route.id.rule,
        }
    }

    fn of_backend(backend: &ir::Backend) -> Self {
        Self {
            resource: backend.source.resource.clone(),
            rule: 0,
        }
    }
}

/// What a gateway does with a request.
#[derive(Clone, Debug)]
pub struct Evaluation {
    /// The rule that the request matches, even if a policy then refuses it.
    pub rule: Option<RuleId>,
    /// The edge policies of the request, in order.
    pub policies: Vec<PolicyTrace>,
    /// The same outcome as in an explanation.
    pub outcome: RequestOutcome,
}

/// Evaluates a request as [`explain_observed`](crate::explain_observed) does.
pub fn evaluate_request(
    gateway: &ir::Gateway,
    request: &GatewayRequest,
    observed: &Observations<'_>,
) -> Evaluation {
    let (mut explanation, reached) = evaluate_with(gateway, request, Detail::Outcome);
    observed.apply(gateway, &reached, request, &mut explanation.outcome);
    let rule = reached.route.map(RuleId::of_route);
    Evaluation {
        rule: rule.or_else(|| reached.backends.first().map(RuleId::of_backend)),
        policies: explanation.policies,
        outcome: explanation.outcome,
    }
}

/// Returns the rules that a gateway serves, each with a description of one of its matches.
pub fn rules(gateway: &ir::Gateway) -> BTreeMap<RuleId, String> {
    let mut rules = BTreeMap::new();
    for route in gateway.routes() {
        let entry = rules.entry(RuleId::of_route(route));
        entry.or_insert_with(|| describe_conditions(&route.matcher));
    }
    for listener in gateway.listeners.iter() {
        let backends = listener
            .chains
            .iter()
            .filter_map(|chain| match &chain.traffic {
                ir::Traffic::Tcp(route) => route.backends.first(),
                ir::Traffic::Udp(backend) => Some(backend),
                ir::Traffic::Http { .. } | ir::Traffic::Closed(_) => None,
            });
        for backend in backends {
            let entry = rules.entry(RuleId::of_backend(backend));
            entry.or_insert_with(|| format!("port {}", listener.port));
        }
    }
    rules
}

/// Returns the service of a backend, and the tags of its subset: `web` or `web{version=v2}`.
pub fn backend_name(backend: &BackendTrace) -> String {
    let is_subset = |tag: &&str| tag.split('=').next() != Some(SERVICE);
    let tags: Vec<_> = backend
        .tags
        .iter()
        .map(String::as_str)
        .filter(is_subset)
        .collect();
    match (backend.service.as_str(), &tags[..]) {
        ("", _) => "an invalid backend".to_owned(),
        (service, []) => service.to_owned(),
        (service, tags) => format!("{service}{{{}}}", tags.join(",")),
    }
}
