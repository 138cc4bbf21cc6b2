//! Keeps the matches that restrictions have lost, and closes those that a weaker route would serve.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_resource::edge::{EdgeTarget, MatchKind, RetainedMatch, RetainedMatches};
use torii_resource::gateway_api::original_name;
use torii_resource::hostname::covers;
use torii_resource::{JsonKind as _, Resource, ResourceKey};

use crate::example::Sample;
use crate::index::{Affected, ProtectionIndex, ResolvedWrite};
use crate::loss::{Comparison, LostMatch, has_policy, literal_wildcards, matches_of};
use crate::policy::Restriction;
use crate::report::{Loss, LossCause, Taker};
use crate::search::{Search, TooComplex};

/// How long a match that no route serves is retained, while its policy has all its targets. The rest of
/// a change that is applied in parts arrives in this time.
const UNSERVED_SECONDS: i64 = 3_600;
/// How many matches that no route serves a policy retains.
const MAX_UNSERVED: usize = 256;

/// What the decision needs to know about a write, besides its resources.
#[derive(Clone, Copy)]
pub struct WriteContext<'a> {
    /// In Unix seconds.
    pub now: i64,
    /// Returns whether the writer has confirmed the losses of a policy for one [path](Loss::path), or for all.
    pub is_confirmed: &'a dyn Fn(&Resource, Option<&str>) -> bool,
}

impl std::fmt::Debug for WriteContext<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WriteContext")
            .field("now", &self.now)
            .finish_non_exhaustive()
    }
}

/// What a write does to the restrictions.
#[derive(Debug, Default)]
pub struct Decision {
    /// What it newly takes from requests.
    pub losses: BTreeSet<Loss>,
    /// The written restrictions that lack a target, each with the field and the target in words.
    pub missing_targets: Vec<(ResourceKey, String)>,
    /// The routes whose path prefix has a `*` and is newly protected, each with that prefix.
    pub literal_wildcards: BTreeSet<(ResourceKey, String)>,
    /// The routes, gateways and policies whose matches were too many or too complex to compare. `losses` may
    /// lack theirs.
    pub uncompared: BTreeSet<ResourceKey>,
    /// What to store in the same revision, which closes the unconfirmed losses by fallthrough. `None` is a delete.
    pub retained: Vec<(ResourceKey, Option<RetainedMatches>)>,
}

