//! Decides which ACME challenges a Gateway answers, for one name at a time.
//!
//! A certificate gets the challenge of a name only if the listener that serves the name uses its
//! Secret. Otherwise any namespace could get a certificate for any hostname of a shared Gateway.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;

use torii_ir::edge::Challenge;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::wildcard::covering;

use crate::claims::ReversedHostname;
use crate::gateway::{ListenerOwner, OwnerId};
use crate::model::ListenerProtocol;
use crate::multimap::MultiMap;
use crate::objects::ApiObjects;
use crate::reference::{ApiFailure, ObjectReader};

/// Whether a listener has TLS instead of plain HTTP, and its hostname.
type Host = (bool, Arc<str>);

/// What the accepted listeners of one Gateway or ListenerSet mean for challenges.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChallengeInputs {
    hosts: Vec<Host>,
    /// Each ACMECertificate with the hostname of a listener that uses it, in order of precedence.
    uses: Vec<(ResourceKey, Arc<str>)>,
}

impl ChallengeInputs {
    pub(crate) fn new(owner: &ListenerOwner, reader: &mut ObjectReader<'_>) -> Self {
        let mut inputs = Self::default();
        for listener in &owner.listeners {
            let Some(accepted) = listener.accepted() else {
                continue;
            };
            let is_tls = accepted.protocol.is_tls();
            if is_tls || accepted.protocol == ListenerProtocol::Http {
                inputs.hosts.push((is_tls, accepted.hostname.clone()));
            }
            for secret in &listener.secrets {
                for certificate in reader.certificates_for(secret, owner.meta.is_global) {
                    inputs
                        .uses
                        .push((certificate.meta.key.clone(), accepted.hostname.clone()));
                }
            }
        }
        inputs
    }
}

/// The challenges that one Gateway answers.
#[derive(Clone, Debug, Default)]
pub(crate) struct GatewayChallenges {
    pub(crate) answered: OrdMap<Arc<str>, Challenge>,
    inputs: OrdMap<Arc<OwnerId>, ChallengeInputs>,
    hosts: MultiMap<Host, Arc<OwnerId>>,
    uses: MultiMap<(ResourceKey, Arc<str>), Arc<OwnerId>>,
    /// The owners that use each certificate, with an index in their [`ChallengeInputs::uses`].
    users: MultiMap<ResourceKey, (Arc<OwnerId>, usize)>,
    /// The names of each certificate in use, each with why its challenge is not answered.
    names: OrdMap<ResourceKey, Vec<(ReversedHostname, Option<ApiFailure>)>>,
    by_name: MultiMap<ReversedHostname, ResourceKey>,
    dirty_certificates: BTreeSet<ResourceKey>,
    dirty_hosts: BTreeSet<ReversedHostname>,
}

impl GatewayChallenges {
    /// Replaces the inputs of one owner. Call it too when one of its certificates changes.
    pub(crate) fn put(&mut self, owner: &Arc<OwnerId>, new: ChallengeInputs) {
        let old = self.inputs.remove(owner).unwrap_or_default();
        for host in old.hosts.iter().chain(&new.hosts) {
            let existed = self.hosts.contains_key(host);
            self.hosts
                .set(host.clone(), Arc::clone(owner), new.hosts.contains(host));
            if self.hosts.contains_key(host) != existed {
                self.dirty_hosts.insert(ReversedHostname::new(&host.1));
            }
        }
        for (version, is_present) in [(&old, false), (&new, true)] {
            for (index, used) in version.uses.iter().enumerate() {
                self.uses.set(used.clone(), Arc::clone(owner), is_present);
                self.users
                    .set(used.0.clone(), (Arc::clone(owner), index), is_present);
                self.dirty_certificates.insert(used.0.clone());
            }
        }
        if !new.hosts.is_empty() {
            self.inputs.insert(Arc::clone(owner), new);
        }
    }

