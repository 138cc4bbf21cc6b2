//! Recognizes the routes that get protected requests by their precedence, and still take no check from them.

use torii_resource::edge::Requests;

use crate::index::ProtectionIndex;
use crate::loss::{has_policy, matches_of};
use crate::overlap::is_narrower;
use crate::policy::Restriction;
use crate::route::RouteMatch;
use crate::search::{Search, TooComplex};

impl Search<'_> {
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

    /// Returns whether `other` asks for a part of the paths of `protected` for another backend.
    pub(crate) fn is_other_service(
        &self,
        protected: &RouteMatch,
        other: &RouteMatch,
    ) -> Result<bool, TooComplex> {
        Ok(!protected.rule.backends.may_share(&other.rule.backends.all)
            && self.is_narrower(&other.requests, &protected.requests)?)
    }

    /// Returns whether the route of `protected` still has that match and `policy`, and a zone keeps them from
    /// `other`.
    pub(crate) fn is_kept_by_zone(
        &self,
        protected: &RouteMatch,
        policy: &Restriction,
        other: &RouteMatch,
    ) -> Result<bool, TooComplex> {
        let mut current = matches_of(self.after, &protected.rule.route);
        let Some(current) = current.find(|entry| entry.requests == protected.requests) else {
            return Ok(false);
        };
        let mut restrictions = self.after.restrictions(current).into_iter();
        Ok(restrictions.any(|version| version.key() == policy.key())
            && self.keeps_requests(self.after, current, other)?)
    }

    /// Returns whether a zone gives `protected` its requests even if `other` has precedence (decision 058).
    /// Where a zone answers 500 instead, it returns `false`.
    pub(crate) fn keeps_requests(
        &self,
        index: &ProtectionIndex,
        protected: &RouteMatch,
        other: &RouteMatch,
    ) -> Result<bool, TooComplex> {
        if protected.listener != other.listener
            || protected.rule.namespace != other.rule.namespace
            || !protected.rule.backends.shares(&other.rule.backends)
            || protected.rule.answers_itself
            || other.rule.answers_itself
        {
            return Ok(false);
        }
        Ok(lacks_check(index, other, protected)
            && !self.is_narrower(&other.requests, &protected.requests)?
            && (!lacks_check(index, protected, other)
                || self.is_narrower(&protected.requests, &other.requests)?))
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
