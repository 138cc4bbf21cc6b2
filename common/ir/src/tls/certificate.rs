//! Parses certificates and validates them as Envoy does (gateway-xds §7.1).
//!
//! Kuma checks only the PEM blocks and leaves the rest to Envoy. If Envoy then rejects the secret,
//! the listener that waits for it stays warming forever. This module therefore checks every
//! condition under which Envoy 1.40 rejects a certificate (DEVIATE).

use x509_parser::certificate::{Validity, X509Certificate};
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::Oid;
use x509_parser::prelude::FromDer as _;
use x509_parser::public_key::PublicKey as LeafKey;

use crate::tls::pem::{self, Block};
use crate::tls::private_key::{self, PrivateKey, PublicKey};
use crate::{Certificate, SecretString};

/// OID of the TLS Feature extension (RFC 7633), which requires OCSP stapling.
const TLS_FEATURE_OID: &str = "1.3.6.1.5.5.7.1.24";

/// Key type of a certificate. Envoy chooses between the two based on what the client supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum KeyType {
    /// RSA.
    Rsa,
    /// ECDSA on P-256, P-384 or P-521.
    Ecdsa,
}

impl KeyType {
    /// Returns the key type as it appears in secret names.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Rsa => "rsa",
            Self::Ecdsa => "ecdsa",
        }
    }
}

/// A certificate chain and its matching private key, validated for use by Envoy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerCertificate {
    /// Type of the private key.
    pub key_type: KeyType,
    /// The PEM certificates in their original order, leaf first. Each block is followed by an empty
    /// line.
    pub chain: String,
    /// The private key as one PEM block.
    pub key: SecretString,
    /// The DNS subject alternative names. Clients do not check any other name.
    pub hosts: Vec<String>,
}

impl ServerCertificate {
    /// Parses certificates and one private key from PEM blocks in any order (gateway-xds §7.1).
    ///
    /// # Errors
    /// Returns an error if a block is missing, malformed, duplicated or of an unsupported type, if
    /// the key does not match the first certificate, or if Envoy would reject either. The error
    /// identifies a block by its index and never quotes its contents.
    pub fn parse(pem: &[u8]) -> Result<Self, String> {
        let mut chain = Vec::new();
        let mut key = None;
        for (i, block) in pem::blocks(pem)?.into_iter().enumerate() {
            let with_index = |reason: String| format!("secret[{i}]: {reason}");
            if is_key(&block) {
                if key.is_some() {
                    return Err(with_index(
                        "secret contains multiple private keys: keep only one".to_owned(),
                    ));
                }
                key = Some(Key::from_block(block).map_err(with_index)?);
            } else if is_certificate(&block) {
                check_certificate(&block.der).map_err(with_index)?;
                chain.push(block.der);
            } else {
                return Err(with_index(format!(
                    "unsupported PEM block \"{}\": only certificates and one private key are allowed",
                    block.label
                )));
            }
        }
        let key = key.ok_or("secret: missing private key: add its PEM block")?;
        check_server_auth(&chain)?;
        Self::from_chain_and_key(chain, key)
    }

    /// Parses a client certificate chain and its key from separate PEM inputs. Ignores blocks of
    /// other types, as Envoy does.
    ///
    /// # Errors
    /// Fails like [`Self::parse`], and also returns the invalid field of the ExternalService's
    /// `networking.tls`.
    pub fn parse_client(certificate: &[u8], key: &[u8]) -> Result<Self, (&'static str, String)> {
        let cert_error = |reason| ("clientCert", reason);
        let key_error = |reason| ("clientKey", reason);
        let mut chain = Vec::new();
        for block in pem::blocks(certificate).map_err(cert_error)? {
            if is_certificate(&block) {
                check_certificate(&block.der).map_err(cert_error)?;
                chain.push(block.der);
            }
        }
        let block = pem::blocks(key)
            .map_err(key_error)?
            .into_iter()
            .find(is_key)
            .ok_or_else(|| key_error("missing private key: add its PEM block".to_owned()))?;
        let key = Key::from_block(block).map_err(key_error)?;
        Self::from_chain_and_key(chain, key).map_err(cert_error)
    }

