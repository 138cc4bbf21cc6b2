//! Decides when the last known good version of a resource is served because the current version is
//! invalid.
//!
//! These functions are pure. The store uses them to retain old versions in the same write as the
//! change, so all replicas with the same state serve the same configuration (decision 013).

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use prost::Message as _;

use torii_index::{CatalogPort, IndexedExternalService, IndexedRoute, Protocol};
use torii_proto::kuma::mesh::v1alpha1::external_service::networking::Tls;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_proto::kuma::system::v1alpha1::{DataSource, Secret as SecretSpec};
use torii_resource::gateway_api::TLSSecret;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::mesh_ca::{self, CaDataSource};
use torii_resource::targetref::TargetKind;
use torii_resource::{Kind as _, Resource, kinds};

use crate::kuma::certificate;
use crate::kuma::route::is_valid;
use crate::tls::{CaBundle, ServerCertificate};
use crate::upstream::external;

/// Returns whether the `previous` version of a resource is still needed because `current` is
/// invalid. For Secrets, see [`SecretUse`].
pub fn is_needed(previous: &Resource, current: &Resource) -> bool {
    match current.key.kind.as_str() {
        kind if kind == kinds::MeshGatewayRoute::DESCRIPTOR.name => {
            needs_previous_route(previous, current)
        }
        kind if kind == kinds::MeshHTTPRoute::DESCRIPTOR.name => {
            needs_previous_rules(previous, current)
        }
        kind if kind == kinds::MeshGateway::DESCRIPTOR.name => {
            needs_previous_certificate(previous, current)
        }
        "TLSSecret" => torii_gateway_api::needs_previous_version(previous, current),
        kind if is_external(kind) => needs_previous_tls(previous, current),
        _ => false,
    }
}

/// Returns the Unix time in seconds until which listeners serve the `previous` spec of a Secret or
/// TLSSecret, because the certificate in `current` is not valid yet at `now`.
pub fn postponed_until(kind: &str, previous: &[u8], current: &[u8], now: i64) -> Option<i64> {
    let parse = |spec: &[u8]| match kind {
        "Secret" => ServerCertificate::parse(&SecretSpec::decode(spec).ok()?.data?).ok(),
        "TLSSecret" => torii_gateway_api::server_certificate(&TLSSecret::decode(spec).ok()?).ok(),
        _ => None,
    };
    parse(current)?.postponed_until(&parse(previous)?, now)
}

/// Returns whether an invalid route falls back to its previous version as a whole.
fn needs_previous_route(previous: &Resource, current: &Resource) -> bool {
    let Ok(current) = IndexedRoute::decode(current) else {
        return false;
    };
    if is_valid(&current) {
        return false;
    }
    let Ok(previous) = IndexedRoute::decode(previous) else {
        return false;
    };
    let (Some(new), Some(old)) = (current.http(), previous.http()) else {
        return false;
    };
    // The old rules must not be served for selectors or hostnames that they were not written for.
    current.selectors == previous.selectors && new.hostnames == old.hostnames && is_valid(&previous)
}

/// Returns whether a MeshHTTPRoute with an invalid rule falls back to its previous version as a
/// whole.
fn needs_previous_rules(previous: &Resource, current: &Resource) -> bool {
    let decode = |route: &Resource| kinds::MeshHTTPRoute::decode(&route.spec).ok();
    let Some(new) = decode(current).filter(|new| !new.check().is_empty()) else {
        return false;
    };
    // The old rules must not be served for proxies, services or hostnames that they were not written
    // for.
    decode(previous).is_some_and(|old| {
        let [old_items, new_items] =
            [&old, &new].map(|spec| spec.to.iter().map(|to| (&to.target_ref, &to.hostnames)));
        old.target_ref == new.target_ref && old_items.eq(new_items) && old.check().is_empty()
    })
}

/// Returns whether an inline listener certificate is invalid and the previous one at the same
/// position was valid.
fn needs_previous_certificate(previous: &Resource, current: &Resource) -> bool {
    let certificates = |gateway: &Resource| {
        let gateway = gateway.decode::<kinds::MeshGateway>().unwrap_or_default();
        let listeners = gateway.conf.unwrap_or_default().listeners;
        let positions = listeners.into_iter().flat_map(|listener| {
            let sources = certificate::sources(&listener)
                .iter()
                .enumerate()
                .filter_map(|(n, source)| {
                    let is_valid_cert = ServerCertificate::parse(inline_data(source)?).is_ok();
                    Some(((listener.port, listener.hostname.clone(), n), is_valid_cert))
                });
            sources.collect::<Vec<_>>()
        });
        positions.collect::<BTreeMap<_, _>>()
    };
    let current = certificates(current);
    let mut invalid = current
        .into_iter()
        .filter(|(_, is_valid_cert)| !is_valid_cert)
        .peekable();
    invalid.peek().is_some() && {
        let previous = certificates(previous);
        invalid.any(|(position, _)| previous.get(&position) == Some(&true))
    }
}

