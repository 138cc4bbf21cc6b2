//! Certificate authority of a Mesh, in its own words (mesh-traffic §1.1-§1.3): where its certificate and key are, how a
//! builtin one is made, how long the certificates of proxies last.
//!
//! Knows names and settings; reads no certificate, makes no key.

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_types::Struct;
use torii_proto::kuma::mesh::v1alpha1::{CertificateAuthorityBackend, Mesh as Spec};

use crate::format::proto_struct;
use crate::kinds::Secret;
use crate::meta::ResourceKey;
use crate::validation::{CANNOT_BE_EMPTY, is_lower_dns_name, is_simple_duration, simple_duration};
use crate::violation::Violations;

/// Types of backend that this control plane can be.
const BUILTIN: &str = "builtin";
const PROVIDED: &str = "provided";

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
const DEFAULT_VALIDITY: Duration = YEAR.saturating_mul(10);
const DEFAULT_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// X.509 ends with the year 9999; nobody needs more than a century.
const LONGEST: Duration = YEAR.saturating_mul(100);
const DEFAULT_BITS: u32 = 2048;
/// Keys that the library signs with.
const BITS: [u32; 3] = [2048, 3072, 4096];

/// Place of a certificate or key of an authority.
#[derive(Clone, PartialEq, Eq)]
pub enum CaDataSource {
    /// In this Secret.
    Secret(ResourceKey),
    /// In the Mesh itself.
    Inline(Vec<u8>),
}

impl fmt::Debug for CaDataSource {
    /// Without what is inline: it may be a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secret(key) => write!(f, "Secret({key})"),
            Self::Inline(_) => f.write_str("Inline(…)"),
        }
    }
}

impl fmt::Display for CaDataSource {
    /// `Secret default/ca-cert`, or that it is inline.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secret(key) => key.fmt(f),
            Self::Inline(_) => f.write_str("the inline text"),
        }
    }
}

/// Settings with which a builtin authority is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuiltinCaConfig {
    /// Bits of its RSA key.
    pub bits: u32,
    /// Validity of its certificate.
    pub validity: Duration,
}

/// A certificate authority of a Mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaBackend {
    /// Set when the control plane makes certificate and key itself.
    pub builtin: Option<BuiltinCaConfig>,
    /// PEM of the certificate, for a provided one possibly of a chain: the first signs, all are trusted.
    pub certificate: CaDataSource,
    /// PEM of the private key.
    pub key: CaDataSource,
}

/// The backend that signs for the mesh's proxies; `None`: the mesh has no mTLS.
pub fn enabled(spec: &Spec) -> Option<&CertificateAuthorityBackend> {
    let mtls = spec.mtls.as_ref()?;
    mtls.backends
        .iter()
        .find(|backend| !backend.name.is_empty() && backend.name == mtls.enabled_backend)
}

/// Validity of a proxy's certificate: `dpCert.rotation.expiration`, or a day when that says nothing usable.
pub fn certificate_lifetime(backend: &CertificateAuthorityBackend) -> Duration {
    rotation(backend)
        .and_then(usable)
        .unwrap_or(DEFAULT_LIFETIME)
}

/// The authority that the `index`-th backend of a Mesh describes.
///
/// # Errors
/// What is wrong with it, at Kuma's paths (resources §3.4, second stage).
pub fn authority(
    mesh: &str,
    index: usize,
    backend: &CertificateAuthorityBackend,
) -> Result<CaBackend, Violations> {
    let path = format!("mtls.backends[{index}]");
    let mut violations = Violations::new();
    let found = match backend.r#type.as_str() {
        BUILTIN => builtin(mesh, &path, backend, &mut violations),
        PROVIDED => provided(mesh, &path, backend, &mut violations),
        _ => {
            // What Kuma's Mesh manager says of the plugin (recorded).
            let reason = "could not find installed plugin for this type";
            violations.add(format!("{path}.type"), reason);
            None
        }
    };
    found.filter(|_| violations.is_empty()).ok_or(violations)
}

/// Checks the authorities of a Mesh as far as it can be done without certificates.
pub(crate) fn check(mesh: &str, spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    let Some(mtls) = spec.mtls.as_ref().filter(|mtls| !mtls.skip_validation) else {
        return violations;
    };
    for (index, backend) in mtls.backends.iter().enumerate() {
        if let Err(found) = authority(mesh, index, backend) {
            violations.extend(found);
        }
        // Texts that are no durations are another rule's.
        let lifetime = rotation(backend).filter(|text| is_simple_duration(text));
        if lifetime.is_some_and(|text| usable(text).is_none()) {
            violations.add(
                "mtls.dpcert.rotation.expiration",
                "must be longer than 0 and at most 100y",
            );
        }
    }
    violations
}

/// The Secrets that the `backend` of `mesh` needs, by name; nothing for a backend that cannot be read.
pub fn secrets(mesh: &str, backend: &CertificateAuthorityBackend) -> Vec<ResourceKey> {
    let Ok(authority) = authority(mesh, 0, backend) else {
        return Vec::new();
    };
    [authority.certificate, authority.key]
        .into_iter()
        .filter_map(|source| match source {
            CaDataSource::Secret(key) => Some(key),
            CaDataSource::Inline(_) => None,
        })
        .collect()
}

