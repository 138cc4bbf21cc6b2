//! Selects the listener, filter chain, virtual host and route for a request, and records why the
//! alternatives were not selected.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use torii_api_types::explain::{
    Choice, GatewayRequest, RequestOutcome, RouteChoice, RouteStep, TraceStep, default_port,
    host_and_port,
};
use torii_ir::{Chain, DownstreamTls, Listener, Route, RouteTable, Traffic, VirtualHost};

use crate::headers::Headers;
use crate::matching;
use crate::truncate::truncated;

/// The trace of a selection step and the selected item.
pub(crate) struct Selected<'m, T> {
    pub(crate) step: TraceStep,
    pub(crate) value: Option<&'m T>,
}

/// Selects the listener by port. If the request has no port, uses the scheme's default port or else
/// the only listener for that scheme, because ports are often remapped in front of a gateway.
pub(crate) fn listener<'m>(
    request: &GatewayRequest,
    listeners: &'m [Listener],
) -> Selected<'m, Listener> {
    let served = || {
        listeners
            .iter()
            .filter(|listener| !listener.chains.is_empty())
    };
    // A URL stands for TCP, so a UDP listener is selected only if its port has no other.
    let on_port = |number: u32| {
        let candidates = served().filter(|candidate| candidate.port == number);
        candidates.min_by_key(|candidate| candidate.is_udp())
    };
    let default = u32::from(default_port(request.tls));
    let (found, reason) = match request.port {
        Some(port) => (
            on_port(u32::from(port)),
            format!("the client connects to port {port}"),
        ),
        None => match on_port(default) {
            Some(found) => (
                Some(found),
                format!("port {default} is the default for {}", request.scheme()),
            ),
            None => {
                let mut same_scheme: Vec<_> = served()
                    .filter(|candidate| !candidate.is_udp() && uses_tls(candidate) == request.tls)
                    .collect();
                if same_scheme.iter().copied().any(serves_http) {
                    same_scheme.retain(|candidate| serves_http(candidate));
                }
                let only = match same_scheme[..] {
                    [only] => Some(only),
                    _ => None,
                };
                let reason = format!(
                    "no port was given, and this is the only {} listener",
                    request.scheme()
                );
                (only, reason)
            }
        },
    };
    let others = served()
        .filter(|candidate| found.is_none_or(|found| found.name != candidate.name))
        .map(|candidate| {
            choice(
                &candidate.name,
                format!("listens on port {}", candidate.port),
            )
        });
    Selected {
        step: TraceStep {
            chosen: found.map(|candidate| choice(&candidate.name, reason)),
            others: others.collect(),
        },
        value: found,
    }
}

/// Returns the outcome for a request that matches no listener.
pub(crate) fn no_listener(request: &GatewayRequest, step: &TraceStep) -> RequestOutcome {
    let names: Vec<&str> = step
        .others
        .iter()
        .map(|candidate| candidate.name.as_str())
        .collect();
    let reason = match request.port {
        _ if names.is_empty() => "the gateway has no listeners".to_owned(),
        Some(port) => format!("no listener on port {port}: connection refused"),
        None => format!(
            "no listener on port {}, the default for {}: connection refused; use the scheme and port of {}",
            default_port(request.tls),
            request.scheme(),
            names.join(" or ")
        ),
    };
    RequestOutcome::Closed { reason }
}

fn serves_http(listener: &Listener) -> bool {
    listener
        .chains
        .iter()
        .any(|chain| matches!(chain.traffic, Traffic::Http { .. }))
}

pub(crate) fn uses_tls(listener: &Listener) -> bool {
    listener.chains.iter().any(|chain| {
        matches!(
            chain.tls,
            DownstreamTls::Passthrough
                | DownstreamTls::Terminate(_)
                | DownstreamTls::OnDemand { .. }
        )
    })
}

