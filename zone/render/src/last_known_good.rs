//! Last good versions: what is served of a resource whose present version is at fault.
//!
//! PURE judgements. Which versions are kept is decided where resources are stored, in the same write; so whoever has the same
//! state serves the same (decision 061).

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;

use torii_mesh::{IndexedExternalService, IndexedRoute, SecretData};
use torii_proto::kuma::mesh::v1alpha1::external_service::networking::Tls;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::mesh_ca::{self, CaDataSource};
use torii_resource::{Kind as _, Resource, kinds};

use crate::gateway::certificate;
use crate::gateway::entry::is_sound;
use crate::tls::{CaBundle, ServerCertificate};
use crate::upstream::cluster;

/// Whether something of a resource's `former` version is served, because it has a fault now. Of Secrets [`SecretUse`] says more.
pub fn is_needed(former: &Resource, now: &Resource) -> bool {
    match now.key.kind.as_str() {
        kind if kind == kinds::MeshGatewayRoute::DESCRIPTOR.name => keeps_route(former, now),
        kind if kind == kinds::MeshGateway::DESCRIPTOR.name => keeps_certificate(former, now),
        kind if kind == kinds::ExternalService::DESCRIPTOR.name => keeps_tls(former, now),
        _ => false,
    }
}

/// A route that has a fault goes on as a whole.
fn keeps_route(former: &Resource, now: &Resource) -> bool {
    let Ok(now) = IndexedRoute::decode(now) else {
        return false;
    };
    if is_sound(&now) {
        return false;
    }
    let Ok(former) = IndexedRoute::decode(former) else {
        return false;
    };
    let (Some(new), Some(old)) = (now.http(), former.http()) else {
        return false;
    };
    // In another place the old rules were never meant to be.
    now.selectors == former.selectors && new.hostnames == old.hostnames && is_sound(&former)
}

/// A certificate that is in its listener goes on where the new one at the same place is at fault.
fn keeps_certificate(former: &Resource, now: &Resource) -> bool {
    let certificates = |gateway: &Resource| {
        let gateway = gateway.decode::<kinds::MeshGateway>().unwrap_or_default();
        let listeners = gateway.conf.unwrap_or_default().listeners;
        let places = listeners.into_iter().flat_map(|listener| {
            let sources = certificate::sources(&listener).iter().enumerate();
            let sources = sources.filter_map(|(n, source)| {
                let is_good = ServerCertificate::parse(inline(source)?).is_ok();
                Some(((listener.port, listener.hostname.clone(), n), is_good))
            });
            sources.collect::<Vec<_>>()
        });
        places.collect::<BTreeMap<_, _>>()
    };
    let now = certificates(now);
    let mut bad = now.into_iter().filter(|(_, is_good)| !is_good).peekable();
    bad.peek().is_some() && {
        let former = certificates(former);
        bad.any(|(place, _)| former.get(&place) == Some(&true))
    }
}

/// TLS towards an external service goes on where what is in the service itself is at fault.
fn keeps_tls(former: &Resource, now: &Resource) -> bool {
    let read = |resource| {
        let service = IndexedExternalService::decode(resource).ok()?;
        let tls = service
            .tls
            .as_ref()
            .filter(|_| service.secrets.is_empty())?;
        let (host, _) = service.host_and_port()?;
        let is_good = cluster::has_usable_tls(host, tls, &|_| None);
        Some((service.tags, is_good))
    };
    // With other tags it is another service.
    read(now).is_some_and(|(tags, is_good)| !is_good && read(former) == Some((tags, true)))
}

/// A use that the proxies of a mesh have for its Secrets.
pub struct SecretUse(Purpose);

enum Purpose {
    /// Certificate and key of a listener.
    Listener(String),
    /// Certificates of the authority that signs for the mesh.
    Authority(String),
    /// Certificates and key towards an ExternalService at this host.
    External(String, Box<Tls>),
}

