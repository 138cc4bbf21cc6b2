//! The CA settings of a Mesh (mesh-traffic §1.1-§1.3): where the certificate and key are stored,
//! how a builtin CA is generated, and the lifetime of proxy certificates.
//!
//! This module only reads names and settings. It does not parse certificates or generate keys.

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_types::Struct;
use torii_proto::kuma::mesh::v1alpha1::{CertificateAuthorityBackend, Mesh as Spec};

use crate::format::proto_struct;
use crate::kinds::Secret;
use crate::meta::ResourceKey;
use crate::validation::{
    CANNOT_BE_EMPTY, FieldChecker, check_root, is_lower_dns_name, is_simple_duration,
    parse_simple_duration,
};
use crate::violation::Violations;

/// Supported CA backend types.
const BUILTIN: &str = "builtin";
const PROVIDED: &str = "provided";

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
const DEFAULT_CA_VALIDITY: Duration = YEAR.saturating_mul(10);
const DEFAULT_PROXY_CERT_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// Maximum validity. X.509 dates end in the year 9999, and a century is more than enough.
const MAX_VALIDITY: Duration = YEAR.saturating_mul(100);
const DEFAULT_BITS: u32 = 2048;
/// RSA key sizes that the signing library supports.
const SUPPORTED_BITS: [u32; 3] = [2048, 3072, 4096];

/// Where a CA's certificate or key is stored.
#[derive(Clone, PartialEq, Eq)]
pub enum CaDataSource {
    /// In this Secret.
    Secret(ResourceKey),
    /// Inline in the Mesh.
    Inline(Vec<u8>),
}

impl fmt::Debug for CaDataSource {
    /// Omits inline data, which may be a private key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secret(key) => write!(f, "Secret({key})"),
            Self::Inline(_) => f.write_str("Inline(…)"),
        }
    }
}

impl fmt::Display for CaDataSource {
    /// Writes the Secret's key, such as `Secret default/ca-cert`, or says that the data is inline.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Secret(key) => key.fmt(f),
            Self::Inline(_) => f.write_str("the inline data"),
        }
    }
}

/// Settings for generating a builtin CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuiltinCaConfig {
    /// RSA key size, in bits.
    pub bits: u32,
    /// Validity of the CA certificate.
    pub validity: Duration,
}

/// A certificate authority of a Mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaBackend {
    /// Set if the control plane generates the certificate and key.
    pub builtin: Option<BuiltinCaConfig>,
    /// The PEM certificate. A provided CA may have a chain, in which the first certificate signs
    /// and all are trusted.
    pub certificate: CaDataSource,
    /// The PEM private key.
    pub key: CaDataSource,
}

/// Returns the backend that signs proxy certificates, or `None` if mTLS is disabled.
pub fn enabled_backend(spec: &Spec) -> Option<&CertificateAuthorityBackend> {
    let mtls = spec.mtls.as_ref()?;
    mtls.backends
        .iter()
        .find(|backend| !backend.name.is_empty() && backend.name == mtls.enabled_backend)
}

/// Returns the lifetime of proxy certificates: `dpCert.rotation.expiration`, or 24 hours if it is
/// unset or invalid.
pub fn certificate_lifetime(backend: &CertificateAuthorityBackend) -> Duration {
    rotation_expiration(backend)
        .and_then(parse_validity)
        .unwrap_or(DEFAULT_PROXY_CERT_LIFETIME)
}

/// Parses the CA backend at position `index` of a Mesh.
///
/// # Errors
/// Returns the violations, with Kuma's field paths (resources §3.4, second stage).
pub fn parse_backend(
    mesh: &str,
    index: usize,
    backend: &CertificateAuthorityBackend,
) -> Result<CaBackend, Violations> {
    let mut parsed = None;
    let violations = check_root(|checker| {
        parsed = read_backend(mesh, backend, &mut checker.at_index("mtls.backends", index));
    });
    match parsed {
        Some(backend) if violations.is_empty() => Ok(backend),
        _ => Err(violations),
    }
}

/// Validates the CA backends of a Mesh, except for checks that need certificates.
pub(crate) fn check(mesh: &str, spec: &Spec, checker: &mut FieldChecker<'_>) {
    let Some(mtls) = spec.mtls.as_ref().filter(|mtls| !mtls.skip_validation) else {
        return;
    };
    for (index, backend) in mtls.backends.iter().enumerate() {
        read_backend(mesh, backend, &mut checker.at_index("mtls.backends", index));
        // Another rule reports malformed durations.
        let lifetime = rotation_expiration(backend).filter(|text| is_simple_duration(text));
        if lifetime.is_some_and(|text| parse_validity(text).is_none()) {
            let reason = "must be longer than 0 and at most 100y";
            checker.reject("mtls.dpcert.rotation.expiration", reason);
        }
    }
}

/// Returns the keys of the Secrets that `backend` references. Returns none if the backend is
/// invalid.
pub fn referenced_secrets(mesh: &str, backend: &CertificateAuthorityBackend) -> Vec<ResourceKey> {
    let Ok(ca) = parse_backend(mesh, 0, backend) else {
        return Vec::new();
    };
    [ca.certificate, ca.key]
        .into_iter()
        .filter_map(|source| match source {
            CaDataSource::Secret(key) => Some(key),
            CaDataSource::Inline(_) => None,
        })
        .collect()
}

