//! Evaluates a request against the IR of a gateway, step by step.

use std::collections::BTreeSet;

use torii_api_types::explain::{
    Explanation, GatewayRequest, LocalReply, NormalizedRequest, RequestOutcome,
};
use torii_ir::{self as ir, Action, Fallback, PatchTarget, Traffic};

use crate::action::{self, MatchedRoute};
use crate::edge::{self, PolicyCheck};
use crate::headers::Headers;
use crate::health::HealthCheck;
use crate::pattern::PatternCache;
use crate::select::{self, Selected};
use crate::{backend, client, normalize, query};

/// The nodes of the IR that a request reaches.
#[derive(Debug, Default)]
pub(crate) struct Reached<'a> {
    pub(crate) chain: Option<&'a ir::Chain>,
    pub(crate) route: Option<&'a ir::Route>,
    /// In the order of the outcome's backends.
    pub(crate) backends: &'a [ir::Backend],
    pub(crate) health: Option<HealthCheck<'a>>,
    listener: Option<&'a str>,
    route_table: Option<&'a str>,
    domain: Option<&'a str>,
}

impl Reached<'_> {
    /// Returns whether the request reaches the listener, route table or cluster with this name.
    pub(crate) fn includes(&self, name: &str) -> bool {
        let mut backends = self.backends.iter();
        let host = self.route_table.zip(self.domain);
        let host_table = host.map(|(table, domain)| ir::name::host_route_table(table, domain));
        // The tables per path prefix count as one. Their names start with that of their host's table.
        [self.listener, self.route_table].contains(&Some(name))
            || host_table.as_deref() == name.split('#').next()
            || backends.any(|backend| backend.target.cluster() == name)
    }
}

/// How much an evaluation records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// Also why each other host and route was not selected.
    Alternatives,
    /// Nothing about chains, hosts and routes, which is much faster if there are thousands.
    Outcome,
}

/// Explains how `gateway` handles `request`, leaving [`Explanation::proxy`] empty.
pub(crate) fn evaluate<'a>(
    gateway: &'a ir::Gateway,
    request: &GatewayRequest,
) -> (Explanation, Reached<'a>) {
    evaluate_with(gateway, request, Detail::Alternatives)
}

/// Like [`evaluate`], with the given detail.
pub(crate) fn evaluate_with<'a>(
    gateway: &'a ir::Gateway,
    request: &GatewayRequest,
    detail: Detail,
) -> (Explanation, Reached<'a>) {
    let mut explanation = Explanation {
        gateway: gateway
            .source
            .as_ref()
            .map(|source| source.resource.to_string()),
        request: NormalizedRequest::from_request(request),
        ..Explanation::default()
    };
    let mut reached = Reached::default();
    explanation.outcome =
        evaluate_connection(gateway, request, detail, &mut explanation, &mut reached);
    explanation
        .notes
        .extend(gateway.all_patches().filter_map(patches_note));
    (explanation, reached)
}

