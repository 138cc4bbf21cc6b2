//! Which strategy a change needs, and what a plain write does to rollouts.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use torii_api_types::problem::Parameter;
use torii_api_types::rollout::{EMERGENCY_HEADER, Expectation, Signal};
use torii_api_types::status::has_status;
use torii_auth::Principal;
use torii_resource::gateway_api::CABundle;
use torii_resource::kinds::RolloutStrategy;
use torii_resource::kinds::rollout_strategy::DEFAULT_STRATEGY;
use torii_resource::meta::label;
use torii_resource::{JsonKind as _, Mode, Outcome, ResourceKey};
use torii_rollout::{Document, Rollout, Staging};
use torii_store::{Change, View};

use super::secrets::is_used_by_control_plane;
use crate::api::Api;
use crate::resources::write::dry_run_result;
use crate::server::problem::{Problem, title};

/// Returns whether `requiredFor` covers a resource: a gateway, route, policy, certificate or key list.
fn can_require_rollout(view: &View, key: &ResourceKey) -> bool {
    let kind = key.kind.as_str();
    match Staging::of(key) {
        Some(Staging::Staged) => has_status(kind) || kind == CABundle::DESCRIPTOR.name,
        // A rollout would also store a new one at once.
        Some(Staging::Secret) => view.get(key).is_some() && !is_used_by_control_plane(view, key),
        Some(Staging::Impossible) | None => false,
    }
}

/// The RolloutStrategies of a control plane.
pub(super) struct Strategies<'a> {
    by_name: BTreeMap<&'a str, RolloutStrategy>,
    view: &'a View,
}

impl<'a> Strategies<'a> {
    pub(super) fn new(view: &'a View) -> Self {
        let stored = view
            .list(RolloutStrategy::DESCRIPTOR.name)
            .filter_map(|resource| {
                Some((
                    resource.key.name.as_str(),
                    RolloutStrategy::decode(&resource.spec).ok()?,
                ))
            });
        let shipped = [(DEFAULT_STRATEGY, RolloutStrategy::shipped())];
        Self {
            by_name: shipped.into_iter().chain(stored).collect(),
            view,
        }
    }

    /// Returns the strategies of which a change to a resource must use one.
    fn required_for(&self, key: &ResourceKey) -> Vec<&'a str> {
        let required = self.by_name.iter().filter(|(_, strategy)| {
            strategy.is_required_for(key) && can_require_rollout(self.view, key)
        });
        required.map(|(name, _)| *name).collect()
    }

    /// Returns the name of the strategy for a change. In an emergency, any is allowed.
    ///
    /// # Errors
    /// Returns 409 if one of its resources requires another.
    pub(super) fn choose(
        &self,
        requested: Option<&'a str>,
        documents: &[Document],
        principal: &Principal,
    ) -> Result<&'a str, Problem> {
        let required: Vec<_> = documents
            .iter()
            .map(|document| (&document.key, self.required_for(&document.key)))
            .filter(|(_, names)| !names.is_empty())
            .collect();
        let unmet = |name| required.iter().find(|(_, names)| !names.contains(&name));
        let of_first = required
            .iter()
            .take(1)
            .flat_map(|(_, names)| names)
            .copied();
        let best = || of_first.min_by_key(|name| unmet(*name).is_some());
        let name = requested.or_else(best).unwrap_or(DEFAULT_STRATEGY);
        if principal.emergency().is_some() {
            return Ok(name);
        }
        match unmet(name) {
            None => Ok(name),
            Some((key, names)) => Err(Problem::conflict(format!(
                "{key} requires the RolloutStrategy {}, not {name}. Choose that one, or change the resource in a rollout of its own",
                names.join(" or ")
            ))),
        }
    }

    /// Checks that the caller may take an `action` that skips the health gate of a rollout.
    ///
    /// # Errors
    /// Returns 409 if one of its resources requires a rollout, unless the caller has declared an emergency.
    pub(super) fn check_skip(
        &self,
        rollout: &Rollout,
        principal: &Principal,
        action: &str,
        alternative: &str,
    ) -> Result<(), Problem> {
        if principal.emergency().is_some() {
            return Ok(());
        }
        match rollout
            .keys()
            .find_map(|key| Some((key, *self.required_for(key).first()?)))
        {
            None => Ok(()),
            Some((key, name)) => Err(emergency_required(
                name,
                &format!(
                    "{key} requires the RolloutStrategy {name}, and {action} would skip its health gate. {alternative}"
                ),
            )),
        }
    }

    /// Checks that the caller may turn off the signals that a rollout expects.
    ///
    /// # Errors
    /// Fails as [`Self::check_skip`] does, if `failed` is among them, or a ceiling is above its default.
    pub(super) fn check_expected(
        &self,
        rollout: &Rollout,
        principal: &Principal,
    ) -> Result<(), Problem> {
        for expected in &rollout.status.expected {
            let default_percent = Expectation::from(expected.signal).ceiling_percent;
            let alternative = if expected.signal == Signal::Failed {
                "Apply the change without that signal".to_owned()
            } else if expected.ceiling_percent > default_percent {
                format!("Use a ceiling of at most {default_percent}%")
            } else {
                continue;
            };
            let action = format!("`--expect {expected}`");
            self.check_skip(rollout, principal, &action, &alternative)?;
        }
        Ok(())
    }

    /// Returns a strategy as it runs on this control plane. A zone keeps only its own stages.
    ///
    /// # Errors
    /// Returns 400 if it does not exist, or has stages only for other zones.
    pub(super) fn resolve(&self, name: &str, mode: &Mode) -> Result<RolloutStrategy, Problem> {
        let invalid = |reason: &str| {
            let reason = format!("the RolloutStrategy {name:?} {reason}");
            Problem::invalid_field(title::REQUEST, "strategy", reason)
        };
        let missing = || invalid("does not exist. `torii get rolloutstrategies` lists them");
        let mut strategy = self.by_name.get(name).cloned().ok_or_else(missing)?;
        if let Mode::Zone(zone) = mode {
            let stages = &mut strategy.stages;
            let count = stages.len();
            stages.retain(|stage| stage.pause || stage.includes(zone));
            if stages.len() < count && stages.iter().all(|stage| stage.pause) {
                return Err(invalid(&format!(
                    "has no stage in zone {zone}. Add one, or choose another strategy"
                )));
            }
            for stage in stages.iter_mut().filter(|stage| !stage.pause) {
                stage.zones = vec![zone.clone()];
            }
        }
        Ok(strategy)
    }
}

