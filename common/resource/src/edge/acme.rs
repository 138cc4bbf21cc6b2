//! ACMECertificate, and the state of its orders that zones need.

pub(super) mod dns01;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::secure_url;
use super::{KeyRef, NameRef};
use crate::gateway_api::status::{ApiCondition, ApiConditionStatus, ISSUED};
use crate::gateway_api::{Listener, descriptor};
use crate::hostname::covers;
use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor};
use crate::name::is_subdomain;
use crate::validation::{FieldChecker, check_spec};
use crate::violation::Violations;
use dns01::Dns01;

/// The TLS option of a listener that orders its certificate. The value is a directory, as in
/// [`ACMECertificate::directory`]. Setting it accepts the terms of that CA.
pub const ACME_OPTION: &str = "torii.io/acme";
/// Marks a Secret that the ACME controller wrote, and may replace. The value is the
/// [`ACMECertificate::request_id`] that its certificate was ordered for.
pub const REQUEST_LABEL: &str = "acme.torii.io/request";
/// Sets [`ACMECertificate::contact`].
const CONTACT_OPTION: &str = "torii.io/acme-contact";
/// Sets [`ACMECertificate::route_hostnames`], separated by commas.
const HOSTNAMES_OPTION: &str = "torii.io/acme-hostnames";

/// Returns whether all TLS options of a listener, given by their names, have an effect.
pub fn has_only_acme_options<'a>(names: impl Iterator<Item = &'a String>) -> bool {
    let names: Vec<_> = names.map(String::as_str).collect();
    let known = [ACME_OPTION, CONTACT_OPTION, HOSTNAMES_OPTION];
    names.is_empty()
        || names.contains(&ACME_OPTION) && names.iter().all(|name| known.contains(name))
}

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

/// Orders and renews a certificate with ACME. Without `dns01`, the gateways whose listeners use the
/// Secret answer the HTTP-01 challenge on their HTTP listeners, which must be reachable on port 80.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct ACMECertificate {
    /// The hostnames. A wildcard needs `dns01`. May be empty only with `routeHostnames`.
    pub dns_names: Vec<String>,
    /// Orders one more certificate for each hostname of a route that matches an entry: a name, `*.DOMAIN`
    /// or `*`. The route must be on an HTTPS listener in this namespace that refers to `secretName`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub route_hostnames: Vec<String>,
    /// How many certificates `routeHostnames` orders for the routes of each other namespace. Defaults to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_hostnames_per_namespace: Option<u32>,
    /// Torii sets this on the certificates that it creates for `routeHostnames`. Each writes a Secret of its
    /// own, which the listeners that refer to `secretName` serve. Defaults to false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub for_routes: bool,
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
    /// The email address of the account at the CA, which the certificates of a namespace share.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contact: Option<String>,
    /// Proves the names with DNS records, for wildcards and for hosts that the CA cannot reach.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dns01: Option<Dns01>,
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

fn is_dns_name(name: &str) -> bool {
    name.len() <= 253 && is_subdomain(name) && name.parse::<std::net::IpAddr>().is_err()
}