/// Selects the listener and the filter chain, and continues with the chain's traffic.
fn evaluate_connection<'a>(
    gateway: &'a ir::Gateway,
    request: &GatewayRequest,
    detail: Detail,
    explanation: &mut Explanation,
    reached: &mut Reached<'a>,
) -> RequestOutcome {
    let Selected { step, value: found } = select::listener(request, &gateway.listeners);
    explanation.listener = step;
    let Some(listener) = found else {
        return select::no_listener(request, &explanation.listener);
    };
    reached.listener = Some(&listener.name);
    if let Some(closed) = select::tls_mismatch(request, listener) {
        return closed;
    }
    let found = if detail == Detail::Outcome {
        select::find_chain(request, &listener.chains)
    } else {
        let Selected { step, value } = select::chain(request, &listener.chains);
        explanation.filter_chain = step;
        value
    };
    let Some(chain) = found else {
        return RequestOutcome::Closed {
            reason: "no filter chain matches the server name".to_owned(),
        };
    };
    reached.chain = Some(chain);
    if let ir::DownstreamTls::OnDemand { port } = chain.tls {
        let server_name = request.server_name.as_deref().unwrap_or_default();
        if gateway.on_demand_certificate(port, server_name).is_none() {
            let reason = "the TLS handshake fails, because no listener with a valid certificate has this server name";
            return RequestOutcome::Closed {
                reason: reason.to_owned(),
            };
        }
        let note = "the certificate is loaded on demand, so TLS sessions are not resumed, and any other host than the server name gets 421";
        explanation.notes.push(note.to_owned());
    }
    if chain.tls == ir::DownstreamTls::Mesh {
        let note = "this is a cross-mesh listener, so the request must come through the sidecar of a mesh with mTLS; a direct connection is closed";
        explanation.notes.push(note.to_owned());
    }
    explanation
        .notes
        .extend(chain.connection_rate.as_ref().map(|rate| {
            format!(
                "each proxy accepts {} new connections per {}, and closes the others ({})",
                rate.connections, rate.interval, rate.source.resource
            )
        }));
    explanation
        .notes
        .extend(chain.client_validation.as_ref().map(client_validation_note));
    let check = PolicyCheck {
        chain,
        client: request.client_ip,
    };
    if let Some(reason) = check.connection(&mut explanation.policies) {
        return RequestOutcome::Closed { reason };
    }
    match &chain.traffic {
        Traffic::Closed(reason) => RequestOutcome::Closed {
            reason: (*reason).to_owned(),
        },
        Traffic::Udp(route) => {
            let note = "this is a UDP listener: it forwards datagrams and refuses TCP connections";
            explanation.notes.push(note.to_owned());
            reached.backends = std::slice::from_ref(route);
            RequestOutcome::Connected {
                backends: backend::traces(gateway, reached.backends, backend::closed_connection),
            }
        }
        Traffic::Tcp(route) => {
            reached.backends = &route.backends;
            RequestOutcome::Connected {
                backends: backend::traces(gateway, &route.backends, backend::closed_connection),
            }
        }
        Traffic::Http { route_table } => {
            reached.route_table = Some(route_table);
            match gateway.route_tables.get(route_table) {
                Some(table) => {
                    evaluate_request(gateway, chain, table, request, detail, explanation, reached)
                }
                None => not_found("the route table does not exist"),
            }
        }
    }
}

/// Selects the virtual host and the route, and applies the route's action.
fn evaluate_request<'a>(
    gateway: &'a ir::Gateway,
    chain: &ir::Chain,
    table: &'a ir::RouteTable,
    request: &GatewayRequest,
    detail: Detail,
    explanation: &mut Explanation,
    reached: &mut Reached<'a>,
) -> RequestOutcome {
    let rules = chain.client.request_rules(gateway.http);
    let mut headers = match normalize::normalize_request(request, &rules) {
        Ok(headers) => headers,
        Err(reply) => return RequestOutcome::Answered(reply),
    };
    explanation.request.path.clone_from(&headers.path);
    explanation.notes.extend(client::remove_forwarded_headers(
        request,
        chain,
        &mut headers,
    ));
    let authority: &str = if select::is_misdirected(request, chain, &headers.authority) {
        ir::name::ANY_HOST
    } else {
        &headers.authority
    };
    let found = if detail == Detail::Outcome {
        select::find_host(authority, table)
    } else {
        let Selected { step, value } = select::host(authority, table);
        explanation.virtual_host = step;
        value
    };
    let Some(host) = found else {
        return not_found("no virtual host matches the hostname");
    };
    reached.domain = Some(&host.domain);
    explanation
        .notes
        .extend(host.allowed_clients.as_ref().map(|allowed| {
            let policy = &allowed.source.resource;
            format!("requests from proxies that are not among the sources of {policy} get 403")
        }));
    let faults = host.faults.iter().map(crate::limits::describe_faults);
    explanation
        .notes
        .extend(faults.map(|faults| format!("faults for every request: {faults}")));
    // Challenges, the health endpoint, the guard and the paths of logins come before the host's other routes.
    let challenge = edge::challenge_reply(host, &headers);
    let health = if challenge.is_none() {
        HealthCheck::of(host, &headers)
    } else {
        None
    };
    reached.health = if normalize::reject_upgrade(request, &rules).is_none() {
        health
    } else {
        None
    };
    let own_reply = challenge
        .or_else(|| Some(health?.reply(gateway, |_, _| false)))
        .or_else(|| normalize::reject_ambiguous_path(host, &headers, &mut PatternCache::default()));
    let login = host.login_paths().remove(query::without(&headers.path));
    let has_own_route = own_reply.is_some() || login.is_some() || host.fallback.is_some();
    let route = if has_own_route {
        None
    } else if detail == Detail::Outcome {
        select::find_route(host, &headers)
    } else {
        select_route(host, &headers, explanation)
    };
    let has_catch_all = !host.faults.is_empty()
        || host.guards.hides_login_cookies
        || *host.policies != ir::HttpPolicies::default();
    let is_routed = has_own_route || has_catch_all || route.is_some();
    if is_routed && let Some(reply) = normalize::reject_upgrade(request, &rules) {
        return RequestOutcome::Answered(reply);
    }
    if let Some(reply) = own_reply {
        return RequestOutcome::Answered(reply);
    }
    reached.route = route;
    explanation.notes.extend(
        route
            .into_iter()
            .flat_map(|route| crate::other_policies::notes(&route.rule)),
    );
    let policies = login
        .as_ref()
        .or_else(|| route.map(|route| &route.rule.policies))
        .unwrap_or(&host.policies);
    let check = PolicyCheck {
        chain,
        client: client::address(request, chain, &headers),
    };
    let reply = check.request(policies, &mut headers, &mut explanation.policies);
    // The query may have held an API key.
    explanation.request.path.clone_from(&headers.path);
    if let Some(reply) = reply {
        return RequestOutcome::Answered(reply);
    }
    let Some(route) = route else {
        return unmatched(host, &headers);
    };
    if let Action::Forward(forward) = &route.rule.action {
        reached.backends = &forward.backends;
    }
    let matched = MatchedRoute {
        gateway,
        table,
        host,
        route,
    };
    matched.evaluate(&mut headers, &mut explanation.notes)
}

