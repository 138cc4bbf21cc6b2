//! Issues certificates from the installation's local CA, for the listeners with a local name and no other certificate.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::Deserialize as _;
use serde_json::{Value, json};
use torii_auth::tls::{Ca, CertificateInfo, IssuedCertificate, certificates_from_pem};
use torii_client::RestClient;
use torii_host::Host;
use torii_resource::edge::{ACME_OPTION, ACMECertificate};
use torii_resource::gateway_api::{NamespacedName, TLSSecret};
use torii_resource::kinds::GlobalSecret;
use torii_resource::{JsonKind as _, Kind as _, ResourceKey, labels};
use torii_runtime::clock;

use super::source::OWNER;
use crate::commands::manifests::Manifests;
use crate::error::Failure;
use crate::output::{print, to_yaml};

/// The GlobalSecret with the certificate and the key of the local CA. Zones do not receive it.
const CA_SECRET: &str = "local-ca";
/// The copy of its certificate in the data directory.
const CA_FILE: &str = "local-ca/ca.crt";
/// Validity of a certificate from the local CA, which is the most that Apple's systems accept.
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

/// Provides the Secrets of listeners with local names.
pub(super) struct LocalCertificates<'a> {
    host: &'a Host,
    /// The hostnames about whose CA the user has been told.
    announced: RefCell<BTreeSet<BTreeSet<String>>>,
}

impl<'a> LocalCertificates<'a> {
    pub(super) fn new(host: &'a Host) -> Self {
        Self {
            host,
            announced: RefCell::default(),
        }
    }

    /// Adds the missing Secrets to `manifests`, except those that somebody else has stored. Returns their keys.
    /// A stored certificate that is still good is kept, so all hosts and all starts agree on it.
    pub(super) async fn add_missing(
        &self,
        manifests: &mut Manifests,
        global: &RestClient,
    ) -> Result<BTreeSet<ResourceKey>, Failure> {
        let mut added = BTreeSet::new();
        let mut loaded = None;
        for (name, hosts) in missing_secrets(manifests) {
            let key = ResourceKey::new(TLSSecret::DESCRIPTOR.name, "", &name.resource_name());
            let stored = match global.get(&TLSSecret::DESCRIPTOR, "", &key.name).await {
                Ok(stored) if stored["labels"][labels::OWNER] != OWNER => continue,
                Ok(stored) => TLSSecret::deserialize(&stored["spec"]).ok(),
                Err(error) if error.status() == Some(404) => None,
                Err(error) => return Err(error.into()),
            };
            let ca = match &mut loaded {
                Some(ca) => ca,
                None => loaded.insert(load_ca(global).await?),
            };
            let pair = match stored.filter(|stored| is_current(stored, &hosts, ca)) {
                Some(stored) => stored,
                None => issue(ca, &hosts)?,
            };
            self.announce(hosts, ca);
            let secret = json!({
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": &*name.name, "namespace": &*name.namespace},
                "type": "kubernetes.io/tls",
                "data": {"tls.crt": BASE64.encode(pair.certificate), "tls.key": BASE64.encode(pair.key)},
            });
            manifests.append(&Manifests::from_text(to_yaml(&secret)?)?);
            added.insert(key);
        }
        Ok(added)
    }

    /// Copies the CA's certificate to the data directory, for clients.
    fn announce(&self, hosts: BTreeSet<String>, ca: &Ca) {
        let dir = self.host.dir();
        let written = dir.write(CA_FILE, ca.certificate_pem());
        let names: Vec<_> = hosts.iter().map(String::as_str).collect();
        let text = match written {
            Ok(()) => format!(
                "Clients of {} must trust the local CA in {}",
                names.join(", "),
                dir.file(CA_FILE).display()
            ),
            Err(error) => error.to_string(),
        };
        if self.announced.borrow_mut().insert(hosts) {
            // Serving goes on if the output is closed.
            let _ = print(&text);
        }
    }
}

/// Returns the local CA, after creating it if the store has none.
async fn load_ca(global: &RestClient) -> Result<Ca, Failure> {
    let kind = &GlobalSecret::DESCRIPTOR;
    let mut stored = global.get(kind, "", CA_SECRET).await;
    if stored
        .as_ref()
        .is_err_and(|error| error.status() == Some(404))
    {
        // Its name tells its certificates from those of an earlier CA.
        let name = format!("Torii local CA {:.0}", clock::now());
        let ca = Ca::generate(&name, clock::now()).map_err(failure)?;
        let data = BASE64.encode(format!("{}{}", ca.certificate_pem(), ca.key_pem()));
        let secret = json!({"type": kind.name, "name": CA_SECRET, "data": data});
        match global.create(kind, CA_SECRET, &secret).await {
            Ok(()) => return Ok(ca),
            // Another host was faster.
            Err(error) if error.status() == Some(412) => {
                stored = global.get(kind, "", CA_SECRET).await
            }
            Err(error) => return Err(error.into()),
        }
    }
    let data = BASE64.decode(stored?["data"].as_str().unwrap_or_default());
    let pair = IssuedCertificate::from_pem(&String::from_utf8_lossy(&data.map_err(failure)?));
    let pair = pair.map_err(failure)?;
    Ca::from_pem(&pair.certificate_pem, &pair.key_pem).map_err(failure)
}

/// Returns whether a certificate is from `ca`, has exactly these names, and has a third of its time left.
fn is_current(stored: &TLSSecret, hosts: &BTreeSet<String>, ca: &Ca) -> bool {
    let parse = |pem: &str| {
        let certificates = certificates_from_pem(pem.as_bytes()).ok()?;
        CertificateInfo::parse(certificates.first()?).ok()
    };
    let (Some(leaf), Some(ca)) = (parse(&stored.certificate), parse(ca.certificate_pem())) else {
        return false;
    };
    let left = u64::try_from(leaf.not_after - clock::now().as_second()).unwrap_or(0);
    leaf.issuer == ca.common_name
        && leaf.dns_names.into_iter().collect::<BTreeSet<_>>() == *hosts
        && left > LOCAL_VALIDITY.as_secs() / 3
}

fn issue(ca: &Ca, hosts: &BTreeSet<String>) -> Result<TLSSecret, Failure> {
    let names = hosts.iter().map(String::as_str);
    let subject = names.clone().next().unwrap_or_default();
    let issued = ca.issue(subject, names, LOCAL_VALIDITY, clock::now());
    let issued = issued.map_err(failure)?;
    Ok(TLSSecret {
        certificate: issued.certificate_pem,
        key: issued.key_pem,
    })
}

fn failure(error: impl std::fmt::Display) -> Failure {
    Failure::Other(format!(
        "the local CA in GlobalSecret {CA_SECRET}: {error}. Delete it to get a new one"
    ))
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
