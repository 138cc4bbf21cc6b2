//! Finds the requests that lose a restriction because another gateway takes over their port.
//!
//! The resources do not say for certain which proxies and addresses a gateway gets. Such a write is
//! therefore refused, but closes nothing.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::ResourceKey;
use torii_resource::edge::{GatewayPort, Requests, RetainedMatch};
use torii_resource::gateway_api::original_name;
use torii_resource::tags::Tags;

use crate::listener::{Listener, Selection};
use crate::loss::{matches_of, missing_checks};
use crate::overlap::may_overlap;
use crate::report::{Loss, LossCause, Taker};
use crate::retain::Served;
use crate::route::RouteMatch;
use crate::search::{Search, TooComplex};

impl Search<'_> {
    /// Compares each new listener of `parents` with the ports that it may replace. `matches` has those of
    /// the new listeners.
    pub(crate) fn follow_replaced_ports(
        &self,
        parents: &BTreeSet<ResourceKey>,
        matches: &[&RouteMatch],
        losses: &mut BTreeSet<Loss>,
    ) -> Result<(), TooComplex> {
        let mut deleted: BTreeMap<&GatewayPort, &Listener> = BTreeMap::new();
        for parent in parents
            .iter()
            .filter_map(|key| self.before.parents.get(key))
        {
            for old in &parent.listeners {
                if !self.after.parents.contains_key(&old.gateway) {
                    deleted.insert(old.port.as_ref(), old.as_ref());
                }
            }
        }
        let changed = parents.iter().filter_map(|key| self.after.parents.get(key));
        for new in changed
            .flat_map(|parent| &parent.listeners)
            .map(|listener| &**listener)
        {
            if self.before.listener_for(&new.port, &new.hostname).is_some() {
                continue;
            }
            let mut candidates = self.before.port_listeners(&new.gateway);
            candidates.extend(deleted.values().copied());
            let ports: BTreeSet<&GatewayPort> = candidates
                .iter()
                .filter(|old| self.may_replace(new, old))
                .map(|old| &*old.port)
                .collect();
            for port in ports {
                for entry in matches {
                    if *entry.listener == *new && !entry.rule.answers_itself {
                        self.compare_with_port(entry, port, losses)?;
                    }
                }
                self.find_left_closed(new, port, losses)?;
            }
        }
        Ok(())
    }

    /// Reports the listeners of `parents` that have moved away from the port which `tls.frontend.perPort` names.
    pub(crate) fn follow_moved_listeners(
        &self,
        parents: &BTreeSet<ResourceKey>,
        losses: &mut BTreeSet<Loss>,
    ) {
        for key in parents {
            let Some((before, after)) = self
                .before
                .parents
                .get(key)
                .zip(self.after.parents.get(key))
            else {
                continue;
            };
            for old in before
                .listeners
                .iter()
                .filter(|old| old.requires_certificate)
            {
                if after
                    .listeners
                    .iter()
                    .any(|new| new.port == old.port && new.hostname == old.hostname)
                {
                    continue;
                }
                for new in &after.listeners {
                    if new.port.protocol == old.port.protocol
                        && new.hostname == old.hostname
                        && !new.requires_certificate
                        && before.listeners.iter().all(|other| other.port != new.port)
                    {
                        losses.insert(Loss::of_moved_listener(old, new));
                    }
                }
            }
        }
    }

    /// Compares new `matches` with what a policy still retains for a Gateway that an earlier write has deleted.
    pub(crate) fn follow_deleted_gateways(
        &self,
        matches: &[&RouteMatch],
        losses: &mut BTreeSet<Loss>,
    ) -> Result<(), TooComplex> {
        for retained in self.before.retained.values() {
            let Some(policy) = self.after.policies.get(&retained.policy()) else {
                continue;
            };
            if self.after.missing_targets(policy).is_empty() {
                continue;
            }
            for RetainedMatch { requests, .. } in &retained.matches {
                let deleted = &requests.port.gateway;
                if !deleted.mesh.is_empty() || self.after.parents.contains_key(deleted) {
                    continue;
                }
                self.spend(matches.len())?;
                for new in matches {
                    let port = &new.requests.port;
                    if port.number == requests.port.number
                        && new.rule.namespace.as_ref() == Some(&policy.meta.name.namespace)
                        && !new.rule.answers_itself
                        && matches_of(self.before, &new.rule.route)
                            .all(|old| old.requests != new.requests)
                        && !missing_checks(policy, &self.restrictions(self.after, new)?).is_empty()
                        && !policy.exempts(&new.rule)
                        && may_overlap(&requests.matcher, &new.requests.matcher)
                        && let Some(shared) = self.taken(&on_port(requests, port), None, new)?
                    {
                        losses.insert(Loss::new(
                            LossCause::Takeover,
                            policy,
                            &shared,
                            Taker::Rule(new),
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    fn may_replace(&self, new: &Listener, old: &Listener) -> bool {
        if new.port.number != old.port.number
            || new.port == old.port
            || new.is_http() != old.is_http()
        {
            return false;
        }
        if new.gateway == old.gateway || !self.after.parents.contains_key(&old.gateway) {
            return true;
        }
        match (&new.selection, &old.selection) {
            (
                Selection::Kuma { selectors, .. },
                Selection::Kuma {
                    selectors: others, ..
                },
            ) => {
                new.gateway.mesh == old.gateway.mesh
                    && selectors
                        .iter()
                        .any(|selector| others.iter().any(|other| may_share_proxy(selector, other)))
            }
            // A zone's Gateway gets the proxies of the global one with its name.
            (Selection::GatewayApi { .. }, Selection::GatewayApi { .. }) => {
                new.gateway.name == original_name("Gateway", &old.gateway.name)
            }
            _ => false,
        }
    }

    /// Reports the restrictions that the requests of `new` had on `port`, and no longer have.
    fn compare_with_port(
        &self,
        new: &RouteMatch,
        port: &GatewayPort,
        losses: &mut BTreeSet<Loss>,
    ) -> Result<(), TooComplex> {
        let remaining = self.restrictions(self.after, new)?;
        for old in self.overlapping(self.before, &on_port(&new.requests, port), true)? {
            for policy in self.before.restrictions(old) {
                if !missing_checks(policy, &remaining).is_empty()
                    && let Some(shared) = self.taken(&old.requests, Some(old), new)?
                {
                    let cause = if self.still_names(old, policy) {
                        self.takeover(new, policy, &old.requests)?
                    } else {
                        LossCause::PolicyChange
                    };
                    losses.insert(Loss::new(cause, policy, &shared, Taker::Rule(new)));
                }
            }
        }
        Ok(())
    }

    /// Reports the requests that another gateway has closed on `port`, and that the port of `new` serves.
    fn find_left_closed(
        &self,
        new: &Listener,
        port: &GatewayPort,
        losses: &mut BTreeSet<Loss>,
    ) -> Result<(), TooComplex> {
        for retained in self.before.retained.values() {
            let Some(policy) = self.after.policies.get(&retained.policy()) else {
                continue;
            };
            for entry in &retained.matches {
                let moved = RetainedMatch {
                    requests: on_port(&entry.requests, &new.port),
                    ..entry.clone()
                };
                if entry.requests.port == *port
                    && entry
                        .closed_on
                        .as_ref()
                        .is_some_and(|gateway| *gateway != new.gateway)
                    && let Served::Weaker(sample, taker) = self.served(&moved, policy)?
                {
                    losses.insert(Loss::new(LossCause::Takeover, policy, &sample, taker));
                }
            }
        }
        Ok(())
    }
}

fn on_port(requests: &Requests, port: &GatewayPort) -> Requests {
    Requests {
        port: port.clone(),
        ..requests.clone()
    }
}

fn may_share_proxy(left: &Tags, right: &Tags) -> bool {
    left.iter().all(|(key, value)| {
        right
            .get(key)
            .is_none_or(|other| other == value || other == "*" || value == "*")
    })
}
