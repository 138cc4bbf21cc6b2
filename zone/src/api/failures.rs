//! Lists the zone's recent failed requests, with the policies that refuse them.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use torii_api::traffic::FailureSource;
use torii_api_types::traffic::{FailureList, FailurePolicy, FailureQuery};
use torii_index::ProxyId;
use torii_ir as ir;
use torii_status_proto::traffic::v1::FailureCause;

use crate::api::proxy_query::ProxyQueryHandler;

impl ProxyQueryHandler {
    pub(super) async fn failed_requests(&self, query: &FailureQuery) -> FailureList {
        let mut list = FailureList::default();
        if let Some(zone) = query.zone.as_ref().filter(|zone| ***zone != *self.zone) {
            list.unknown_zones.push(zone.clone());
            return list;
        }
        let mut found = self.traffic.failed_requests(query);
        // The positions of the requests that a policy may have ended, by proxy and route.
        let mut refused: BTreeMap<ProxyId, BTreeMap<String, Vec<usize>>> = BTreeMap::new();
        for (position, (cause, request)) in found.iter().enumerate() {
            if cause.is_refusal() || *cause == FailureCause::PolicyService {
                let proxy = ProxyId {
                    mesh: request.mesh.clone(),
                    name: request.proxy.clone(),
                };
                refused
                    .entry(proxy)
                    .or_default()
                    .entry(request.route.clone())
                    .or_default()
                    .push(position);
            }
        }
        for (proxy, routes) in refused {
            let Some((_, Some(gateway))) = self.engine.gateway(proxy).await else {
                continue;
            };
            // A route has other policies on each listener.
            for listener in gateway.listeners.iter() {
                for route in routes_of(&gateway, listener) {
                    for position in routes.get(&route.id.to_string()).into_iter().flatten() {
                        let (cause, request) = &mut found[*position];
                        if request.listener == listener.port {
                            add_policies(&route.rule.policies, *cause, &mut request.policies);
                        }
                    }
                }
            }
        }
        list.requests = found.into_iter().map(|(_, request)| request).collect();
        list
    }
}

impl FailureSource for ProxyQueryHandler {
    fn failures<'a>(&'a self, query: &'a FailureQuery) -> BoxFuture<'a, FailureList> {
        Box::pin(self.failed_requests(query))
    }
}

fn routes_of<'a>(
    gateway: &'a ir::Gateway,
    listener: &'a ir::Listener,
) -> impl Iterator<Item = &'a ir::Route> {
    let tables = listener
        .chains
        .iter()
        .filter_map(|chain| match &chain.traffic {
            ir::Traffic::Http { route_table } => gateway.route_tables.get(route_table),
            _ => None,
        });
    let hosts = tables.flat_map(|table| table.all_hosts());
    hosts.flat_map(|host| &host.routes).map(|route| &**route)
}

/// Adds those of a rule's `policies` that end requests for this cause.
fn add_policies(policies: &ir::HttpPolicies, cause: FailureCause, found: &mut Vec<FailurePolicy>) {
    let mut sources = Vec::new();
    match cause {
        FailureCause::Unauthenticated => {
            sources.extend(policies.authentication.iter().map(|check| &check.source))
        }
        FailureCause::Forbidden => {
            sources.extend(policies.addresses.iter().map(|rule| &rule.source));
            sources.extend(policies.identity_rules.iter().map(|rule| &rule.source));
        }
        FailureCause::ExternalDenial | FailureCause::PolicyService => {
            sources.extend(
                policies
                    .external_authorization
                    .iter()
                    .map(|service| &service.source),
            );
        }
        FailureCause::RateLimit => sources.extend(
            policies
                .shared_rate_limits
                .iter()
                .map(|limit| &limit.source),
        ),
        FailureCause::BodyLimit => {
            sources.extend(policies.body_limit.iter().flat_map(|limit| &limit.source))
        }
        _ => {}
    }
    for source in sources {
        let key = torii_api_types::status::original_key(&source.resource.key());
        let policy = FailurePolicy {
            kind: source.resource.kind.to_owned(),
            name: key.name,
        };
        if !found.contains(&policy) {
            found.push(policy);
        }
    }
}
