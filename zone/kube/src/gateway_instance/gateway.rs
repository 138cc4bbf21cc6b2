//! Selects the MeshGateway that an instance serves, with the same rule that the zone uses for its
//! proxies (kubernetes §1.5).

use std::cmp::Reverse;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use torii_resource::labels::ORIGIN_GLOBAL;
use torii_resource::meta::label;
use torii_resource::namespace::{NAMESPACES_LABEL, NamespaceList};
use torii_resource::tags::{Tags, match_rank};

use crate::policy_ports::PortTarget;

/// The fields of a MeshGateway that determine which proxies serve it and on which ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GatewayPorts {
    pub(crate) mesh: String,
    pub(crate) name: String,
    /// Creation time. Gateways written in one batch differ by a few nanoseconds.
    pub(crate) created: Timestamp,
    /// A proxy is selected if any selector matches. An empty list selects all proxies.
    pub(crate) selectors: Vec<Tags>,
    /// The namespaces that may run it. `None` allows all.
    pub(crate) namespaces: Option<NamespaceList>,
    /// Listener ports, deduplicated, in listener order.
    pub(crate) ports: Vec<i32>,
    /// Those of them that also serve HTTP/3.
    pub(crate) http3_ports: Vec<i32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    mesh: String,
    name: String,
    #[serde(default)]
    creation_time: String,
    #[serde(default)]
    labels: Tags,
    #[serde(default)]
    selectors: Vec<Selector>,
    #[serde(default)]
    tags: Tags,
    #[serde(default)]
    conf: Conf,
}

impl Document {
    /// Returns whether a listener is one for HTTPS that `target` selects.
    fn serves_http3(&self, listener: &Listener, target: &PortTarget) -> bool {
        let reference = &target.reference;
        let is_global = self
            .labels
            .get(label::ORIGIN)
            .is_some_and(|origin| origin == ORIGIN_GLOBAL);
        let mesh = reference.mesh.as_deref().unwrap_or("default");
        listener.protocol == "HTTPS"
            && (&*reference.kind, mesh, &reference.name) == ("MeshGateway", &*self.mesh, &self.name)
            && target.is_global == is_global
            && reference.tags.iter().all(|(key, value)| {
                listener.tags.get(key).or_else(|| self.tags.get(key)) == Some(value)
            })
    }
}

#[derive(Deserialize)]
struct Selector {
    #[serde(default)]
    r#match: Tags,
}

#[derive(Default, Deserialize)]
struct Conf {
    #[serde(default)]
    listeners: Vec<Listener>,
}

#[derive(Deserialize)]
struct Listener {
    #[serde(default)]
    port: i32,
    #[serde(default)]
    protocol: Value,
    #[serde(default)]
    tags: Tags,
}

impl GatewayPorts {
    /// Parses a MeshGateway from its REST representation. Returns `None` if it is malformed.
    pub(crate) fn from_json(document: Value, http3: &[PortTarget]) -> Option<Self> {
        let document: Document = serde_json::from_value(document).ok()?;
        let mut ports = Vec::new();
        let mut http3_ports = Vec::new();
        for listener in &document.conf.listeners {
            let has_http3 = http3
                .iter()
                .any(|target| document.serves_http3(listener, target));
            if has_http3 && !http3_ports.contains(&listener.port) {
                http3_ports.push(listener.port);
            }
            if listener.port > 0 && !ports.contains(&listener.port) {
                ports.push(listener.port);
            }
        }
        Some(Self {
            mesh: document.mesh,
            name: document.name,
            created: document.creation_time.parse().unwrap_or_default(),
            selectors: document
                .selectors
                .into_iter()
                .map(|selector| selector.r#match)
                .collect(),
            namespaces: document
                .labels
                .get(NAMESPACES_LABEL)
                .map(|list| NamespaceList::new(list)),
            ports,
            http3_ports,
        })
    }
}

/// Returns the gateway for proxies with these tags. The most specific selector wins, then the
/// newest gateway.
pub(crate) fn select_gateway<'a>(
    gateways: &'a [GatewayPorts],
    mesh: &str,
    tags: &Tags,
) -> Option<&'a GatewayPorts> {
    let match_all = [Tags::new()];
    let rank = |gateway: &'a GatewayPorts| {
        let selectors = if gateway.selectors.is_empty() {
            &match_all[..]
        } else {
            &gateway.selectors
        };
        selectors
            .iter()
            .filter_map(|selector| match_rank(selector, tags))
            .max()
    };
    let in_mesh = gateways.iter().filter(|gateway| gateway.mesh == mesh);
    let ranked = in_mesh.filter_map(|gateway| {
        Some((
            (rank(gateway)?, gateway.created, Reverse(&gateway.name)),
            gateway,
        ))
    });
    ranked
        .max_by(|(a, _), (b, _)| a.cmp(b))
        .map(|(_, gateway)| gateway)
}