/// Returns a closed connection if the client and the listener disagree on TLS. The client of a
/// cross-mesh listener is an application whose sidecar adds mTLS.
pub(crate) fn tls_mismatch(
    request: &GatewayRequest,
    listener: &Listener,
) -> Option<RequestOutcome> {
    let first = listener.chains.first()?;
    let reason = match (request.tls, uses_tls(listener)) {
        (true, _) if first.tls == DownstreamTls::Mesh => {
            "a cross-mesh listener accepts only mesh mTLS; use http://, because the client's sidecar encrypts the traffic itself"
        }
        // A TCP or UDP listener accepts any payload.
        (_, false) if !matches!(first.traffic, Traffic::Http { .. }) => return None,
        (true, false) => "the client uses TLS, but the listener does not",
        (false, true) => "the listener requires TLS, but the client does not use it",
        _ => return None,
    };
    Some(RequestOutcome::Closed {
        reason: reason.to_owned(),
    })
}

/// Like [`chain`], without the alternatives.
pub(crate) fn find_chain<'m>(request: &GatewayRequest, chains: &'m [Chain]) -> Option<&'m Chain> {
    let name = server_name(request);
    let ranked = chains
        .iter()
        .filter_map(|chain| Some((match_rank(&chain.server_name, &name)?, chain)));
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, chain)| chain)
}

/// Like [`find_chain`], for many requests among many chains.
pub(crate) struct ChainIndex<'m>(BTreeMap<&'m str, &'m Chain>);

impl<'m> ChainIndex<'m> {
    pub(crate) fn new(chains: &'m [Chain]) -> Self {
        let mut by_name = BTreeMap::new();
        for chain in chains {
            let name: &str = &chain.server_name;
            by_name.entry(name).or_insert(chain);
        }
        Self(by_name)
    }

    pub(crate) fn find(&self, request: &GatewayRequest) -> Option<&'m Chain> {
        let name = server_name(request);
        let wildcard = |suffix: &str| self.0.get(format!("*{suffix}").as_str());
        self.0
            .get(name.as_str())
            .or_else(|| {
                name.char_indices()
                    .skip(1)
                    .find_map(|(start, _)| wildcard(&name[start..]))
            })
            .or_else(|| wildcard(""))
            .copied()
    }
}

/// Returns the lowercase SNI. Clients omit a trailing dot from it.
fn server_name(request: &GatewayRequest) -> String {
    request
        .server_name
        .as_deref()
        .unwrap_or_default()
        .trim_end_matches('.')
        .to_ascii_lowercase()
}

/// Selects the filter chain by the SNI.
pub(crate) fn chain<'m>(request: &GatewayRequest, chains: &'m [Chain]) -> Selected<'m, Chain> {
    let name = server_name(request);
    let subject = if request.tls && !name.is_empty() {
        format!("server name {}", truncated(&name))
    } else if request.tls {
        "a connection without SNI".to_owned()
    } else {
        "the connection".to_owned()
    };
    select_by_domain(&name, &subject, chains, |chain| &chain.server_name)
}

/// Returns whether a chain refuses `authority` because it is not the server name.
pub(crate) fn is_misdirected(request: &GatewayRequest, chain: &Chain, authority: &str) -> bool {
    let server_name = request.server_name.as_deref().unwrap_or_default();
    let host = host_and_port(authority).0;
    chain.is_on_demand() && !host.eq_ignore_ascii_case(server_name.trim_end_matches('.'))
}

/// Selects the virtual host by the Host header, lowercased and without the port.
pub(crate) fn host<'m>(authority: &str, table: &'m RouteTable) -> Selected<'m, VirtualHost> {
    let name = host_and_port(authority).0.to_ascii_lowercase();
    let subject = format!("host {}", truncated(&name));
    let hosts: Vec<_> = table.all_hosts().collect();
    let Selected { step, value } = select_by_domain(&name, &subject, &hosts, |host| &host.domain);
    Selected {
        step,
        value: value.map(|host| &***host),
    }
}

