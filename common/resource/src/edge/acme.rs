//! ACMECertificate, and the state of its orders that zones need.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::secure_url;
use super::{KeyRef, NameRef};
use crate::gateway_api::{Listener, descriptor};
use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor};
use crate::name::is_subdomain;
use crate::validation::{FieldChecker, check_spec};
use crate::violation::Violations;

/// The TLS option of a listener that orders its certificate. The value is a directory, as in
/// [`ACMECertificate::directory`]. Setting it accepts the terms of that CA.
pub const ACME_OPTION: &str = "torii.io/acme";

const DIRECTORIES: [(&str, &str); 2] = [
    (
        "letsencrypt",
        "https://acme-v02.api.letsencrypt.org/directory",
    ),
    (
        "letsencrypt-staging",
        "https://acme-staging-v02.api.letsencrypt.org/directory",
    ),
];

/// Orders and renews a certificate with ACME's HTTP-01 challenge. The gateways whose listeners use the
/// Secret answer the challenge on their HTTP listeners, which must be reachable on port 80.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ACMECertificate {
    /// The hostnames, without wildcards. Required.
    pub dns_names: Vec<String>,
    /// The TLS Secret to write, in the same namespace. A Secret that Torii did not create is never
    /// changed. Required.
    pub secret_name: String,
    /// Writes a Kuma Secret in this mesh instead, for a MeshGateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mesh: Option<String>,
    /// The URL of the CA's directory, `letsencrypt` (the default) or `letsencrypt-staging`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// Must be true, to accept the CA's terms of service. Required.
    pub accept_terms: bool,
    /// A profile that the CA offers, such as `shortlived`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile: Option<String>,
    /// The account at the CA, if it requires one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub external_account: Option<ExternalAccount>,
    /// A ConfigMap with the key `ca.crt` that verifies the CA's server. Defaults to the system's CAs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_ref: Option<NameRef>,
}

/// An external account binding (RFC 8555 §7.3.4).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ExternalAccount {
    /// The key identifier from the CA. Required.
    pub key_id: String,
    /// The Secret with the MAC key, in base64url as the CA shows it. Required.
    pub secret_ref: KeyRef,
}

/// Returns a short name for a value, which is the same on every control plane.
pub(super) fn digest(value: &impl Serialize) -> String {
    let hash = blake3::hash(&serde_json::to_vec(value).unwrap_or_default());
    hash.to_hex()[..32].to_owned()
}

impl ACMECertificate {
    /// Returns what a listener's [`ACME_OPTION`] asks for, or `None` if it has none.
    ///
    /// # Errors
    /// Returns why the listener cannot have the option.
    pub fn of_listener(listener: &Listener) -> Option<Result<Self, String>> {
        let tls = listener.tls.as_ref()?;
        let directory = tls.options.get(ACME_OPTION)?;
        let [secret] = &tls.certificate_refs[..] else {
            return Some(Err(
                "needs exactly one entry in certificateRefs, which names the Secret to write"
                    .to_owned(),
            ));
        };
        if secret.namespace.is_some() {
            return Some(Err("writes the Secret in the same namespace: remove the namespace from certificateRefs".to_owned()));
        }
        let Some(hostname) = listener.hostname.clone() else {
            return Some(Err("needs a listener with a hostname".to_owned()));
        };
        let certificate = Self {
            dns_names: vec![hostname],
            secret_name: secret.name.clone(),
            directory: Some(directory.clone()),
            accept_terms: true,
            ..Self::default()
        };
        Some(match certificate.violations().iter().next() {
            Some(violation) => Err(format!(
                "would create an invalid ACMECertificate: {violation}"
            )),
            None => Ok(certificate),
        })
    }

    /// Decodes and validates a stored spec.
    ///
    /// # Errors
    /// Returns the first invalid field and the cause.
    pub fn parse(resource: &crate::Resource) -> Result<Self, String> {
        let spec = Self::decode(&resource.spec).map_err(|violations| violations.to_string())?;
        if spec.mesh.is_some() && super::is_tenant(resource) {
            return Err("spec.mesh: only an administrator of all MeshGateways may write a mesh's Secret: remove it".to_owned());
        }
        match spec.violations().iter().next() {
            Some(violation) => Err(violation.to_string()),
            None => Ok(spec),
        }
    }

    /// Returns the URL of the directory.
    pub fn directory_url(&self) -> &str {
        let name = self.directory.as_deref().unwrap_or(DIRECTORIES[0].0);
        DIRECTORIES
            .iter()
            .find(|(known, _)| *known == name)
            .map_or(name, |(_, url)| url)
    }

    /// Identifies the certificate that is asked for. If it changes, a new one is ordered.
    pub fn request_id(&self) -> String {
        let names: std::collections::BTreeSet<_> = self.dns_names.iter().collect();
        digest(&(
            names,
            self.directory_url(),
            &self.profile,
            &self.mesh,
            &self.external_account,
        ))
    }

    /// Identifies the account of a certificate in `namespace`. Namespaces share no account, because
    /// a CA lets an account order any name that it has proved before.
    pub fn account_id(&self, namespace: &str) -> String {
        let external = self
            .external_account
            .as_ref()
            .map(|account| &account.key_id);
        digest(&(namespace, self.directory_url(), external))
    }

    fn violations(&self) -> Violations {
        check_spec(|checker| self.check(checker))
    }

    fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.entries("dnsNames", &self.dns_names, 1, |name, checker| {
            if name.starts_with('*') {
                checker.reject(
                    "",
                    "cannot be a wildcard, which needs the DNS-01 challenge: list each name",
                );
            } else {
                let is_valid = name.len() <= 253
                    && is_subdomain(name)
                    && name.parse::<std::net::IpAddr>().is_err();
                checker.reject_if(!is_valid, "", "must be a DNS name in lowercase");
            }
        });
        let is_name = self.secret_name.len() <= 253 && is_subdomain(&self.secret_name);
        checker.reject_if(!is_name, "secretName", "must be the name of a Secret");
        checker.reject_if_some(
            "directory",
            secure_url(self.directory_url())
                .err()
                .map(|cause| format!("{cause}, letsencrypt or letsencrypt-staging")),
        );
        checker.reject_if(
            !self.accept_terms,
            "acceptTerms",
            "must be true, to accept the CA's terms of service",
        );
        checker.optional("profile", self.profile.as_deref(), |profile, checker| {
            checker.printable("", profile)
        });
        checker.optional("caRef", self.ca_ref.as_ref(), NameRef::check);
        checker.optional(
            "externalAccount",
            self.external_account.as_ref(),
            |account, checker| {
                checker.printable("keyId", &account.key_id);
                account.secret_ref.check(&mut checker.at("secretRef"));
            },
        );
    }
}

impl JsonKind for ACMECertificate {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;

    const DESCRIPTOR: Descriptor = descriptor("ACMECertificate", "acmecertificates", &[]);

    fn validate_strict(spec: &Self, _: &AdmissionContext<'_>) -> Violations {
        spec.violations()
    }
}

/// The state of the ACMECertificate with the same name. The control plane that has it writes this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ACMEStatus {
    /// The version of the ACMECertificate that the other fields are about.
    pub request_id: String,
    /// The thumbprint of the account's key, with which gateways answer challenges. It is not secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thumbprint: Option<String>,
    /// When the certificate in the Secret expires. Absent until there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_after: Option<String>,
    /// Why the last attempt failed. It is repeated until it succeeds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl JsonKind for ACMEStatus {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;

    const DESCRIPTOR: Descriptor = descriptor("ACMEStatus", "acmestatuses", &[]);
}
