//! Keys for signing tokens, and the names of the secrets that store them
//! (control-plane-api §8.7, §10.3).

use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use getrandom::SysRng;
use jsonwebtoken::{Algorithm, EncodingKey};
use rcgen::{KeyPair, PKCS_ED25519, PublicKeyData as _, SubjectPublicKeyInfo};
use rsa::pkcs1::{
    DecodeRsaPrivateKey as _, DecodeRsaPublicKey as _, EncodeRsaPrivateKey as _,
    EncodeRsaPublicKey as _,
};
use rsa::pkcs8::{DecodePrivateKey as _, DecodePublicKey as _, LineEnding};
use rsa::traits::PublicKeyParts as _;
use rustls::pki_types::{AlgorithmIdentifier, SignatureVerificationAlgorithm, alg_id};

use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Kind as _, Mode, ResourceKey};

const KEY_BITS: usize = 2048;
/// Minimum modulus size in bytes. Shorter moduli are at risk of being factored.
const MIN_MODULUS_BYTES: usize = KEY_BITS / 8;

/// An error parsing or generating a key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The input is not a PEM or DER key of the expected type.
    #[error(
        "invalid {0} key: expected RSA or Ed25519 as PEM `RSA {1} KEY` or `{1} KEY`, or PKCS#1 DER"
    )]
    Malformed(&'static str, &'static str),
    /// The key is too short to be secure. Contains its size in bits.
    #[error("RSA key is too short: got {0} bits, need at least 2048")]
    TooShort(usize),
    /// The system random number generator failed, or the key could not be encoded.
    #[error("failed to generate signing key: {0}")]
    Generate(String),
}

/// A class of tokens with its own signing keys and revocation list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TokenFamily {
    /// User tokens of this control plane. The private keys are GlobalSecrets that never leave it.
    User,
    /// In a zone, the user tokens of the global control plane. The zone has only their public keys
    /// and revocation list, under names that differ from those of its own.
    GlobalUser,
    /// Zone tokens. The global control plane has the private keys and zones have the public keys.
    Zone,
    /// Dataplane tokens of one mesh. The keys are Secrets in that mesh. The global control plane
    /// has the private keys and zones have the public keys. A zone can also have its own keys.
    Dataplane {
        /// Name of the mesh.
        mesh: String,
    },
}

/// What a token-related secret contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySecretRole {
    /// A private key with this serial.
    Signing(u64),
    /// A public key with this serial.
    Public(u64),
    /// A comma-separated list of revoked token IDs.
    Revocations,
}

/// First serial reserved for keys that a zone generates. Dataplane tokens signed with such a key
/// are valid only in that zone.
pub const FIRST_ZONE_SERIAL: u64 = 1_000_000;

/// Follows the serial in the name of a key whose place an imported key has taken, as in
/// `user-token-signing-key-1-replaced`. The tokens of both keys are valid. Kuma reads the serial of
/// such a name as 0, so its zones never sign with the key.
pub const REPLACED_SUFFIX: &str = "-replaced";

impl TokenFamily {
    /// Returns whether the family's tokens authenticate users.
    pub fn is_user(&self) -> bool {
        matches!(self, Self::User | Self::GlobalUser)
    }

    fn signing_prefix(&self) -> String {
        match self {
            Self::User => "user-token-signing-key".to_owned(),
            Self::GlobalUser => "global-user-token-signing-key".to_owned(),
            Self::Zone => "zone-token-signing-key".to_owned(),
            Self::Dataplane { mesh } => format!("dataplane-token-signing-key-{mesh}"),
        }
    }

    fn revocations_name(&self) -> String {
        match self {
            Self::User => "user-token-revocations".to_owned(),
            Self::GlobalUser => "global-user-token-revocations".to_owned(),
            Self::Zone => "zone-token-revocations".to_owned(),
            Self::Dataplane { mesh } => format!("dataplane-token-revocations-{mesh}"),
        }
    }

    /// Returns the name of the zone-local revocation list, which applies in addition to the global
    /// list.
    fn zone_revocations_name(&self) -> Option<String> {
        (!self.is_user()).then(|| format!("zones-{}", self.revocations_name()))
    }

