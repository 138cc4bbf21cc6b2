//! Translates ExternalServices and MeshExternalServices into the endpoints of a cluster outside the
//! mesh (gateway-xds §4.7, targetref §5.2).

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;

use torii_index::{
    IndexedExternalService, ListedEndpoint, MissingSecretPolicy, SecretData, UpstreamView,
};
use torii_ir::name::trim_trailing_dot;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, ResourceRef, Upstream};
use torii_proto::kuma::mesh::v1alpha1::external_service::networking::Tls;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::mesh_external_service::ExternalSanType;
use torii_resource::kinds::{ExternalService, MeshExternalService};
use torii_resource::tags::{EXTERNAL_SERVICE, Tags};

use crate::tls::{CaBundle, ServerCertificate};
use crate::upstream::backend::ServiceInfo;
use crate::upstream::sni::MAX_SNI_BYTES;
use crate::versions;

type FieldError = (String, String);

/// The contents of a data source, or `None` for a Secret that is unavailable in offline translation.
type SourceContents = Option<Bytes>;

/// Selects the current or the last known good contents of a Secret.
type SecretVersion = fn(&SecretData) -> &Bytes;

/// Returns the ExternalServices that match `destination`, ordered by name. One with an invalid
/// address or invalid TLS settings is reported and skipped. Returns `None` if none is left.
pub(super) fn upstream(
    view: &UpstreamView,
    cluster: &str,
    destination: &Tags,
    report: &mut Diagnostics,
) -> Option<Upstream> {
    let mut endpoints = Vec::new();
    let mut system_resolver = true;
    for service in ServiceInfo::lookup(view, destination).matching_externals(destination) {
        let mut error_field = None;
        let (served, error) =
            versions::parse_first_valid(versions(service), |(service, secrets)| {
                endpoint(view, service, secrets).map_err(|(field, reason)| {
                    error_field.get_or_insert(field);
                    reason
                })
            });
        if let (Some(field), Some(reason)) = (error_field, error) {
            let location = DiagnosticLocation {
                xds_name: cluster,
                resource: &service.key,
            };
            report.error(location, field, reason);
        }
        endpoints.extend(served);
        system_resolver &= service
            .listed
            .as_ref()
            .is_some_and(|listed| listed.system_resolver);
    }
    let orders: BTreeSet<u32> = endpoints.iter().map(|entry| entry.failover_order).collect();
    for entry in &mut endpoints {
        let lower = orders.range(..entry.failover_order).count();
        entry.failover_order = u32::try_from(lower).unwrap_or(u32::MAX);
    }
    (!endpoints.is_empty()).then_some(Upstream::External {
        endpoints,
        ipv6: view.ipv6,
        system_resolver,
        service_tls: None,
        failover_tls: None,
    })
}

/// Returns the versions of an ExternalService to try, in order: the current one, the current one
/// with last known good Secrets, and its last known good version.
fn versions(
    service: &Arc<IndexedExternalService>,
) -> impl Iterator<Item = (&Arc<IndexedExternalService>, SecretVersion)> {
    let current: SecretVersion = SecretData::bytes;
    let last_good: SecretVersion = SecretData::last_valid_bytes;
    let previous = service
        .last_known_good
        .iter()
        .map(move |previous| (previous, current));
    [(service, current), (service, last_good)]
        .into_iter()
        .chain(previous)
}

/// Translates one version of an ExternalService. `version` selects the contents of its Secrets.
fn endpoint(
    view: &UpstreamView,
    service: &IndexedExternalService,
    version: SecretVersion,
) -> Result<ir::ExternalEndpoint, FieldError> {
    let (address, tls_path) = match &service.listed {
        None => {
            let resource = ResourceRef::from_key::<ExternalService>(&service.key);
            (resource.field("networking.address"), "networking.tls")
        }
        Some(listed) => {
            let resource = ResourceRef {
                kind: MeshExternalService::DESCRIPTOR.name,
                mesh: view.mesh.name.clone(),
                name: service.key.name.as_str().into(),
            };
            let field = format!("spec.endpoints[{}].address", listed.index);
            (resource.field(field), "spec.tls.verification")
        }
    };
    let (host, port) = service.host_and_port().ok_or_else(|| {
        let reason = format!("invalid address '{}': must be HOST:PORT", service.address);
        (address.field.to_string(), reason)
    })?;
    // `hosts` contains the hostnames that resolve to the proxy's own host.
    let mut resolved = view.hosts.resolve(host).into_iter();
    if let Some(loop_reason) = resolved.find_map(|ip| view.local_addresses.loop_reason(&ip, port)) {
        let reason = format!("'{}' {}", service.address, loop_reason.reason());
        return Err((address.field.to_string(), reason));
    }
    let secret = |name: &str| match view.secrets.get(name) {
        Some(data) => Ok(Some(version(data).clone())),
        None if view.missing_secrets == MissingSecretPolicy::Placeholder => Ok(None),
        None => Err(format!(
            "Secret {}/{name} not found: create it",
            view.mesh.name
        )),
    };
    let mut tls = service
        .tls
        .as_ref()
        .map(|tls| originate_tls(host, tls, &secret))
        .transpose()
        .map_err(|(field, reason)| (format!("{tls_path}.{field}"), reason))?;
    if let Some(tls) = tls.as_mut()
        && service.insecure_skip_verify
    {
        tls.validation.take_if(|validation| validation.ca.is_none());
    }
    let mut tags = service.tags.clone();
    if let Some(tls) = &mut tls {
        // Two endpoints with the same tags may have different TLS settings.
        let mut name = service.key.name.clone();
        if let Some(listed) = &service.listed {
            name = format!("{name}/{}", listed.index);
            add_listed_settings(listed, tls);
        }
        tags.insert(EXTERNAL_SERVICE, name);
    }
    let endpoint = ir::Endpoint {
        host: host.to_owned(),
        port,
        weight: 1,
        tags,
        source: address,
    };
    Ok(ir::ExternalEndpoint {
        endpoint,
        failover_order: service.listed.as_ref().map_or(0, |listed| listed.priority),
        tls,
    })
}