impl SecretUse {
    /// Uses that a MeshGateway, an ExternalService or a Mesh stands for.
    pub fn of(resource: &Resource) -> Vec<Self> {
        let purposes = match resource.key.kind.as_str() {
            kind if kind == kinds::MeshGateway::DESCRIPTOR.name => listeners(resource),
            kind if kind == kinds::ExternalService::DESCRIPTOR.name => {
                external(resource).into_iter().collect()
            }
            kind if kind == kinds::Mesh::DESCRIPTOR.name => {
                authority(resource).into_iter().collect()
            }
            _ => Vec::new(),
        };
        purposes.into_iter().map(Self).collect()
    }

    /// Names of the Secrets that are read together.
    pub fn secrets(&self) -> Vec<&str> {
        match &self.0 {
            Purpose::Listener(name) | Purpose::Authority(name) => vec![name],
            Purpose::External(_, tls) => {
                let sources = [&tls.ca_cert, &tls.client_cert, &tls.client_key];
                sources.into_iter().flatten().filter_map(secret).collect()
            }
        }
    }

    /// Whether the Secrets are good for it, with these contents by name.
    pub fn works(&self, contents: impl Fn(&str) -> Option<Bytes>) -> bool {
        match &self.0 {
            Purpose::Listener(name) => {
                contents(name).is_some_and(|pem| ServerCertificate::parse(&pem).is_ok())
            }
            Purpose::Authority(name) => {
                contents(name).is_some_and(|pem| CaBundle::parse(&pem).is_ok())
            }
            Purpose::External(host, tls) => cluster::has_usable_tls(host, tls, &contents),
        }
    }
}

impl fmt::Debug for SecretUse {
    /// Without what is inline: it may be a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SecretUse").field(&self.secrets()).finish()
    }
}

fn listeners(resource: &Resource) -> Vec<Purpose> {
    let gateway = resource.decode::<kinds::MeshGateway>().unwrap_or_default();
    let listeners = gateway.conf.unwrap_or_default().listeners;
    let sources = listeners.iter().flat_map(certificate::sources);
    let names = sources.filter_map(secret);
    names
        .map(|name| Purpose::Listener(name.to_owned()))
        .collect()
}

fn external(resource: &Resource) -> Option<Purpose> {
    let external = IndexedExternalService::decode(resource).ok()?;
    let (host, _) = external.host_and_port()?;
    let host = host.to_owned();
    Some(Purpose::External(host, Box::new(external.tls?)))
}

fn authority(resource: &Resource) -> Option<Purpose> {
    let mesh = resource.decode::<kinds::Mesh>().ok()?;
    let backend = mesh_ca::enabled(&mesh)?;
    let authority = mesh_ca::authority(&resource.key.name, 0, backend).ok()?;
    match authority.certificate {
        CaDataSource::Secret(key) => Some(Purpose::Authority(key.name)),
        CaDataSource::Inline(_) => None,
    }
}

fn inline(source: &DataSource) -> Option<&[u8]> {
    match &source.r#type {
        Some(Type::Inline(bytes)) => Some(bytes),
        Some(Type::InlineString(text)) => Some(text.as_bytes()),
        _ => None,
    }
}

fn secret(source: &DataSource) -> Option<&str> {
    match &source.r#type {
        Some(Type::Secret(name)) => Some(name),
        _ => None,
    }
}

/// Reads a secret, or its last good version where the present one is at fault: see [`of_versions`].
pub(crate) fn read<T>(
    data: &SecretData,
    parse: impl FnMut(&Bytes) -> Result<T, String>,
) -> (Option<T>, Option<String>) {
    of_versions([data.bytes()].into_iter().chain(data.stand_in()), parse)
}

/// Reads the first of several versions that has no fault. The fault of the first one is told, and whether another one stands in.
pub(crate) fn of_versions<V, T>(
    versions: impl IntoIterator<Item = V>,
    mut parse: impl FnMut(V) -> Result<T, String>,
) -> (Option<T>, Option<String>) {
    let mut fault = None;
    for version in versions {
        match parse(version) {
            Ok(read) => {
                let fault =
                    fault.map(|reason: String| reason + "; the last good one is still served");
                return (Some(read), fault);
            }
            Err(reason) => fault = fault.or(Some(reason)),
        }
    }
    (None, fault)
}