fn select_route<'a>(
    host: &'a ir::VirtualHost,
    headers: &Headers,
    explanation: &mut Explanation,
) -> Option<&'a ir::Route> {
    // The user may have expected a shadowed route to apply.
    let shadowed = ir::shadowed_routes(&host.domain, &host.routes).into_iter();
    explanation.notes.extend(shadowed.map(|(route, reason)| {
        let ir::Source { resource, field } = &route.source;
        let name = torii_resource::gateway_api::original_name(resource.kind, &resource.name);
        format!("{field} of {name} {reason}")
    }));
    let (step, found) = select::route(&host.routes, headers, &mut explanation.notes);
    explanation.route = step;
    found
}

/// Returns the response to a request that matches none of a host's routes.
pub(crate) fn unmatched(host: &ir::VirtualHost, headers: &Headers) -> RequestOutcome {
    match host.fallback {
        Some(Fallback::Misdirected) => {
            let reason = "misdirected request: another listener on this port serves this host, so the client must open a new connection";
            RequestOutcome::Answered(LocalReply::by_envoy(421, reason))
        }
        Some(Fallback::NotFound) => {
            RequestOutcome::Answered(action::no_routes_reply(host, headers))
        }
        None => not_found("no route in the virtual host matches"),
    }
}

fn client_validation_note(validation: &ir::ClientVerification) -> String {
    let note = if validation.insecure_fallback {
        "the listener asks for a client certificate, but also accepts an invalid one or none"
    } else if validation.is_optional {
        "the listener asks for a client certificate, and accepts a valid one or none"
    } else {
        "the TLS handshake fails unless the client presents a certificate from a CA in spec.tls.frontend of the Gateway, or in caRef of its ClientTrafficPolicy"
    };
    note.to_owned()
}

fn not_found(reason: &str) -> RequestOutcome {
    RequestOutcome::Answered(LocalReply::by_envoy(404, reason))
}

/// Returns a note if patches modify the gateway, because their effect is not evaluated.
fn patches_note(patches: &ir::Patches) -> Option<String> {
    let targets = patches.patches.iter().map(|patch| match patch.target {
        PatchTarget::Resource => "any resources that conf.resources replaces",
        PatchTarget::Cluster { .. } => "clusters",
        PatchTarget::Listener { .. } => "listeners",
        PatchTarget::NetworkFilter { .. } => "network filters",
        PatchTarget::HttpFilter { .. } => "HTTP filters",
        PatchTarget::VirtualHost { .. } => "virtual hosts",
    });
    let omitted = patches
        .omit_generated
        .then_some("all listeners and routes (by omitting them)");
    let changes: Vec<_> = targets
        .chain(omitted)
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect();
    (!changes.is_empty()).then(|| {
        format!(
            "{} modifies this gateway ({}), so Envoy's behavior may differ from this explanation",
            patches.source.resource,
            changes.join(", ")
        )
    })
}