/// Decides which restrictions a write takes from requests.
pub fn decide(write: &ResolvedWrite<'_>, context: WriteContext<'_>) -> Decision {
    let ResolvedWrite {
        before,
        after,
        changes,
        affected,
    } = write;
    let old: Vec<_> = affected
        .routes
        .iter()
        .flat_map(|key| matches_of(before, key))
        .collect();
    let new: Vec<_> = affected
        .routes
        .iter()
        .flat_map(|key| matches_of(after, key))
        .collect();
    let search = Search::new(before, after);
    let mut found = Comparison::default();
    let mut decision = Decision::default();
    for entry in &old {
        search.start_match();
        if search.follow_old(entry, &mut found).is_err() {
            decision.uncompared.insert(entry.rule.route.clone());
        }
    }
    for entry in &new {
        search.start_match();
        if search.follow_new(entry, &mut found).is_err() {
            decision.uncompared.insert(entry.rule.route.clone());
        }
    }
    search.start_match();
    if !affected.parents.is_empty() {
        if search
            .follow_replaced_ports(&affected.parents, &new, &mut found.losses)
            .is_err()
        {
            decision.uncompared.extend(affected.parents.iter().cloned());
        }
        search.follow_moved_listeners(&affected.parents, &mut found.losses);
    }
    if search
        .follow_deleted_gateways(&new, &mut found.losses)
        .is_err()
    {
        decision
            .uncompared
            .extend(new.iter().map(|entry| entry.rule.route.clone()));
    }
    decision.losses = found.losses;
    decision.literal_wildcards = &literal_wildcards(after, &new) - &literal_wildcards(before, &old);

    let mut lost: BTreeMap<ResourceKey, Vec<LostMatch>> = BTreeMap::new();
    for entry in found.lost {
        lost.entry(entry.policy.clone()).or_default().push(entry);
    }
    let hostnames: BTreeSet<_> = old
        .iter()
        .chain(&new)
        .map(|entry| &*entry.requests.hostname)
        .collect();
    for policy in retaining_policies(after, affected, &hostnames) {
        lost.entry(policy).or_default();
    }
    for (policy, lost) in lost {
        let key = retained_key(&policy, after);
        let stored = after
            .retained
            .get(&key)
            .map_or(&[][..], |retained| &retained.matches);
        let is_written = affected.policies.contains(&policy);
        let matches = match after.policies.get(&policy) {
            Some(current) => {
                search.retain(current, is_written, stored, lost, context, &mut decision)
            }
            None if is_written => {
                if let Some(deleted) = before.policies.get(&policy) {
                    search.report_released(deleted, stored, &mut decision);
                }
                Vec::new()
            }
            // A zone that has lost its store gets the objects of its cluster after its own backup.
            None => continue,
        };
        if matches != stored {
            let spec = RetainedMatches {
                policy_kind: policy.kind.to_string(),
                policy_name: policy.name,
                matches,
            };
            decision
                .retained
                .push((key, Some(spec).filter(|spec| !spec.matches.is_empty())));
        }
    }

    let losses = std::mem::take(&mut decision.losses).into_iter();
    decision.losses.extend(losses.map(|mut loss| {
        if search.has_new_confirmation(&loss.policy) {
            loss.cause = LossCause::PolicyChange;
        }
        loss
    }));
    // A new gateway may replace a deleted one, whose policies are not part of the write.
    let mut checked = affected.policies.clone();
    let keys = || changes.iter().map(|(key, _)| key);
    if keys().any(|key| after.parents.contains_key(key) && !before.parents.contains_key(key)) {
        for key in keys()
            .filter(|&key| before.parents.contains_key(key) && !after.parents.contains_key(key))
        {
            checked.extend(after.by_target.get(key).into_iter().flatten().cloned());
        }
    }
    for policy in checked
        .iter()
        .filter_map(|key| after.policies.get(key))
        .filter(|policy| !policy.checks.is_empty())
    {
        for target in after.missing_targets(policy) {
            if search.is_missing_on_purpose(policy, target) {
                continue;
            }
            let part = match &target.reference.section_name {
                Some(name) => format!("the listener or rule {name} of "),
                None if target.reference.tags.is_empty() => String::new(),
                None => "a listener with these tags in ".to_owned(),
            };
            let cause = if target.is_forbidden {
                "is only for an administrator to target"
            } else {
                "does not exist"
            };
            let message = format!("{}: {part}{} {cause}", target.field(), target.key);
            decision
                .missing_targets
                .push((policy.key().clone(), message));
        }
    }
    decision
}

/// Returns the policies whose retained matches a change may affect. It has matches for `hostnames`.
fn retaining_policies(
    index: &ProtectionIndex,
    affected: &Affected,
    hostnames: &BTreeSet<&str>,
) -> Vec<ResourceKey> {
    let mut policies = Vec::new();
    if affected.routes.is_empty() && affected.policies.is_empty() && affected.parents.is_empty() {
        return policies;
    }
    let has_wildcard = hostnames.first().is_some_and(|name| name.starts_with('*'));
    for retained in index.retained.values() {
        let is_near = retained.matches.iter().any(|entry| {
            let hostname = &*entry.requests.hostname;
            entry.awaits_target
                || has_wildcard
                || hostname.starts_with('*')
                || hostnames.contains(hostname)
        });
        if is_near || !affected.parents.is_empty() || affected.policies.contains(&retained.policy())
        {
            policies.push(retained.policy());
        }
    }
    policies
}

/// The name is short whatever that of the policy, and a zone's differs from the global control plane's.
pub(crate) fn retained_key(policy: &ResourceKey, index: &ProtectionIndex) -> ResourceKey {
    let kind = policy.kind.as_str();
    let digest = blake3::hash(format!("{kind}/{}/{}", policy.name, index.is_zone()).as_bytes());
    let namespace = original_name(kind, &policy.name)
        .rsplit('.')
        .next()
        .unwrap_or_default();
    ResourceKey::new(
        RetainedMatches::DESCRIPTOR.name,
        "",
        &format!("{}.{namespace}", &digest.to_hex()[..20]),
    )
}

