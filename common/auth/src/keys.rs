//! RSA signing keys of tokens, and the names of the secrets that hold them (control-plane-api §8.7, §10.3).

use std::fmt;
use std::sync::{Arc, LazyLock};

use getrandom::SysRng;
use jsonwebtoken::EncodingKey;
use rsa::pkcs1::{
    DecodeRsaPrivateKey as _, DecodeRsaPublicKey as _, EncodeRsaPrivateKey as _,
    EncodeRsaPublicKey as _,
};
use rsa::pkcs8::{DecodePrivateKey as _, DecodePublicKey as _, LineEnding};
use rsa::traits::PublicKeyParts as _;
use rustls::pki_types::{SignatureVerificationAlgorithm, alg_id};

use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Kind as _, Mode, ResourceKey};

const BITS: usize = 2048;
/// A modulus below this many bytes can be factored.
const MIN_BYTES: usize = BITS / 8;

/// Why bytes are no key, or a key could not be made.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// Neither PEM nor DER of an RSA key of the wanted kind.
    #[error("not an RSA {0} key (PEM `RSA {1} KEY` or `{1} KEY`, or PKCS#1 DER)")]
    Malformed(&'static str, &'static str),
    /// Too short to be safe.
    #[error("an RSA key of {0} bits is too short: at least 2048 are needed")]
    TooShort(usize),
    /// The system gave no randomness, or encoding failed.
    #[error("cannot make an RSA key: {0}")]
    Generate(String),
}

/// Family of tokens that a key signs; each has its own secrets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TokenFamily {
    /// Tokens of users, in GlobalSecrets that never leave the control plane.
    User,
    /// Tokens of zones: private keys at the global, public ones in zones.
    Zone,
    /// Tokens of data plane proxies of one mesh, in Secrets of that mesh: private keys at the global, public ones in zones,
    /// which may have keys of their own beside them.
    Dataplane {
        /// The mesh.
        mesh: String,
    },
}

/// Role of a secret for the tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySecretRole {
    /// A private key with this serial.
    Signing(u64),
    /// A public key with this serial.
    Public(u64),
    /// A comma-separated list of token ids.
    Revocations,
}

/// Serials from here on are for keys that a zone makes itself: tokens of data planes that are good in that zone only.
pub const OF_ZONES: u64 = 1_000_000;

impl TokenFamily {
    fn signing_prefix(&self) -> String {
        match self {
            Self::User => "user-token-signing-key".to_owned(),
            Self::Zone => "zone-token-signing-key".to_owned(),
            Self::Dataplane { mesh } => format!("dataplane-token-signing-key-{mesh}"),
        }
    }

    fn revocations_name(&self) -> String {
        match self {
            Self::User => "user-token-revocations".to_owned(),
            Self::Zone => "zone-token-revocations".to_owned(),
            Self::Dataplane { mesh } => format!("dataplane-token-revocations-{mesh}"),
        }
    }

    /// Zones have lists of their own beside the global's.
    fn own_revocations_name(&self) -> Option<String> {
        (*self != Self::User).then(|| format!("zones-{}", self.revocations_name()))
    }

    fn key(&self, name: &str) -> ResourceKey {
        match self {
            Self::User | Self::Zone => ResourceKey::of::<GlobalSecret>("", name),
            Self::Dataplane { mesh } => ResourceKey::of::<Secret>(mesh, name),
        }
    }

    /// The resource of the private key with this serial.
    pub fn signing_key(&self, serial: u64) -> ResourceKey {
        self.key(&format!("{}-{serial}", self.signing_prefix()))
    }

    /// The resource of the public key with this serial, for the families that have such: a global sends it to zones
    /// in the place of the private one.
    pub fn public_key(&self, serial: u64) -> Option<ResourceKey> {
        let prefix = self.public_prefix()?;
        Some(self.key(&format!("{prefix}-{serial}")))
    }

