//! Selects the listener, filter chain, virtual host and route for a request, and records why the
//! alternatives were not selected.

use std::cmp::Reverse;

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;

use crate::explain::headers::Headers;
use crate::explain::matching;
use crate::explain::model::{Chain, Listener};
use crate::explain::truncate::truncated;
use crate::gateway::entry::RouteEntry;
use crate::gateway::precedence;
use crate::gateway::virtual_hosts::Host;
use torii_api_types::explain::{Choice, RequestOutcome, RouteChoice, RouteStep, TraceStep};
use torii_api_types::explain::{GatewayRequest, default_port, host_and_port};

/// The trace of a selection step and the selected item.
pub(super) struct Selected<'m, T> {
    pub(super) step: TraceStep,
    pub(super) value: Option<&'m T>,
}

/// Selects the listener by port. If the request has no port, uses the scheme's default port or else
/// the only listener for that scheme, because ports are often remapped in front of a gateway.
pub(super) fn listener<'m, 'a>(
    request: &GatewayRequest,
    listeners: &'m [Listener<'a>],
) -> Selected<'m, Listener<'a>> {
    let on_port = |number: u32| listeners.iter().find(|candidate| candidate.port == number);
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
                let mut same_scheme = listeners
                    .iter()
                    .filter(|candidate| uses_tls(candidate) == request.tls);
                let only = same_scheme.next().filter(|_| same_scheme.next().is_none());
                let reason = format!(
                    "no port was given, and this is the only {} listener",
                    request.scheme()
                );
                (only, reason)
            }
        },
    };
    let others = listeners
        .iter()
        .filter(|candidate| found.is_none_or(|found| found.port != candidate.port))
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
pub(super) fn no_listener(request: &GatewayRequest, step: &TraceStep) -> RequestOutcome {
    let names: Vec<&str> = step
        .others
        .iter()
        .map(|candidate| candidate.name.as_str())
        .collect();
    let reason = match request.port {
        _ if names.is_empty() => "the gateway has no listeners".to_owned(),
        Some(port) => format!("no listener on port {port}: connection refused"),
        None => format!(
            "the URL has no port and the listener is ambiguous; specify the port of one of {}",
            names.join(", ")
        ),
    };
    RequestOutcome::Closed { reason }
}

fn uses_tls(listener: &Listener<'_>) -> bool {
    matches!(listener.protocol, Protocol::Https | Protocol::Tls)
}

/// Returns a closed connection if the client and the listener disagree on TLS, or if the listener
/// requires mesh mTLS.
pub(super) fn tls_mismatch(
    request: &GatewayRequest,
    listener: &Listener<'_>,
) -> Option<RequestOutcome> {
    let reason = match (request.tls, uses_tls(listener)) {
        _ if listener.cross_mesh => "cross-mesh listener: accepts mesh mTLS only",
        // A TCP listener accepts any payload.
        _ if listener.protocol == Protocol::Tcp => return None,
        (true, false) => "the client uses TLS, but the listener does not",
        (false, true) => "the listener requires TLS, but the client does not use it",
        _ => return None,
    };
    Some(RequestOutcome::Closed {
        reason: reason.to_owned(),
    })
}

/// Selects the filter chain by the lowercase SNI. Clients omit a trailing dot from the SNI.
pub(super) fn chain<'m, 'a>(
    request: &GatewayRequest,
    chains: &'m [Chain<'a>],
) -> Selected<'m, Chain<'a>> {
    let name = request
        .server_name
        .as_deref()
        .unwrap_or_default()
        .trim_end_matches('.')
        .to_ascii_lowercase();
    let subject = if request.tls && !name.is_empty() {
        format!("server name {}", truncated(&name))
    } else if request.tls {
        "a connection without SNI".to_owned()
    } else {
        "the connection".to_owned()
    };
    select_by_domain(&name, &subject, chains, |chain| &chain.server_name)
}

/// Selects the virtual host by the Host header, lowercased and without the port.
pub(super) fn host<'m, 'a>(authority: &str, hosts: &'m [Host<'a>]) -> Selected<'m, Host<'a>> {
    let name = host_and_port(authority).0.to_ascii_lowercase();
    let subject = format!("host {}", truncated(&name));
    select_by_domain(&name, &subject, hosts, |host| &host.hostname)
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

/// Selects the first route entry that matches.
pub(super) fn route<'m, 'a>(
    entries: &'m [RouteEntry<'a>],
    headers: &Headers,
    notes: &mut Vec<String>,
) -> (RouteStep, Option<&'m RouteEntry<'a>>) {
    let mut step = RouteStep::default();
    let mut found: Option<&RouteEntry<'a>> = None;
    for entry in entries {
        for name in matching::unknown_headers(entry) {
            let note = format!("header {name} is set by Envoy, so its value is unknown here");
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
        let reason = match (matching::check(entry, headers), found) {
            (Ok(()), None) => {
                found = Some(entry);
                step.chosen = Some(route_choice(entry, "first match".to_owned()));
                continue;
            }
            (Ok(()), Some(winner)) => {
                format!(
                    "also matches, but has lower precedence: {}",
                    precedence::sort_key(entry).explain_order(&precedence::sort_key(winner))
                )
            }
            (Err(reason), _) => reason,
        };
        step.others.push(route_choice(entry, reason));
    }
    (step, found)
}

fn choice(name: &str, reason: String) -> Choice {
    Choice {
        name: name.to_owned(),
        reason,
    }
}

fn route_choice(entry: &RouteEntry<'_>, reason: String) -> RouteChoice {
    RouteChoice {
        route: entry.origin.route.key.to_string(),
        rule: entry.origin.rule,
        r#match: entry.origin.r#match,
        condition: matching::describe_conditions(entry),
        reason,
    }
}