/// RFC 8555 §7.3 allows one address, without header fields.
fn is_email_address(text: &str) -> bool {
    let Some((user, domain)) = text.split_once('@') else {
        return false;
    };
    (1..=64).contains(&user.len())
        && user
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || ".+-_'=".contains(c))
        && is_dns_name(&domain.to_ascii_lowercase())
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
        let mut certificate = Self {
            secret_name: secret.name.clone(),
            directory: Some(directory.clone()),
            accept_terms: true,
            contact: tls.options.get(CONTACT_OPTION).cloned(),
            ..Self::default()
        };
        let hostname = listener.hostname.as_deref().unwrap_or("*");
        match (tls.options.get(HOSTNAMES_OPTION), hostname.starts_with('*')) {
            (None, false) => certificate.dns_names.push(hostname.to_owned()),
            (Some(allowed), true) if listener.protocol == "HTTPS" => {
                certificate.route_hostnames = allowed
                    .split(',')
                    .map(|name| name.trim().to_owned())
                    .collect();
            }
            (None, true) => {
                return Some(Err(format!(
                    "needs a listener with an exact hostname: add the option {HOSTNAMES_OPTION} to order certificates for the hostnames of routes, or write an ACMECertificate with dns01 for a wildcard"
                )));
            }
            (Some(_), _) => {
                return Some(Err(format!(
                    "{HOSTNAMES_OPTION} needs an HTTPS listener with a wildcard or no hostname: remove it"
                )));
            }
        }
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
        let has_webhook = spec.dns01.as_ref().is_some_and(|dns| dns.webhook.is_some());
        if has_webhook && super::is_tenant(resource) {
            return Err("spec.dns01.webhook: only an administrator of all MeshGateways may use a webhook: use rfc2136, or ask an administrator to order the certificate".to_owned());
        }
        match spec.violations().iter().next() {
            Some(violation) => Err(violation.to_string()),
            None => Ok(spec),
        }
    }

    /// Returns the certificate that `routeHostnames` orders for the normalized hostname of a route. There
    /// is none for a wildcard.
    pub fn for_route(&self, hostname: &str) -> Option<Self> {
        let is_allowed = self
            .route_hostnames
            .iter()
            .any(|allowed| covers(allowed, hostname));
        (is_allowed && is_dns_name(hostname)).then(|| Self {
            dns_names: vec![hostname.to_owned()],
            route_hostnames: Vec::new(),
            max_hostnames_per_namespace: None,
            for_routes: true,
            ..self.clone()
        })
    }

    /// Returns the only name of a certificate with `forRoutes`.
    pub fn route_hostname(&self) -> Option<&str> {
        match &self.dns_names[..] {
            [hostname] if self.for_routes => Some(hostname.as_str()),
            _ => None,
        }
    }

    /// Returns the name of the Secret that gets the certificate.
    pub fn written_secret(&self) -> String {
        let Some(hostname) = self.route_hostname() else {
            return self.secret_name.clone();
        };
        // The name must fit a label.
        let prefix = hostname.get(..46).unwrap_or(hostname).trim_end_matches('.');
        format!("{prefix}-{}", &digest(&(&self.secret_name, hostname))[..16])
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
        let min_names = usize::from(self.route_hostnames.is_empty());
        checker.entries("dnsNames", &self.dns_names, min_names, |name, checker| {
            let domain = name.strip_prefix("*.");
            if domain.is_some() && self.dns01.is_none() {
                checker.reject(
                    "",
                    "is a wildcard, which needs the DNS-01 challenge: set dns01, or list each name",
                );
            } else {
                checker.reject_if(
                    !is_dns_name(domain.unwrap_or(name)),
                    "",
                    "must be a DNS name in lowercase",
                );
            }
        });
        checker.entries(
            "routeHostnames",
            &self.route_hostnames,
            0,
            |name, checker| {
                let is_valid = name == "*" || is_dns_name(name.strip_prefix("*.").unwrap_or(name));
                checker.reject_if(
                    !is_valid,
                    "",
                    "must be a DNS name in lowercase, *.DOMAIN or *",
                );
            },
        );
        let has_routes = !self.route_hostnames.is_empty();
        checker.reject_if(
            has_routes && self.mesh.is_some(),
            "routeHostnames",
            "is not supported for a MeshGateway: list the names in dnsNames",
        );
        checker.reject_if(
            !has_routes && self.max_hostnames_per_namespace.is_some(),
            "maxHostnamesPerNamespace",
            "needs routeHostnames",
        );
        let has_one_name = self.route_hostname().is_some_and(is_dns_name);
        checker.reject_if(
            self.for_routes && (!has_one_name || has_routes || self.mesh.is_some()),
            "forRoutes",
            "is set by Torii: use routeHostnames",
        );
        checker.optional("contact", self.contact.as_deref(), |contact, checker| {
            checker.reject_if(
                !is_email_address(contact),
                "",
                "must be one email address, such as ops@example.com",
            );
        });
        checker.optional("dns01", self.dns01.as_ref(), Dns01::check);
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
    /// How many attempts in a row have failed, which decides the delay until the next.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<u32>,
    /// The entries of `dnsNames` that the certificate in the Secret lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_names: Vec<String>,
    /// Whether the certificate in the Secret had at most a fifth of its lifetime left at the last attempt.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub expires_soon: bool,
}

impl ACMEStatus {
    /// Returns the condition `torii.io/Issued`.
    pub fn condition(&self) -> ApiCondition {
        let pending = |message: &str| ApiCondition {
            status: ApiConditionStatus::Unknown,
            ..ApiCondition::new(ISSUED, false, "Pending", message)
        };
        let missing = self.missing_names.join(", ");
        let (reason, message) = match (&self.not_after, &self.error) {
            (Some(time), None) if missing.is_empty() => {
                return ApiCondition::new(
                    ISSUED,
                    true,
                    "Issued",
                    format!("the certificate expires at {time}"),
                );
            }
            (_, None) => return pending("the certificate is being ordered"),
            (None, Some(cause)) => ("OrderFailed", cause.clone()),
            (Some(time), Some(cause)) if self.expires_soon => (
                "ExpiresSoon",
                format!(
                    "the certificate is valid only until {time}, and cannot be renewed: {cause}"
                ),
            ),
            (Some(time), Some(cause)) if missing.is_empty() => (
                "RenewalFailed",
                format!("the certificate that expires at {time} stays in use: {cause}"),
            ),
            (Some(time), Some(cause)) => (
                "NamesMissing",
                format!("the certificate that expires at {time} lacks {missing}: {cause}"),
            ),
        };
        ApiCondition::new(ISSUED, false, reason, message)
    }
}

impl JsonKind for ACMEStatus {
    type Spec = Self;

    const SYSTEM_NAMESPACE_ONLY: bool = false;

    const DESCRIPTOR: Descriptor = descriptor("ACMEStatus", "acmestatuses", &[]);
}
