//! Collects what the task of each certificate needs. Pure: no I/O, clock or randomness.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use torii_proto::kuma::system::v1alpha1::Secret as SecretSpec;
use torii_resource::edge::REQUEST_LABEL;
use torii_resource::edge::{self, ACMECertificate, KeyRef, NameRef, credentials};
use torii_resource::gateway_api::{NamespacedName, OpaqueSecret, SourceMeta, TLSSecret};
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::labels::Labels;
use torii_resource::{JsonKind as _, Mode, Resource, ResourceKey, Revision};
use torii_store::{Change, View};

use super::ca::Failure;
use super::renewal::IssuedCertificate;
use crate::context::{is_own, key_of, put, put_object, read, read_ca};

/// Marks the Secret of a route's hostname, which no listener refers to by name.
pub(super) const FOR_ROUTES_LABEL: &str = "acme.torii.io/for-routes";

/// The input of one certificate's task. Any change starts a new task.
#[derive(Clone, PartialEq)]
pub(super) struct Job {
    pub(super) resource: Resource,
    pub(super) name: NamespacedName,
    pub(super) spec: ACMECertificate,
    /// The Secret to write, if it exists.
    pub(super) secret: Option<Resource>,
    /// What the spec refers to, or why nothing can be ordered.
    pub(super) references: Result<References, Failure>,
    /// When the certificate or what it refers to last changed. Failures before that cause no backoff.
    pub(super) changed: Revision,
}

#[derive(Clone, Default, PartialEq)]
pub(super) struct References {
    pub(super) ca_pem: Option<String>,
    /// The MAC key of the external account.
    pub(super) mac_key: Option<Vec<u8>>,
    /// The TSIG key, or the Authorization header of the webhook. Empty without `dns01`.
    pub(super) dns_credential: Vec<u8>,
    pub(super) webhook_ca_pem: Option<String>,
}

/// A valid certificate of this control plane that has names. The resolver reports the invalid ones.
struct IndexedCertificate {
    resource: Resource,
    meta: SourceMeta,
    spec: ACMECertificate,
    secret: ResourceKey,
    references: Vec<ResourceKey>,
}

impl IndexedCertificate {
    fn new(resource: &Resource, mode: &Mode) -> Option<Self> {
        let spec = ACMECertificate::parse(resource).ok()?;
        if !is_own(mode, resource) || spec.dns_names.is_empty() {
            return None;
        }
        let meta = SourceMeta::of(resource);
        let data = edge::references(&serde_json::from_slice(&resource.spec).ok()?);
        let mut references: Vec<_> = data
            .iter()
            .map(|reference| reference.resource(&meta.name.namespace))
            .collect();
        references.extend(
            spec.mesh
                .iter()
                .map(|mesh| ResourceKey::of::<Mesh>("", mesh)),
        );
        Some(Self {
            resource: resource.clone(),
            secret: secret_key(&meta.name.namespace, &spec),
            meta,
            spec,
            references,
        })
    }

    fn inputs(&self) -> impl Iterator<Item = &ResourceKey> {
        self.references.iter().chain([&self.secret])
    }
}

/// Finds the jobs that a change affects, without reading the others.
#[derive(Default)]
pub(super) struct JobIndex {
    certificates: BTreeMap<ResourceKey, IndexedCertificate>,
    /// The certificates that read or write a resource, whether or not it exists. No set is empty.
    users: BTreeMap<ResourceKey, BTreeSet<ResourceKey>>,
}

impl JobIndex {
    pub(super) fn new(view: &View, mode: &Mode) -> Self {
        let mut index = Self::default();
        let stored = view.list(ACMECertificate::DESCRIPTOR.name);
        index.update(view, mode, stored.map(|resource| &resource.key));
        index
    }