/// Returns the Secret that holds the successor of a CA's Secret during a rotation (decision 040).
pub fn next_secret(current: &ResourceKey) -> ResourceKey {
    ResourceKey::of::<Secret>(&current.mesh, &format!("{}.next", current.name))
}

/// Parses a certificate validity, which must be positive and at most [`MAX_VALIDITY`].
fn parse_validity(text: &str) -> Option<Duration> {
    parse_simple_duration(text).filter(|duration| !duration.is_zero() && *duration <= MAX_VALIDITY)
}

fn rotation_expiration(backend: &CertificateAuthorityBackend) -> Option<&str> {
    let rotation = backend.dp_cert.as_ref()?.rotation.as_ref()?;
    Some(&rotation.expiration)
}

/// The result is usable only if no violation was added.
fn read_backend(
    mesh: &str,
    backend: &CertificateAuthorityBackend,
    checker: &mut FieldChecker<'_>,
) -> Option<CaBackend> {
    match backend.r#type.as_str() {
        BUILTIN => parse_builtin(mesh, backend, &mut checker.at("conf")),
        PROVIDED => parse_provided(mesh, backend, &mut checker.at("conf")),
        _ => {
            // The message recorded from Kuma's Mesh manager.
            checker.reject("type", "could not find installed plugin for this type");
            None
        }
    }
}

fn parse_builtin(
    mesh: &str,
    backend: &CertificateAuthorityBackend,
    checker: &mut FieldChecker<'_>,
) -> Option<CaBackend> {
    let name = |suffix: &str| format!("{mesh}.ca-builtin-{suffix}-{}", backend.name);
    if !is_lower_dns_name(&name("cert")) {
        let reason = format!(
            "the certificate's Secret name {:?} must be a lowercase DNS name of at most 255 characters",
            name("cert")
        );
        checker.reject("mtls.backends.name", reason);
    }
    let settings = proto_struct::get_object(backend.conf.as_ref(), "caCert").and_then(|ca| {
        let bits = proto_struct::get_u32(ca, "RSAbits");
        let expiration = proto_struct::get_str(ca, "expiration");
        bits.and_then(|bits| Ok((bits, expiration?)))
            .map_err(|reason| format!("caCert.{reason}"))
    });
    let (bits, expiration) = match settings {
        Ok(settings) => settings,
        Err(reason) => {
            checker.reject("", reason);
            return None;
        }
    };
    let bits = if bits == 0 { DEFAULT_BITS } else { bits };
    if !SUPPORTED_BITS.contains(&bits) {
        checker.reject("caCert.RSAbits", "must be 2048, 3072 or 4096");
    }
    let validity = match expiration {
        "" => Some(DEFAULT_CA_VALIDITY),
        text => parse_validity(text),
    };
    if validity.is_none() {
        let reason =
            "must be a number followed by y, w, d, h, m, s or ms, longer than 0 and at most 100y";
        checker.reject("caCert.expiration", reason);
    }
    let source = |suffix| CaDataSource::Secret(ResourceKey::of::<Secret>(mesh, &name(suffix)));
    Some(CaBackend {
        builtin: Some(BuiltinCaConfig {
            bits,
            validity: validity?,
        }),
        certificate: source("cert"),
        key: source("key"),
    })
}

fn parse_provided(
    mesh: &str,
    backend: &CertificateAuthorityBackend,
    checker: &mut FieldChecker<'_>,
) -> Option<CaBackend> {
    let mut read = |name: &str| {
        let source = match proto_struct::get_object(backend.conf.as_ref(), name) {
            Ok(Some(object)) => parse_data_source(mesh, object),
            Ok(None) => Err(("", "has to be defined".to_owned())),
            Err(reason) => Err(("", reason)),
        };
        source
            .map_err(|(field, reason)| checker.at(name).reject(field, reason))
            .ok()
    };
    let certificate = read("cert");
    let key = read("key");
    Some(CaBackend {
        builtin: None,
        certificate: certificate?,
        key: key?,
    })
}

/// Parses a data source from a `Struct`. On failure, returns the invalid field and the reason.
fn parse_data_source(mesh: &str, object: &Struct) -> Result<CaDataSource, (&'static str, String)> {
    let text = |field| proto_struct::get_str(Some(object), field).map_err(|reason| ("", reason));
    let has = |field: &str| object.fields.contains_key(field);
    if has("secret") {
        return match text("secret")? {
            "" => Err(("secret", CANNOT_BE_EMPTY.to_owned())),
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
            Ok(data) if data.is_empty() => Err(("inline", CANNOT_BE_EMPTY.to_owned())),
            Ok(data) => Ok(CaDataSource::Inline(data)),
            Err(_) => Err(("inline", "must be base64".to_owned())),
        };
    }
    if has("file") {
        // Kuma reads the file on the control plane host, but Torii's control planes run on several
        // hosts.
        let reason =
            "file sources are not supported: put the certificate or key in a Secret, or inline it";
        return Err(("file", reason.to_owned()));
    }
    let reason = "data source has to be chosen. Available sources: secret, file, inline";
    Err(("", reason.to_owned()))
}

#[cfg(test)]
mod tests;