/// Checks the `requested` changes of a write that is not a rollout.
///
/// # Errors
/// Returns 409 if a resource requires a rollout, unless the caller has declared an emergency.
pub(crate) fn check_plain_write(
    api: &Api,
    view: &View,
    principal: &Principal,
    requested: &[Change],
) -> Result<(), Problem> {
    if principal.emergency().is_some() {
        return Ok(());
    }
    let strategies = LazyCell::new(|| Strategies::new(view));
    let staged = requested
        .iter()
        .filter(|change| can_require_rollout(view, &change.key));
    for change in staged {
        let Some(&name) = strategies.required_for(&change.key).first() else {
            continue;
        };
        let result = dry_run_result(view, change.clone());
        // Kubernetes has stored the object already, and `torii-kube` must be able to restore a lost store.
        let latest = result.after.as_ref().or(result.before.as_deref());
        let is_forwarded = latest.is_some_and(|resource| resource.label(label::CLUSTER).is_some())
            && api.permissions(principal.identity()).is_admin();
        if result.outcome != Outcome::Unchanged && !is_forwarded {
            let refusal = format!(
                "the RolloutStrategy {name} requires a rollout to change {}; nothing was stored. Run `torii apply --rollout={name}` with the new files (and --prune to delete)",
                change.key
            );
            return Err(emergency_required(name, &refusal));
        }
    }
    Ok(())
}

/// Returns the error for a request that skips `strategy` without a reason. `refusal` ends with the usual fix.
fn emergency_required(strategy: &str, refusal: &str) -> Problem {
    let mut problem = Problem::conflict(format!(
        "{refusal}, or add --emergency REASON (the header Torii-Emergency), which is audited"
    ));
    // By this field, the console knows to ask for a reason.
    problem.parameters.push(Parameter {
        field: EMERGENCY_HEADER.to_owned(),
        reason: format!("is required to skip the RolloutStrategy {strategy}"),
        ..Parameter::default()
    });
    problem
}

/// Returns the changes that end each unfinished rollout, except `kept`, that has one of `keys`.
pub(super) fn supersede<'a>(
    view: &View,
    keys: impl Iterator<Item = &'a ResourceKey>,
    kept: &str,
    now: Timestamp,
) -> Vec<Change> {
    let others = staging_rollouts(view, keys).filter(|(rollout, _)| rollout.status.name != kept);
    let ended = others.map(|(mut rollout, key)| {
        rollout.supersede(&key, now);
        rollout.to_change(view)
    });
    ended.collect()
}

/// Returns a warning for each rollout that a plain write of `keys` ends.
pub(crate) fn supersede_warnings<'a>(
    view: &View,
    keys: impl Iterator<Item = &'a ResourceKey>,
) -> Vec<String> {
    let warnings = staging_rollouts(view, keys).map(|(rollout, key)| {
        let name = rollout.status.name;
        format!("{key}: rollout {name} stages it, and a plain write ends that rollout")
    });
    warnings.collect()
}

/// Returns each unfinished rollout that has one of `keys`, with the first such key.
fn staging_rollouts<'a>(
    view: &View,
    keys: impl Iterator<Item = &'a ResourceKey>,
) -> impl Iterator<Item = (Rollout, ResourceKey)> {
    let keys = LazyCell::new(|| keys.into_iter().collect::<BTreeSet<_>>());
    Rollout::unfinished(view).filter_map(move |rollout| {
        let key = rollout.keys().find(|key| keys.contains(key))?.clone();
        Some((rollout, key))
    })
}