    /// Reads the changed resources from `view`. Returns the certificates whose job may have changed.
    pub(super) fn update<'a>(
        &mut self,
        view: &View,
        mode: &Mode,
        changed: impl IntoIterator<Item = &'a ResourceKey>,
    ) -> BTreeSet<ResourceKey> {
        let mut affected = BTreeSet::new();
        let mut secrets = BTreeSet::new();
        for key in changed {
            if key.kind.as_str() != ACMECertificate::DESCRIPTOR.name {
                affected.extend(self.users_of(key).cloned());
                continue;
            }
            affected.insert(key.clone());
            if let Some(old) = self.certificates.remove(key) {
                for input in old.inputs() {
                    if let Some(users) = self.users.get_mut(input)
                        && users.remove(key)
                        && users.is_empty()
                    {
                        self.users.remove(input);
                    }
                }
                secrets.insert(old.secret);
            }
            if let Some(new) = view
                .get(key)
                .and_then(|resource| IndexedCertificate::new(resource, mode))
            {
                for input in new.inputs() {
                    self.users
                        .entry(input.clone())
                        .or_default()
                        .insert(key.clone());
                }
                secrets.insert(new.secret.clone());
                self.certificates.insert(key.clone(), new);
            }
        }
        for secret in &secrets {
            affected.extend(self.users_of(secret).cloned());
        }
        affected
    }

    fn users_of(&self, key: &ResourceKey) -> impl Iterator<Item = &ResourceKey> {
        self.users.get(key).into_iter().flatten()
    }

    pub(super) fn all(&self, view: &View, mode: &Mode) -> BTreeMap<ResourceKey, Job> {
        self.certificates
            .keys()
            .filter_map(|key| Some((key.clone(), self.job(view, mode, key)?)))
            .collect()
    }

    pub(super) fn job(&self, view: &View, mode: &Mode, key: &ResourceKey) -> Option<Job> {
        let certificate = self.certificates.get(key)?;
        let name = &certificate.meta.name;
        let target = &certificate.secret;
        let oldest = self
            .users_of(target)
            .filter_map(|other| self.certificates.get(other))
            .min_by_key(|other| (other.meta.created, other.resource.created.revision))?;
        let writer = &oldest.meta.name;
        let stored = view.get(target);
        let is_foreign = stored
            .is_some_and(|secret| secret.label(REQUEST_LABEL).is_none() || !is_own(mode, secret));
        let mut secret = None;
        let references = if writer != name {
            Err(Failure::of_field(
                "secretName",
                format!("the older ACMECertificate {writer} writes {target}: use another name"),
            ))
        } else if is_foreign {
            Err(Failure::of_field(
                "secretName",
                format!(
                    "{target} exists and was not written by an ACMECertificate of this control plane: delete it, or use another name"
                ),
            ))
        } else {
            secret = stored.map(|secret| Resource::clone(secret));
            references(view, &name.namespace, &certificate.spec)
        };
        let mut changed = certificate.resource.modified.revision;
        for data in certificate
            .references
            .iter()
            .filter_map(|key| view.get(key))
        {
            changed = changed.max(data.modified.revision);
        }
        Some(Job {
            resource: certificate.resource.clone(),
            name: name.clone(),
            spec: certificate.spec.clone(),
            secret,
            references,
            changed,
        })
    }
}

pub(super) fn secret_key(namespace: &str, spec: &ACMECertificate) -> ResourceKey {
    match &spec.mesh {
        Some(mesh) => ResourceKey::of::<Secret>(mesh, &spec.secret_name),
        None => key_of::<TLSSecret>(&NamespacedName::new(namespace, &spec.written_secret())),
    }
}

fn references(view: &View, namespace: &str, spec: &ACMECertificate) -> Result<References, Failure> {
    if let Some(mesh) = &spec.mesh
        && view.get(&ResourceKey::of::<Mesh>("", mesh)).is_none()
    {
        return Err(Failure::of_field(
            "mesh",
            format!("the mesh {mesh} does not exist: create it"),
        ));
    }
    let mut found = References::default();
    if let Some(reference) = &spec.ca_ref {
        found.ca_pem = Some(ca_bundle(view, namespace, "caRef", reference)?);
    }
    if let Some(account) = &spec.external_account {
        let field = "externalAccount.secretRef";
        let text = secret_value(view, namespace, field, &account.secret_ref)?;
        let key = BASE64_URL_SAFE_NO_PAD
            .decode(text.trim_end_matches('='))
            .map_err(|_| {
                Failure::of_field(
                    field,
                    "the MAC key must be in base64url, as the CA shows it",
                )
            })?;
        found.mac_key = Some(key);
    }
    let Some(dns) = &spec.dns01 else {
        return Ok(found);
    };
    if let Some(update) = &dns.rfc2136 {
        let field = "dns01.rfc2136.secretRef";
        let text = secret_value(view, namespace, field, &update.secret_ref)?;
        found.dns_credential = BASE64_STANDARD.decode(text).map_err(|_| {
            Failure::of_field(
                field,
                "the TSIG key must be in base64, as the server has it",
            )
        })?;
    }
    if let Some(webhook) = &dns.webhook {
        let field = "dns01.webhook.secretRef";
        found.dns_credential =
            secret_value(view, namespace, field, &webhook.secret_ref)?.into_bytes();
        if let Some(reference) = &webhook.ca_ref {
            found.webhook_ca_pem = Some(ca_bundle(
                view,
                namespace,
                "dns01.webhook.caRef",
                reference,
            )?);
        }
    }
    Ok(found)
}

