//! Certificates as users and authorities give them, read as far as Envoy reads them (gateway-xds §7.1).
//!
//! Kuma only looks at the blocks and leaves the rest to Envoy; Envoy refuses the secret then, and the listener that
//! waits for it warms for ever. So everything for which Envoy 1.40 refuses a certificate is looked for here (DEVIATE).

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::Oid;
use x509_parser::prelude::FromDer as _;
use x509_parser::public_key::PublicKey as LeafKey;

use crate::tls::pem::{self, Block};
use crate::tls::private_key::{self, PrivateKey, PublicKey};
use crate::tls::secret_string::SecretString;

/// The extension "TLS feature" (RFC 7633): the certificate must come with an OCSP answer.
const TLS_FEATURE: &str = "1.3.6.1.5.5.7.1.24";

/// Key type of a certificate: Envoy picks between two by what a client can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum KeyType {
    /// RSA.
    Rsa,
    /// ECDSA on P-256, P-384 or P-521.
    Ecdsa,
}

impl KeyType {
    /// Word in names of secrets.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Rsa => "rsa",
            Self::Ecdsa => "ecdsa",
        }
    }
}

/// A certificate with its chain and its private key, which belong together and which Envoy takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerCertificate {
    /// Kind of the key.
    pub key_type: KeyType,
    /// The certificates in the order given, the server's own first; each block ends with an empty line.
    pub chain: String,
    /// The private key, one block.
    pub key: SecretString,
    /// The hosts that it is for: its alternative names, for clients look at nothing else.
    pub hosts: Vec<String>,
}

impl ServerCertificate {
    /// Reads certificates and one private key, PEM blocks in any order (gateway-xds §7.1).
    ///
    /// # Errors
    /// When a block is missing, damaged, too many or of a kind that has no place here, when key and first certificate do
    /// not belong together, and when Envoy would refuse one of them. The reason names the block by position; no
    /// contents are quoted.
    pub fn parse(pem: &[u8]) -> Result<Self, String> {
        let (mut chain, mut key) = (Vec::new(), None);
        for (i, block) in pem::blocks(pem)?.into_iter().enumerate() {
            let at = |reason: String| format!("secret[{i}]: {reason}");
            if is_key(&block) {
                if key.is_some() {
                    return Err(at(
                        "secret contains multiple private keys: leave one".to_owned()
                    ));
                }
                key = Some(Key::read(block).map_err(at)?);
            } else if is_certificate(&block) {
                check_certificate(&block.der).map_err(at)?;
                chain.push(block.der);
            } else {
                return Err(at(format!(
                    "unsupported PEM block \"{}\": only certificates and one private key belong here",
                    block.label
                )));
            }
        }
        let key = key.ok_or("secret: missing private key: add its PEM block")?;
        Self::pair(chain, key)
    }

    /// Reads a client's certificates and its key from two texts. Blocks of other kinds are ignored, as by Envoy.
    ///
    /// # Errors
    /// As [`Self::parse`], with the field of the ExternalService's `networking.tls` that is at fault.
    pub fn parse_client(certificate: &[u8], key: &[u8]) -> Result<Self, (&'static str, String)> {
        let (of_certificate, of_key) = (
            |reason| ("clientCert", reason),
            |reason| ("clientKey", reason),
        );
        let mut chain = Vec::new();
        for block in pem::blocks(certificate).map_err(of_certificate)? {
            if is_certificate(&block) {
                check_certificate(&block.der).map_err(of_certificate)?;
                chain.push(block.der);
            }
        }
        let block = pem::blocks(key)
            .map_err(of_key)?
            .into_iter()
            .find(is_key)
            .ok_or_else(|| of_key("missing private key: give its PEM block".to_owned()))?;
        let key = Key::read(block).map_err(of_key)?;
        Self::pair(chain, key).map_err(of_certificate)
    }

    fn pair(chain: Vec<Vec<u8>>, key: Key) -> Result<Self, String> {
        let leaf = chain
            .first()
            .ok_or("secret: missing server certificate: add its PEM block, and those of its chain after it")?;
        let key_type = check_leaf(leaf, &key.read)?;
        let hosts = hosts(leaf);
        let mut text = String::new();
        for der in chain {
            text += &pem::encode("CERTIFICATE", der);
            text.push('\n');
        }
        Ok(Self {
            key_type,
            chain: text,
            key: SecretString::new(pem::encode(key.read.label, key.der)),
            hosts,
        })
    }

    /// Placeholder for a certificate that nobody has offline.
    pub(crate) fn placeholder(of: &str) -> Self {
        Self {
            key_type: KeyType::Rsa,
            chain: format!("<certificates {of}>"),
            key: SecretString::new(format!("<private key {of}>")),
            hosts: vec!["*".to_owned()],
        }
    }
}

