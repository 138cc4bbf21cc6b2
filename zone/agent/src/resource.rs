//! The document of the command line that says what the proxy is.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::path::Path;

use clap::ValueEnum;

use torii_resource::Resource;
use torii_resource::format::universal;
use torii_resource::kinds::{Dataplane, ZoneEgress, ZoneIngress};
use torii_resource::tags::SERVICE;
use torii_resource::tunnel::TunnelRole;
use torii_resource::{Kind as _, Stamp};

use super::{DataplaneError, render};

/// Purpose of a proxy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ProxyType {
    /// A gateway, or beside an application: a Dataplane
    #[default]
    Dataplane,
    /// The way into the zone for all others: a ZoneIngress
    Ingress,
    /// The way out of the zone, for meshes that want one: a ZoneEgress
    Egress,
}

impl ProxyType {
    /// Word for the proxy's type, as zones know it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Dataplane => "dataplane",
            Self::Ingress => "ingress",
            Self::Egress => "egress",
        }
    }

    /// The type of a proxy that is described by a resource of this kind.
    fn of(kind: &str) -> Option<Self> {
        match kind {
            kind if kind == Dataplane::DESCRIPTOR.name => Some(Self::Dataplane),
            kind if kind == ZoneIngress::DESCRIPTOR.name => Some(Self::Ingress),
            kind if kind == ZoneEgress::DESCRIPTOR.name => Some(Self::Egress),
            _ => None,
        }
    }
}

/// A proxy that wants to run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StartingProxy {
    /// Type of the proxy.
    pub proxy_type: ProxyType,
    /// Mesh; empty for those that belong to none.
    pub mesh: String,
    /// Name.
    pub name: String,
    /// The resource as JSON; empty when it is stored in the zone already.
    pub document: String,
    /// Values of `kuma.io/service` in the document: of its gateway and its inbounds.
    pub services: BTreeSet<String>,
    /// Envoy's port for what applications open, where the machine's rules lead them to it.
    pub outbound: Option<u16>,
    /// Envoy's port for what comes from outside, where the machine's rules lead that to it.
    pub inbound: Option<u16>,
    /// Address at which an ingress or egress is to listen.
    pub listens: Option<SocketAddr>,
}

