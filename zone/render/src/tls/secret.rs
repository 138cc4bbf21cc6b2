//! Secrets (SDS): their names and their messages (gateway-xds §7, mesh-traffic §1.6).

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

/// Name of a secret. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SecretName(Arc<str>);

impl SecretName {
    /// Of a listener's certificate: `cert.<rsa|ecdsa>:<kind>:<id>` (gateway-xds §7.1).
    pub fn server(source: &CertificateSource<'_>, certificate: &ServerCertificate) -> Self {
        let key_type = certificate.key_type.as_str();
        let name = match source {
            CertificateSource::Secret(name) => format!("cert.{key_type}:secret:{name}"),
            CertificateSource::File(path) => format!("cert.{key_type}:file:{path}"),
            CertificateSource::Inline(hostnames) => {
                inline(key_type, "inline", hostnames, certificate)
            }
            CertificateSource::InlineString(hostnames) => {
                inline(key_type, "inlineString", hostnames, certificate)
            }
        };
        Self(name.into())
    }

    /// Of the proxy's own certificate in its mesh.
    pub fn identity(mesh: &str) -> Self {
        Self(format!("identity_cert:secret:{mesh}").into())
    }

    /// Of the certificate that an ingress shows at the other end of a tunnel.
    pub fn tunnel() -> Self {
        Self("tunnel_cert".into())
    }

    /// Of the authorities of one mesh.
    pub fn ca(mesh: &str) -> Self {
        Self(format!("mesh_ca:secret:{mesh}").into())
    }

    /// Of the authorities of every mesh that has any.
    pub fn ca_of_all_meshes() -> Self {
        Self::ca("all")
    }

    /// The name.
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

/// Source of a listener's certificate: the kind of its `DataSource`, and what identifies it.
#[derive(Clone, Copy, Debug)]
pub enum CertificateSource<'a> {
    /// Name of a Secret of the gateway's mesh.
    Secret(&'a str),
    /// Path on the control plane.
    File(&'a str),
    /// In the listener, as bytes: the hostnames that the certificate is served for.
    Inline(&'a [&'a str]),
    /// In the listener, as text: likewise.
    InlineString(&'a [&'a str]),
}

/// Hostnames alone are not unique: two ports may have one hostname and different certificates. So the certificate
/// itself is a part of the name (DO, gateway-xds §7.1).
fn inline(
    key_type: &str,
    kind: &str,
    hostnames: &[&str],
    certificate: &ServerCertificate,
) -> String {
    use fmt::Write as _;

    let mut name = format!("cert.{key_type}:{kind}:{}:", hostnames.join(":"));
    for byte in &Sha256::digest(&certificate.chain)[..8] {
        // Writing to a string cannot fail.
        let _ = write!(name, "{byte:02x}");
    }
    name
}

/// A listener's certificate.
pub fn server(name: &SecretName, certificate: &ServerCertificate) -> XdsResource {
    let text = |text: &str| source(Specifier::InlineString(text.to_owned()));
    part(
        name,
        Type::TlsCertificate(TlsCertificate {
            certificate_chain: text(&certificate.chain),
            private_key: text(certificate.key.expose()),
            ..TlsCertificate::default()
        }),
    )
}

/// The proxy's own certificate in its mesh, with its chain.
pub fn identity(mesh: &str, chain: &str, key: &SecretString) -> XdsResource {
    own(&SecretName::identity(mesh), chain, key)
}

/// The certificate that an ingress shows at the other end of a tunnel.
pub fn tunnel(chain: &str, key: &SecretString) -> XdsResource {
    own(&SecretName::tunnel(), chain, key)
}

fn own(name: &SecretName, chain: &str, key: &SecretString) -> XdsResource {
    let bytes = |text: &str| source(Specifier::InlineBytes(text.as_bytes().to_vec()));
    part(
        name,
        Type::TlsCertificate(TlsCertificate {
            certificate_chain: bytes(chain),
            private_key: bytes(key.expose()),
            ..TlsCertificate::default()
        }),
    )
}

/// The authorities of one mesh.
pub fn ca(mesh: &str, bundle: &CaBundle) -> XdsResource {
    trusted(&SecretName::ca(mesh), [bundle])
}

/// The authorities of all meshes: those of the others in the order of their names, then the own (gateway-xds §7.2).
pub fn ca_of_all_meshes<'a>(
    others: impl IntoIterator<Item = &'a CaBundle>,
    own: &'a CaBundle,
) -> XdsResource {
    trusted(
        &SecretName::ca_of_all_meshes(),
        others.into_iter().chain([own]),
    )
}

pub(crate) fn trusted<'a>(
    name: &SecretName,
    bundles: impl IntoIterator<Item = &'a CaBundle>,
) -> XdsResource {
    let texts: Vec<_> = bundles.into_iter().map(CaBundle::as_str).collect();
    part(
        name,
        Type::ValidationContext(CertificateValidationContext {
            trusted_ca: source(Specifier::InlineBytes(texts.join("\n").into_bytes())),
            ..CertificateValidationContext::default()
        }),
    )
}

/// A data source that holds its data itself.
pub(super) fn source(specifier: Specifier) -> Option<DataSource> {
    Some(DataSource {
        specifier: Some(specifier),
        ..DataSource::default()
    })
}

fn part(name: &SecretName, content: Type) -> XdsResource {
    let secret = Secret {
        name: name.as_str().to_owned(),
        r#type: Some(content),
    };
    XdsResource::new(name.as_str(), &secret)
}

#[cfg(test)]
mod tests;
