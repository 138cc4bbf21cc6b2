//! Selects the MeshGateway that an instance serves, with the same rule that the zone uses for its
//! proxies (kubernetes §1.5).

use std::cmp::Reverse;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use torii_resource::namespace::{NAMESPACES_LABEL, NamespaceList};
use torii_resource::tags::{Tags, match_rank};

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
    conf: Conf,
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
}

impl GatewayPorts {
    /// Parses a MeshGateway from its REST representation. Returns `None` if it is malformed.
    pub(crate) fn from_json(document: Value) -> Option<Self> {
        let document: Document = serde_json::from_value(document).ok()?;
        let mut ports = Vec::new();
        for listener in document.conf.listeners {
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
