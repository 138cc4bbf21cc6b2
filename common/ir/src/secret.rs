//! Certificates, keys and CA bundles, and the names of SDS secrets (gateway-xds §7,
//! mesh-traffic §1.6).

use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use crate::{SanMatch, Source};

const REDACTED: &str = "<hidden>";

/// A secret that listeners and clusters reference by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Secret {
    /// The field that holds the data or names the resource that does.
    pub source: Source,
    /// The data, which Envoy accepts.
    #[serde(flatten)]
    pub content: SecretContent,
}

/// The data of a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum SecretContent {
    /// A certificate that the proxy presents.
    Certificate(Arc<Certificate>),
    /// The CA certificates that the proxy trusts, in PEM format. Other blocks, such as a private
    /// key, may be among them.
    TrustBundle(SecretString),
    /// Like `TrustBundle`, and the peer's certificate must also have one of these URIs. Never empty.
    PeerTrust(SecretString, Vec<SanMatch>),
    /// A value that a filter reads.
    Generic(SecretString),
}

/// A certificate chain and its private key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Certificate {
    /// The certificates in PEM format, leaf first.
    pub chain: String,
    /// The private key in PEM format.
    pub key: SecretString,
}

/// Name of an SDS secret. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct SecretName(Arc<str>);

impl SecretName {
    /// Creates a name.
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        Self(name.into())
    }

    /// Returns the name of the proxy's identity certificate in `mesh`.
    pub fn identity(mesh: &str) -> Self {
        Self(format!("identity_cert:secret:{mesh}").into())
    }

    /// Returns the name of the certificate that an ingress presents to its tunnel peer.
    pub fn tunnel() -> Self {
        Self("tunnel_cert".into())
    }

    /// Returns the name of a mesh's CA bundle.
    pub fn ca(mesh: &str) -> Self {
        Self(format!("mesh_ca:secret:{mesh}").into())
    }

    /// Returns the name of a mesh's CA bundle together with the clients of a failover port.
    pub fn failover_clients(mesh: &str) -> Self {
        Self(format!("mesh_ca:failover:{mesh}").into())
    }

    /// Returns the name of the combined CA bundle of all meshes.
    pub fn ca_of_all_meshes() -> Self {
        Self::ca("all")
    }

    /// Returns the name as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for SecretName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<SecretName> for Arc<str> {
    fn from(name: SecretName) -> Self {
        name.0
    }
}

/// Text that is or may contain a private key. It is redacted in debug output and when
/// serialized.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretString(String);

impl SecretString {
    /// Wraps a secret value.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the secret value for use in Envoy configuration.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(REDACTED)
    }
}

impl Serialize for SecretString {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(REDACTED)
    }
}

#[cfg(test)]
mod tests {
    use super::{SecretName, SecretString};

    #[test]
    fn mesh_secret_names_match_kuma() {
        assert_eq!(SecretName::identity("m").as_str(), "identity_cert:secret:m");
        assert_eq!(SecretName::ca("m").as_str(), "mesh_ca:secret:m");
        assert_eq!(
            SecretName::ca_of_all_meshes().as_str(),
            "mesh_ca:secret:all"
        );
    }

    #[test]
    fn debug_output_is_redacted() {
        let text = SecretString::new("key");
        assert_eq!(format!("{text:?}"), "<hidden>");
        assert_eq!(text.expose(), "key");
    }
}