/// Who serves the requests of a retained match.
pub(crate) enum Served<'a> {
    WithPolicy,
    NotAll,
    Weaker(Box<Sample>, Taker<'a>),
}

impl<'a> Search<'a> {
    fn has_new_confirmation(&self, policy: &ResourceKey) -> bool {
        let versions = self
            .before
            .policies
            .get(policy)
            .zip(self.after.policies.get(policy));
        versions.is_some_and(|(old, new)| {
            new.confirmation().is_some() && new.confirmation() != old.confirmation()
        })
    }

    /// Returns whether the policy's label confirms, now or from an earlier write, that `target` is missing.
    fn is_missing_on_purpose(&self, policy: &Restriction, target: &EdgeTarget) -> bool {
        policy.confirmation().is_some()
            && self.before.policies.get(policy.key()).is_none_or(|old| {
                old.confirmation() != policy.confirmation()
                    || self.before.missing_targets(old).contains(&target)
            })
    }

    /// Reports the closed requests that a change of their policy opens.
    fn report_released(
        &self,
        policy: &Restriction,
        stored: &[RetainedMatch],
        decision: &mut Decision,
    ) {
        for entry in stored.iter().filter(|entry| entry.closed_on.is_some()) {
            self.start_match();
            if let Ok(Served::Weaker(sample, taker)) = self.served(entry, policy) {
                decision
                    .losses
                    .insert(Loss::new(LossCause::PolicyChange, policy, &sample, taker));
            }
        }
    }

    /// Returns a match for each port that it belongs to after the change. It follows a port that is replaced, and a
    /// closed one also covers the ports that its gateway adds.
    fn on_current_ports(&self, entry: RetainedMatch) -> Vec<RetainedMatch> {
        let port = Arc::new(entry.requests.port.clone());
        let hostname = &entry.requests.hostname;
        let is_kept = self.after.listener_for(&port, hostname).is_some();
        let mut all = Vec::new();
        if (!is_kept || entry.closed_on.is_some())
            && let Some(old) = self.before.listener_for(&port, hostname)
            && let Some(parent) = self.after.parents.get(&old.owner)
        {
            for new in &parent.listeners {
                let is_alike = new.is_http() && old.is_http()
                    || !is_kept && new.port.protocol == port.protocol;
                if is_alike
                    && covers(&new.hostname, hostname)
                    && self.before.listener_for(&new.port, hostname).is_none()
                {
                    let mut moved = entry.clone();
                    moved.requests.port = (*new.port).clone();
                    all.push(moved);
                }
            }
        }
        // With other selectors, a MeshGateway has new ports that still have their numbers.
        if all
            .iter()
            .any(|moved| moved.requests.port.number == port.number)
        {
            all.retain(|moved| moved.requests.port.number == port.number);
        }
        if is_kept || all.is_empty() {
            all.push(entry);
        }
        all
    }

