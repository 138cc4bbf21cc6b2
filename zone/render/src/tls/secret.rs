//! Names and builds SDS secrets (gateway-xds §7, mesh-traffic §1.6).

use std::fmt;
use std::sync::Arc;

use sha2::{Digest as _, Sha256};

use torii_proto::envoy::config::core::v3::DataSource;
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::secret::Type;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::{
    CertificateValidationContext, Secret, TlsCertificate,
};

use crate::resource::XdsResource;
use crate::tls::certificate::{CaBundle, ServerCertificate};
use crate::tls::secret_string::SecretString;

/// Name of an SDS secret. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretName(Arc<str>);

impl SecretName {
    /// Returns the name of a listener certificate: `cert.<rsa|ecdsa>:<kind>:<id>`
    /// (gateway-xds §7.1).
    pub fn server(source: &CertificateSource<'_>, certificate: &ServerCertificate) -> Self {
        let key_type = certificate.key_type.as_str();
        let name = match source {
            CertificateSource::Secret(name) => format!("cert.{key_type}:secret:{name}"),
            CertificateSource::File(path) => format!("cert.{key_type}:file:{path}"),
            CertificateSource::Inline(hostnames) => {
                inline_name(key_type, "inline", hostnames, certificate)
            }
            CertificateSource::InlineString(hostnames) => {
                inline_name(key_type, "inlineString", hostnames, certificate)
            }
        };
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

/// The `DataSource` kind of a listener certificate and the value that identifies it.
#[derive(Clone, Copy, Debug)]
pub enum CertificateSource<'a> {
    /// Name of a Secret in the gateway's mesh.
    Secret(&'a str),
    /// Path of a file on the control plane.
    File(&'a str),
    /// Inline bytes, identified by the hostnames that the certificate is served for.
    Inline(&'a [&'a str]),
    /// An inline string, identified in the same way.
    InlineString(&'a [&'a str]),
}

/// Returns the name of an inline certificate. It includes a hash of the chain, because two ports
/// can serve the same hostname with different certificates (DO, gateway-xds §7.1).
fn inline_name(
    key_type: &str,
    kind: &str,
    hostnames: &[&str],
    certificate: &ServerCertificate,
) -> String {
    use fmt::Write as _;

    let mut name = format!("cert.{key_type}:{kind}:{}:", hostnames.join(":"));
    for byte in &Sha256::digest(&certificate.chain)[..8] {
        // Writing to a `String` cannot fail.
        let _ = write!(name, "{byte:02x}");
    }
    name
}

/// Builds the secret of a listener certificate.
pub fn server(name: &SecretName, certificate: &ServerCertificate) -> XdsResource {
    let text = |text: &str| data_source(Specifier::InlineString(text.to_owned()));
    to_resource(
        name,
        Type::TlsCertificate(TlsCertificate {
            certificate_chain: text(&certificate.chain),
            private_key: text(certificate.key.expose()),
            ..TlsCertificate::default()
        }),
    )
}

/// Builds the secret of the proxy's identity certificate and chain in `mesh`.
pub fn identity(mesh: &str, chain: &str, key: &SecretString) -> XdsResource {
    certificate_secret(&SecretName::identity(mesh), chain, key)
}

/// Builds the secret of the certificate that an ingress presents to its tunnel peer.
pub fn tunnel(chain: &str, key: &SecretString) -> XdsResource {
    certificate_secret(&SecretName::tunnel(), chain, key)
}

fn certificate_secret(name: &SecretName, chain: &str, key: &SecretString) -> XdsResource {
    let bytes = |text: &str| data_source(Specifier::InlineBytes(text.as_bytes().to_vec()));
    to_resource(
        name,
        Type::TlsCertificate(TlsCertificate {
            certificate_chain: bytes(chain),
            private_key: bytes(key.expose()),
            ..TlsCertificate::default()
        }),
    )
}

/// Builds the secret of a mesh's CA bundle.
pub fn ca(mesh: &str, bundle: &CaBundle) -> XdsResource {
    trust_bundle(&SecretName::ca(mesh), [bundle])
}

/// Builds the secret of the combined CA bundle: the other meshes ordered by name, then the proxy's
/// own mesh (gateway-xds §7.2).
pub fn ca_of_all_meshes<'a>(
    other_mesh_cas: impl IntoIterator<Item = &'a CaBundle>,
    own_mesh_ca: &'a CaBundle,
) -> XdsResource {
    trust_bundle(
        &SecretName::ca_of_all_meshes(),
        other_mesh_cas.into_iter().chain([own_mesh_ca]),
    )
}

pub(crate) fn trust_bundle<'a>(
    name: &SecretName,
    bundles: impl IntoIterator<Item = &'a CaBundle>,
) -> XdsResource {
    let texts: Vec<_> = bundles.into_iter().map(CaBundle::as_str).collect();
    to_resource(
        name,
        Type::ValidationContext(CertificateValidationContext {
            trusted_ca: data_source(Specifier::InlineBytes(texts.join("\n").into_bytes())),
            ..CertificateValidationContext::default()
        }),
    )
}

/// Builds an inline data source.
pub(super) fn data_source(specifier: Specifier) -> Option<DataSource> {
    Some(DataSource {
        specifier: Some(specifier),
        ..DataSource::default()
    })
}

fn to_resource(name: &SecretName, content: Type) -> XdsResource {
    let secret = Secret {
        name: name.as_str().to_owned(),
        r#type: Some(content),
    };
    XdsResource::new(name.as_str(), &secret)
}

#[cfg(test)]
mod tests;
