//! Choice of the MeshGateway that an instance serves (kubernetes §1.5): the rule of the zone for its proxies.

use std::cmp::Reverse;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use torii_resource::tags::{Tags, match_rank};

/// Part of a MeshGateway that counts for who serves it, and at which ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GatewayPorts {
    pub(crate) mesh: String,
    pub(crate) name: String,
    /// Creation: of gateways that are written together some nanoseconds apart.
    pub(crate) created: Timestamp,
    /// Any of these chooses proxies; none chooses all.
    pub(crate) selectors: Vec<Tags>,
    /// Of its listeners, each once, in their order.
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
    /// From what REST shows; `None`: it is no MeshGateway that can be read.
    pub(crate) fn read(document: Value) -> Option<Self> {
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
            ports,
        })
    }
}

/// The gateway that proxies with these tags get: of those that choose them the most exact, of equals the youngest.
pub(crate) fn choose<'a>(
    gateways: &'a [GatewayPorts],
    mesh: &str,
    tags: &Tags,
) -> Option<&'a GatewayPorts> {
    let everything = [Tags::new()];
    let rank = |gateway: &'a GatewayPorts| {
        let selectors = if gateway.selectors.is_empty() {
            &everything[..]
        } else {
            &gateway.selectors
        };
        selectors
            .iter()
            .filter_map(|selector| match_rank(selector, tags))
            .max()
    };
    let own = gateways.iter().filter(|gateway| gateway.mesh == mesh);
    let ranked = own.filter_map(|gateway| {
        Some((
            (rank(gateway)?, gateway.created, Reverse(&gateway.name)),
            gateway,
        ))
    });
    ranked
        .max_by(|(a, _), (b, _)| a.cmp(b))
        .map(|(_, gateway)| gateway)
}