    fn public_prefix(&self) -> Option<String> {
        match self {
            Self::User => None,
            Self::Zone => Some("zone-token-signing-public-key".to_owned()),
            Self::Dataplane { mesh } => Some(format!("dataplane-token-signing-public-key-{mesh}")),
        }
    }

    /// The resource of the revocation list.
    pub fn revocations(&self) -> ResourceKey {
        self.key(&self.revocations_name())
    }

    /// The revocation list that a control plane writes itself. In a zone it is not that of the global: a resource of the zone with
    /// its name would keep that one out, and whoever is revoked there would stay in here.
    pub fn revocations_in(&self, mode: &Mode) -> ResourceKey {
        match (mode, self.own_revocations_name()) {
            (Mode::Zone(_), Some(name)) => self.key(&name),
            _ => self.revocations(),
        }
    }

    /// Family and role of the key or revocation list that this resource holds, judged by its key alone. `None`: it has nothing
    /// to do with tokens.
    pub fn of_resource(key: &ResourceKey) -> Option<(Self, KeySecretRole)> {
        let candidates = match key.kind.as_str() {
            name if name == GlobalSecret::DESCRIPTOR.name => vec![Self::User, Self::Zone],
            name if name == Secret::DESCRIPTOR.name => vec![Self::Dataplane {
                mesh: key.mesh.clone(),
            }],
            _ => return None,
        };
        candidates.into_iter().find_map(|family| {
            let role = family.role_of(&key.name)?;
            Some((family, role))
        })
    }

    fn role_of(&self, name: &str) -> Option<KeySecretRole> {
        if name == self.revocations_name() || self.own_revocations_name().as_deref() == Some(name) {
            return Some(KeySecretRole::Revocations);
        }
        if let Some(serial) = serial_after(name, &self.signing_prefix()) {
            return Some(KeySecretRole::Signing(serial));
        }
        serial_after(name, &self.public_prefix()?).map(KeySecretRole::Public)
    }
}

/// The serial in a secret's name, by integer value: `…-0002` is 2; no suffix or no number is 0 (control-plane-api
/// §10.3). `None`: the name has another prefix.
fn serial_after(name: &str, prefix: &str) -> Option<u64> {
    let rest = name.strip_prefix(prefix)?;
    if rest.is_empty() {
        return Some(0);
    }
    Some(rest.strip_prefix('-')?.parse().unwrap_or(0))
}

/// A private key that signs tokens. Shows nothing of itself.
#[derive(Clone)]
pub struct SigningKey {
    private: rsa::PrivateKey,
    encoding: EncodingKey,
}

impl SigningKey {
    /// A new RSA key of 2048 bits. Takes up to a second of CPU time: not on an async worker.
    ///
    /// # Errors
    /// When the system has no randomness.
    pub fn generate() -> Result<Self, KeyError> {
        let private = rsa::PrivateKey::new(&mut SysRng, BITS)
            .map_err(|error| KeyError::Generate(error.to_string()))?;
        Self::new(private)
    }

