//! Compares what two Envoy configurations decide: who may call, which filters run, and which backend
//! serves.
//!
//! The products write the same rules in different ways, so no text is compared. The cases are derived
//! from both configurations, and one function evaluates each case against either of them.

mod cases;
mod config;
mod evaluate;
mod matchers;
mod rbac;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

pub(crate) use cases::MeshClient;
pub(crate) use config::EnvoyConfig;
use evaluate::{Backend, Decision};
use matchers::Matchers;

/// Number of clients that a difference names.
const LISTED_CLIENTS: usize = 5;

/// A difference, and the cases in which it shows. It has no header value and no filter setting,
/// because those can be secrets.
#[derive(Debug, Serialize)]
pub(crate) struct DecisionDifference {
    /// Address and port, or for a VIP, service and port.
    pub(crate) listener: String,
    pub(crate) difference: String,
    /// The connections and requests.
    pub(crate) cases: BTreeSet<String>,
    #[serde(skip)]
    pub(crate) is_blocking: bool,
}

/// Lists how `torii` decides otherwise than `kuma`, for `known` clients and those that a rule names.
///
/// # Errors
/// Fails with the reason if a case cannot be evaluated.
pub(crate) fn compare(
    kuma: &EnvoyConfig,
    torii: &EnvoyConfig,
    known: &BTreeSet<MeshClient>,
    is_zone_proxy: bool,
) -> Result<Vec<DecisionDifference>, String> {
    let matchers = Matchers::default();
    let configs = [kuma, torii];
    let clients = cases::clients(configs, known);
    let listeners: BTreeSet<_> = (kuma.listeners.keys().chain(torii.listeners.keys())).collect();
    let mut found = BTreeMap::<_, BTreeSet<_>>::new();
    for listener in listeners {
        let locate = |reason| format!("listener {listener}: {reason}");
        for case in cases::cases(configs, listener).map_err(locate)? {
            let decide = |config| evaluate::decide(config, listener, &case, &clients, &matchers);
            let (old, new) = (
                decide(kuma).map_err(locate)?,
                decide(torii).map_err(locate)?,
            );
            let is_harmless = match (&old.backend, &new.backend) {
                // The destination authorizes what is only passed on to it.
                (Backend::Refused(_), _) if is_zone_proxy => new.filters.is_empty(),
                (Backend::Refused(_), _) => {
                    !kuma.listeners.contains_key(listener) && torii.is_outbound(listener)
                }
                // Torii closes the ports and addresses that the Dataplane does not declare.
                (_, Backend::Refused(_)) => kuma.is_inbound_passthrough(listener),
                _ => false,
            };
            for (is_blocking, difference) in differences(&old, &new, &clients) {
                let key = (listener, difference, is_blocking && !is_harmless);
                found.entry(key).or_default().insert(case.to_string());
            }
        }
    }
    let differences = found.into_iter().map(|(key, cases)| DecisionDifference {
        listener: key.0.clone(),
        difference: key.1,
        cases,
        is_blocking: key.2,
    });
    Ok(differences.collect())
}

/// Returns each difference, after whether it is blocking.
fn differences(old: &Decision, new: &Decision, clients: &[MeshClient]) -> Vec<(bool, String)> {
    let mut found = Vec::new();
    let refusals = [old, new].map(|decision| matches!(decision.backend, Backend::Refused(_)));
    if old.backend != new.backend {
        let change = format!("backend changes from {} to {}", old.backend, new.backend);
        found.push((refusals != [true; 2], change));
    }
    if refusals != [false; 2] {
        return found;
    }
    for (from, to, verb) in [(old, new, "allows"), (new, old, "denies")] {
        let changed = to.allowed.difference(&from.allowed);
        let names: BTreeSet<_> = changed.map(|index| clients[*index].to_string()).collect();
        let mut names = Vec::from_iter(names);
        if names.len() > LISTED_CLIENTS {
            let omitted = names.drain(LISTED_CLIENTS..).count();
            names.push(format!("{omitted} more"));
        }
        if !names.is_empty() {
            found.push((true, format!("now {verb} {}", names.join(", "))));
        }
    }
    let mut unmatched: Vec<_> = new.filters.iter().collect();
    for filter in &old.filters {
        let name = &filter.name;
        let Some(index) = unmatched.iter().position(|other| other.name == *name) else {
            found.push((filter.must_stay, format!("{name} disappears")));
            continue;
        };
        let overtakes = unmatched[..index].iter().any(|earlier| {
            earlier.must_match && old.filters.iter().any(|own| own.name == earlier.name)
        });
        if unmatched.remove(index).settings != filter.settings {
            found.push((filter.must_match, format!("{name} has other settings")));
        } else if overtakes && filter.must_match {
            found.push((true, format!("{name} runs in another order")));
        }
    }
    let added = unmatched
        .iter()
        .map(|filter| format!("{} is added", filter.name));
    found.extend(added.map(|difference| (false, difference)));
    found
}
