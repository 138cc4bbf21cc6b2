//! Finds the requests that had a restriction before a change, and are served without it afterward.

use std::collections::BTreeSet;

use torii_resource::ResourceKey;
use torii_resource::edge::{BackendName, MatchKind, Requests, RetainedMatch};
use torii_resource::hostname::covers;
use torii_resource::http_match::PathMatch;

use crate::example::Sample;
use crate::index::ProtectionIndex;
use crate::listener::Listener;
use crate::overlap::{covers_path, implies_conditions};
use crate::policy::Restriction;
use crate::report::{Loss, LossCause, Taker};
use crate::retain::retained_key;
use crate::route::{ANY, RouteMatch, compare_specificity};
use crate::search::{Search, TooComplex};

/// A match that a restriction may have lost. It is retained unless the restriction still covers it.
pub(crate) struct LostMatch {
    pub(crate) policy: ResourceKey,
    pub(crate) requests: Requests,
    pub(crate) backends: BTreeSet<BackendName>,
    pub(crate) awaits_target: bool,
}

/// The result of comparing the routes. The losses by [`LossCause::Fallthrough`] follow from `lost`.
#[derive(Default)]
pub(crate) struct Comparison {
    pub(crate) losses: BTreeSet<Loss>,
    pub(crate) lost: Vec<LostMatch>,
    /// The old matches, by address, whose loss by a change of this policy is in `losses`.
    released: BTreeSet<(*const RouteMatch, ResourceKey)>,
}

pub(crate) fn matches_of<'a>(
    index: &'a ProtectionIndex,
    route: &ResourceKey,
) -> impl Iterator<Item = &'a RouteMatch> + use<'a> {
    index
        .routes
        .get(route)
        .into_iter()
        .flat_map(|route| &route.matches)
        .map(|entry| &**entry)
}

pub(crate) fn has_policy(
    index: &ProtectionIndex,
    listener: &Listener,
    policy: &Restriction,
) -> bool {
    index
        .of_listener(listener)
        .iter()
        .any(|(_, other)| other.is_like(policy))
}

/// Returns the routes and path prefixes of those `matches` that have a `*` and a restriction of their own.
/// Their author expects a wildcard, and so protects nothing.
pub(crate) fn literal_wildcards(
    index: &ProtectionIndex,
    matches: &[&RouteMatch],
) -> BTreeSet<(ResourceKey, String)> {
    let mut found = BTreeSet::new();
    for entry in matches {
        if let PathMatch::Prefix(path) = &entry.requests.matcher.path
            && path.contains('*')
            && index
                .restrictions(entry)
                .iter()
                .any(|policy| !has_policy(index, &entry.listener, policy))
        {
            found.insert((entry.rule.route.clone(), path.clone()));
        }
    }
    found
}

