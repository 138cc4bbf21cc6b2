//! Issues certificates from the host's local CA, for the listeners with a local name and no other certificate.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use torii_auth::local_ca::{self, CA_CERTIFICATE};
use torii_client::RestClient;
use torii_resource::edge::{ACME_OPTION, ACMECertificate};
use torii_resource::gateway_api::{NamespacedName, TLSSecret};
use torii_resource::{JsonKind as _, ResourceKey, labels};
use torii_runtime::clock;

use super::files::OWNER;
use super::host::DataDir;
use crate::commands::manifests::Manifests;
use crate::error::Failure;
use crate::output::{print, to_yaml};

const LOCAL_CA_DIR: &str = "local-ca";
/// Validity of a certificate from the local CA, which is the most that Apple's systems accept. Each start
/// issues a new one.
const LOCAL_VALIDITY: Duration = Duration::from_secs(824 * 24 * 3600);
/// Domains for which no public CA issues certificates (RFC 2606, RFC 6762, RFC 8375 and ICANN's `.internal`).
const LOCAL_DOMAINS: [&str; 6] = [
    "localhost",
    "local",
    "internal",
    "test",
    "example",
    "home.arpa",
];

/// Returns whether no public CA issues certificates for a hostname.
pub(super) fn is_local_name(host: &str) -> bool {
    !host.contains('.')
        || LOCAL_DOMAINS
            .iter()
            .any(|domain| host.ends_with(&format!(".{domain}")))
}

/// Returns the Secrets that only listeners with local names use and that no document provides, each with those names.
fn missing_secrets(manifests: &Manifests) -> BTreeMap<NamespacedName, BTreeSet<String>> {
    let mut missing: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    let mut excluded = BTreeSet::new();
    for document in manifests.documents() {
        let key = &document.resource.key;
        let Some((name, namespace)) = key.name.rsplit_once('.') else {
            continue;
        };
        let spec = || serde_json::from_slice::<Value>(&document.resource.spec).unwrap_or_default();
        let secret =
            |name: &Value| NamespacedName::new(namespace, name.as_str().unwrap_or_default());
        let kind = key.kind.as_str();
        if kind == TLSSecret::DESCRIPTOR.name {
            excluded.insert(NamespacedName::new(namespace, name));
        } else if kind == ACMECertificate::DESCRIPTOR.name {
            excluded.insert(secret(&spec()["secretName"]));
        } else if matches!(kind, "Gateway" | "ListenerSet") {
            for listener in items(&spec()["listeners"]) {
                let tls = &listener["tls"];
                for reference in items(&tls["certificateRefs"]) {
                    if reference["namespace"]
                        .as_str()
                        .is_some_and(|other| other != namespace)
                    {
                        continue;
                    }
                    if let Some(host) = listener["hostname"].as_str()
                        && is_local_name(host)
                        && tls["options"][ACME_OPTION].is_null()
                    {
                        missing
                            .entry(secret(&reference["name"]))
                            .or_default()
                            .insert(host.to_owned());
                    } else {
                        excluded.insert(secret(&reference["name"]));
                    }
                }
            }
        }
    }
    missing.retain(|secret, _| !excluded.contains(secret));
    missing
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The certificates that this process has issued. A save that keeps their names does not replace them.
#[derive(Debug)]
pub(super) struct LocalCertificates {
    dir: PathBuf,
    /// The `data` of a Secret, by its hostnames.
    issued: BTreeMap<BTreeSet<String>, Value>,
}

impl LocalCertificates {
    pub(super) fn new(dir: &DataDir) -> Self {
        Self {
            dir: dir.file(LOCAL_CA_DIR),
            issued: BTreeMap::new(),
        }
    }

    /// Adds the missing Secrets to `manifests`, except those that somebody else has stored. Returns their keys.
    pub(super) async fn add_missing(
        &mut self,
        manifests: &mut Manifests,
        global: &RestClient,
    ) -> Result<BTreeSet<ResourceKey>, Failure> {
        let mut added = BTreeSet::new();
        let missing = missing_secrets(manifests);
        self.issued
            .retain(|hosts, _| missing.values().any(|wanted| wanted == hosts));
        for (name, hosts) in missing {
            match global
                .get(&TLSSecret::DESCRIPTOR, "", &name.resource_name())
                .await
            {
                Ok(stored) if stored["labels"][labels::OWNER] != OWNER => continue,
                Err(error) if error.status() != Some(404) => return Err(error.into()),
                _ => {}
            }
            let data = self.issue(hosts)?;
            let secret = json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": &*name.name, "namespace": &*name.namespace},
                "type": "kubernetes.io/tls",
                "data": data,
            });
            manifests.append(&Manifests::from_text(to_yaml(&secret)?)?);
            added.insert(ResourceKey::new(
                TLSSecret::DESCRIPTOR.name,
                "",
                &name.resource_name(),
            ));
        }
        Ok(added)
    }

    fn issue(&mut self, hosts: BTreeSet<String>) -> Result<Value, Failure> {
        if let Some(data) = self.issued.get(&hosts) {
            return Ok(data.clone());
        }
        let failure = |error: &dyn std::fmt::Display| Failure::Other(format!("local CA: {error}"));
        let names: Vec<_> = hosts.iter().map(String::as_str).collect();
        let subject = names.first().copied().unwrap_or_default();
        let certificate = local_ca::load_or_create(&self.dir, "Torii local CA", clock::now())
            .map_err(|error| failure(&error))?
            .issue(subject, names.iter().copied(), LOCAL_VALIDITY, clock::now())
            .map_err(|error| failure(&error))?;
        // Serving goes on if the output is closed.
        let _ = print(&format!(
            "Clients of {} must trust the local CA in {}",
            names.join(", "),
            self.dir.join(CA_CERTIFICATE).display()
        ));
        let data = json!({
            "tls.crt": BASE64.encode(&certificate.certificate_pem),
            "tls.key": BASE64.encode(&certificate.key_pem),
        });
        self.issued.insert(hosts, data.clone());
        Ok(data)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_secrets_of_local_names_without_acme_are_issued() {
        let text = "
type: Gateway
name: edge.shop
spec:
  gatewayClassName: torii-global
  listeners:
  - {name: a, protocol: HTTPS, port: 443, hostname: a.test, tls: {certificateRefs: [{name: local}]}}
  - {name: b, protocol: HTTPS, port: 443, hostname: '*.b.test', tls: {certificateRefs: [{name: local}]}}
  - {name: c, protocol: HTTPS, port: 443, hostname: c.test, tls: {certificateRefs: [{name: mixed}]}}
  - {name: d, protocol: HTTPS, port: 443, hostname: example.com, tls: {certificateRefs: [{name: mixed}]}}
  - {name: e, protocol: HTTPS, port: 443, hostname: e.test, tls: {certificateRefs: [{name: e, namespace: other}]}}
  - {name: f, protocol: HTTPS, port: 443, hostname: f.test, tls: {certificateRefs: [{name: f}], options: {torii.io/acme: letsencrypt}}}
";
        let missing = missing_secrets(&Manifests::from_text(text.to_owned()).unwrap());
        let hosts = BTreeSet::from(["a.test", "*.b.test"].map(str::to_owned));
        assert_eq!(
            missing,
            BTreeMap::from([(NamespacedName::new("shop", "local"), hosts)])
        );
    }
}
