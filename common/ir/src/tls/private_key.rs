//! Parses private keys and exposes only their type and public key.
//!
//! Uses the RustCrypto crates that the workspace already depends on. Unlike ring, they support all
//! curves that Envoy accepts and RSA keys above 4096 bits. Nothing is signed or decrypted here.

use p256::NistP256;
use p256::elliptic_curve::sec1::{FromSec1Point, ModulusSize, ToSec1Point, ValidatePublicKey};
use p256::elliptic_curve::{AffinePoint, CurveArithmetic, FieldBytesSize, SecretKey};
use p384::NistP384;
use p521::NistP521;
use rsa::pkcs1::{self, DecodeRsaPrivateKey as _};
use rsa::pkcs8::{AssociatedOid, ObjectIdentifier, PrivateKeyInfoRef};
use rsa::traits::PublicKeyParts as _;
use sec1::EcPrivateKey;

const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
const EC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
const P256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7");
const P384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.34");
const P521: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.35");

/// Minimum RSA key size in Envoy 1.40: "only RSA certificates with 2048-bit or larger keys are
/// supported".
const MIN_RSA_BITS: u32 = 2048;

/// The non-secret properties of a private key.
pub(super) struct PrivateKey {
    /// PEM label that corresponds to the key's encoding.
    pub(super) label: &'static str,
    pub(super) public: PublicKey,
}

/// The public key of a key pair.
pub(super) enum PublicKey {
    /// Big-endian integers without leading zeros.
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    /// The public point in uncompressed and compressed form.
    Ec {
        curve: ObjectIdentifier,
        uncompressed: Vec<u8>,
        compressed: Vec<u8>,
    },
}

/// Parses a PKCS#8, PKCS#1 or SEC1 key, regardless of its PEM label, and checks that Envoy supports
/// it.
pub(super) fn parse(der: &[u8]) -> Result<PrivateKey, String> {
    let (label, public) = if let Ok(info) = PrivateKeyInfoRef::try_from(der) {
        ("PRIVATE KEY", pkcs8_public_key(info)?)
    } else if pkcs1::RsaPrivateKeyRef::try_from(der).is_ok() {
        let key = rsa::PrivateKey::from_pkcs1_der(der).map_err(|_| INCONSISTENT_KEY_ERROR)?;
        ("RSA PRIVATE KEY", rsa_public_key(&key)?)
    } else if let Ok(key) = EcPrivateKey::try_from(der) {
        let curve = key
            .parameters
            .and_then(|parameters| parameters.named_curve());
        ("EC PRIVATE KEY", ec_public_key(curve, key)?)
    } else {
        return Err(
            "failed to parse private key: provide an RSA or ECDSA key in PKCS#8, PKCS#1 or SEC1 format; an ECDSA key must use a named curve"
                .to_owned(),
        );
    };
    Ok(PrivateKey { label, public })
}

const INCONSISTENT_KEY_ERROR: &str = "invalid private key: its components are inconsistent";

fn pkcs8_public_key(info: PrivateKeyInfoRef<'_>) -> Result<PublicKey, String> {
    match info.algorithm.oid {
        RSA => {
            rsa_public_key(&rsa::PrivateKey::try_from(info).map_err(|_| INCONSISTENT_KEY_ERROR)?)
        }
        EC => {
            let key = EcPrivateKey::try_from(info.private_key.as_bytes())
                .map_err(|_| INCONSISTENT_KEY_ERROR)?;
            ec_public_key(info.algorithm.parameters_oid().ok(), key)
        }
        ED25519 => Err(unsupported("Ed25519")),
        other => Err(unsupported(&other.to_string())),
    }
}

fn unsupported(algorithm: &str) -> String {
    format!("unsupported private key type {algorithm}: use RSA or ECDSA")
}

fn rsa_public_key(key: &rsa::PrivateKey) -> Result<PublicKey, String> {
    let bits = key.n().bit_width_vartime();
    if bits < MIN_RSA_BITS {
        return Err(format!(
            "the RSA key has {bits} bits, but Envoy requires at least {MIN_RSA_BITS}"
        ));
    }
    Ok(PublicKey::Rsa {
        modulus: key.n_bytes().into_vec(),
        exponent: key.e_bytes().into_vec(),
    })
}

fn ec_public_key(
    curve: Option<ObjectIdentifier>,
    key: EcPrivateKey<'_>,
) -> Result<PublicKey, String> {
    let curve = curve
        .ok_or_else(|| format!("the ECDSA key has no named curve: {SUPPORTED_CURVES_HINT}"))?;
    let (uncompressed, compressed) = match curve {
        P256 => public_point::<NistP256>(key)?,
        P384 => public_point::<NistP384>(key)?,
        P521 => public_point::<NistP521>(key)?,
        other => {
            return Err(format!(
                "the ECDSA key uses a curve that Envoy does not support ({other}): {SUPPORTED_CURVES_HINT}"
            ));
        }
    };
    Ok(PublicKey::Ec {
        curve,
        uncompressed,
        compressed,
    })
}

const SUPPORTED_CURVES_HINT: &str = "use P-256, P-384 or P-521";

/// Returns the public point in uncompressed and compressed form. Fails if the key embeds a
/// different public point.
fn public_point<C>(key: EcPrivateKey<'_>) -> Result<(Vec<u8>, Vec<u8>), String>
where
    C: AssociatedOid + CurveArithmetic + ValidatePublicKey,
    FieldBytesSize<C>: ModulusSize,
    AffinePoint<C>: FromSec1Point<C> + ToSec1Point<C>,
{
    let key = SecretKey::<C>::try_from(key).map_err(|_| INCONSISTENT_KEY_ERROR)?;
    let encode = |compress| key.public_key().to_sec1_point(compress).as_bytes().to_vec();
    Ok((encode(false), encode(true)))
}
