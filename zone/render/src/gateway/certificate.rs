//! Certificates of listeners: found and read (gateway-xds §7.1).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use torii_mesh::{GatewayGroupView, MissingSecretPolicy, SecretData};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;

use crate::last_known_good;
use crate::resource::XdsResource;
use crate::tls::secret;
use crate::tls::{CertificateSource, SecretName, ServerCertificate};

/// A certificate that Envoy takes.
#[derive(Clone, Debug)]
pub(crate) struct Certificate {
    pub(crate) name: SecretName,
    pub(crate) part: Arc<XdsResource>,
    /// The hosts that it is for.
    pub(crate) hosts: Arc<[String]>,
}

/// Certificates that were read, so that each is read once.
#[derive(Debug, Default)]
pub(crate) struct CertificateCache {
    known: BTreeMap<Origin, CachedCertificate>,
}

/// Origin of a certificate: a secret, or the listener of a group at a position; and whether it is the last good version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    Secret(String, bool),
    Inline(String, usize, bool),
}

#[derive(Debug)]
struct CachedCertificate {
    data: SecretData,
    read: Result<Certificate, String>,
    used: bool,
}

/// Result of reading a certificate: one that can be served, and what is wrong.
pub(crate) type CheckedCertificate = (Option<Certificate>, Option<String>);

impl CertificateCache {
    /// Forgets what is not used from here to [`Self::sweep`].
    pub(crate) fn begin(&mut self) {
        self.known.values_mut().for_each(|known| known.used = false);
    }

    /// Ends what [`Self::begin`] began.
    pub(crate) fn sweep(&mut self) {
        self.known.retain(|_, known| known.used);
    }

    /// Finds a certificate of a listener. `group` is the name of the listener's group, `hostname` what it is served for, `former` the
    /// data source at its place when what is inline was good.
    pub(crate) fn find(
        &mut self,
        shape: &GatewayGroupView,
        (group, hostname): (&str, &str),
        (position, source, former): (usize, &DataSource, Option<&DataSource>),
    ) -> CheckedCertificate {
        let fault = |reason: String| (None, Some(reason));
        match &source.r#type {
            Some(Type::Secret(name)) => match shape.reach.secrets.get(name.as_str()) {
                Some(data) => self.secret(name, data),
                None if shape.reach.absent == MissingSecretPolicy::Placeholder => {
                    (Some(placeholder(name)), None)
                }
                None => fault(format!(
                    "Secret {}/{name} is not there: write it",
                    shape.reach.mesh.name
                )),
            },
            Some(Type::Inline(_) | Type::InlineString(_)) => {
                let versions = [Some(source), former];
                last_known_good::of_versions(versions.into_iter().flatten(), |source| {
                    let is_former = former.is_some_and(|former| std::ptr::eq(former, source));
                    let origin = Origin::Inline(group.to_owned(), position, is_former);
                    self.inline(origin, hostname, source)
                })
            }
            Some(Type::File(path)) => fault(format!(
                "the file '{path}' would be read where the zone runs, which is not supported: use 'secret'"
            )),
            None => fault("data source has to be chosen: use 'secret'".to_owned()),
        }
    }

    fn inline(
        &mut self,
        origin: Origin,
        hostname: &str,
        source: &DataSource,
    ) -> Result<Certificate, String> {
        let hostnames = [hostname];
        let (text, source) = match &source.r#type {
            Some(Type::Inline(bytes)) => (&bytes[..], CertificateSource::Inline(&hostnames)),
            Some(Type::InlineString(text)) => {
                (text.as_bytes(), CertificateSource::InlineString(&hostnames))
            }
            _ => return Err("it is not inline".to_owned()),
        };
        self.read(origin, &Bytes::copy_from_slice(text), source)
    }

    fn secret(&mut self, name: &str, data: &SecretData) -> CheckedCertificate {
        last_known_good::read(data, |text| {
            let origin = Origin::Secret(name.to_owned(), text != data.bytes());
            self.read(origin, text, CertificateSource::Secret(name))
        })
    }

    fn read(
        &mut self,
        origin: Origin,
        text: &Bytes,
        source: CertificateSource<'_>,
    ) -> Result<Certificate, String> {
        if let Some(known) = self.known.get_mut(&origin)
            && known.data.bytes() == text
        {
            known.used = true;
            return known.read.clone();
        }
        let read = ServerCertificate::parse(text).map(|certificate| {
            let name = SecretName::server(&source, &certificate);
            let part = Arc::new(secret::server(&name, &certificate));
            let hosts = certificate.hosts.into();
            Certificate { name, part, hosts }
        });
        let known = CachedCertificate {
            data: SecretData::new(text.clone()),
            read: read.clone(),
            used: true,
        };
        self.known.insert(origin, known);
        read
    }
}

/// Placeholder for a secret that is not given (choices §2).
fn placeholder(name: &str) -> Certificate {
    let certificate = ServerCertificate::placeholder(&format!("of Secret {name}"));
    let name = SecretName::server(&CertificateSource::Secret(name), &certificate);
    let part = Arc::new(secret::server(&name, &certificate));
    let hosts = certificate.hosts.into();
    Certificate { name, part, hosts }
}

/// The certificates that a listener names.
pub(crate) fn sources(listener: &Listener) -> &[DataSource] {
    listener.tls.as_ref().map_or(&[], |tls| &tls.certificates)
}