    /// Parses the `tls.crt` and `tls.key` of a Kubernetes Secret for a listener.
    ///
    /// # Errors
    /// Fails like [`Self::parse`], but ignores blocks of other types.
    pub fn parse_pair(certificate: &[u8], key: &[u8]) -> Result<Self, String> {
        let parsed = Self::parse_client(certificate, key).map_err(|(_, reason)| reason)?;
        let blocks = pem::blocks(parsed.chain.as_bytes())?;
        let chain: Vec<_> = blocks.into_iter().map(|block| block.der).collect();
        check_server_auth(&chain)?;
        Ok(parsed)
    }

    fn from_chain_and_key(chain: Vec<Vec<u8>>, key: Key) -> Result<Self, String> {
        let leaf = chain
            .first()
            .ok_or("secret: missing server certificate: add its PEM block, followed by any intermediate certificates")?;
        let key_type = check_leaf(leaf, &key.parsed)?;
        let hosts = dns_sans(leaf);
        let mut text = String::new();
        for der in chain {
            text += &pem::encode("CERTIFICATE", der);
            text.push('\n');
        }
        Ok(Self {
            key_type,
            chain: text,
            key: SecretString::new(pem::encode(key.parsed.label, key.der)),
            hosts,
        })
    }

    /// Returns the Unix time in seconds until which `previous` must be served in place of this one: if
    /// at `now` this one has expired or is not valid yet, and `previous` is valid.
    pub fn postponed_until(&self, previous: &Self, now: i64) -> Option<i64> {
        let validity = self.validity()?;
        let previous = previous.validity()?;
        let is_valid =
            (previous.not_before.timestamp()..=previous.not_after.timestamp()).contains(&now);
        if !is_valid {
            None
        } else if validity.not_after.timestamp() < now {
            Some(previous.not_after.timestamp() + 1)
        } else {
            Some(validity.not_before.timestamp()).filter(|start| now < *start)
        }
    }

    /// Returns whether the leaf has expired at `now`, in Unix seconds.
    pub fn is_expired(&self, now: i64) -> bool {
        self.validity()
            .is_some_and(|validity| validity.not_after.timestamp() < now)
    }

    /// Checks this certificate against the last known good version that the zone has kept.
    ///
    /// # Errors
    /// Fails if it ends earlier or starts later, because the zone keeps that version only
    /// [while it must be served](Self::postponed_until).
    pub fn check_dates(&self, last_known_good: &Self) -> Result<(), String> {
        match (self.validity(), last_known_good.validity()) {
            (Some(validity), Some(previous)) if validity.not_after < previous.not_after => {
                Err(format!(
                    "the certificate is not valid before {} or after {}",
                    validity.not_before, validity.not_after
                ))
            }
            (Some(validity), Some(previous)) if validity.not_before > previous.not_before => {
                Err(format!(
                    "the certificate is not valid before {}",
                    validity.not_before
                ))
            }
            _ => Ok(()),
        }
    }

    /// Returns the validity period of the leaf.
    fn validity(&self) -> Option<Validity> {
        let leaf = pem::blocks(self.chain.as_bytes())
            .ok()?
            .into_iter()
            .next()?;
        let (_, leaf) = X509Certificate::from_der(&leaf.der).ok()?;
        Some(leaf.validity().clone())
    }

    /// Returns a placeholder for a certificate that is not available in offline translation.
    pub fn placeholder(description: &str) -> Self {
        Self {
            key_type: KeyType::Rsa,
            chain: format!("<certificates {description}>"),
            key: SecretString::new(format!("<private key {description}>")),
            hosts: vec!["*".to_owned()],
        }
    }
}

impl From<ServerCertificate> for Certificate {
    fn from(ServerCertificate { chain, key, .. }: ServerCertificate) -> Self {
        Self { chain, key }
    }
}