fn ca_bundle(
    view: &View,
    namespace: &str,
    field: &str,
    reference: &NameRef,
) -> Result<String, Failure> {
    let name = NamespacedName::new(namespace, &reference.name);
    read_ca(view, &name, false).ok_or_else(|| {
        Failure::of_field(
            field,
            format!("ConfigMap {name} not found: create it with the key ca.crt"),
        )
    })
}

fn secret_value(
    view: &View,
    namespace: &str,
    field: &str,
    reference: &KeyRef,
) -> Result<String, Failure> {
    let name = NamespacedName::new(namespace, &reference.name);
    let invalid = |cause: &str| Failure::of_field(field, format!("Secret {name}: {cause}"));
    let secret =
        read::<OpaqueSecret>(view, &name, false).ok_or_else(|| invalid("not found: create it"))?;
    reference
        .select(&secret.data)
        .and_then(credentials::single_value)
        .map(str::to_owned)
        .map_err(|cause| invalid(&cause))
}

impl Job {
    /// Returns the certificate in the Secret, even if it was ordered for an earlier spec.
    pub(super) fn stored_certificate(&self) -> Option<IssuedCertificate> {
        let secret = self.secret.as_ref()?;
        let pem = match self.spec.mesh {
            Some(_) => secret.decode::<Secret>().ok()?.data?,
            None => TLSSecret::decode(&secret.spec)
                .ok()?
                .certificate
                .into_bytes(),
        };
        IssuedCertificate::parse(&pem, secret.modified.time)
    }

    /// Returns the certificate in the Secret if it was ordered for this spec. It may lack names that failed.
    pub(super) fn current_certificate(&self) -> Option<IssuedCertificate> {
        let request_id = self.secret.as_ref()?.label(REQUEST_LABEL)?;
        if request_id != self.spec.request_id() {
            return None;
        }
        self.stored_certificate()
    }

    /// Returns whether the certificate and its Secret are still as they were when the job was made.
    pub(super) fn is_current(&self, view: &View) -> bool {
        let stored = |key: &ResourceKey| view.get(key).map(|stored| &**stored);
        let secret = stored(&secret_key(&self.name.namespace, &self.spec));
        stored(&self.resource.key) == Some(&self.resource)
            && (self.references.is_err() || secret == self.secret.as_ref())
    }