    fn secret_key(&self, name: &str) -> ResourceKey {
        match self {
            Self::User | Self::GlobalUser | Self::Zone => ResourceKey::of::<GlobalSecret>("", name),
            Self::Dataplane { mesh } => ResourceKey::of::<Secret>(mesh, name),
        }
    }

    /// Returns the resource key of the secret that stores the private key with this serial.
    pub fn signing_key(&self, serial: u64) -> ResourceKey {
        self.secret_key(&format!("{}-{serial}", self.signing_prefix()))
    }

    /// Returns the resource key of the secret that stores the public key with this serial, or
    /// `None` for user tokens. The global control plane sends this secret to zones instead of the
    /// private key.
    pub fn public_key(&self, serial: u64) -> Option<ResourceKey> {
        let prefix = self.public_prefix()?;
        Some(self.secret_key(&format!("{prefix}-{serial}")))
    }

    fn public_prefix(&self) -> Option<String> {
        match self {
            Self::User => None,
            Self::GlobalUser => Some("global-user-token-signing-public-key".to_owned()),
            Self::Zone => Some("zone-token-signing-public-key".to_owned()),
            Self::Dataplane { mesh } => Some(format!("dataplane-token-signing-public-key-{mesh}")),
        }
    }

    /// Returns the resource key of the revocation list.
    pub fn revocations(&self) -> ResourceKey {
        self.secret_key(&self.revocations_name())
    }

    /// Returns the resource key of the revocation list that a control plane in `mode` writes to.
    ///
    /// Zones use a separate name. A zone resource with the global list's name would block that list
    /// from syncing, so globally revoked tokens would stay valid in the zone.
    pub fn revocations_for_mode(&self, mode: &Mode) -> ResourceKey {
        match (mode, self.zone_revocations_name()) {
            (Mode::Zone(_), Some(name)) => self.secret_key(&name),
            _ => self.revocations(),
        }
    }

    /// Classifies a resource by its kind and name. Returns `None` if it is neither a token key nor
    /// a revocation list.
    pub fn from_resource_key(key: &ResourceKey) -> Option<(Self, KeySecretRole)> {
        let candidates = match key.kind.as_str() {
            name if name == GlobalSecret::DESCRIPTOR.name => {
                vec![Self::User, Self::GlobalUser, Self::Zone]
            }
            name if name == Secret::DESCRIPTOR.name => vec![Self::Dataplane {
                mesh: key.mesh.clone(),
            }],
            _ => return None,
        };
        candidates.into_iter().find_map(|family| {
            let role = family.role_for_name(&key.name)?;
            Some((family, role))
        })
    }

    fn role_for_name(&self, name: &str) -> Option<KeySecretRole> {
        if name == self.revocations_name() || self.zone_revocations_name().as_deref() == Some(name)
        {
            return Some(KeySecretRole::Revocations);
        }
        if let Some(serial) = parse_serial(name, &self.signing_prefix()) {
            return Some(KeySecretRole::Signing(serial));
        }
        parse_serial(name, &self.public_prefix()?).map(KeySecretRole::Public)
    }
}

/// Parses the serial in a secret name as an integer, so `…-0002` is 2. A missing or non-numeric
/// suffix is 0 (control-plane-api §10.3). Returns `None` if the name does not match `prefix`.
fn parse_serial(name: &str, prefix: &str) -> Option<u64> {
    let rest = name.strip_prefix(prefix)?;
    if rest.is_empty() {
        return Some(0);
    }
    let rest = rest.strip_prefix('-')?;
    let serial = rest.split(REPLACED_SUFFIX).next().unwrap_or(rest);
    Some(serial.parse().unwrap_or(0))
}

/// A private key that signs tokens. Its `Debug` output is redacted.
#[derive(Clone)]
pub struct SigningKey {
    private: PrivateMaterial,
    encoding_key: EncodingKey,
}

#[derive(Clone)]
enum PrivateMaterial {
    Rsa(Arc<rsa::PrivateKey>),
    Ed25519(Arc<KeyPair>),
}

/// [`SigningKey::generate`] or [`SigningKey::generate_ed25519`].
pub type KeyGenerator = fn() -> Result<SigningKey, KeyError>;

/// The threads that [`SigningKey::prepare`] has started, and whose keys have not been taken yet.
static PREPARED: Mutex<Vec<JoinHandle<Result<SigningKey, KeyError>>>> = Mutex::new(Vec::new());

