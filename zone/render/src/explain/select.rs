//! Choice of the listener, filter chain, virtual host and entry for a request, and why not the others.

use std::cmp::Reverse;

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;

use crate::explain::headers::Headers;
use crate::explain::matching;
use crate::explain::model::{Chain, Listener};
use crate::explain::request::{GatewayRequest, default_port, host_and_port, quoted};
use crate::explain::trace::{Choice, RequestOutcome, RouteChoice, RouteStep, TraceStep};
use crate::gateway::entry::RouteEntry;
use crate::gateway::precedence;
use crate::gateway::virtual_hosts::Host;

/// A step, and what was chosen in it.
pub(super) struct Selected<'m, T> {
    pub(super) step: TraceStep,
    pub(super) found: Option<&'m T>,
}

/// The listener of the port that the client connects to. A client that says none means the scheme's, or the only one
/// that speaks as it does: in front of a gateway ports are often mapped.
pub(super) fn listener<'m, 'a>(
    request: &GatewayRequest,
    listeners: &'m [Listener<'a>],
) -> Selected<'m, Listener<'a>> {
    let at = |number: u32| listeners.iter().find(|one| one.number == number);
    let default = u32::from(default_port(request.tls));
    let (found, reason) = match request.port {
        Some(port) => (
            at(u32::from(port)),
            format!("the client connects to port {port}"),
        ),
        None => match at(default) {
            Some(found) => (
                Some(found),
                format!("port {default} is the one of {}", request.scheme()),
            ),
            None => {
                let mut fitting = listeners
                    .iter()
                    .filter(|one| speaks_tls(one) == request.tls);
                let only = fitting.next().filter(|_| fitting.next().is_none());
                let reason = format!(
                    "no port is given, and it is the only one for {}",
                    request.scheme()
                );
                (only, reason)
            }
        },
    };
    let others = listeners
        .iter()
        .filter(|one| found.is_none_or(|found| found.number != one.number))
        .map(|one| choice(&one.name, format!("it is port {}", one.number)));
    Selected {
        step: TraceStep {
            chosen: found.map(|one| choice(&one.name, reason)),
            others: others.collect(),
        },
        found,
    }
}

/// Nobody listens.
pub(super) fn no_listener(request: &GatewayRequest, step: &TraceStep) -> RequestOutcome {
    let names: Vec<&str> = step.others.iter().map(|one| one.name.as_str()).collect();
    let reason = match request.port {
        _ if names.is_empty() => "the gateway has no listeners".to_owned(),
        Some(port) => format!("nobody listens on port {port}: connection refused"),
        None => format!(
            "the URL has no port, and several listeners could be meant: name one of {}",
            names.join(", ")
        ),
    };
    RequestOutcome::Closed { reason }
}

fn speaks_tls(listener: &Listener<'_>) -> bool {
    matches!(listener.protocol, Protocol::Https | Protocol::Tls)
}

/// The connection of a client that speaks TLS where the listener does not, or the other way round.
pub(super) fn speaks_otherwise(
    request: &GatewayRequest,
    listener: &Listener<'_>,
) -> Option<RequestOutcome> {
    let reason = match (request.tls, speaks_tls(listener)) {
        _ if listener.cross_mesh => "the listener is open to proxies of other meshes alone",
        // Whatever is said on it.
        _ if listener.protocol == Protocol::Tcp => return None,
        (true, false) => "the client speaks TLS, and the listener does not",
        (false, true) => "the client does not speak TLS, and no filter chain is for that",
        _ => return None,
    };
    Some(RequestOutcome::Closed {
        reason: reason.to_owned(),
    })
}

/// The filter chain: by the server name of TLS, in lower case. Clients leave a dot at its end out.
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
    let said = if request.tls && !name.is_empty() {
        format!("the server name {}", quoted(&name))
    } else if request.tls {
        "the client, which names no server,".to_owned()
    } else {
        "the connection".to_owned()
    };
    domain(&name, &said, chains, |chain| &chain.server_name)
}

/// The virtual host: by the Host header, without its port and in lower case.
pub(super) fn host<'m, 'a>(authority: &str, hosts: &'m [Host<'a>]) -> Selected<'m, Host<'a>> {
    let name = host_and_port(authority).0.to_ascii_lowercase();
    let said = format!("host {}", quoted(&name));
    domain(&name, &said, hosts, |host| &host.hostname)
}

/// Rates how well a pattern fits a name: an exact name, then the longest wildcard, then `*`; none when it does not.
fn fit(pattern: &str, name: &str) -> Option<Reverse<usize>> {
    let fits = match pattern.strip_prefix('*') {
        Some(suffix) => suffix.is_empty() || name.len() > suffix.len() && name.ends_with(suffix),
        None => pattern == name,
    };
    let length = if pattern.starts_with('*') {
        pattern.len()
    } else {
        usize::MAX
    };
    fits.then_some(Reverse(length))
}

fn domain<'m, T>(
    name: &str,
    said: &str,
    all: &'m [T],
    pattern: impl Fn(&T) -> &str,
) -> Selected<'m, T> {
    let best = all
        .iter()
        .filter_map(|one| Some((fit(pattern(one), name)?, one)))
        .min_by_key(|(fit, _)| *fit)
        .map(|(_, one)| one);
    let chosen = best.map(|one| {
        let own = pattern(one);
        let reason = match own.strip_prefix('*') {
            Some("") if all.len() == 1 => "it takes everything".to_owned(),
            Some("") => format!("{said} fits no other"),
            Some(suffix) => format!("{said} ends with {suffix}"),
            None => format!("{said} is its name"),
        };
        choice(own, reason)
    });
    let others = all
        .iter()
        .map(&pattern)
        .filter(|own| chosen.as_ref().is_none_or(|chosen| chosen.name != *own))
        .map(|own| {
            let reason = match fit(own, name) {
                Some(_) => format!("{said} fits, but the other is more specific"),
                None => format!("{said} does not fit"),
            };
            choice(own, reason)
        });
    Selected {
        step: TraceStep {
            others: others.collect(),
            chosen,
        },
        found: best,
    }
}

/// The first entry that matches.
pub(super) fn route<'m, 'a>(
    entries: &'m [RouteEntry<'a>],
    headers: &Headers,
    notes: &mut Vec<String>,
) -> (RouteStep, Option<&'m RouteEntry<'a>>) {
    let mut step = RouteStep::default();
    let mut found: Option<&RouteEntry<'a>> = None;
    for entry in entries {
        for name in matching::unknown_headers(entry) {
            let note = format!("header {name}: Envoy writes it, so its value is not known here");
            if !notes.contains(&note) {
                notes.push(note);
            }
        }
        let reason = match (matching::check(entry, headers), found) {
            (Ok(()), None) => {
                found = Some(entry);
                step.chosen = Some(route_choice(
                    entry,
                    "it is the first that matches".to_owned(),
                ));
                continue;
            }
            (Ok(()), Some(winner)) => {
                format!(
                    "it matches too, but comes later: {}",
                    precedence::key(entry).why_after(&precedence::key(winner))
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
        condition: matching::condition(entry),
        reason,
    }
}