    /// Returns the change that writes the Secret. It keeps the labels that a user has added.
    pub(super) fn put_secret(
        &self,
        view: &View,
        mode: &Mode,
        issued: &TLSSecret,
    ) -> Option<Change> {
        let mut labels: Labels = self
            .secret
            .iter()
            .flat_map(|secret| &secret.labels)
            .collect();
        labels.insert(REQUEST_LABEL, self.spec.request_id());
        if self.spec.for_routes {
            labels.insert(FOR_ROUTES_LABEL, "true");
        }
        let Some(mesh) = &self.spec.mesh else {
            let name = NamespacedName::new(&self.name.namespace, &self.spec.written_secret());
            return put_object::<TLSSecret>(view, mode, &name, labels, issued);
        };
        let data = Some(format!("{}{}", issued.key, issued.certificate).into_bytes());
        let secret = Resource::new::<Secret>(mesh, &self.spec.secret_name, &SecretSpec { data });
        put(view, mode, secret.key, &labels, secret.spec)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use torii_resource::gateway_api::label::{CREATED, TENANT};
    use torii_resource::meta::label::ORIGIN;

    use super::*;
    use crate::testing::object;

    fn certificate(name: &str, labels: &[(&str, &str)], fields: &Value) -> Resource {
        let mut spec = json!({"dnsNames": ["shop.test"], "secretName": "tls", "acceptTerms": true});
        spec.as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        object("ACMECertificate", name, labels, &spec)
    }

    /// Returns for each job why it is blocked, or `ok`.
    fn outcomes(resources: impl IntoIterator<Item = Resource>) -> Vec<String> {
        let view = View::from_iter(resources);
        let mode = Mode::Zone("east".to_owned());
        let jobs = JobIndex::new(&view, &mode).all(&view, &mode);
        let outcome = |job: Job| {
            job.references
                .err()
                .map_or_else(|| "ok".to_owned(), |failure| failure.message)
        };
        jobs.into_values().map(outcome).collect()
    }

    #[test]
    fn only_own_secret_is_replaced() {
        let requested = certificate("a.shop", &[], &json!({}));
        let secret = |labels| object("TLSSecret", "tls.shop", labels, &json!({}));
        assert_eq!(
            outcomes([requested.clone(), secret(&[(REQUEST_LABEL, "old")])]),
            ["ok"]
        );
        assert!(outcomes([requested, secret(&[])])[0].contains("was not written by"));

        let mut copy = object(
            "Secret",
            "tls",
            &[(REQUEST_LABEL, "old"), (ORIGIN, "global")],
            &json!({}),
        );
        copy.key.mesh = "default".to_owned();
        let of_mesh = certificate("a.shop", &[], &json!({"mesh": "default"}));
        assert!(outcomes([of_mesh, copy])[0].contains("was not written by"));
    }

    #[test]
    fn oldest_certificate_writes_shared_secret() {
        let found = outcomes([
            certificate("a.shop", &[(CREATED, "2")], &json!({})),
            certificate("b.shop", &[(CREATED, "1")], &json!({})),
        ]);
        assert!(
            found[0].contains("the older ACMECertificate shop/b"),
            "{found:?}"
        );
        assert_eq!(found[1], "ok");
    }

    #[test]
    fn zone_orders_neither_global_nor_invalid_certificates() {
        let found = outcomes([
            certificate("a.shop_global", &[(ORIGIN, "global")], &json!({})),
            certificate("b.shop", &[(TENANT, "true")], &json!({"mesh": "default"})),
        ]);
        assert_eq!(found, [""; 0]);
    }

    fn with_tsig() -> Value {
        json!({"dns01": {"rfc2136": {"server": "ns.test", "keyName": "a", "secretRef": {"name": "key"}}}})
    }

    #[test]
    fn tenant_gets_neither_webhook_nor_foreign_key() {
        let key = object(
            "OpaqueSecret",
            "key.bank",
            &[],
            &json!({"data": {"key": "YQ=="}}),
        );
        let webhook = json!({"dns01": {"webhook": {"url": "https://dns.test", "secretRef": {"name": "key"}}}});
        let tenant = [(TENANT, "true")];
        let outcome = |certificate| outcomes([certificate, key.clone()]).join("");
        assert_eq!(outcome(certificate("a.bank", &[], &webhook)), "ok");
        assert_eq!(outcome(certificate("a.bank", &tenant, &webhook)), "");
        assert_eq!(outcome(certificate("a.bank", &tenant, &with_tsig())), "ok");
        assert!(
            outcome(certificate("a.shop", &tenant, &with_tsig())).contains("shop/key: not found")
        );
    }

    #[test]
    fn change_affects_only_its_readers() {
        let stored = [
            certificate("a.shop", &[], &with_tsig()),
            certificate("b.shop", &[], &json!({})),
            certificate("c.bank", &[], &with_tsig()),
        ];
        let mut index = JobIndex::new(&View::from_iter(stored.clone()), &Mode::Global);
        let without_first = View::from_iter(stored.into_iter().skip(1));
        for (kind, name, expected) in [
            ("OpaqueSecret", "key.shop", "a.shop"),
            ("TLSSecret", "tls.bank", "c.bank"),
            ("ACMECertificate", "a.shop", "a.shop b.shop"),
            ("OpaqueSecret", "key.shop", ""),
        ] {
            let key = ResourceKey::new(kind, "", name);
            let affected = index.update(&without_first, &Mode::Global, [&key]);
            let names: Vec<_> = affected.iter().map(|key| key.name.as_str()).collect();
            assert_eq!(names.join(" "), expected, "{key}");
        }
    }

    #[test]
    fn missing_reference_names_its_field() {
        for (field, value) in [
            ("mesh", json!("default")),
            ("caRef", json!({"name": "ca"})),
            (
                "externalAccount",
                json!({"keyId": "a", "secretRef": {"name": "mac"}}),
            ),
        ] {
            let found = outcomes([certificate("a.shop", &[], &json!({field: value}))]);
            assert!(found[0].starts_with(&format!("spec.{field}")), "{found:?}");
        }
    }
}