    /// Returns the matches that a policy retains after the change, and reports those that it newly closes.
    fn retain(
        &self,
        policy: &Restriction,
        is_written: bool,
        stored: &[RetainedMatch],
        lost: Vec<LostMatch>,
        context: WriteContext<'_>,
        decision: &mut Decision,
    ) -> Vec<RetainedMatch> {
        let lacks_target = !self.after.missing_targets(policy).is_empty();
        let is_confirmed = (context.is_confirmed)(&policy.resource, None)
            || self.has_new_confirmation(policy.key());
        let is_edited = self.before.policies.get(policy.key()).is_some_and(|old| {
            old.targets != policy.targets || old.resolved.exemptions != policy.resolved.exemptions
        });
        let is_released =
            is_written && is_confirmed || is_edited && !lacks_target || policy.checks.is_empty();
        if is_released {
            self.report_released(policy, stored, decision);
        }
        let mut candidates = stored.to_vec();
        candidates.retain(|entry| {
            let is_current =
                entry.closed_on.is_some() || context.now < entry.since + UNSERVED_SECONDS;
            !is_released && (lacks_target || is_current && !entry.awaits_target)
        });
        for entry in &candidates {
            if entry.requests.kind != MatchKind::Listener {
                let is_held = entry.closed_on.is_some() || lacks_target;
                self.start_match();
                if self
                    .find_reopened(entry, is_held, policy, &mut decision.losses)
                    .is_err()
                {
                    decision.uncompared.insert(policy.key().clone());
                }
            }
        }
        let mut candidates: Vec<_> = candidates
            .into_iter()
            .flat_map(|entry| self.on_current_ports(entry))
            .collect();
        let kept = candidates.len();
        for LostMatch {
            requests,
            backends,
            awaits_target,
            ..
        } in lost
        {
            candidates.extend(self.on_current_ports(RetainedMatch {
                requests,
                backends,
                closed_on: None,
                since: context.now,
                awaits_target,
            }));
        }

        let mut retained = Vec::new();
        let mut seen = BTreeSet::new();
        let mut unserved = 0;
        for (position, mut entry) in candidates.into_iter().enumerate() {
            if !seen.insert(serde_json::to_string(&entry.requests).unwrap_or_default()) {
                continue;
            }
            self.start_match();
            match self.served(&entry, policy) {
                Ok(Served::WithPolicy) => continue,
                Ok(Served::NotAll) => {
                    unserved += 1;
                    if unserved > MAX_UNSERVED || is_confirmed && position >= kept {
                        continue;
                    }
                    if entry.closed_on.take().is_some() {
                        entry.since = context.now;
                    }
                }
                Ok(Served::Weaker(sample, taker)) => {
                    let gateway = &taker.listener().gateway;
                    if entry.closed_on.replace(gateway.clone()).is_none() {
                        if !entry.awaits_target || position < kept {
                            decision.losses.insert(Loss::new(
                                LossCause::Fallthrough,
                                policy,
                                &sample,
                                taker,
                            ));
                        }
                        let path = sample.path();
                        if is_confirmed || (context.is_confirmed)(&policy.resource, path.as_deref())
                        {
                            continue;
                        }
                    }
                }
                Err(TooComplex) => {
                    decision.uncompared.insert(policy.key().clone());
                    // Closing all that was not compared would let one costly route stop its whole gateway.
                    if lacks_target && !is_confirmed {
                        let listener = self.after.listener_for(
                            &Arc::new(entry.requests.port.clone()),
                            &entry.requests.hostname,
                        );
                        entry.closed_on = listener.map(|listener| listener.gateway.clone());
                    } else if position >= kept {
                        continue;
                    }
                }
            }
            retained.push(entry);
        }
        retained
    }

    pub(crate) fn served(
        &self,
        entry: &RetainedMatch,
        policy: &Restriction,
    ) -> Result<Served<'a>, TooComplex> {
        let requests = &entry.requests;
        // The global control plane has decided on what involves only its own resources.
        let is_decided = |is_global: bool| is_global && policy.meta.is_global;
        if requests.kind == MatchKind::Listener {
            let listener = self
                .after
                .listener_for(&Arc::new(requests.port.clone()), &requests.hostname);
            return Ok(
                match listener.filter(|listener| listener.hostname == requests.hostname) {
                    None => Served::NotAll,
                    Some(listener)
                        if has_policy(self.after, listener, policy)
                            || is_decided(listener.is_global) =>
                    {
                        Served::WithPolicy
                    }
                    Some(listener) => {
                        Served::Weaker(Box::new(Sample::of(requests)), Taker::Listener(listener))
                    }
                },
            );
        }
        for other in self.overlapping(self.after, requests, true)? {
            if other.rule.answers_itself
                || is_decided(other.rule.is_global)
                || other.is_more_specific_than(requests)
                || entry.closed_on.is_none() && self.stays_ahead(other, requests, policy)?
            {
                continue;
            }
            if let Some(shared) = self.falls_to(entry, policy, other)? {
                return Ok(Served::Weaker(Box::new(shared), Taker::Rule(other)));
            }
        }
        // Any other route of such a listener would have the policy too, unless its owner exempts that.
        let listener = self
            .after
            .listener_for(&Arc::new(requests.port.clone()), &requests.hostname);
        if listener.is_some_and(|listener| has_policy(self.after, listener, policy))
            || self.is_covered(requests, policy)?
        {
            Ok(Served::WithPolicy)
        } else {
            Ok(Served::NotAll)
        }
    }
}
