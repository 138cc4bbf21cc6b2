//! Recognizes the routes that get protected requests by their precedence, and still take no check from them.

use torii_resource::edge::{Requests, RetainedMatch};
use torii_resource::gateway_api::acceptance::intersection;
use torii_resource::hostname::covers;
use torii_resource::http_match::PathMatch;

use crate::example::Sample;
use crate::index::ProtectionIndex;
use crate::loss::{has_policy, matches_of, missing_checks};
use crate::overlap::{implies_conditions, is_narrower, is_within};
use crate::policy::Restriction;
use crate::route::RouteMatch;
use crate::search::{Search, TooComplex};

impl<'a> Search<'a> {
    /// Returns whether `inner` has a narrower path than `outer`.
    pub(crate) fn is_narrower(
        &self,
        inner: &Requests,
        outer: &Requests,
    ) -> Result<bool, TooComplex> {
        let mut steps = 0;
        let found = is_narrower(&inner.matcher.path, &outer.matcher.path, &mut steps);
        self.spend(steps)?;
        Ok(found)
    }

    /// Returns whether `other` asks for a part of the paths or hostnames of `protected` for another backend.
    pub(crate) fn is_other_service(
        &self,
        protected: &RouteMatch,
        other: &RouteMatch,
    ) -> Result<bool, TooComplex> {
        if protected.rule.backends.may_share(&other.rule.backends.all) {
            return Ok(false);
        }
        let [outer, inner] = [protected, other].map(|entry| &entry.requests.hostname);
        let mut current = matches_of(self.after, &protected.rule.route);
        // If the protected match is gone, the other may be its successor.
        let is_other_site = outer != inner
            && covers(outer, inner)
            && current.any(|entry| entry.requests == protected.requests);
        Ok(is_other_site || self.is_narrower(&other.requests, &protected.requests)?)
    }

    /// Returns the requests of a retained match that lose `policy` because they go to `other`, which is not
    /// more specific.
    pub(crate) fn falls_to(
        &self,
        entry: &RetainedMatch,
        policy: &Restriction,
        other: &RouteMatch,
    ) -> Result<Option<Sample>, TooComplex> {
        let requests = &entry.requests;
        let applied = self.restrictions(self.after, other)?;
        if applied.iter().any(|version| version.is_like(policy)) {
            return Ok(None);
        }
        // A broader route to other backends serves a site of its own. One with the same path may be the
        // successor of the match.
        if !other.rule.backends.may_share(&entry.backends)
            && self.is_narrower(requests, &other.requests)?
        {
            return Ok(None);
        }
        // A narrower route may check its requests in its own way, as it could with precedence. Where two
        // paths with different credentials only overlap, a zone answered 500.
        let mut of_route = applied;
        of_route.retain(|check| !has_policy(self.after, &other.listener, check));
        if missing_checks(policy, &of_route).is_empty() {
            let mut steps = 0;
            let is_replaced = is_within(
                &requests.matcher.path,
                &other.requests.matcher.path,
                &mut steps,
            );
            self.spend(steps)?;
            let is_exclusive = policy.key().kind.as_str() == "AuthenticationPolicy";
            if !is_replaced && (is_exclusive || self.is_narrower(&other.requests, requests)?) {
                return Ok(None);
            }
        }
        let kept = self.kept_paths(requests, policy, other)?;
        self.taken_except(requests, None, other, kept)
    }

    /// Returns whether `other` is exempt from `policy`, and already came before a match for `requests` that is
    /// still there. It then takes nothing from that match.
    pub(crate) fn stays_ahead(
        &self,
        other: &RouteMatch,
        requests: &Requests,
        policy: &Restriction,
    ) -> Result<bool, TooComplex> {
        let mut versions = matches_of(self.before, &other.rule.route);
        let Some(earlier) = versions.find(|earlier| earlier.requests == other.requests) else {
            return Ok(false);
        };
        if !policy.exempts(&other.rule) {
            return Ok(false);
        }
        let mut protected = self.overlapping(self.before, requests, false)?;
        protected.retain(|old| old.requests == *requests && old.rule.route != other.rule.route);
        let remains = |old: &RouteMatch| {
            matches_of(self.after, &old.rule.route).any(|new| new.requests == *requests)
        };
        Ok(!protected.is_empty()
            && protected
                .iter()
                .all(|old| earlier.precedes(old) && remains(old)))
    }

