//! Expresses each endpoint of a MeshExternalService as an ExternalService, so that both kinds share
//! their translation (targetref §5.2).

use std::net::IpAddr;

use torii_proto::kuma::mesh::v1alpha1::external_service::networking::Tls;
use torii_resource::Stamp;
use torii_resource::kinds::mesh_external_service::{
    ExternalDataSource, ExternalProtocol, ExternalTls, ExternalVerificationMode,
    MeshExternalServiceSpec,
};
use torii_resource::meta::label;
use torii_resource::namespace::NamespaceList;
use torii_resource::tags::{PROTOCOL, SERVICE};

use crate::catalog::CatalogPort;
use crate::model::{IndexedExternalService, ListedEndpoint, secret_name};
use crate::protocol::Protocol;

impl IndexedExternalService {
    /// Converts the endpoints of a MeshExternalService that has this port.
    pub fn for_endpoints(
        port: &CatalogPort,
        spec: &MeshExternalServiceSpec,
    ) -> impl Iterator<Item = Self> {
        let key = &port.key;
        let service = &port.service;
        let namespaces = NamespaceList::from_labels(&port.identity.labels);
        let system_resolver = port.identity.labels.get(label::SYSTEM_RESOLVER) == Some("true");
        let enabled = spec.tls.as_ref().filter(|tls| tls.enabled);
        let first_host = spec.endpoints.first().map(|first| first.address.as_str());
        let tls = enabled.map(|tls| convert_tls(tls, first_host));
        let verification = enabled.and_then(|tls| tls.verification.as_ref());
        let protocol = external_protocol(spec);
        let endpoints = spec.endpoints.iter().enumerate();
        endpoints.map(move |(index, endpoint)| {
            let sources = tls
                .iter()
                .flat_map(|tls| [&tls.ca_cert, &tls.client_cert, &tls.client_key]);
            let host = &endpoint.address;
            let port = endpoint.port;
            Self {
                key: key.clone(),
                created: Stamp::default(),
                service: service.clone(),
                tags: [(SERVICE, &**service), (PROTOCOL, protocol.as_str())]
                    .into_iter()
                    .collect(),
                address: if host.contains(':') {
                    format!("[{host}]:{port}")
                } else {
                    format!("{host}:{port}")
                },
                has_host_dns_entry: false,
                secrets: sources.flatten().filter_map(secret_name).collect(),
                namespaces: namespaces.clone(),
                tls: tls.clone(),
                insecure_skip_verify: verification.is_some_and(|settings| skips_ca(settings.mode)),
                last_known_good: None,
                listed: Some(ListedEndpoint {
                    index,
                    system_resolver,
                    priority: endpoint.priority.unwrap_or_default(),
                    alt_names: verification
                        .map(|settings| settings.subject_alt_names.clone())
                        .unwrap_or_default(),
                    tls_versions: enabled.and_then(|tls| tls.version).unwrap_or_default(),
                }),
            }
        })
    }
}

fn skips_ca(mode: ExternalVerificationMode) -> bool {
    use ExternalVerificationMode::{SkipAll, SkipCa};
    matches!(mode, SkipCa | SkipAll)
}

/// As in Kuma, the DNS name of the first endpoint is the default server name of all endpoints.
fn convert_tls(tls: &ExternalTls, first_host: Option<&str>) -> Tls {
    use ExternalVerificationMode::{SkipAll, SkipSan};
    let settings = tls.verification.clone().unwrap_or_default();
    let mode = settings.mode;
    let skips_names = matches!(mode, SkipSan | SkipAll);
    let first_name = first_host
        .filter(|host| host.parse::<IpAddr>().is_err())
        .map(|host| host.trim_end_matches('.').to_owned());
    let source = |source: Option<ExternalDataSource>, is_used: bool| match source {
        Some(source) if is_used => Some(source.to_proto()),
        _ => None,
    };
    Tls {
        enabled: true,
        ca_cert: source(settings.ca_cert, !skips_ca(mode)),
        client_cert: source(settings.client_cert, mode != SkipAll),
        client_key: source(settings.client_key, mode != SkipAll),
        allow_renegotiation: Some(tls.allow_renegotiation),
        server_name: settings
            .server_name
            .filter(|name| !skips_names && !name.is_empty())
            .or(first_name),
        skip_hostname_verification: skips_names,
    }
}

pub(super) fn external_protocol(spec: &MeshExternalServiceSpec) -> Protocol {
    match spec.r#match.protocol {
        ExternalProtocol::Tcp => Protocol::Tcp,
        ExternalProtocol::Grpc => Protocol::Grpc,
        ExternalProtocol::Http => Protocol::Http,
        ExternalProtocol::Http2 => Protocol::Http2,
    }
}