/// Returns whether an ExternalService's inline TLS settings are invalid and the previous ones were
/// valid.
fn needs_previous_tls(previous: &Resource, current: &Resource) -> bool {
    let tls_state = |resource| {
        let service = first_external(resource)?;
        if !service.secrets.is_empty() {
            return None;
        }
        let tls = service.tls.as_ref()?;
        let (host, _) = service.host_and_port()?;
        let is_usable = external::has_usable_tls(host, tls, &|_| None);
        Some((service.tags, is_usable))
    };
    // Different tags make it a different service.
    tls_state(current)
        .is_some_and(|(tags, is_usable)| !is_usable && tls_state(previous) == Some((tags, true)))
}

/// One way in which the proxies of a mesh use its Secrets.
pub struct SecretUse(Purpose);

enum Purpose {
    /// Certificate and key of a listener.
    Listener(String),
    /// Certificates of the mesh CA.
    Ca(String),
    /// Certificates and key for TLS to an ExternalService at this host.
    External(String, Box<Tls>),
}

impl SecretUse {
    /// Returns the uses of Secrets by a MeshGateway, an ExternalService or a Mesh.
    pub fn for_resource(resource: &Resource) -> Vec<Self> {
        let purposes = match resource.key.kind.as_str() {
            kind if kind == kinds::MeshGateway::DESCRIPTOR.name => listener_purposes(resource),
            kind if is_external(kind) => external_purpose(resource).into_iter().collect(),
            kind if kind == kinds::Mesh::DESCRIPTOR.name => {
                ca_purpose(resource).into_iter().collect()
            }
            _ => Vec::new(),
        };
        purposes.into_iter().map(Self).collect()
    }

    /// Returns the names of the Secrets that are used together.
    pub fn secrets(&self) -> Vec<&str> {
        match &self.0 {
            Purpose::Listener(name) | Purpose::Ca(name) => vec![name],
            Purpose::External(_, tls) => {
                let sources = [&tls.ca_cert, &tls.client_cert, &tls.client_key];
                sources
                    .into_iter()
                    .flatten()
                    .filter_map(secret_name)
                    .collect()
            }
        }
    }

    /// Returns the name of the Secret if a listener serves it.
    pub fn listener_secret(&self) -> Option<&str> {
        match &self.0 {
            Purpose::Listener(name) => Some(name),
            Purpose::Ca(_) | Purpose::External(..) => None,
        }
    }

    /// Returns whether the Secrets are valid for this use. `contents` looks up a Secret by name.
    pub fn is_satisfied(&self, contents: impl Fn(&str) -> Option<Bytes>) -> bool {
        match &self.0 {
            Purpose::Listener(name) => {
                contents(name).is_some_and(|pem| ServerCertificate::parse(&pem).is_ok())
            }
            Purpose::Ca(name) => contents(name).is_some_and(|pem| CaBundle::parse(&pem).is_ok()),
            Purpose::External(host, tls) => external::has_usable_tls(host, tls, &contents),
        }
    }
}

impl fmt::Debug for SecretUse {
    /// Omits inline data, which can be a private key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SecretUse").field(&self.secrets()).finish()
    }
}

fn listener_purposes(resource: &Resource) -> Vec<Purpose> {
    let gateway = resource.decode::<kinds::MeshGateway>().unwrap_or_default();
    let listeners = gateway.conf.unwrap_or_default().listeners;
    let sources = listeners.iter().flat_map(certificate::sources);
    let names = sources.filter_map(secret_name);
    names
        .map(|name| Purpose::Listener(name.to_owned()))
        .collect()
}

/// Returns whether `kind` is ExternalService or MeshExternalService.
pub fn is_external(kind: &str) -> bool {
    kind == kinds::ExternalService::DESCRIPTOR.name
        || kind == kinds::MeshExternalService::DESCRIPTOR.name
}

/// Decodes an ExternalService, or the first endpoint of a MeshExternalService, whose certificates
/// the others share.
fn first_external(resource: &Resource) -> Option<IndexedExternalService> {
    if resource.key.kind.as_str() == kinds::ExternalService::DESCRIPTOR.name {
        return IndexedExternalService::decode(resource).ok();
    }
    let spec = kinds::MeshExternalService::decode(&resource.spec).ok()?;
    let kind = TargetKind::MeshExternalService;
    let port = CatalogPort::new(resource, kind, spec.r#match.port, "", Protocol::Tcp);
    IndexedExternalService::for_endpoints(&port, &spec).next()
}

fn external_purpose(resource: &Resource) -> Option<Purpose> {
    let external = first_external(resource)?;
    let (host, _) = external.host_and_port()?;
    let host = host.to_owned();
    Some(Purpose::External(host, Box::new(external.tls?)))
}

fn ca_purpose(resource: &Resource) -> Option<Purpose> {
    let mesh = resource.decode::<kinds::Mesh>().ok()?;
    let backend = mesh_ca::enabled_backend(&mesh)?;
    let ca = mesh_ca::parse_backend(&resource.key.name, 0, backend).ok()?;
    match ca.certificate {
        CaDataSource::Secret(key) => Some(Purpose::Ca(key.name)),
        CaDataSource::Inline(_) => None,
    }
}

fn inline_data(source: &DataSource) -> Option<&[u8]> {
    match &source.r#type {
        Some(Type::Inline(bytes)) => Some(bytes),
        Some(Type::InlineString(text)) => Some(text.as_bytes()),
        _ => None,
    }
}

fn secret_name(source: &DataSource) -> Option<&str> {
    match &source.r#type {
        Some(Type::Secret(name)) => Some(name),
        _ => None,
    }
}
