//! Parses the Dataplane, ZoneIngress or ZoneEgress given on the command line.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::path::Path;

use clap::ValueEnum;

use torii_auth::DataplaneRole;
use torii_resource::Resource;
use torii_resource::format::universal;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::tunnel::TunnelRole;
use torii_resource::{Kind as _, Stamp};

use super::{DataplaneError, render};
use crate::host_check::ExpectedRedirection;

/// The type of a proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ProxyType {
    /// A gateway or sidecar (Dataplane)
    #[default]
    Dataplane,
    /// Accepts traffic from other zones (ZoneIngress)
    Ingress,
    /// Carries traffic leaving the zone, for meshes that enable it (ZoneEgress)
    Egress,
}

impl ProxyType {
    /// Returns the type's name in the bootstrap protocol.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Dataplane => "dataplane",
            Self::Ingress => "ingress",
            Self::Egress => "egress",
        }
    }

    /// Returns the proxy type for a resource kind.
    fn from_kind(kind: &str) -> Option<Self> {
        match kind {
            kind if kind == Dataplane::DESCRIPTOR.name => Some(Self::Dataplane),
            kind if kind == ZoneIngress::DESCRIPTOR.name => Some(Self::Ingress),
            kind if kind == ZoneEgress::DESCRIPTOR.name => Some(Self::Egress),
            _ => None,
        }
    }
}

/// The proxy to run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartingProxy {
    /// Type of the proxy.
    pub proxy_type: ProxyType,
    /// Mesh name; empty for a zone ingress or egress.
    pub mesh: String,
    /// Resource name.
    pub name: String,
    /// The resource as JSON; empty if it already exists in the zone.
    pub document: String,
    /// Type of the Dataplane; `None` for a zone ingress or egress, or without a `document`.
    pub role: Option<DataplaneRole>,
    /// All tags of the gateway and inbounds, as keys and values.
    pub tags: Vec<(String, String)>,
    /// Envoy's port for redirected outbound traffic, if transparent proxying is enabled.
    pub outbound_port: Option<u16>,
    /// Envoy's port for redirected inbound traffic, if transparent proxying is enabled.
    pub inbound_port: Option<u16>,
    /// What the Dataplane needs from the host's rules.
    pub(crate) expected: ExpectedRedirection,
    /// Listen address of a zone ingress or egress.
    pub listen_address: Option<SocketAddr>,
}

/// Reads the file named by `flag`; `-` is standard input.
///
/// # Errors
/// Fails if the file cannot be read.
pub fn read_input(flag: &'static str, path: &Path) -> Result<String, DataplaneError> {
    let text = if path.as_os_str() == "-" {
        let mut text = String::new();
        io::stdin().read_to_string(&mut text).map(|_| text)
    } else {
        fs::read_to_string(path)
    };
    text.map_err(|source| DataplaneError::Read {
        flag,
        path: path.to_owned(),
        source,
    })
}

/// Reads a file on the blocking pool, because standard input and pipes can block for a long time.
///
/// # Errors
/// Fails if the file cannot be read.
pub(crate) async fn read_input_async(
    flag: &'static str,
    path: &Path,
) -> Result<String, DataplaneError> {
    let file = path.to_owned();
    let read = tokio::task::spawn_blocking(move || read_input(flag, &file));
    read.await
        .map_err(|error| DataplaneError::Run(io::Error::other(error)))?
}

impl StartingProxy {
    /// Returns a file stem that is unique among proxies sharing a directory.
    pub fn file_stem(&self) -> String {
        let scope = match self.proxy_type {
            ProxyType::Dataplane => self.mesh.as_str(),
            // These cannot collide with a mesh name.
            ProxyType::Ingress => ZoneIngress::DESCRIPTOR.name,
            ProxyType::Egress => ZoneEgress::DESCRIPTOR.name,
        };
        format!("{}-{scope}", self.name)
    }

    /// Returns `false` if the proxy is known not to be a builtin gateway.
    pub(crate) fn may_be_builtin_gateway(&self) -> bool {
        self.proxy_type == ProxyType::Dataplane
            && self.outbound_port.is_none()
            && self
                .role
                .is_none_or(|role| role == DataplaneRole::BuiltinGateway)
    }