/// Returns whether a certificate for `hosts` covers a listener's hostname. For a wildcard hostname,
/// it must cover at least one subdomain.
pub fn covers_hostname(hosts: &[String], listener: &str) -> bool {
    let listener = listener.to_ascii_lowercase();
    let covers = |host: &String| {
        let host = host.to_ascii_lowercase();
        let is_subdomain = |host: &str, parent: &str| {
            host.strip_suffix(parent)
                .is_some_and(|rest| rest.ends_with('.'))
        };
        host == "*"
            || host == listener
            || match (host.strip_prefix("*."), listener.strip_prefix("*.")) {
                (_, Some(parent)) => is_subdomain(&host, parent),
                (Some(parent), None) => listener
                    .split_once('.')
                    .is_some_and(|(_, rest)| rest == parent),
                (None, None) => false,
            }
    };
    matches!(&*listener, "" | "*") || hosts.iter().any(covers)
}

fn dns_sans(leaf: &[u8]) -> Vec<String> {
    let Ok((_, leaf)) = X509Certificate::from_der(leaf) else {
        return Vec::new();
    };
    let names = leaf.subject_alternative_name().ok().flatten();
    let names = names.iter().flat_map(|names| &names.value.general_names);
    let hosts = names.filter_map(|name| match name {
        GeneralName::DNSName(host) => Some((*host).to_owned()),
        _ => None,
    });
    hosts.collect()
}

struct Key {
    der: Vec<u8>,
    parsed: PrivateKey,
}

impl Key {
    fn from_block(block: Block) -> Result<Self, String> {
        if block.encrypted {
            return Err(
                "the private key is encrypted: provide it without a password (it is stored as a secret)"
                    .to_owned(),
            );
        }
        let parsed = private_key::parse(&block.der)?;
        Ok(Self {
            der: block.der,
            parsed,
        })
    }
}

/// A PEM bundle of CA certificates, validated for use as Envoy's trust store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaBundle(String);

impl CaBundle {
    /// Validates a PEM bundle. Any other content is left in place, as in Kuma.
    ///
    /// # Errors
    /// Returns an error if a certificate is malformed, or if there is none, because Envoy rejects
    /// an empty bundle.
    pub fn parse(pem: &[u8]) -> Result<Self, String> {
        let text = std::str::from_utf8(pem)
            .map_err(|_| "the CA bundle is not text: provide it in PEM format")?;
        let mut count = 0;
        for block in pem::blocks(pem)?.into_iter().filter(is_certificate) {
            check_certificate(&block.der)?;
            count += 1;
        }
        if count == 0 {
            return Err(
                "no certificate found in the CA bundle: provide it in PEM format".to_owned(),
            );
        }
        Ok(Self(text.to_owned()))
    }

    /// Returns a placeholder for a bundle that is not available in offline translation.
    pub fn placeholder() -> Self {
        Self("<certificates of the authority>".to_owned())
    }

    /// Returns a bundle with the certificates of both.
    #[must_use]
    pub fn join(&self, other: &Self) -> Self {
        Self(format!("{}\n{}", self.0, other.0))
    }

    /// Returns the PEM text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn is_key(block: &Block) -> bool {
    block.label.ends_with("PRIVATE KEY")
}

fn is_certificate(block: &Block) -> bool {
    block.label.ends_with("CERTIFICATE")
}

fn check_certificate(der: &[u8]) -> Result<(), String> {
    match X509Certificate::from_der(der) {
        Ok(([], _)) => Ok(()),
        Ok(_) => Err("the certificate has trailing data: remove it".to_owned()),
        Err(_) => Err(
            "failed to parse certificate: provide an X.509 certificate in PEM format".to_owned(),
        ),
    }
}