/// Reads a file that a flag names; `-` is standard input.
///
/// # Errors
/// When it cannot be read.
pub fn read(flag: &'static str, path: &Path) -> Result<String, DataplaneError> {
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

/// The same beside other work: standard input and pipes may have nothing to say for long.
///
/// # Errors
/// When it cannot be read.
pub(crate) async fn read_beside(flag: &'static str, path: &Path) -> Result<String, DataplaneError> {
    let file = path.to_owned();
    let read = tokio::task::spawn_blocking(move || read(flag, &file));
    read.await
        .map_err(|error| DataplaneError::Run(io::Error::other(error)))?
}

impl StartingProxy {
    /// Name that its files have in a folder where other proxies have theirs.
    pub fn file_stem(&self) -> String {
        let place = match self.proxy_type {
            ProxyType::Dataplane => self.mesh.as_str(),
            // No mesh is called so.
            ProxyType::Ingress => ZoneIngress::DESCRIPTOR.name,
            ProxyType::Egress => ZoneEgress::DESCRIPTOR.name,
        };
        format!("{}-{place}", self.name)
    }

    /// From a template with one Dataplane, ZoneIngress or ZoneEgress, Universal or Kubernetes.
    ///
    /// # Errors
    /// When it is none; names the file and the fields.
    pub fn parse(
        text: &str,
        file: &str,
        variables: &BTreeMap<String, String>,
    ) -> Result<Self, DataplaneError> {
        let wrong = |reason: String| DataplaneError::Resource {
            file: file.to_owned(),
            reason,
        };
        let text = render(text, variables).map_err(wrong)?;
        // The error names the file itself.
        let documents = universal::parse(&text, file).map_err(|error| DataplaneError::Flag {
            flag: "--dataplane-file",
            reason: error.to_string(),
        })?;
        let [document] = documents.as_slice() else {
            return Err(wrong(format!(
                "it has {} documents, but must have one Dataplane, ZoneIngress or ZoneEgress",
                documents.len()
            )));
        };
        for warning in document.warnings.iter() {
            tracing::warn!(file, field = warning.field, "{}", warning.reason);
        }
        let parsed = &document.resource;
        let Some(proxy_type) = ProxyType::of(parsed.key.kind.as_str()) else {
            return Err(wrong(format!(
                "it has a {}, but must have a Dataplane, ZoneIngress or ZoneEgress",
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
        let json = universal::to_json(&resource).map_err(|error| wrong(error.to_string()))?;
        if is_unreachable(&resource) {
            tracing::warn!(
                file,
                field = "networking.advertisedAddress",
                "nobody comes to this ingress: other zones do not know where to connect; give the address by which they reach it, and \
                 advertisedPort"
            );
        }
        if proxy_type != ProxyType::Dataplane {
            return Ok(Self {
                proxy_type,
                listens: listens(&resource, proxy_type),
                name: resource.key.name,
                document: json.to_string(),
                ..Self::default()
            });
        }
        let spec = resource
            .decode::<Dataplane>()
            .map_err(|error| wrong(error.to_string()))?;
        let networking = spec.networking.unwrap_or_default();
        let ports = networking.transparent_proxying.unwrap_or_default();
        let port = |number| u16::try_from(number).ok().filter(|port| *port != 0);
        let inbounds = networking.inbound.iter().map(|inbound| &inbound.tags);
        let gateway = networking.gateway.iter().map(|gateway| &gateway.tags);
        let services = gateway.chain(inbounds).filter_map(|tags| tags.get(SERVICE));
        let services = services.cloned().collect();
        Ok(Self {
            proxy_type,
            mesh: resource.key.mesh,
            name: resource.key.name,
            document: json.to_string(),
            services,
            outbound: port(ports.redirect_port_outbound),
            inbound: port(ports.redirect_port_inbound).filter(|_| !networking.inbound.is_empty()),
            listens: None,
        })
    }
}

/// Address of the listener of an ingress or egress. A hidden ingress has none; of what is no address the zone speaks.
fn listens(proxy: &Resource, proxy_type: ProxyType) -> Option<SocketAddr> {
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

/// Whether this is an ingress that no other zone can find, neither by an address nor through another one.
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
        TunnelRole::of(&proxy.labels),
        Some(TunnelRole::Hidden { .. })
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ingress_that_others_cannot_find_is_told_apart() {
        let told = "advertisedAddress: 192.0.2.1, advertisedPort: 10001";
        for (labels, told, lost) in [
            ("", "", true),
            ("", told, false),
            ("torii.io/tunnel-to: west", "", false),
        ] {
            let text = format!(
                "{{type: ZoneIngress, name: in, labels: {{{labels}}}, networking: {{address: 10.0.0.1, port: 10001, {told}}}}}"
            );
            let document = universal::parse(&text, "in.yaml").unwrap().remove(0);
            let proxy = Resource {
                key: document.resource.key,
                labels: document.resource.labels,
                spec: document.resource.spec,
                created: Stamp::default(),
                modified: Stamp::default(),
            };
            assert_eq!(is_unreachable(&proxy), lost, "{text}");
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
    fn a_rendered_dataplane_travels_as_json() {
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
        assert_eq!(proxy.services, BTreeSet::from(["edge-gateway".to_owned()]));
        assert_eq!(proxy.outbound, None);
        let ports = "{redirectPortInbound: 15006, redirectPortOutbound: 15001}";
        let redirected = format!("{GATEWAY}  transparentProxying: {ports}\n");
        let proxy = StartingProxy::parse(&redirected, "gw.yaml", &variables()).unwrap();
        assert_eq!(proxy.outbound, Some(15001));
    }

    #[test]
    fn an_ingress_belongs_to_no_mesh() {
        let ingress = "{type: ZoneIngress, name: in, networking: {address: 10.0.0.1, port: 10001}}";
        let proxy = StartingProxy::parse(ingress, "in.yaml", &BTreeMap::new()).unwrap();
        assert_eq!(proxy.proxy_type, ProxyType::Ingress);
        assert_eq!((proxy.mesh.as_str(), proxy.name.as_str()), ("", "in"));
        assert!(proxy.document.contains("ZoneIngress"));
    }

    #[test]
    fn anything_else_than_one_dataplane_is_refused_with_the_files_name() {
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
