//! Finds the matches that serve some requests, within a limit on the work for one write.

use std::cell::Cell;

use torii_resource::edge::Requests;
use torii_resource::gateway_api::acceptance::intersection;
use torii_resource::hostname::covers;
use torii_resource::http_match::{HttpMatch, PathMatch};
use torii_resource::tags::Tags;

use crate::example::Sample;
use crate::index::ProtectionIndex;
use crate::overlap::{common_segments, find_path, implies_conditions, may_overlap};
use crate::policy::Restriction;
use crate::route::{RouteMatch, compare_specificity};

/// The comparisons that a write may cost, and those that each affected match adds. Each can use the latter
/// even if others have used up the rest.
const BASE_STEPS: usize = 1_000_000;
const STEPS_PER_MATCH: usize = 1_000;

/// The search has used up its steps.
#[derive(Debug)]
pub(crate) struct TooComplex;

/// The resources before and after a change.
pub(crate) struct Search<'a> {
    pub(crate) before: &'a ProtectionIndex,
    pub(crate) after: &'a ProtectionIndex,
    steps_left: Cell<usize>,
}

impl<'a> Search<'a> {
    pub(crate) fn new(before: &'a ProtectionIndex, after: &'a ProtectionIndex) -> Self {
        Self {
            before,
            after,
            steps_left: Cell::new(BASE_STEPS),
        }
    }

    /// Adds the steps of one match. Call it before comparing that match.
    pub(crate) fn start_match(&self) {
        self.steps_left.set(self.steps_left.get() + STEPS_PER_MATCH);
    }

    pub(crate) fn spend(&self, steps: usize) -> Result<(), TooComplex> {
        self.steps_left
            .set(self.steps_left.get().saturating_sub(steps));
        if self.steps_left.get() == 0 {
            Err(TooComplex)
        } else {
            Ok(())
        }
    }

