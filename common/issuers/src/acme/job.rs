//! Collects what the task of each certificate needs. Pure: no I/O, clock or randomness.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use torii_proto::kuma::system::v1alpha1::Secret as SecretSpec;
use torii_resource::edge::{ACMECertificate, credentials};
use torii_resource::gateway_api::{CABundle, NamespacedName, OpaqueSecret, TLSSecret};
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::labels::Labels;
use torii_resource::{JsonKind as _, Kind as _, Mode, Resource, ResourceKey};
use torii_store::{Change, View};

use super::renewal::IssuedCertificate;
use crate::context::{is_own, key_of, own_objects, put, put_object, read, read_ca};

/// Marks a Secret that the controller wrote, and may replace. The value is the
/// [`ACMECertificate::request_id`] that its certificate was ordered for.
const REQUEST_LABEL: &str = "acme.torii.io/request";

/// The kinds that [`all`] reads.
pub(super) const INPUT_KINDS: [&str; 6] = [
    ACMECertificate::DESCRIPTOR.name,
    CABundle::DESCRIPTOR.name,
    Mesh::DESCRIPTOR.name,
    OpaqueSecret::DESCRIPTOR.name,
    Secret::DESCRIPTOR.name,
    TLSSecret::DESCRIPTOR.name,
];

/// The input of one certificate's task. Any change starts a new task, which has no backoff.
#[derive(Clone, PartialEq)]
pub(super) struct Job {
    pub(super) resource: Resource,
    pub(super) name: NamespacedName,
    pub(super) spec: ACMECertificate,
    /// The Secret to write, if it exists.
    pub(super) secret: Option<Resource>,
    /// What the spec refers to, or why nothing can be ordered.
    pub(super) references: Result<References, String>,
}

#[derive(Clone, PartialEq)]
pub(super) struct References {
    pub(super) ca_pem: Option<String>,
    /// The MAC key of the external account.
    pub(super) mac_key: Option<Vec<u8>>,
}

/// Returns the jobs of the valid certificates. The resolver reports the others.
pub(super) fn all(view: &View, mode: &Mode) -> BTreeMap<NamespacedName, Job> {
    let mut writers = BTreeMap::new();
    let certificates = own_objects(view, mode, &[ACMECertificate::DESCRIPTOR.name]);
    let jobs = certificates.into_iter().filter_map(|(meta, resource)| {
        let (name, spec) = (meta.name, ACMECertificate::parse(resource).ok()?);
        let key = secret_key(&name.namespace, &spec);
        let secret = view.get(&key).map(|secret| Resource::clone(secret));
        let is_foreign = secret
            .as_ref()
            .is_some_and(|secret| secret.label(REQUEST_LABEL).is_none() || !is_own(mode, secret));
        let writer = writers.entry(key.clone()).or_insert_with(|| name.clone());
        let references = if *writer != name {
            Err(format!("spec.secretName: the older ACMECertificate {writer} writes {key}: use another name"))
        } else if is_foreign {
            Err(format!("spec.secretName: {key} exists and was not written by an ACMECertificate of this control plane: delete it, or use another name"))
        } else {
            references(view, &name.namespace, &spec)
        };
        let secret = secret.filter(|_| !is_foreign && *writer == name);
        let resource = resource.clone();
        Some((name.clone(), Job { resource, name, spec, secret, references }))
    });
    jobs.collect()
}

pub(super) fn secret_key(namespace: &str, spec: &ACMECertificate) -> ResourceKey {
    match &spec.mesh {
        Some(mesh) => ResourceKey::of::<Secret>(mesh, &spec.secret_name),
        None => key_of::<TLSSecret>(&NamespacedName::new(namespace, &spec.secret_name)),
    }
}

fn references(view: &View, namespace: &str, spec: &ACMECertificate) -> Result<References, String> {
    if let Some(mesh) = &spec.mesh
        && view.get(&ResourceKey::of::<Mesh>("", mesh)).is_none()
    {
        return Err(format!(
            "spec.mesh: the mesh {mesh} does not exist: create it"
        ));
    }
    let ca_pem = spec.ca_ref.as_ref().map(|reference| {
        let name = NamespacedName::new(namespace, &reference.name);
        read_ca(view, &name, false).ok_or_else(|| {
            format!("spec.caRef: ConfigMap {name} not found: create it with the key ca.crt")
        })
    });
    let mac_key = spec.external_account.as_ref().map(|account| {
        let name = NamespacedName::new(namespace, &account.secret_ref.name);
        let decode = || -> Result<Vec<u8>, String> {
            let secret = read::<OpaqueSecret>(view, &name, false).ok_or("not found: create it")?;
            let text = credentials::single_value(account.secret_ref.select(&secret.data)?)?;
            let key = BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('='));
            key.map_err(|_| "the MAC key must be in base64url, as the CA shows it".to_owned())
        };
        decode().map_err(|cause| format!("spec.externalAccount.secretRef: Secret {name}: {cause}"))
    });
    Ok(References {
        ca_pem: ca_pem.transpose()?,
        mac_key: mac_key.transpose()?,
    })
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

    /// Returns the certificate in the Secret if it is the one that the spec asks for.
    pub(super) fn current_certificate(&self) -> Option<IssuedCertificate> {
        let request_id = self.secret.as_ref()?.label(REQUEST_LABEL)?;
        self.stored_certificate()
            .filter(|_| request_id == self.spec.request_id())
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
        let Some(mesh) = &self.spec.mesh else {
            let name = NamespacedName::new(&self.name.namespace, &self.spec.secret_name);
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
        let jobs = all(&View::from_iter(resources), &Mode::Zone("east".to_owned()));
        let outcome = |job: Job| job.references.err().unwrap_or_else(|| "ok".to_owned());
        jobs.into_values().map(outcome).collect()
    }

    #[test]
    fn only_own_secret_is_replaced() {
        let own = certificate("a.shop", &[], &json!({}));
        let secret = |labels| object("TLSSecret", "tls.shop", labels, &json!({}));
        assert_eq!(
            outcomes([own.clone(), secret(&[(REQUEST_LABEL, "old")])]),
            ["ok"]
        );
        assert!(outcomes([own, secret(&[])])[0].contains("was not written by"));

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