    /// Returns the paths of `requests` that a zone keeps from `other` after the change, for matches with `policy`.
    pub(crate) fn kept_paths(
        &self,
        requests: &Requests,
        policy: &Restriction,
        other: &RouteMatch,
    ) -> Result<Vec<&'a PathMatch>, TooComplex> {
        let mut kept = Vec::new();
        let Some(hostname) = intersection(&requests.hostname, &other.requests.hostname) else {
            return Ok(kept);
        };
        let shared = Requests {
            hostname: hostname.clone(),
            ..requests.clone()
        };
        let both = [&requests.matcher, &other.requests.matcher];
        for entry in self.overlapping(self.after, &shared, false)? {
            let mut restrictions = self.after.restrictions(entry).into_iter();
            if restrictions.any(|version| version.is_like(policy))
                && !policy.is_limit()
                && implies_conditions(both, &entry.requests.matcher)
                && self.keeps_requests(self.after, entry, other)?
            {
                kept.push(&entry.requests.matcher.path);
            }
        }
        Ok(kept)
    }

    /// Returns whether `new` already existed, and a zone did not let `old` serve the requests that match both.
    pub(crate) fn was_kept_from(
        &self,
        old: &RouteMatch,
        new: &RouteMatch,
    ) -> Result<bool, TooComplex> {
        let mut versions = matches_of(self.before, &new.rule.route);
        match versions.find(|earlier| earlier.requests == new.requests) {
            Some(earlier) => self.is_withheld(self.before, earlier, old),
            None => Ok(false),
        }
    }

    /// Returns whether a zone gives `protected` its requests even if `other` has precedence (decision 058).
    /// Where a zone answers 500 instead, it returns `false`.
    pub(crate) fn keeps_requests(
        &self,
        index: &ProtectionIndex,
        protected: &RouteMatch,
        other: &RouteMatch,
    ) -> Result<bool, TooComplex> {
        Ok(self.is_withheld(index, protected, other)?
            && (!lacks_check(index, protected, other)
                || self.is_narrower(&protected.requests, &other.requests)?))
    }

    /// Returns whether a zone gives `other` none of the requests of `protected`.
    fn is_withheld(
        &self,
        index: &ProtectionIndex,
        protected: &RouteMatch,
        other: &RouteMatch,
    ) -> Result<bool, TooComplex> {
        if protected.listener != other.listener
            || protected.rule.namespace != other.rule.namespace
            || other.rule.answers_itself
        {
            return Ok(false);
        }
        let rule = &protected.rule;
        if !rule.answers_itself {
            return Ok(rule.backends.shares(&other.rule.backends)
                && lacks_check(index, other, protected)
                && !self.is_narrower(&other.requests, &protected.requests)?);
        }
        // Without a backend, the check is for the path. The backends of Kuma's kinds, which have no namespace, are unknown.
        if rule.namespace.is_none()
            || !rule.backends.is_empty()
            || !lacks_check(index, other, protected)
        {
            return Ok(false);
        }
        // A denial leaves its requests to a rule with the same path.
        let mut steps = 0;
        let [inner, outer] = [other, protected].map(|entry| &entry.requests.matcher.path);
        let is_asked_for = is_within(inner, outer, &mut steps);
        self.spend(steps)?;
        Ok(!is_asked_for)
    }
}

/// Returns whether `protected` has a check that `entry` neither has nor is freed from.
fn lacks_check(index: &ProtectionIndex, entry: &RouteMatch, protected: &RouteMatch) -> bool {
    let present = index.restrictions(entry);
    index.restrictions(protected).into_iter().any(|policy| {
        // A rule may override the policy of its whole route.
        let mut targets = policy.targets.iter();
        let is_freed = policy.exempts(&entry.rule)
            || has_policy(index, &entry.listener, policy)
            || targets.any(|target| {
                target.key == entry.rule.route && target.reference.section_name.is_none()
            });
        !policy.is_limit() && !is_freed && present.iter().all(|other| !other.is_like(policy))
    })
}