/// Adds the TLS settings that only a MeshExternalService has.
fn add_listed_settings(listed: &ListedEndpoint, tls: &mut ir::OriginateTls) {
    tls.versions = crate::policy::tls::versions(listed.tls_versions);
    let validation = tls.validation.as_mut();
    if let Some(validation) = validation.filter(|validation| validation.subject_name.is_some()) {
        // Envoy rejects an empty prefix.
        let names = listed
            .alt_names
            .iter()
            .filter(|san| !san.value.is_empty())
            .map(|san| match san.r#type {
                ExternalSanType::Exact => ir::SanMatch::Exact(san.value.clone()),
                ExternalSanType::Prefix => ir::SanMatch::Prefix(san.value.clone()),
            });
        validation.alt_names = names.collect();
    }
}

/// Returns whether a valid TLS context can be built for this host. `contents` looks up a Secret by
/// name.
pub(crate) fn has_usable_tls(
    host: &str,
    tls: &Tls,
    contents: &dyn Fn(&str) -> Option<Bytes>,
) -> bool {
    let secret = |name: &str| contents(name).map(Some).ok_or_else(String::new);
    originate_tls(host, tls, &secret).is_ok()
}

/// Translates the `networking.tls` settings. A Secret that is unavailable in offline translation is
/// replaced by a placeholder.
///
/// # Errors
/// Returns the field under `networking.tls` and the reason if Envoy would reject it.
fn originate_tls(
    host: &str,
    tls: &Tls,
    secret: &dyn Fn(&str) -> Result<SourceContents, String>,
) -> Result<ir::OriginateTls, (&'static str, String)> {
    let load = |field: &'static str, source: &Option<DataSource>| {
        let loaded = source
            .as_ref()
            .map(|source| load_data_source(source, secret));
        loaded.transpose().map_err(|reason| (field, reason))
    };
    let ca = load("caCert", &tls.ca_cert)?;
    let certificate = load("clientCert", &tls.client_cert)?;
    let key = load("clientKey", &tls.client_key)?;

    let host = trim_trailing_dot(host);
    let dns_host = Some(host).filter(|host| host.parse::<IpAddr>().is_err());
    let server_name = tls.server_name.as_deref().filter(|name| !name.is_empty());
    let sni = server_name.or(dns_host).unwrap_or_default();
    if sni.len() > MAX_SNI_BYTES {
        let reason = format!(
            "the server name (SNI) is {} bytes long, but Envoy allows at most {MAX_SNI_BYTES}",
            sni.len()
        );
        return Err(("serverName", reason));
    }
    let ca = match ca {
        None => None,
        Some(Some(pem)) => Some(CaBundle::parse(&pem).map_err(|reason| ("caCert", reason))?),
        Some(None) => Some(CaBundle::placeholder()),
    };
    // The certificate and the key are only used together.
    let client = match certificate.zip(key) {
        None => None,
        Some((Some(certificate), Some(key))) => {
            Some(ServerCertificate::parse_client(&certificate, &key)?)
        }
        Some(_) => Some(ServerCertificate::placeholder("of the client")),
    };
    let subject_name = server_name.unwrap_or(host);
    Ok(ir::OriginateTls {
        sni: sni.to_owned(),
        allow_renegotiation: tls.allow_renegotiation.unwrap_or_default(),
        versions: ir::MeshTlsVersions::default(),
        validation: Some(ir::ServerValidation {
            ca: ca.map(|ca| ir::SecretString::new(ca.as_str())),
            subject_name: (!tls.skip_hostname_verification).then(|| subject_name.to_owned()),
            alt_names: Vec::new(),
        }),
        client_certificate: client.map(ir::Certificate::from),
    })
}

fn load_data_source(
    source: &DataSource,
    secret: &dyn Fn(&str) -> Result<SourceContents, String>,
) -> Result<SourceContents, String> {
    match &source.r#type {
        Some(Type::Secret(name)) => secret(name),
        Some(Type::Inline(bytes)) => Ok(Some(bytes.clone().into())),
        Some(Type::InlineString(text)) => Ok(Some(text.clone().into_bytes().into())),
        Some(Type::File(path)) => Err(format!(
            "file data source '{path}' is not supported because it would be read on the zone control plane's host: use 'secret'"
        )),
        None => Err("data source has to be chosen: use 'secret'".to_owned()),
    }
}

#[cfg(test)]
mod tests;
