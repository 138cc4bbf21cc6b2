//! ExternalServices: what is outside of every mesh, under the name of a service.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::external_service::networking::Tls;
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_proto::kuma::system::v1alpha1::data_source::Type;
use torii_resource::tags::SERVICE;
use torii_resource::{CompactMap, Resource, ResourceKey, kinds};

/// An ExternalService, decoded.
#[derive(Clone, Debug, PartialEq)]
pub struct IndexedExternalService {
    /// Key of the ExternalService.
    pub key: ResourceKey,
    /// Value of its tag `kuma.io/service`; empty when it has none.
    pub service: Arc<str>,
    /// Tags of the ExternalService, `kuma.io/service` among them.
    pub tags: CompactMap,
    /// `networking.address`: host and port as they were written.
    pub address: String,
    /// Whether applications reach it by its own host name too.
    pub(crate) is_named: bool,
    /// Settings of TLS origination; none: there is no TLS.
    pub tls: Option<Tls>,
    /// Secrets that its TLS names.
    pub secrets: BTreeSet<Arc<str>>,
    /// Last version whose own certificates were good, while this one's are not.
    pub stand_in: Option<Arc<Self>>,
}

impl IndexedExternalService {
    /// # Errors
    /// When the bytes are not an ExternalService.
    pub fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::ExternalService>()?;
        let networking = spec.networking.unwrap_or_default();
        let tls = networking.tls.filter(|tls| tls.enabled);
        let sources = tls
            .iter()
            .flat_map(|tls| [&tls.ca_cert, &tls.client_cert, &tls.client_key]);
        Ok(Self {
            key: resource.key.clone(),
            service: Arc::from(spec.tags.get(SERVICE).map_or("", String::as_str)),
            address: networking.address,
            is_named: !networking.disable_host_dns_entry,
            secrets: sources.flatten().filter_map(secret).collect(),
            tags: (&spec.tags).into(),
            tls,
            stand_in: None,
        })
    }

    /// Adds the last version whose own certificates were good.
    pub(crate) fn set_stand_in(&mut self, former: &Resource) {
        self.stand_in = Self::decode(former).ok().map(Arc::new);
    }

    /// Host and port of the address, an IPv6 host without its brackets; none when it is not `host:port`.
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

/// The secret that a data source names.
pub(crate) fn secret(source: &DataSource) -> Option<Arc<str>> {
    match &source.r#type {
        Some(Type::Secret(name)) => Some(Arc::from(name.as_str())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use torii_proto::kuma::mesh::v1alpha1 as kuma;
    use torii_proto::kuma::mesh::v1alpha1::external_service::Networking;
    use torii_resource::{Resource, kinds};

    use super::IndexedExternalService;

    fn at(address: &str) -> Option<(String, u32)> {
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
    fn an_address_is_a_host_and_a_port() {
        assert_eq!(at("httpbin.org:443"), Some(("httpbin.org".to_owned(), 443)));
        assert_eq!(at("[::1]:80"), Some(("::1".to_owned(), 80)));
        for bad in [
            "httpbin.org",
            "httpbin.org:",
            ":80",
            "a:0",
            "a:65536",
            "a:http",
        ] {
            assert_eq!(at(bad), None, "{bad}");
        }
    }
}