/// Whether certificates for these hosts are good for what a listener is for: of one with a wildcard, at least for a host below it.
pub(crate) fn are_for(hosts: &[String], listener: &str) -> bool {
    let listener = listener.to_ascii_lowercase();
    let is_for = |host: &String| {
        let host = host.to_ascii_lowercase();
        let below = |host: &str, parent: &str| {
            host.strip_suffix(parent)
                .is_some_and(|rest| rest.ends_with('.'))
        };
        host == "*"
            || host == listener
            || match (host.strip_prefix("*."), listener.strip_prefix("*.")) {
                (_, Some(parent)) => below(&host, parent),
                (Some(parent), None) => listener
                    .split_once('.')
                    .is_some_and(|(_, rest)| rest == parent),
                (None, None) => false,
            }
    };
    matches!(&*listener, "" | "*") || hosts.iter().any(is_for)
}

fn hosts(leaf: &[u8]) -> Vec<String> {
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
    read: PrivateKey,
}

impl Key {
    fn read(block: Block) -> Result<Self, String> {
        if block.encrypted {
            return Err(
                "the private key is encrypted: give it without a password, it is kept as a secret"
                    .to_owned(),
            );
        }
        let read = private_key::read(&block.der)?;
        Ok(Self {
            der: block.der,
            read,
        })
    }
}

/// Certificates of authorities, in PEM, that Envoy takes as trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaBundle(String);

impl CaBundle {
    /// Reads certificates in PEM; what else is in the text stays where it is, as in Kuma.
    ///
    /// # Errors
    /// When there is none, for Envoy refuses an empty bundle, and when one cannot be read.
    pub fn parse(pem: &[u8]) -> Result<Self, String> {
        let text = std::str::from_utf8(pem).map_err(|_| "the CA is not text: give it as PEM")?;
        let mut count = 0;
        for block in pem::blocks(pem)?.into_iter().filter(is_certificate) {
            check_certificate(&block.der)?;
            count += 1;
        }
        if count == 0 {
            return Err("there is no certificate in the CA: give it as PEM".to_owned());
        }
        Ok(Self(text.to_owned()))
    }

    /// Placeholder for a bundle that nobody has offline.
    pub fn placeholder() -> Self {
        Self("<certificates of the authority>".to_owned())
    }

    /// The text.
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
        Ok(_) => {
            Err("the certificate has other data behind it: give the certificate alone".to_owned())
        }
        Err(_) => Err("the certificate cannot be read: give it as X.509 in PEM".to_owned()),
    }
}

/// Checks a server's own certificate for what Envoy and its TLS library ask of it, beyond being one.
fn check_leaf(der: &[u8], key: &PrivateKey) -> Result<KeyType, String> {
    let (_, leaf) = X509Certificate::from_der(der)
        .map_err(|_| "the certificate cannot be read: give it as X.509 in PEM")?;
    if leaf
        .extensions()
        .iter()
        .any(|extension| extension.oid.to_id_string() == TLS_FEATURE)
    {
        return Err(
            "the certificate must come with an OCSP answer (must-staple), which is not served: use one without"
                .to_owned(),
        );
    }
    let key_type = match &key.public {
        PublicKey::Rsa { .. } => KeyType::Rsa,
        PublicKey::Ec { .. } => KeyType::Ecdsa,
    };
    if !belongs(&leaf, &key.public) {
        return Err(
            "the private key and the first certificate do not belong together: put the server's own certificate first"
                .to_owned(),
        );
    }
    if key_type == KeyType::Ecdsa && !may_sign(&leaf) {
        return Err(
            "the key usage of the certificate lacks digitalSignature, without which an ECDSA certificate is of no use"
                .to_owned(),
        );
    }
    Ok(key_type)
}

fn belongs(leaf: &X509Certificate<'_>, key: &PublicKey) -> bool {
    let subject = leaf.public_key();
    match (subject.parsed(), key) {
        (Ok(LeafKey::RSA(leaf)), PublicKey::Rsa { modulus, exponent }) => {
            let number = |bytes: &[u8]| bytes.iter().copied().skip_while(|b| *b == 0).collect();
            let (of_leaf, exponent_of_leaf): (Vec<u8>, Vec<u8>) =
                (number(leaf.modulus), number(leaf.exponent));
            of_leaf == *modulus && exponent_of_leaf == *exponent
        }
        (Ok(LeafKey::EC(point)), PublicKey::Ec { curve, long, short }) => {
            let of_leaf = subject
                .algorithm
                .parameters
                .as_ref()
                .and_then(|parameters| Oid::try_from(parameters).ok());
            of_leaf.is_some_and(|oid| oid.to_id_string() == curve.to_string())
                && (point.data() == long.as_slice() || point.data() == short.as_slice())
        }
        _ => false,
    }
}

fn may_sign(leaf: &X509Certificate<'_>) -> bool {
    leaf.extensions()
        .iter()
        .all(|extension| match extension.parsed_extension() {
            ParsedExtension::KeyUsage(usage) => usage.digital_signature(),
            _ => true,
        })
}

#[cfg(test)]
mod tests;
