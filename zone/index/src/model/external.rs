//! Decoded ExternalServices, which give a service name to a destination outside the mesh.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::external_service::networking::Tls;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::kinds::mesh_external_service::ExternalSan;
use torii_resource::kinds::mesh_tls::MeshTlsVersions;
use torii_resource::meta::label;
use torii_resource::namespace::NamespaceList;
use torii_resource::tags::SERVICE;
use torii_resource::{CompactMap, Resource, ResourceKey, Stamp, kinds};

/// A decoded ExternalService, or one endpoint of a MeshExternalService.
#[derive(Clone, Debug, PartialEq)]
pub struct IndexedExternalService {
    /// Key of the ExternalService.
    pub key: ResourceKey,
    /// Creation revision and time.
    pub(crate) created: Stamp,
    /// The `kuma.io/service` tag, or empty if it is missing.
    pub service: Arc<str>,
    /// Tags of the ExternalService, including `kuma.io/service`.
    pub tags: CompactMap,
    /// `networking.address`, an unparsed `host:port`.
    pub address: String,
    /// Whether applications can also reach the service by its external hostname.
    pub(crate) has_host_dns_entry: bool,
    /// TLS origination settings, or `None` if TLS is disabled.
    pub tls: Option<Tls>,
    /// Whether any server certificate is accepted if the TLS settings have no CA.
    pub insecure_skip_verify: bool,
    /// The namespaces whose proxies may receive the client key. `None` allows none.
    pub namespaces: Option<NamespaceList>,
    /// Secrets that the TLS settings reference.
    pub secrets: BTreeSet<Arc<str>>,
    /// The last version with valid inline certificates. Set only while those of this version are
    /// invalid.
    pub last_known_good: Option<Arc<Self>>,
    /// Set if this is an endpoint of a MeshExternalService.
    pub listed: Option<ListedEndpoint>,
}

impl IndexedExternalService {
    /// Decodes an ExternalService.
    ///
    /// # Errors
    /// Fails if the spec is not a valid ExternalService.
    pub fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::ExternalService>()?;
        let networking = spec.networking.unwrap_or_default();
        let tls = networking.tls.filter(|tls| tls.enabled);
        let sources = tls
            .iter()
            .flat_map(|tls| [&tls.ca_cert, &tls.client_cert, &tls.client_key]);
        Ok(Self {
            key: resource.key.clone(),
            created: resource.created,
            service: Arc::from(spec.tags.get(SERVICE).map_or("", String::as_str)),
            address: networking.address,
            has_host_dns_entry: !networking.disable_host_dns_entry,
            secrets: sources.flatten().filter_map(secret_name).collect(),
            namespaces: NamespaceList::from_labels(&resource.labels),
            tags: (&spec.tags).into(),
            tls,
            insecure_skip_verify: resource.label(label::INSECURE_SKIP_VERIFY) == Some("true"),
            last_known_good: None,
            listed: None,
        })
    }

    /// Attaches the last version with valid inline certificates.
    pub(crate) fn set_last_known_good(&mut self, previous: &Resource) {
        self.last_known_good = Self::decode(previous).ok().map(Arc::new);
    }

    /// Returns the namespaces whose proxies may connect directly, or `None` if any may, because no
    /// version of the service has a client key.
    pub fn key_namespaces(&self) -> Option<NamespaceList> {
        let versions = std::iter::once(self).chain(self.last_known_good.as_deref());
        let mut settings = versions.filter_map(|version| version.tls.as_ref());
        let has_key = settings.any(|tls| tls.client_key.is_some());
        has_key.then(|| self.namespaces.clone().unwrap_or_default())
    }

    /// Returns the IP address and port at which sidecars intercept the service's traffic. Returns
    /// `None` for a hostname, and for an address that is never redirected.
    pub(crate) fn intercepted_address(&self) -> Option<SocketAddr> {
        if !self.has_host_dns_entry {
            return None;
        }
        let (host, port) = self.host_and_port()?;
        let ip = host.parse::<IpAddr>().ok()?.to_canonical();
        let is_redirected = !ip.is_loopback() && !ip.is_unspecified();
        is_redirected.then_some(SocketAddr::new(ip, port.try_into().ok()?))
    }

    /// Splits the address into host and port, removing the brackets of an IPv6 host. Returns `None`
    /// if it is not a valid `host:port`.
    pub fn host_and_port(&self) -> Option<(&str, u32)> {
        let (host, port) = self.address.rsplit_once(':')?;
        let port = port
            .parse()
            .ok()
            .filter(|port| (1..=65_535).contains(port))?;
        let host = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'))
            .unwrap_or(host);
        (!host.is_empty()).then_some((host, port))
    }
}

/// Returns the name of the secret that a data source references, if any.
pub(crate) fn secret_name(source: &DataSource) -> Option<Arc<str>> {
    match &source.r#type {
        Some(Type::Secret(name)) => Some(Arc::from(name.as_str())),
        _ => None,
    }
}

/// The settings of a MeshExternalService's endpoint that an ExternalService does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedEndpoint {
    /// Index in `spec.endpoints`.
    pub index: usize,
    /// Lower values are preferred.
    pub priority: u32,
    /// Further names that the server's certificate may have.
    pub alt_names: Vec<ExternalSan>,
    /// The allowed TLS versions.
    pub tls_versions: MeshTlsVersions,
    /// The value of the label `torii.io/system-resolver`.
    pub system_resolver: bool,
}

/// The ExternalServices of one service.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalServiceView {
    /// All ExternalServices of the service, sorted by name.
    pub services: Vec<Arc<IndexedExternalService>>,
    /// Whether the proxies may reach any of them, because a TrafficPermission allows it or the mesh
    /// has no TrafficPermissions (gateway-xds §4.3).
    pub permitted: bool,
}

impl ExternalServiceView {
    /// Returns an ExternalService whose client key a proxy in `namespace` may not receive.
    pub fn withheld_from(&self, namespace: Option<&str>) -> Option<&Arc<IndexedExternalService>> {
        let mut services = self.services.iter();
        services.find(|service| {
            service
                .key_namespaces()
                .is_some_and(|list| !list.allows(namespace))
        })
    }
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::mesh::v1alpha1 as kuma;
    use torii_proto::kuma::mesh::v1alpha1::external_service::Networking;
    use torii_resource::{Resource, kinds};

    use super::IndexedExternalService;

    fn parse_address(address: &str) -> Option<(String, u32)> {
        let spec = kuma::ExternalService {
            networking: Some(Networking {
                address: address.to_owned(),
                ..Networking::default()
            }),
            ..kuma::ExternalService::default()
        };
        let resource = Resource::new::<kinds::ExternalService>("default", "x", &spec);
        let external = IndexedExternalService::decode(&resource).unwrap();
        let (host, port) = external.host_and_port()?;
        Some((host.to_owned(), port))
    }

    #[test]
    fn host_and_port_parses_only_valid_addresses() {
        assert_eq!(
            parse_address("httpbin.org:443"),
            Some(("httpbin.org".to_owned(), 443))
        );
        assert_eq!(parse_address("[::1]:80"), Some(("::1".to_owned(), 80)));
        for invalid in [
            "httpbin.org",
            "httpbin.org:",
            ":80",
            "a:0",
            "a:65536",
            "a:http",
        ] {
            assert_eq!(parse_address(invalid), None, "{invalid}");
        }
    }
}