/// A duration that a certificate can last.
fn usable(text: &str) -> Option<Duration> {
    simple_duration(text).filter(|duration| !duration.is_zero() && *duration <= LONGEST)
}

fn rotation(backend: &CertificateAuthorityBackend) -> Option<&str> {
    let rotation = backend.dp_cert.as_ref()?.rotation.as_ref()?;
    Some(&rotation.expiration)
}

fn builtin(
    mesh: &str,
    path: &str,
    backend: &CertificateAuthorityBackend,
    violations: &mut Violations,
) -> Option<CaBackend> {
    let path = format!("{path}.conf");
    let name = |what: &str| format!("{mesh}.ca-builtin-{what}-{}", backend.name);
    if !is_lower_dns_name(&name("cert")) {
        violations.add(
            format!("{path}.mtls.backends.name"),
            format!(
                "{:?}, the name of the secret with the certificate, must be a lower case DNS name of at most 255 \
                 characters",
                name("cert")
            ),
        );
    }
    let settings = proto_struct::object(backend.conf.as_ref(), "caCert").and_then(|ca| {
        let bits = proto_struct::unsigned(ca, "RSAbits");
        let expiration = proto_struct::text(ca, "expiration");
        bits.and_then(|bits| Ok((bits, expiration?)))
            .map_err(|reason| format!("caCert.{reason}"))
    });
    let (bits, expiration) = match settings {
        Ok(settings) => settings,
        Err(reason) => {
            violations.add(path, reason);
            return None;
        }
    };
    let bits = if bits == 0 { DEFAULT_BITS } else { bits };
    if !BITS.contains(&bits) {
        violations.add(
            format!("{path}.caCert.RSAbits"),
            "must be 2048, 3072 or 4096",
        );
    }
    let validity = match expiration {
        "" => Some(DEFAULT_VALIDITY),
        text => {
            simple_duration(text).filter(|validity| !validity.is_zero() && *validity <= LONGEST)
        }
    };
    if validity.is_none() {
        violations.add(
            format!("{path}.caCert.expiration"),
            "has to be a number and one of y, w, d, h, m, s, ms, longer than 0 and at most 100y",
        );
    }
    let source = |what| CaDataSource::Secret(ResourceKey::of::<Secret>(mesh, &name(what)));
    Some(CaBackend {
        builtin: Some(BuiltinCaConfig {
            bits,
            validity: validity?,
        }),
        certificate: source("cert"),
        key: source("key"),
    })
}

fn provided(
    mesh: &str,
    path: &str,
    backend: &CertificateAuthorityBackend,
    violations: &mut Violations,
) -> Option<CaBackend> {
    let mut read = |name: &str| {
        let path = format!("{path}.conf.{name}");
        match proto_struct::object(backend.conf.as_ref(), name) {
            Ok(Some(object)) => source(mesh, object)
                .map_err(|(field, reason)| violations.add(format!("{path}{field}"), reason))
                .ok(),
            Ok(None) => {
                violations.add(path, "has to be defined");
                None
            }
            Err(reason) => {
                violations.add(path, reason);
                None
            }
        }
    };
    let (certificate, key) = (read("cert"), read("key"));
    Some(CaBackend {
        builtin: None,
        certificate: certificate?,
        key: key?,
    })
}

/// A data source as an open object; or which field of it is wrong, and why.
fn source(mesh: &str, object: &Struct) -> Result<CaDataSource, (&'static str, String)> {
    let text = |field| proto_struct::text(Some(object), field).map_err(|reason| ("", reason));
    let has = |field: &str| object.fields.contains_key(field);
    if has("secret") {
        return match text("secret")? {
            "" => Err((".secret", CANNOT_BE_EMPTY.to_owned())),
            name => Ok(CaDataSource::Secret(ResourceKey::of::<Secret>(mesh, name))),
        };
    }
    if has("inlineString") {
        return Ok(CaDataSource::Inline(
            text("inlineString")?.as_bytes().to_vec(),
        ));
    }
    if has("inline") {
        let encoded: String = text("inline")?.split_whitespace().collect();
        return match STANDARD.decode(encoded) {
            Ok(data) if data.is_empty() => Err((".inline", CANNOT_BE_EMPTY.to_owned())),
            Ok(data) => Ok(CaDataSource::Inline(data)),
            Err(_) => Err((".inline", "must be base64".to_owned())),
        };
    }
    if has("file") {
        // Kuma reads it where the control plane runs; ours runs in several places.
        let reason = "files are not read: put the certificate or key into a Secret, or inline";
        return Err((".file", reason.to_owned()));
    }
    let reason = "data source has to be chosen. Available sources: secret, file, inline";
    Err(("", reason.to_owned()))
}

#[cfg(test)]
mod tests;