    /// Returns the matches that may share a request with `requests`. See [`ProtectionIndex::near`].
    pub(crate) fn overlapping(
        &self,
        index: &'a ProtectionIndex,
        requests: &Requests,
        has_narrower_hosts: bool,
    ) -> Result<Vec<&'a RouteMatch>, TooComplex> {
        self.spend(1)?;
        let mut near = index.near(requests, has_narrower_hosts);
        self.spend(near.len())?;
        near.retain(|entry| may_overlap(&entry.requests.matcher, &requests.matcher));
        Ok(near)
    }

    /// Returns the restrictions of a match, with those of the rules that it is merged with.
    pub(crate) fn restrictions<'b>(
        &self,
        index: &'a ProtectionIndex,
        entry: &'b RouteMatch,
    ) -> Result<Vec<&'b Restriction>, TooComplex>
    where
        'a: 'b,
    {
        let mut all = index.restrictions(entry);
        if !entry.rule.merged_by.is_empty() {
            for other in self.overlapping(index, &entry.requests, false)? {
                if other.rule.route != entry.rule.route && is_merged(entry, other) {
                    all.extend(index.restrictions(other));
                }
            }
        }
        Ok(all)
    }

    /// Returns the part of `requests` that `now` serves after the change, and that `earlier` served before it.
    pub(crate) fn taken(
        &self,
        requests: &Requests,
        earlier: Option<&RouteMatch>,
        now: &RouteMatch,
    ) -> Result<Option<Sample>, TooComplex> {
        self.taken_except(requests, earlier, now, Vec::new())
    }

    /// Like [`Self::taken`], without the paths that `now` does not get in spite of its precedence.
    pub(crate) fn taken_except(
        &self,
        requests: &Requests,
        earlier: Option<&RouteMatch>,
        now: &RouteMatch,
        mut taken: Vec<&'a PathMatch>,
    ) -> Result<Option<Sample>, TooComplex> {
        let Some(hostname) = intersection(&requests.hostname, &now.requests.hostname) else {
            return Ok(None);
        };
        let both = [&requests.matcher, &now.requests.matcher];
        let mut shared = Requests {
            hostname: hostname.clone(),
            ..requests.clone()
        };
        if common_segments(&both[1].path).len() > common_segments(&both[0].path).len() {
            shared.matcher = both[1].clone();
        }
        let mut proxy_tags = now.proxy_tags.clone();
        for (key, value) in earlier.iter().flat_map(|entry| &entry.proxy_tags) {
            if proxy_tags
                .insert(key.clone(), value.clone())
                .is_some_and(|known| known != *value && known != "*" && value != "*")
            {
                return Ok(None);
            }
        }
        for (index, entry, is_earlier) in
            [(self.after, Some(now), false), (self.before, earlier, true)]
        {
            let Some(entry) = entry else { continue };
            if !index.serves(entry, hostname) {
                return Ok(None);
            }
            // The ports differ if one gateway replaces another.
            shared.port.clone_from(&entry.requests.port);
            for other in self.preceding(index, entry, &shared, both, &proxy_tags)? {
                // A zone may have put `entry` before both, for the sake of `now`.
                let is_passed = is_for_other_backends(entry, other)
                    && entry.rule.backends.may_share(&now.rule.backends.all);
                if !(is_earlier && (is_passed || self.leaves_protected(entry, other)?)) {
                    taken.push(&other.requests.matcher.path);
                }
            }
        }
        let path = self.find_path(both, &taken)?;
        Ok(path.map(|path| Sample::new(shared, both, &path)))
    }

    /// Returns whether the requests of `old` counted as protected before the change, although `other` had
    /// precedence. A zone kept them from it, or it took them without a confirmation.
    fn leaves_protected(&self, old: &RouteMatch, other: &RouteMatch) -> Result<bool, TooComplex> {
        Ok(other.rule.answers_itself
            || self.is_other_service(old, other)?
            || self.keeps_requests(self.before, old, other)?)
    }

    /// Returns the matches that come before `entry` for those of `requests` that meet `both`, on a proxy with these tags.
    fn preceding(
        &self,
        index: &'a ProtectionIndex,
        entry: &RouteMatch,
        requests: &Requests,
        both: [&HttpMatch; 2],
        proxy_tags: &Tags,
    ) -> Result<Vec<&'a RouteMatch>, TooComplex> {
        let mut found = self.overlapping(index, requests, false)?;
        found.retain(|other| {
            // Some of the names below a wildcard can have a virtual host without the other listener's routes.
            (other.listener == entry.listener || !requests.hostname.starts_with('*'))
                && other.precedes(entry)
                && !is_merged(entry, other)
                && implies_conditions(both, &other.requests.matcher)
                && other
                    .proxy_tags
                    .iter()
                    .all(|(key, value)| proxy_tags.get(key) == Some(value))
                && index.serves(other, &requests.hostname)
        });
        Ok(found)
    }

    /// Returns whether a match that was served before the change got any request, or [counts as if](Self::leaves_protected).
    pub(crate) fn served_before(&self, old: &RouteMatch) -> Result<bool, TooComplex> {
        let both = [&old.requests.matcher; 2];
        let mut taken = Vec::new();
        for other in self.preceding(self.before, old, &old.requests, both, &old.proxy_tags)? {
            if !is_for_other_backends(old, other) && !self.leaves_protected(old, other)? {
                taken.push(&other.requests.matcher.path);
            }
        }
        Ok(self.find_path(both, &taken)?.is_some())
    }

    /// Returns whether all of `requests` go to matches that have `policy`, or that are more specific and no redirects.
    pub(crate) fn is_covered(
        &self,
        requests: &Requests,
        policy: &Restriction,
    ) -> Result<bool, TooComplex> {
        let both = [&requests.matcher; 2];
        let mut taken = Vec::new();
        for other in self.overlapping(self.after, requests, false)? {
            let has_policy = || {
                self.after
                    .restrictions(other)
                    .iter()
                    .any(|applied| applied.is_like(policy))
            };
            let takes_over = !other.rule.answers_itself
                && compare_specificity(&other.requests, requests).is_lt();
            if covers(&other.requests.hostname, &requests.hostname)
                && implies_conditions(both, &other.requests.matcher)
                && self.after.serves(other, &requests.hostname)
                && (takes_over || has_policy())
            {
                taken.push(&other.requests.matcher.path);
            }
        }
        Ok(self.find_path(both, &taken)?.is_none())
    }

    fn find_path(
        &self,
        both: [&HttpMatch; 2],
        taken: &[&PathMatch],
    ) -> Result<Option<String>, TooComplex> {
        let mut steps = 0;
        let found = find_path(both.map(|matcher| &matcher.path), taken, &mut steps);
        self.spend(steps)?;
        Ok(found)
    }
}

/// Returns whether `other` outranks `entry`, and sends nothing to its backends.
fn is_for_other_backends(entry: &RouteMatch, other: &RouteMatch) -> bool {
    other.is_more_specific_than(&entry.requests)
        && !entry.rule.backends.may_share(&other.rule.backends.all)
}

fn is_merged(entry: &RouteMatch, other: &RouteMatch) -> bool {
    !entry.rule.merged_by.is_empty()
        && entry.rule.merged_by == other.rule.merged_by
        && entry.listener == other.listener
        && entry.requests.route_hostname == other.requests.route_hostname
        && (other.proxy_tags.is_empty() || other.proxy_tags == entry.proxy_tags)
}