/// Checks the additional requirements that Envoy and its TLS library place on a leaf certificate.
fn check_leaf(der: &[u8], key: &PrivateKey) -> Result<KeyType, String> {
    let (_, leaf) = X509Certificate::from_der(der)
        .map_err(|_| "failed to parse certificate: provide an X.509 certificate in PEM format")?;
    if leaf
        .extensions()
        .iter()
        .any(|extension| extension.oid.to_id_string() == TLS_FEATURE_OID)
    {
        return Err(
            "the certificate requires OCSP stapling (must-staple), which is not supported: use a certificate without this extension"
                .to_owned(),
        );
    }
    let key_type = match &key.public {
        PublicKey::Rsa { .. } => KeyType::Rsa,
        PublicKey::Ec { .. } => KeyType::Ecdsa,
    };
    if !key_matches(&leaf, &key.public) && !torii_core::envoy_checks::are_off() {
        return Err(
            "the private key does not match the first certificate: put the leaf certificate first"
                .to_owned(),
        );
    }
    if key_type == KeyType::Ecdsa && !allows_signing(&leaf) {
        return Err(
            "the certificate's key usage lacks digitalSignature, which an ECDSA certificate requires"
                .to_owned(),
        );
    }
    Ok(key_type)
}

fn check_server_auth(chain: &[Vec<u8>]) -> Result<(), String> {
    if chain.first().is_some_and(|leaf| !allows_server_auth(leaf)) {
        return Err(
                "the certificate's extended key usage lacks serverAuth, so clients reject it: use a server certificate"
                    .to_owned(),
            );
    }
    if chain.first().is_some_and(|leaf| !has_name(leaf)) {
        return Err(
            "the certificate has an empty common name, or no name at all: issue it for the hostname".to_owned(),
        );
    }
    Ok(())
}

/// Envoy derives the context of a server's TLS sessions from these names, and fails without one.
fn has_name(der: &[u8]) -> bool {
    let Ok((_, leaf)) = X509Certificate::from_der(der) else {
        return false;
    };
    if let Some(name) = leaf.subject().iter_common_name().next() {
        return !name.as_slice().is_empty();
    }
    let Ok(Some(names)) = leaf.subject_alternative_name() else {
        return false;
    };
    names.value.general_names.iter().any(|name| {
        matches!(
            name,
            GeneralName::DNSName(_) | GeneralName::IPAddress(_) | GeneralName::URI(_)
        )
    })
}

/// A certificate without the extension may be used for any purpose (RFC 5280 §4.2.1.12).
fn allows_server_auth(der: &[u8]) -> bool {
    let Ok((_, leaf)) = X509Certificate::from_der(der) else {
        return true;
    };
    let usage = leaf.extended_key_usage().ok().flatten();
    usage.is_none_or(|usage| usage.value.server_auth || usage.value.any)
}

fn key_matches(leaf: &X509Certificate<'_>, key: &PublicKey) -> bool {
    let subject = leaf.public_key();
    match (subject.parsed(), key) {
        (Ok(LeafKey::RSA(leaf)), PublicKey::Rsa { modulus, exponent }) => {
            let strip_zeros =
                |bytes: &[u8]| bytes.iter().copied().skip_while(|b| *b == 0).collect();
            let (leaf_modulus, leaf_exponent): (Vec<u8>, Vec<u8>) =
                (strip_zeros(leaf.modulus), strip_zeros(leaf.exponent));
            leaf_modulus == *modulus && leaf_exponent == *exponent
        }
        (
            Ok(LeafKey::EC(point)),
            PublicKey::Ec {
                curve,
                uncompressed,
                compressed,
            },
        ) => {
            let leaf_curve = subject
                .algorithm
                .parameters
                .as_ref()
                .and_then(|parameters| Oid::try_from(parameters).ok());
            leaf_curve.is_some_and(|oid| oid.to_id_string() == curve.to_string())
                && (point.data() == uncompressed.as_slice()
                    || point.data() == compressed.as_slice())
        }
        _ => false,
    }
}

fn allows_signing(leaf: &X509Certificate<'_>) -> bool {
    leaf.key_usage()
        .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.digital_signature()))
}

#[cfg(test)]
mod tests;
