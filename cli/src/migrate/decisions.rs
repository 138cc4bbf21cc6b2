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

use super::options::ZoneRename;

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
    pub(crate) effect: Effect,
}

/// What a difference does, from the least to the most serious. All but the first are blocking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    Harmless,
    /// Another backend serves.
    Moves,
    /// What was served has no backend.
    Refuses,
    /// A client that was allowed is denied.
    Denies,
    /// What was refused is served, or a filter disappears or changes.
    Weakens,
}

impl Effect {
    const fn weakens_if(condition: bool) -> Self {
        if condition {
            Self::Weakens
        } else {
            Self::Harmless
        }
    }
}

/// Lists how `torii` decides otherwise than `kuma`, for `known` clients and those that a rule names.
/// The clients of `ignored_zone` are left out.
///
/// # Errors
/// Fails with the reason if a case cannot be evaluated.
pub(crate) fn compare(
    kuma: &EnvoyConfig,
    torii: &EnvoyConfig,
    known: &BTreeSet<MeshClient>,
    ignored_zone: Option<&str>,
    is_zone_proxy: bool,
) -> Result<Vec<DecisionDifference>, String> {
    let matchers = Matchers::default();
    let configs = [kuma, torii];
    let mut clients = cases::clients(configs, known);
    if let Some(tag) = ignored_zone.map(|zone| format!("kuma://kuma.io/zone/{zone}")) {
        clients.retain(|client| !client.0.contains(&tag));
    }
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
            for (effect, difference) in differences(&old, &new, &clients) {
                let effect = if is_harmless {
                    Effect::Harmless
                } else {
                    effect
                };
                let key = (listener, difference, effect);
                found.entry(key).or_default().insert(case.to_string());
            }
        }
    }
    let differences = found.into_iter().map(|(key, cases)| DecisionDifference {
        listener: key.0.clone(),
        difference: key.1,
        cases,
        effect: key.2,
    });
    Ok(differences.collect())
}

/// Lists what a zone's new name changes. `after` is rendered from
/// [`renamed`](super::installation::renamed) resources, in which the two names have changed places.
///
/// # Errors
/// Fails with the reason if a case cannot be evaluated.
pub(crate) fn compare_renamed(
    before: &EnvoyConfig,
    after: &EnvoyConfig,
    known: &BTreeSet<MeshClient>,
    rename: ZoneRename<'_>,
    is_zone_proxy: bool,
) -> Result<Vec<DecisionDifference>, String> {
    let mut found = compare(before, after, known, Some(rename.new), is_zone_proxy)?;
    // Backends are meant to move from one of the two zones to the other.
    found.retain(|found| found.effect > Effect::Moves);
    for DecisionDifference { difference, .. } in &mut found {
        *difference = format!("with {} as {}, {difference}", rename.old, rename.new);
    }
    Ok(found)
}

/// Returns each difference, after its effect.
fn differences(old: &Decision, new: &Decision, clients: &[MeshClient]) -> Vec<(Effect, String)> {
    let mut found = Vec::new();
    let refusals = [old, new].map(|decision| matches!(decision.backend, Backend::Refused(_)));
    if old.backend != new.backend {
        let change = format!("backend changes from {} to {}", old.backend, new.backend);
        let effect = match refusals {
            [true, true] => Effect::Harmless,
            [false, false] => Effect::Moves,
            [false, true] => Effect::Refuses,
            [true, false] => Effect::Weakens,
        };
        found.push((effect, change));
    }
    if refusals != [false; 2] {
        return found;
    }
    for (from, to, verb, effect) in [
        (old, new, "allows", Effect::Weakens),
        (new, old, "denies", Effect::Denies),
    ] {
        let changed = to.allowed.difference(&from.allowed);
        let names: BTreeSet<_> = changed.map(|index| clients[*index].to_string()).collect();
        let mut names = Vec::from_iter(names);
        if names.len() > LISTED_CLIENTS {
            let omitted = names.drain(LISTED_CLIENTS..).count();
            names.push(format!("{omitted} more"));
        }
        if !names.is_empty() {
            found.push((effect, format!("now {verb} {}", names.join(", "))));
        }
    }
    let mut unmatched: Vec<_> = new.filters.iter().collect();
    for filter in &old.filters {
        let name = &filter.name;
        let Some(index) = unmatched.iter().position(|other| other.name == *name) else {
            let effect = Effect::weakens_if(filter.must_stay);
            found.push((effect, format!("{name} disappears")));
            continue;
        };
        let overtakes = unmatched[..index].iter().any(|earlier| {
            earlier.must_match && old.filters.iter().any(|own| own.name == earlier.name)
        });
        if unmatched.remove(index).settings != filter.settings {
            let effect = Effect::weakens_if(filter.must_match);
            found.push((effect, format!("{name} has other settings")));
        } else if overtakes && filter.must_match {
            found.push((Effect::Weakens, format!("{name} runs in another order")));
        }
    }
    let added = unmatched
        .iter()
        .map(|filter| format!("{} is added", filter.name));
    found.extend(added.map(|difference| (Effect::Harmless, difference)));
    found
}