    /// Applies the changed inputs. Returns the certificates whose status may differ.
    pub(crate) fn update(
        &mut self,
        gateway: &NamespacedName,
        objects: &ApiObjects,
    ) -> BTreeSet<ResourceKey> {
        let mut changed = std::mem::take(&mut self.dirty_certificates);
        let mut dirty_names = BTreeSet::new();
        for key in &changed {
            for (name, _) in self.names.remove(key).unwrap_or_default() {
                self.by_name.remove(name.clone(), key.clone());
                dirty_names.insert(name);
            }
            if self.users.contains_key(key)
                && let Some(certificate) = objects.certificates.get(key)
                && let Ok(spec) = &certificate.spec
            {
                let mut names = Vec::with_capacity(spec.dns_names.len());
                for written in &spec.dns_names {
                    let name = ReversedHostname::new(written);
                    self.by_name.insert(name.clone(), key.clone());
                    dirty_names.insert(name.clone());
                    names.push((name, None));
                }
                self.names.insert(key.clone(), names);
            }
        }
        for host in std::mem::take(&mut self.dirty_hosts) {
            let later = self
                .by_name
                .iter_from(host.first_covered())
                .map(|(name, _)| name);
            dirty_names.extend(later.take_while(|name| host.covers(name)).cloned());
        }
        for name in &dirty_names {
            changed.extend(self.update_name(name, gateway, objects));
        }
        changed
    }

    /// Returns the certificates that order the name.
    fn update_name(
        &mut self,
        reversed: &ReversedHostname,
        gateway: &NamespacedName,
        objects: &ApiObjects,
    ) -> Vec<ResourceKey> {
        let name = reversed.hostname();
        let mut keys: Vec<ResourceKey> = self.by_name.get(reversed).cloned().collect();
        keys.sort_by_cached_key(|key| self.users.get(key).next().cloned());
        let mut answer = None;
        for key in &keys {
            let failure = self.check(key, &name, gateway, objects, &mut answer);
            for (other, stored) in self.names.get_mut(key).into_iter().flatten() {
                if *other == *reversed {
                    stored.clone_from(&failure);
                }
            }
        }
        if self.answered.get(name.as_str()) != answer.as_ref() {
            match answer {
                Some(challenge) => self.answered.insert(name.into(), challenge),
                None => self.answered.remove(name.as_str()),
            };
        }
        keys
    }

    /// Returns why a certificate cannot get `name`. The first that can sets `answer`.
    fn check(
        &self,
        key: &ResourceKey,
        name: &str,
        gateway: &NamespacedName,
        objects: &ApiObjects,
        answer: &mut Option<Challenge>,
    ) -> Option<ApiFailure> {
        let certificate = objects.certificates.get(key)?;
        let has_dns01 = certificate.spec.as_ref().ok()?.dns01.is_some();
        let is_served = self
            .best_match(true, name)
            .is_some_and(|hostname| self.uses.contains_key(&(key.clone(), hostname)));
        // No gateway takes part in DNS-01, so the controller waits for this verdict.
        if !is_served && has_dns01 && certificate.meta.is_tenant {
            let message = format!(
                "spec.dnsNames: Gateway {gateway} does not serve {name} with this Secret: add a listener for it, or remove the name"
            );
            return Some(ApiFailure::new("NameNotServed", message));
        }
        if !is_served || has_dns01 {
            return None;
        }
        if self.best_match(false, name).is_none() {
            let message = format!(
                "Gateway {gateway} has no HTTP listener for {name}, which the challenge needs: add one on port 80"
            );
            return Some(ApiFailure::new("NoHTTPListener", message));
        }
        let challenge = objects.challenge(certificate)?;
        let first = answer.get_or_insert_with(|| challenge.clone());
        (first.thumbprint != challenge.thumbprint).then(|| {
            let message = format!(
                "{} also orders {name}, with another account: use one certificate",
                first.source.resource
            );
            ApiFailure::new("Conflicted", message)
        })
    }

    fn best_match(&self, is_tls: bool, name: &str) -> Option<Arc<str>> {
        covering(name)
            .map(Arc::<str>::from)
            .find(|hostname| self.hosts.contains_key(&(is_tls, Arc::clone(hostname))))
    }

    /// Returns whether an accepted listener uses a certificate.
    pub(crate) fn is_used(&self, certificate: &ResourceKey) -> bool {
        self.names.contains_key(certificate)
    }

    /// Returns why the Gateway leaves a challenge of a certificate unanswered.
    pub(crate) fn failure(&self, certificate: &ResourceKey) -> Option<&ApiFailure> {
        self.names
            .get(certificate)?
            .iter()
            .rev()
            .find_map(|(_, failure)| failure.as_ref())
    }
}