impl SigningKey {
    /// Starts to generate `count` keys in parallel, for the next calls of [`Self::generate`] in this
    /// process. A first start needs several keys, and would spend most of its time on them.
    pub fn prepare(count: usize) {
        // A key without a thread is generated when it is needed.
        let threads = (0..count).filter_map(|_| thread::Builder::new().spawn(Self::random).ok());
        let mut prepared = PREPARED.lock().unwrap_or_else(PoisonError::into_inner);
        prepared.extend(threads);
    }

    /// Generates a 2048-bit RSA key. This takes up to a second of CPU time, so do not call it on an
    /// async worker.
    ///
    /// # Errors
    /// Fails if the system random number generator fails.
    pub fn generate() -> Result<Self, KeyError> {
        let mut prepared = PREPARED.lock().unwrap_or_else(PoisonError::into_inner);
        prepared.sort_by_cached_key(JoinHandle::is_finished);
        let thread = prepared.pop();
        drop(prepared);
        let key = thread.and_then(|thread| thread.join().ok());
        key.unwrap_or_else(Self::random)
    }

    /// Generates an Ed25519 key, which takes no noticeable time. Kuma's control planes cannot verify
    /// its tokens, but kumactl and kuma-dp can present them.
    ///
    /// # Errors
    /// Fails if the system random number generator fails.
    pub fn generate_ed25519() -> Result<Self, KeyError> {
        KeyPair::generate_for(&PKCS_ED25519)
            .map(Self::from_ed25519)
            .map_err(|error| KeyError::Generate(error.to_string()))
    }

    fn from_ed25519(pair: KeyPair) -> Self {
        Self {
            encoding_key: EncodingKey::from_ed_der(pair.serialized_der()),
            private: PrivateMaterial::Ed25519(Arc::new(pair)),
        }
    }

    fn random() -> Result<Self, KeyError> {
        let private = rsa::PrivateKey::new(&mut SysRng, KEY_BITS)
            .map_err(|error| KeyError::Generate(error.to_string()))?;
        Self::from_rsa(private)
    }

    /// Parses an RSA key in PKCS#1 or PKCS#8 as PEM or DER, or an Ed25519 key as PEM.
    ///
    /// # Errors
    /// Fails if the key is malformed or too short.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KeyError> {
        if let Ok(text) = std::str::from_utf8(bytes)
            && let Ok(pair) = KeyPair::from_pkcs8_pem_and_sign_algo(text, &PKCS_ED25519)
        {
            return Ok(Self::from_ed25519(pair));
        }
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
        if private.size() < MIN_MODULUS_BYTES {
            return Err(KeyError::TooShort(private.size() * 8));
        }
        Self::from_rsa(private)
    }

    fn from_rsa(private: rsa::PrivateKey) -> Result<Self, KeyError> {
        let der = private
            .to_pkcs1_der()
            .map_err(|error| KeyError::Generate(error.to_string()))?;
        let encoding_key = EncodingKey::from_rsa_der(der.as_bytes());
        Ok(Self {
            private: PrivateMaterial::Rsa(Arc::new(private)),
            encoding_key,
        })
    }

    /// Encodes the key as PEM `RSA PRIVATE KEY` or `PRIVATE KEY`, the format stored in secrets.
    ///
    /// # Errors
    /// Fails if the key cannot be encoded.
    pub fn to_pem(&self) -> Result<String, KeyError> {
        match &self.private {
            PrivateMaterial::Rsa(private) => private
                .to_pkcs1_pem(LineEnding::LF)
                .map(|pem| pem.to_string())
                .map_err(|error| KeyError::Generate(error.to_string())),
            PrivateMaterial::Ed25519(pair) => Ok(pair.serialize_pem()),
        }
    }

    /// Returns the corresponding public key.
    ///
    /// # Errors
    /// Fails if the key cannot be encoded.
    pub fn public(&self) -> Result<PublicKey, KeyError> {
        match &self.private {
            PrivateMaterial::Rsa(private) => PublicKey::from_rsa(&private.to_public_key()),
            PrivateMaterial::Ed25519(pair) => {
                PublicKey::from_bytes(pair.public_key_pem().as_bytes())
            }
        }
    }

    /// Encodes the public key as PEM `RSA PUBLIC KEY` or `PUBLIC KEY`.
    ///
    /// # Errors
    /// Fails if the key cannot be encoded.
    pub fn public_pem(&self) -> Result<String, KeyError> {
        Ok(self.public()?.to_pem())
    }

    /// Returns whether this is an RSA key, the only type that Kuma can read.
    pub fn is_rsa(&self) -> bool {
        matches!(self.private, PrivateMaterial::Rsa(_))
    }

    pub(crate) fn algorithm(&self) -> Algorithm {
        match self.private {
            PrivateMaterial::Rsa(_) => Algorithm::RS256,
            PrivateMaterial::Ed25519(_) => Algorithm::EdDSA,
        }
    }

    pub(crate) fn encoding_key(&self) -> &EncodingKey {
        &self.encoding_key
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey(…)")
    }
}

