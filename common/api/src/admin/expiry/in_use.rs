//! Keeps the stored certificates that something refers to, sorted by their dates.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use jiff::Timestamp;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::kinds::Secret;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::View;

use super::{CertificateUsage, CredentialKind, ExpiringCredential, ScopedName, credential_kind};

type ByDate = OrdMap<(Timestamp, Arc<ResourceKey>), Arc<ExpiringCredential>>;

/// The stored certificates that are in use. A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub struct CertificatesInUse {
    by_start: ByDate,
    by_warning: ByDate,
    by_end: BTreeMap<CredentialKind, ByDate>,
}

impl CertificatesInUse {
    /// Returns all that [`report`](super::report) can name at this time, without reading the others.
    pub fn to_report(&self, now: Timestamp) -> Vec<ExpiringCredential> {
        let premature = self
            .by_start
            .iter()
            .rev()
            .take_while(|(date, _)| now < date.0);
        let expiring = self.by_warning.iter().take_while(|(date, _)| date.0 <= now);
        let earliest = self.by_end.values().filter_map(|all| all.iter().next());
        let mut found = BTreeMap::new();
        for ((_, key), credential) in premature.chain(expiring).chain(earliest) {
            found.insert(key, ExpiringCredential::clone(credential));
        }
        found.into_values().collect()
    }

    fn set(
        &mut self,
        key: &Arc<ResourceKey>,
        credential: &Arc<ExpiringCredential>,
        is_present: bool,
    ) {
        let validity = credential.validity;
        for (index, date) in [
            (&mut self.by_start, validity.from),
            (&mut self.by_warning, validity.warning_start()),
            (
                self.by_end.entry(credential.kind).or_default(),
                validity.until,
            ),
        ] {
            let entry = (date, Arc::clone(key));
            if is_present {
                index.insert(entry, Arc::clone(credential));
            } else {
                index.remove(&entry);
            }
        }
    }
}

/// The certificates and certificate references in the store.
#[derive(Debug, Default)]
pub(super) struct Certificates {
    usages: BTreeMap<ResourceKey, Box<CertificateUsage>>,
    tls_secrets: BTreeMap<ScopedName, ResourceKey>,
    /// The number of references of each kind to a Secret.
    secret_users: BTreeMap<(ResourceKey, CredentialKind), usize>,
    tls_secret_users: BTreeMap<ScopedName, usize>,
    credentials: BTreeMap<Arc<ResourceKey>, Arc<ExpiringCredential>>,
    pub(super) published: CertificatesInUse,
}

fn count<K: Ord>(counts: &mut BTreeMap<K, usize>, key: K, is_added: bool) {
    let before = counts.remove(&key).unwrap_or_default();
    let after = if is_added { before + 1 } else { before - 1 };
    if after > 0 {
        counts.insert(key, after);
    }
}

impl Certificates {
    pub(super) fn from_view(view: &View) -> Self {
        let mut certificates = Self::default();
        for resource in view.iter() {
            certificates.update(&resource.key, Some(resource));
        }
        certificates
    }

    /// Records the current state of a resource. Returns whether it has, or had, a certificate or a
    /// reference to one.
    pub(super) fn update(&mut self, key: &ResourceKey, resource: Option<&Resource>) -> bool {
        let old = self.usages.remove(key);
        let new = resource
            .map(CertificateUsage::from_resource)
            .filter(CertificateUsage::is_relevant);
        if old.is_none() && new.is_none() {
            return false;
        }
        let mut affected = vec![key.clone()];
        if let Some(usage) = old {
            affected.extend(self.link(key, &usage, false));
        }
        if let Some(usage) = new {
            affected.extend(self.link(key, &usage, true));
            self.usages.insert(key.clone(), Box::new(usage));
        }
        for holder in affected.into_iter().map(Arc::new) {
            if let Some(credential) = self.credentials.remove(&holder) {
                self.published.set(&holder, &credential, false);
            }
            if let Some(credential) = self.credential(&holder).map(Arc::new) {
                self.published.set(&holder, &credential, true);
                self.credentials.insert(holder, credential);
            }
        }
        true
    }

    /// Adds or removes the name and the references of a resource. Returns the Secrets that this concerns.
    fn link(
        &mut self,
        key: &ResourceKey,
        usage: &CertificateUsage,
        is_added: bool,
    ) -> Vec<ResourceKey> {
        for secret in &usage.secret_refs {
            count(
                &mut self.secret_users,
                (secret.clone(), credential_kind(key)),
                is_added,
            );
        }
        for name in &usage.tls_secret_refs {
            count(&mut self.tls_secret_users, name.clone(), is_added);
        }
        if let Some(name) = &usage.tls_secret {
            if is_added {
                self.tls_secrets.insert(name.clone(), key.clone());
            } else {
                self.tls_secrets.remove(name);
            }
        }
        let mut affected = usage.secret_refs.clone();
        for (name, _) in usage.tls_secret_refs.iter().chain(&usage.tls_secret) {
            for is_global in [false, true] {
                affected.extend(self.tls_secrets.get(&(name.clone(), is_global)).cloned());
            }
        }
        affected
    }

    /// A zone's own Secret hides a global one, which only global objects can refer to.
    fn is_tls_secret_used(&self, name: &NamespacedName, is_global: bool) -> bool {
        let local = (name.clone(), false);
        let has_global_user = self.tls_secret_users.contains_key(&(name.clone(), true));
        if is_global {
            has_global_user && !self.tls_secrets.contains_key(&local)
        } else {
            has_global_user || self.tls_secret_users.contains_key(&local)
        }
    }

    /// Returns the certificate of a resource, unless it is an unreferenced Secret.
    fn credential(&self, key: &ResourceKey) -> Option<ExpiringCredential> {
        let usage = self.usages.get(key)?;
        let kind = if let Some((name, is_global)) = &usage.tls_secret {
            self.is_tls_secret_used(name, *is_global)
                .then_some(CredentialKind::Certificate)?
        } else if key.kind.as_str() == Secret::DESCRIPTOR.name {
            [CredentialKind::MeshCa, CredentialKind::Certificate]
                .into_iter()
                .find(|kind| self.secret_users.contains_key(&(key.clone(), *kind)))?
        } else {
            credential_kind(key)
        };
        Some(ExpiringCredential {
            kind,
            owner: key.to_string(),
            resource: Some(key.clone()),
            validity: usage.validity?,
            remedy: match (kind, &usage.intermediate) {
                (CredentialKind::MeshCa, _) => {
                    "replace it with `torii global mesh-ca MESH --rotate`".to_owned()
                }
                (_, Some(subject)) => format!(
                    "this is the intermediate CA {subject:?}, not the leaf. Replace it in the chain"
                ),
                (_, None) if usage.is_ordered => {
                    "`torii get acmecertificates` says why it is not renewed. An edit of the ACMECertificate tries again at once".to_owned()
                }
                (_, None) => "replace it with a new certificate".to_owned(),
            },
        })
    }

    #[cfg(test)]
    pub(super) fn in_use(&self) -> Vec<ExpiringCredential> {
        self.published.to_report(Timestamp::MAX)
    }
}