/// Like [`host`], without the alternatives.
pub(crate) fn find_host<'m>(authority: &str, table: &'m RouteTable) -> Option<&'m VirtualHost> {
    let name = host_and_port(authority).0.to_ascii_lowercase();
    let exact = table
        .exact_hosts
        .as_ref()
        .and_then(|hosts| hosts.get(&*name));
    let candidates = exact.into_iter().chain(&table.hosts);
    let ranked = candidates.filter_map(|host| Some((match_rank(&host.domain, &name)?, host)));
    ranked
        .min_by_key(|(rank, _)| *rank)
        .map(|(_, host)| &**host)
}

/// Like [`route`], without the alternatives.
pub(crate) fn find_route<'m>(host: &'m VirtualHost, headers: &Headers) -> Option<&'m Route> {
    let path = crate::query::without(&headers.path);
    let mut routes = host.routes.iter().map(|route| &**route);
    routes.find(|route| {
        matching::may_match_path(route, path) && matching::check(route, headers).is_ok()
    })
}

/// Ranks how specifically a pattern matches a name: an exact match first, then the longest
/// wildcard, then `*`. Returns `None` if it does not match.
fn match_rank(pattern: &str, name: &str) -> Option<Reverse<usize>> {
    let is_match = match pattern.strip_prefix('*') {
        Some(suffix) => suffix.is_empty() || name.len() > suffix.len() && name.ends_with(suffix),
        None => pattern == name,
    };
    let length = if pattern.starts_with('*') {
        pattern.len()
    } else {
        usize::MAX
    };
    is_match.then_some(Reverse(length))
}

fn select_by_domain<'m, T>(
    name: &str,
    subject: &str,
    candidates: &'m [T],
    pattern: impl Fn(&T) -> &str,
) -> Selected<'m, T> {
    let best = candidates
        .iter()
        .filter_map(|candidate| Some((match_rank(pattern(candidate), name)?, candidate)))
        .min_by_key(|(rank, _)| *rank)
        .map(|(_, candidate)| candidate);
    let chosen = best.map(|candidate| {
        let domain = pattern(candidate);
        let reason = match domain.strip_prefix('*') {
            Some("") if candidates.len() == 1 => "wildcard".to_owned(),
            Some("") => format!("{subject} has no more specific match"),
            Some(suffix) => format!("{subject} ends with {suffix}"),
            None => format!("{subject} matches exactly"),
        };
        choice(domain, reason)
    });
    let others = candidates
        .iter()
        .map(&pattern)
        .filter(|domain| chosen.as_ref().is_none_or(|chosen| chosen.name != *domain))
        .map(|domain| {
            let reason = match match_rank(domain, name) {
                Some(_) => format!("{subject} matches, but the selected one is more specific"),
                None => format!("{subject} does not match"),
            };
            choice(domain, reason)
        });
    Selected {
        step: TraceStep {
            others: others.collect(),
            chosen,
        },
        value: best,
    }
}

/// Selects the first route that matches.
pub(crate) fn route<'m>(
    routes: &'m [Arc<Route>],
    headers: &Headers,
    notes: &mut Vec<String>,
) -> (RouteStep, Option<&'m Route>) {
    let mut step = RouteStep::default();
    let mut found: Option<&Route> = None;
    for route in routes {
        for name in matching::unknown_headers(&route.matcher) {
            let note = format!("header {name} is set by Envoy, so its value is unknown here");
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
        let reason = match (matching::check(route, headers), found) {
            (Ok(()), None) => {
                found = Some(route);
                step.chosen = Some(route_choice(route, "first match".to_owned()));
                continue;
            }
            (Ok(()), Some(winner)) => {
                format!(
                    "also matches, but has lower precedence: {}",
                    route.explain_order(winner)
                )
            }
            (Err(reason), _) => reason,
        };
        step.others.push(route_choice(route, reason));
    }
    (step, found)
}

fn choice(name: &str, reason: String) -> Choice {
    Choice {
        name: name.to_owned(),
        reason,
    }
}

fn route_choice(route: &Route, reason: String) -> RouteChoice {
    RouteChoice {
        route: route.id.resource.to_string(),
        rule: route.id.rule,
        r#match: route.id.r#match,
        condition: matching::describe_conditions(&route.matcher),
        reason,
    }
}