/// The RS256 verifier of rustls, which is five times faster than the `rsa` crate. Any
/// unauthenticated client can trigger a verification.
static RS256: LazyLock<Option<&dyn SignatureVerificationAlgorithm>> =
    LazyLock::new(|| find_verifier(alg_id::RSA_PKCS1_SHA256));
static ED25519: LazyLock<Option<&dyn SignatureVerificationAlgorithm>> =
    LazyLock::new(|| find_verifier(alg_id::ED25519));

fn find_verifier(id: AlgorithmIdentifier) -> Option<&'static dyn SignatureVerificationAlgorithm> {
    let provider = crate::tls::provider();
    provider
        .signature_verification_algorithms
        .all
        .iter()
        .copied()
        .find(|algorithm| algorithm.signature_alg_id() == id)
}

/// A public key that verifies tokens.
#[derive(Clone)]
pub struct PublicKey(PublicMaterial);

#[derive(Clone, PartialEq)]
enum PublicMaterial {
    /// In PKCS#1 DER.
    Rsa(Arc<[u8]>),
    Ed25519(Arc<SubjectPublicKeyInfo>),
}

impl PublicKey {
    /// Returns whether both are the same key.
    pub(crate) fn is_same_key(&self, other: &Self) -> bool {
        self.0 == other.0
    }

    /// Parses an `RSA PUBLIC KEY` or `PUBLIC KEY` in PEM or DER encoding.
    ///
    /// # Errors
    /// Fails if the key is malformed or too short.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KeyError> {
        if let Ok(text) = std::str::from_utf8(bytes)
            && let Ok(info) = SubjectPublicKeyInfo::from_pem(text)
            && *info.algorithm() == PKCS_ED25519
        {
            return Ok(Self(PublicMaterial::Ed25519(Arc::new(info))));
        }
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
        if public.size() < MIN_MODULUS_BYTES {
            return Err(KeyError::TooShort(public.size() * 8));
        }
        Self::from_rsa(&public)
    }

    fn from_rsa(public: &rsa::PublicKey) -> Result<Self, KeyError> {
        let der = public
            .to_pkcs1_der()
            .map_err(|error| KeyError::Generate(error.to_string()))?;
        Ok(Self(PublicMaterial::Rsa(der.as_bytes().into())))
    }

    /// Encodes the key as PEM `RSA PUBLIC KEY` or `PUBLIC KEY`.
    pub fn to_pem(&self) -> String {
        let block = match &self.0 {
            PublicMaterial::Rsa(der) => pem::Pem::new("RSA PUBLIC KEY", der.to_vec()),
            PublicMaterial::Ed25519(info) => {
                pem::Pem::new("PUBLIC KEY", info.subject_public_key_info())
            }
        };
        pem::encode_config(
            &block,
            pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF),
        )
    }

    /// Returns whether `algorithm` is that of this key, and `signature` is valid for `message`.
    pub(crate) fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        match (&self.0, algorithm) {
            (PublicMaterial::Rsa(der), Algorithm::RS256) => RS256
                .is_some_and(|verifier| verifier.verify_signature(der, message, signature).is_ok()),
            (PublicMaterial::Ed25519(info), Algorithm::EdDSA) => ED25519.is_some_and(|verifier| {
                verifier
                    .verify_signature(info.der_bytes(), message, signature)
                    .is_ok()
            }),
            _ => false,
        }
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PublicKey(…)")
    }
}

#[cfg(test)]
mod tests;