impl Search<'_> {
    /// Follows the requests of a match that the route had before the change.
    pub(crate) fn follow_old(
        &self,
        old: &RouteMatch,
        found: &mut Comparison,
    ) -> Result<(), TooComplex> {
        let requests = &old.requests;
        let policies = self.before.restrictions(old);
        if policies.is_empty() || !self.before.serves(old, &requests.hostname) {
            return Ok(());
        }
        for policy in policies {
            if policy.is_filter() {
                self.find_moved(old, policy, found);
                continue;
            }
            let awaits_target = !self.still_names(old, policy);
            if !awaits_target || self.has_new_missing_target(policy) {
                if self.has_dropped_filter(old, policy) {
                    found.losses.insert(Loss::new(
                        LossCause::Takeover,
                        policy,
                        &Sample::of(requests),
                        Taker::Rule(old),
                    ));
                } else if self.was_reachable(old) {
                    let requests = self
                        .lost_listener(old, policy)
                        .unwrap_or_else(|| requests.clone());
                    found.lost.push(LostMatch {
                        policy: policy.key().clone(),
                        requests,
                        backends: old.rule.backends.all.clone(),
                        awaits_target,
                    });
                }
            }
            if !awaits_target {
                self.find_moved(old, policy, found);
            }
        }
        let mut overlapping = self.overlapping(self.after, requests, true)?;
        // Its own successor gives the fullest description of a loss.
        overlapping.sort_by_key(|new| new.requests != *requests);
        for new in overlapping {
            self.compare(old, new, found)?;
        }
        Ok(())
    }

    /// Finds the requests that a match takes from others, and those that it should have got.
    pub(crate) fn follow_new(
        &self,
        new: &RouteMatch,
        found: &mut Comparison,
    ) -> Result<(), TooComplex> {
        for old in self.overlapping(self.before, &new.requests, true)? {
            self.compare(old, new, found)?;
        }
        // Fewer hostnames protect nothing new.
        let earlier = matches_of(self.before, &new.rule.route)
            .find(|old| {
                let [old, new] = [old, new].map(|entry| &entry.requests);
                (&old.port, &old.matcher) == (&new.port, &new.matcher)
                    && covers(&old.hostname, &new.hostname)
            })
            .map(|old| self.before.restrictions(old))
            .unwrap_or_default();
        for policy in self.after.restrictions(new) {
            if !earlier.iter().any(|other| other.is_like(policy))
                && !has_policy(self.after, &new.listener, policy)
            {
                self.find_shadowing(new, policy, found)?;
            }
        }
        Ok(())
    }

    /// Returns whether the policies after the change would still give an old match `policy`.
    pub(crate) fn still_names(&self, old: &RouteMatch, policy: &Restriction) -> bool {
        self.after
            .restrictions(old)
            .iter()
            .any(|other| other.key() == policy.key())
    }

    fn has_new_missing_target(&self, old: &Restriction) -> bool {
        self.after.policies.get(old.key()).is_some_and(|new| {
            let missing = self.after.missing_targets(new);
            missing.iter().any(|target| {
                old.targets
                    .iter()
                    .all(|other| other.reference != target.reference)
            })
        })
    }

    /// A match that another has shadowed protected nothing, and must not close the other's requests.
    fn was_reachable(&self, old: &RouteMatch) -> bool {
        !matches!(self.served_before(old), Ok(false))
    }

    /// Returns whether the route has kept a match, and no longer names the policy in a filter.
    fn has_dropped_filter(&self, old: &RouteMatch, policy: &Restriction) -> bool {
        old.rule.filters.contains(policy.key())
            && matches_of(self.after, &old.rule.route).any(|new| {
                new.requests == old.requests
                    && !new.rule.answers_itself
                    && !self
                        .after
                        .restrictions(new)
                        .iter()
                        .any(|other| other.is_like(policy))
            })
    }

    /// Returns the whole listener of a match, if one with the same hostname has replaced it without `policy`.
    fn lost_listener(&self, old: &RouteMatch, policy: &Restriction) -> Option<Requests> {
        let hostname = &old.listener.hostname;
        let new = self.after.listener_for(&old.listener.port, hostname)?;
        let is_lost = new.hostname == *hostname
            && has_policy(self.before, &old.listener, policy)
            && !has_policy(self.after, new, policy);
        is_lost.then(|| Requests {
            port: old.requests.port.clone(),
            hostname: hostname.clone(),
            route_hostname: hostname.clone(),
            kind: MatchKind::Listener,
            matcher: ANY,
        })
    }

    /// Reports a match that has left the port of its policy for one without it.
    fn find_moved(&self, old: &RouteMatch, policy: &Restriction, found: &mut Comparison) {
        let route = &old.rule.route;
        if matches_of(self.after, route).any(|entry| entry.requests.port == old.requests.port) {
            return;
        }
        for new in matches_of(self.after, route) {
            if new.requests.matcher == old.requests.matcher
                && !new.rule.answers_itself
                && matches_of(self.before, route)
                    .all(|entry| entry.requests.port != new.requests.port)
                && !missing_checks(policy, &self.after.restrictions(new)).is_empty()
            {
                found.losses.insert(Loss::new(
                    LossCause::Takeover,
                    policy,
                    &Sample::of(&new.requests),
                    Taker::Rule(new),
                ));
            }
        }
    }

    /// Reports what requests lose that go from `old` to `new`.
    fn compare(
        &self,
        old: &RouteMatch,
        new: &RouteMatch,
        found: &mut Comparison,
    ) -> Result<(), TooComplex> {
        let policies = self.before.restrictions(old);
        if policies.is_empty() || new.rule.answers_itself {
            return Ok(());
        }
        let remaining = self.restrictions(self.after, new)?;
        for &policy in &policies {
            // What applied beside the policy does not replace it.
            let mut successors = remaining.clone();
            successors.retain(|other| {
                other.is_like(policy) || policies.iter().all(|old| old.key() != other.key())
            });
            let checks = missing_checks(policy, &successors);
            let is_same = remaining.iter().any(|other| other.is_like(policy));
            // With the same checks, only a policy that has lost its match is left to find. The search is costly.
            if checks.is_empty()
                && (is_same || policy.is_filter() || !self.still_names(old, policy))
            {
                continue;
            }
            // One report for each match is enough, whichever others overlap with it.
            let release = (std::ptr::from_ref(old), policy.key().clone());
            let is_release = !policy.is_filter() && (is_same || !self.still_names(old, policy));
            if is_release && found.released.contains(&release) {
                continue;
            }
            if self.is_other_service(old, new)? || self.was_kept_from(old, new)? {
                return Ok(());
            }
            let kept = self.kept_paths(&old.requests, policy, new)?;
            let Some(shared) = self.taken_except(&old.requests, Some(old), new, kept)? else {
                continue;
            };
            let cause = if policy.is_filter() {
                LossCause::Takeover
            } else if is_release {
                found.released.insert(release);
                LossCause::PolicyChange
            } else if self.lost_listener(old, policy).is_some()
                || self.has_dropped_filter(old, policy)
            {
                continue;
            } else if new.is_more_specific_than(&old.requests) {
                self.takeover(new, policy, &old.requests)?
            } else {
                found.lost.push(LostMatch {
                    policy: policy.key().clone(),
                    requests: old.requests.clone(),
                    backends: old.rule.backends.all.clone(),
                    awaits_target: false,
                });
                continue;
            };
            // A route that asks for the requests may check them in its own way.
            if !checks.is_empty() {
                found.losses.insert(Loss {
                    checks: checks.join(" and "),
                    ..Loss::new(cause, policy, &shared, Taker::Rule(new))
                });
            }
        }
        Ok(())
    }

    /// Returns the cause of a loss of some of `requests` to a more specific match. To add an exempt route, or a
    /// narrower path to one, is no side effect.
    pub(crate) fn takeover(
        &self,
        new: &RouteMatch,
        policy: &Restriction,
        requests: &Requests,
    ) -> Result<LossCause, TooComplex> {
        let exempts = |index: &ProtectionIndex| {
            let version = index.policies.get(policy.key());
            version.is_some_and(|version| version.exempts(&new.rule))
        };
        let was_exempt =
            exempts(self.before) && matches_of(self.before, &new.rule.route).next().is_some();
        let is_deliberate =
            exempts(self.after) && (!was_exempt || self.is_narrower(&new.requests, requests)?);
        Ok(if is_deliberate || policy.is_limit() {
            LossCause::PolicyChange
        } else {
            LossCause::Takeover
        })
    }

    /// Reports the more specific matches that newly serve some of the requests which `policy` retains.
    /// Unless they are `is_held`, only those count from which a zone would have kept the requests.
    pub(crate) fn find_reopened(
        &self,
        retained: &RetainedMatch,
        is_held: bool,
        policy: &Restriction,
        losses: &mut BTreeSet<Loss>,
    ) -> Result<(), TooComplex> {
        let closed = &retained.requests;
        let shares_backend = |entry: &RouteMatch| entry.rule.backends.may_share(&retained.backends);
        let is_ahead =
            |entry: &RouteMatch| !entry.rule.answers_itself && entry.is_more_specific_than(closed);
        for new in self.overlapping(self.after, closed, true)? {
            if !is_ahead(new)
                || missing_checks(policy, &self.restrictions(self.after, new)?).is_empty()
            {
                continue;
            }
            let is_reopening = if shares_backend(new) {
                is_held || !self.is_narrower(&new.requests, closed)?
            } else {
                // With the same path, it may be the successor of the match.
                is_held && new.requests.matcher.path == closed.matcher.path
            };
            if !is_reopening {
                continue;
            }
            let kept = self.kept_paths(closed, policy, new)?;
            let Some(shared) = self.taken_except(closed, None, new, kept)? else {
                continue;
            };
            let matcher = &new.requests.matcher;
            let was_served = self
                .overlapping(self.before, &shared.requests, false)?
                .into_iter()
                .any(|old| {
                    is_ahead(old)
                        && (shares_backend(old) || !shares_backend(new))
                        && self.before.serves(old, &shared.requests.hostname)
                        && covers_path(&old.requests.matcher.path, &matcher.path)
                        && implies_conditions([matcher; 2], &old.requests.matcher)
                });
            if !was_served {
                losses.insert(Loss::new(
                    self.takeover(new, policy, closed)?,
                    policy,
                    &shared,
                    Taker::Rule(new),
                ));
            }
        }
        Ok(())
    }

    /// Returns whether the requests of `entry` had `policy` before the change, or were retained for it.
    fn had_policy(&self, entry: &RouteMatch, policy: &Restriction) -> bool {
        for old in matches_of(self.before, &entry.rule.route) {
            let mut restrictions = self.before.restrictions(old).into_iter();
            if old.requests == entry.requests && restrictions.any(|other| other.is_like(policy)) {
                return true;
            }
        }
        let key = retained_key(policy.key(), self.before);
        self.before.retained.get(&key).is_some_and(|retained| {
            let mut matches = retained.matches.iter();
            matches.any(|lost| lost.requests == entry.requests)
        })
    }

    /// Reports a newly restricted match whose requests all go to a route without the restriction.
    fn find_shadowing(
        &self,
        new: &RouteMatch,
        policy: &Restriction,
        found: &mut Comparison,
    ) -> Result<(), TooComplex> {
        let requests = &new.requests;
        for other in self.overlapping(self.after, requests, false)? {
            let is_shadowing = other.precedes(new)
                && !other.rule.answers_itself
                && other.listener == new.listener
                && covers_path(&other.requests.matcher.path, &requests.matcher.path)
                && implies_conditions([&requests.matcher; 2], &other.requests.matcher);
            if !is_shadowing
                || missing_checks(policy, &self.restrictions(self.after, other)?).is_empty()
            {
                continue;
            }
            let kept = self.kept_paths(requests, policy, other)?;
            let Some(shared) = self.taken_except(requests, None, other, kept)? else {
                continue;
            };
            // Otherwise a team could close the older route of another.
            let is_own = (&other.rule.namespace, other.rule.is_global)
                == (&new.rule.namespace, new.rule.is_global);
            // Requests that were always open, and go to another backend, have lost nothing.
            let is_exposed = other.rule.backends.may_share(&new.rule.backends.all)
                || self.had_policy(other, policy);
            if is_own
                && is_exposed
                && !policy.is_filter()
                && compare_specificity(&other.requests, requests).is_eq()
            {
                found.lost.push(LostMatch {
                    policy: policy.key().clone(),
                    requests: requests.clone(),
                    backends: new.rule.backends.all.clone(),
                    awaits_target: false,
                });
            } else {
                found.losses.insert(Loss::new(
                    LossCause::Takeover,
                    policy,
                    &Sample {
                        requests: requests.clone(),
                        ..shared
                    },
                    Taker::Rule(other),
                ));
            }
        }
        Ok(())
    }
}

/// Returns what `policy` checks, and none of `others` does.
pub(crate) fn missing_checks(policy: &Restriction, others: &[&Restriction]) -> Vec<&'static str> {
    let checks = policy.checks.iter().copied();
    checks
        .filter(|check| others.iter().all(|other| !other.covers(check)))
        .collect()
}
