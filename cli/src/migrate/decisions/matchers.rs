//! Envoy's rules for selecting a filter chain, a virtual host and a route.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ipnet::IpNet;
use regex::Regex;
use serde_json::Value;
use torii_resource::re2;

use super::cases::{Connection, Request};
use super::config::only_fields;
use crate::migrate::{items, text};

/// Evaluates matchers, and compiles each regular expression once.
#[derive(Default)]
pub(super) struct Matchers(RefCell<BTreeMap<String, Regex>>);

impl Matchers {
    /// Calls `apply` with an expression in the syntax of the `regex` crate.
    pub(super) fn with_regex<T>(
        &self,
        pattern: &str,
        apply: impl FnOnce(&Regex) -> T,
    ) -> Result<T, String> {
        let mut compiled = self.0.borrow_mut();
        if let Some(regex) = compiled.get(pattern) {
            return Ok(apply(regex));
        }
        let regex = Regex::new(pattern).map_err(invalid_regex)?;
        Ok(apply(compiled.entry(pattern.to_owned()).or_insert(regex)))
    }

    /// Evaluates a `StringMatcher`, or the path of a `RouteMatch`.
    pub(super) fn string(&self, matcher: &Value, value: &str) -> Result<bool, String> {
        let ignores_case = matcher["ignoreCase"] == true || matcher["caseSensitive"] == false;
        let fold = |value: &str| {
            if ignores_case {
                value.to_ascii_lowercase()
            } else {
                value.to_owned()
            }
        };
        let folded = fold(value);
        for (kind, pattern) in matcher.as_object().into_iter().flatten() {
            let literal = fold(text(pattern));
            return Ok(match kind.as_str() {
                "exact" | "path" => folded == literal,
                "prefix" => folded.starts_with(&literal),
                "pathSeparatedPrefix" => format!("{folded}/").starts_with(&format!("{literal}/")),
                "suffix" => folded.ends_with(&literal),
                "contains" => folded.contains(&literal),
                "safeRegex" => {
                    let pattern = re2::to_anchored_regex(text(&pattern["regex"]));
                    let is_match = |regex: &Regex| regex.is_match(&re2::latin1(value));
                    self.with_regex(&pattern.map_err(invalid_regex)?, is_match)?
                }
                _ => continue,
            });
        }
        Err("cannot evaluate a custom matcher".to_owned())
    }

    /// Returns whether all `HeaderMatcher`s or `QueryParameterMatcher`s match.
    pub(super) fn all(
        &self,
        list: &Value,
        values: &BTreeMap<String, String>,
    ) -> Result<bool, String> {
        let mut all = true;
        for matcher in items(list) {
            only_fields(
                matcher,
                &["name", "stringMatch", "presentMatch", "invertMatch"],
            )?;
            let is_inverted = matcher["invertMatch"] == true;
            all &= match (
                matcher.get("stringMatch"),
                values.get(text(&matcher["name"])),
            ) {
                (Some(pattern), Some(value)) => self.string(pattern, value)? != is_inverted,
                (Some(_), None) => false,
                (None, value) => {
                    (value.is_some() == (matcher["presentMatch"] != false)) != is_inverted
                }
            };
        }
        Ok(all)
    }

    /// Returns the virtual host and the route for a request.
    pub(super) fn route<'a>(
        &self,
        table: &'a Value,
        request: &Request,
    ) -> Result<Option<(&'a Value, &'a Value)>, String> {
        let name = match request.host.rsplit_once(':') {
            Some((name, _)) if table["ignorePortInHostMatching"] == true => name,
            _ => &request.host,
        };
        let hosts = items(&table["virtualHosts"]).iter();
        let ranked = hosts.filter_map(|host| Some((host_rank(&host["domains"], name)?, host)));
        let Some((_, host)) = ranked.max_by_key(|(rank, _)| *rank) else {
            return Ok(None);
        };
        for route in items(&host["routes"]) {
            let matcher = &route["match"];
            only_fields(
                matcher,
                &[
                    "path",
                    "prefix",
                    "pathSeparatedPrefix",
                    "safeRegex",
                    "caseSensitive",
                    "headers",
                    "queryParameters",
                ],
            )?;
            if self.string(matcher, &request.path)?
                && self.all(&matcher["headers"], &request.headers)?
                && self.all(&matcher["queryParameters"], &request.query)?
            {
                return Ok(Some((host, route)));
            }
        }
        Ok(None)
    }
}

/// Omits the reason, which quotes the expression.
fn invalid_regex<E>(_: E) -> String {
    "cannot evaluate a regular expression".to_owned()
}

/// Returns how specific the best of `patterns` for a hostname is: exact, suffix, prefix, any.
fn host_rank(patterns: &Value, host: &str) -> Option<(u8, usize)> {
    let ranks = items(patterns).iter().map(text).filter_map(|pattern| {
        let rank = match pattern.split_once('*') {
            None => (pattern == host).then_some(3),
            Some(("", "")) => Some(0),
            Some(("", suffix)) => host.ends_with(suffix).then_some(2),
            Some((prefix, _)) => host.starts_with(prefix).then_some(1),
        };
        Some((rank?, pattern.len()))
    });
    ranks.max()
}

pub(super) fn network(range: &Value) -> Option<IpNet> {
    let length = range["prefixLen"].as_u64().unwrap_or_default();
    format!("{}/{length}", text(&range["addressPrefix"]))
        .parse()
        .ok()
}

/// Returns the filter chain for a connection. Each criterion keeps only its most specific matches,
/// and Envoy never goes back to the others.
pub(super) fn filter_chain<'a>(
    listener: &'a Value,
    connection: &Connection,
) -> Result<Option<&'a Value>, String> {
    const CRITERIA: [&str; 5] = [
        "destinationPort",
        "prefixRanges",
        "serverNames",
        "transportProtocol",
        "applicationProtocols",
    ];
    if listener.get("filterChainMatcher").is_some() {
        return Err("cannot evaluate the field filterChainMatcher".to_owned());
    }
    let mut chains: Vec<_> = items(&listener["filterChains"]).iter().collect();
    for chain in &chains {
        only_fields(&chain["filterChainMatch"], &CRITERIA)?;
    }
    for criterion in CRITERIA {
        let rank = |chain: &Value| {
            let Some(wanted) = chain["filterChainMatch"].get(criterion) else {
                return Some((0, 0));
            };
            let is_match = match criterion {
                "destinationPort" => wanted.as_u64() == connection.port,
                "prefixRanges" => {
                    let address = connection.address?;
                    let networks = items(wanted).iter().filter_map(network);
                    let lengths = networks.filter(|network| network.contains(&address));
                    return lengths
                        .map(|network| (1, usize::from(network.prefix_len())))
                        .max();
                }
                "serverNames" => return host_rank(wanted, &connection.server_name),
                "transportProtocol" => (wanted == "tls") == connection.is_tls,
                _ => items(wanted)
                    .iter()
                    .any(|name| text(name) == connection.protocol),
            };
            is_match.then_some((1, 0))
        };
        let best = chains.iter().filter_map(|chain| rank(chain)).max();
        chains.retain(|chain| best.is_some() && rank(chain) == best);
    }
    Ok(chains
        .first()
        .copied()
        .or_else(|| listener.get("defaultFilterChain")))
}