    /// Reads PEM (PKCS#1 or PKCS#8) or DER (likewise).
    ///
    /// # Errors
    /// When the bytes are none of these, or the key is too short.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KeyError> {
        let private = std::str::from_utf8(bytes)
            .ok()
            .and_then(|pem| {
                let pem = pem.trim();
                rsa::PrivateKey::from_pkcs1_pem(pem)
                    .ok()
                    .or_else(|| rsa::PrivateKey::from_pkcs8_pem(pem).ok())
            })
            .or_else(|| rsa::PrivateKey::from_pkcs1_der(bytes).ok())
            .or_else(|| rsa::PrivateKey::from_pkcs8_der(bytes).ok())
            .ok_or(KeyError::Malformed("private", "PRIVATE"))?;
        if private.size() < MIN_BYTES {
            return Err(KeyError::TooShort(private.size() * 8));
        }
        Self::new(private)
    }

    fn new(private: rsa::PrivateKey) -> Result<Self, KeyError> {
        let der = private
            .to_pkcs1_der()
            .map_err(|error| KeyError::Generate(error.to_string()))?;
        let encoding = EncodingKey::from_rsa_der(der.as_bytes());
        Ok(Self { private, encoding })
    }

    /// PEM `RSA PRIVATE KEY`, as the secret holds it.
    ///
    /// # Errors
    /// When the key cannot be encoded.
    pub fn to_pem(&self) -> Result<String, KeyError> {
        let pem = self.private.to_pkcs1_pem(LineEnding::LF);
        pem.map(|pem| pem.to_string())
            .map_err(|error| KeyError::Generate(error.to_string()))
    }

    /// The key that verifies.
    ///
    /// # Errors
    /// When the key cannot be encoded.
    pub fn public(&self) -> Result<PublicKey, KeyError> {
        PublicKey::new(self.private.to_public_key())
    }

    /// PEM `RSA PUBLIC KEY` of the key that verifies.
    ///
    /// # Errors
    /// When the key cannot be encoded.
    pub fn public_pem(&self) -> Result<String, KeyError> {
        self.public()?.to_pem()
    }

    pub(crate) fn encoding(&self) -> &EncodingKey {
        &self.encoding
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey(…)")
    }
}

/// RS256 as TLS verifies it: five times as quick as the `rsa` crate, and every stranger with a token costs one.
static RS256: LazyLock<Option<&dyn SignatureVerificationAlgorithm>> = LazyLock::new(|| {
    let provider = rustls::crypto::ring::default_provider();
    let all = provider.signature_verification_algorithms.all.iter();
    all.copied()
        .find(|algorithm| algorithm.signature_alg_id() == alg_id::RSA_PKCS1_SHA256)
});

/// A key that verifies tokens.
#[derive(Clone)]
pub struct PublicKey {
    public: rsa::PublicKey,
    /// PKCS#1.
    der: Arc<[u8]>,
}

impl PublicKey {
    /// Whether both verify the same signatures.
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.public == other.public
    }

    /// Reads PEM (`RSA PUBLIC KEY` or `PUBLIC KEY`) or DER (likewise).
    ///
    /// # Errors
    /// When the bytes are none of these, or the key is too short.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KeyError> {
        let public = std::str::from_utf8(bytes)
            .ok()
            .and_then(|pem| {
                let pem = pem.trim();
                rsa::PublicKey::from_pkcs1_pem(pem)
                    .ok()
                    .or_else(|| rsa::PublicKey::from_public_key_pem(pem).ok())
            })
            .or_else(|| rsa::PublicKey::from_pkcs1_der(bytes).ok())
            .or_else(|| rsa::PublicKey::from_public_key_der(bytes).ok())
            .ok_or(KeyError::Malformed("public", "PUBLIC"))?;
        if public.size() < MIN_BYTES {
            return Err(KeyError::TooShort(public.size() * 8));
        }
        Self::new(public)
    }

    fn new(public: rsa::PublicKey) -> Result<Self, KeyError> {
        let der = public
            .to_pkcs1_der()
            .map_err(|error| KeyError::Generate(error.to_string()))?;
        let der = der.as_bytes().into();
        Ok(Self { public, der })
    }

    /// PEM `RSA PUBLIC KEY`.
    ///
    /// # Errors
    /// When the key cannot be encoded.
    pub fn to_pem(&self) -> Result<String, KeyError> {
        self.public
            .to_pkcs1_pem(LineEnding::LF)
            .map_err(|error| KeyError::Generate(error.to_string()))
    }

    /// Whether this is the signature of `message` (RS256).
    pub(crate) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        RS256.is_some_and(|rs256| {
            let verified = rs256.verify_signature(&self.der, message, signature);
            verified.is_ok()
        })
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PublicKey(…)")
    }
}

#[cfg(test)]
mod tests;