    /// Parses a template containing one Dataplane, ZoneIngress or ZoneEgress, in Universal or
    /// Kubernetes format.
    ///
    /// # Errors
    /// Fails if the document is invalid. The error names the file and the fields.
    pub fn parse(
        text: &str,
        file: &str,
        variables: &BTreeMap<String, String>,
    ) -> Result<Self, DataplaneError> {
        let invalid = |reason: String| DataplaneError::Resource {
            file: file.to_owned(),
            reason,
        };
        let text = render(text, variables).map_err(invalid)?;
        // The parser's error already names the file.
        let documents = universal::parse(&text, file).map_err(|error| DataplaneError::Flag {
            flag: "--dataplane-file",
            reason: error.to_string(),
        })?;
        let [document] = documents.as_slice() else {
            return Err(invalid(format!(
                "found {} documents; expected exactly one Dataplane, ZoneIngress or ZoneEgress",
                documents.len()
            )));
        };
        let parsed = &document.resource;
        let spec_warnings = parsed.kind.warnings(&parsed.spec).unwrap_or_default();
        for warning in document.warnings.iter().chain(spec_warnings.iter()) {
            tracing::warn!(file, field = warning.field, "{}", warning.reason);
        }
        let Some(proxy_type) = ProxyType::from_kind(parsed.key.kind.as_str()) else {
            return Err(invalid(format!(
                "found a {}; expected a Dataplane, ZoneIngress or ZoneEgress",
                parsed.key.kind
            )));
        };
        let resource = Resource {
            key: parsed.key.clone(),
            labels: parsed.labels.clone(),
            spec: parsed.spec.clone(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let json = universal::to_json(&resource).map_err(|error| invalid(error.to_string()))?;
        if is_unreachable(&resource) {
            tracing::warn!(
                file,
                field = "networking.advertisedAddress",
                "ZoneIngress is unreachable from other zones: set advertisedAddress and advertisedPort"
            );
        }
        if proxy_type != ProxyType::Dataplane {
            return Ok(Self {
                proxy_type,
                listen_address: listen_address(&resource, proxy_type),
                name: resource.key.name,
                document: json.to_string(),
                ..Self::default()
            });
        }
        let spec = resource
            .decode::<Dataplane>()
            .map_err(|error| invalid(error.to_string()))?;
        let role = Some(DataplaneRole::of(&spec));
        let tags = Dataplane::tags(&spec)
            .into_iter()
            .flat_map(|(key, values)| {
                values
                    .into_iter()
                    .map(move |value| (key.to_owned(), value.to_owned()))
            })
            .collect();
        let networking = spec.networking.unwrap_or_default();
        let expected = ExpectedRedirection::new(&networking);
        let ports = networking.transparent_proxying.unwrap_or_default();
        let port = |number| u16::try_from(number).ok().filter(|port| *port != 0);
        Ok(Self {
            proxy_type,
            mesh: resource.key.mesh,
            name: resource.key.name,
            document: json.to_string(),
            role,
            tags,
            outbound_port: port(ports.redirect_port_outbound),
            inbound_port: if networking.inbound.is_empty() {
                None
            } else {
                port(ports.redirect_port_inbound)
            },
            expected,
            listen_address: None,
        })
    }
}

/// Returns the listen address of an ingress or egress. A tunnel initiator has none, and the zone
/// reports invalid addresses.
fn listen_address(proxy: &Resource, proxy_type: ProxyType) -> Option<SocketAddr> {
    let (address, port) = match proxy_type {
        ProxyType::Ingress if !is_tunnel_initiator(proxy) => {
            let networking = proxy.decode::<ZoneIngress>().ok()?.networking?;
            (networking.address, networking.port)
        }
        ProxyType::Egress => {
            let networking = proxy.decode::<ZoneEgress>().ok()?.networking?;
            (networking.address, networking.port)
        }
        ProxyType::Ingress | ProxyType::Dataplane => return None,
    };
    Some(SocketAddr::new(
        address.parse().ok()?,
        port.try_into().ok()?,
    ))
}

/// Returns whether this is an ingress with neither an advertised address nor a reverse tunnel.
fn is_unreachable(proxy: &Resource) -> bool {
    if proxy.key.kind.as_str() != ZoneIngress::DESCRIPTOR.name || is_tunnel_initiator(proxy) {
        return false;
    }
    let spec = proxy.decode::<ZoneIngress>().unwrap_or_default();
    let networking = spec.networking.unwrap_or_default();
    networking.advertised_address.is_empty()
}

fn is_tunnel_initiator(proxy: &Resource) -> bool {
    matches!(
        TunnelRole::from_labels(&proxy.labels),
        Some(TunnelRole::Initiator { .. })
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ingress_without_advertised_address_or_tunnel_is_unreachable() {
        let advertised = "advertisedAddress: 192.0.2.1, advertisedPort: 10001";
        for (labels, advertised, unreachable) in [
            ("", "", true),
            ("", advertised, false),
            ("torii.io/tunnel-target-zone: west", "", false),
        ] {
            let text = format!(
                "{{type: ZoneIngress, name: in, labels: {{{labels}}}, networking: {{address: 10.0.0.1, port: 10001, {advertised}}}}}"
            );
            let document = universal::parse(&text, "in.yaml").unwrap().remove(0);
            let proxy = Resource {
                key: document.resource.key,
                labels: document.resource.labels,
                spec: document.resource.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            assert_eq!(is_unreachable(&proxy), unreachable, "{text}");
        }
    }

    const GATEWAY: &str = "\
type: Dataplane
mesh: default
name: {{ name }}
networking:
  address: 127.0.0.21
  admin:
    port: 9901
  gateway:
    type: BUILTIN
    tags:
      kuma.io/service: edge-gateway
";

    fn variables() -> BTreeMap<String, String> {
        BTreeMap::from([("name".to_owned(), "gw-1".to_owned())])
    }

    #[test]
    fn rendered_dataplane_is_converted_to_json() {
        let proxy = StartingProxy::parse(GATEWAY, "gw.yaml", &variables()).unwrap();
        assert_eq!(
            (proxy.mesh.as_str(), proxy.name.as_str()),
            ("default", "gw-1")
        );
        let json: serde_json::Value = serde_json::from_str(&proxy.document).unwrap();
        assert_eq!(json["type"], "Dataplane");
        assert_eq!(
            json["networking"]["gateway"]["tags"]["kuma.io/service"],
            "edge-gateway"
        );
        assert_eq!(json["networking"]["admin"]["port"], 9901);
        let service = ("kuma.io/service".to_owned(), "edge-gateway".to_owned());
        assert!(proxy.tags.contains(&service), "{:?}", proxy.tags);
        assert_eq!(proxy.role, Some(DataplaneRole::BuiltinGateway));
        assert_eq!(proxy.outbound_port, None);
        let ports = "{redirectPortInbound: 15006, redirectPortOutbound: 15001}";
        let redirected = format!("{GATEWAY}  transparentProxying: {ports}\n");
        let proxy = StartingProxy::parse(&redirected, "gw.yaml", &variables()).unwrap();
        assert_eq!(proxy.outbound_port, Some(15001));
    }

    #[test]
    fn ingress_has_no_mesh() {
        let ingress = "{type: ZoneIngress, name: in, networking: {address: 10.0.0.1, port: 10001}}";
        let proxy = StartingProxy::parse(ingress, "in.yaml", &BTreeMap::new()).unwrap();
        assert_eq!(proxy.proxy_type, ProxyType::Ingress);
        assert_eq!((proxy.mesh.as_str(), proxy.name.as_str()), ("", "in"));
        assert!(proxy.document.contains("ZoneIngress"));
    }

    #[test]
    fn invalid_document_error_names_file() {
        let mesh = "type: Mesh\nname: default\n";
        let two = format!("{GATEWAY}---\n{GATEWAY}");
        let unknown = GATEWAY.replace("address:", "adress:");
        for text in [mesh, two.as_str(), unknown.as_str(), ""] {
            let error = StartingProxy::parse(text, "gw.yaml", &variables())
                .unwrap_err()
                .to_string();
            assert!(error.contains("gw.yaml"), "{error}");
        }
    }
}
