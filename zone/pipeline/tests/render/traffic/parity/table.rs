//! The format of `table.yaml`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Map, Value};

use torii_testing::reference_page;

use crate::traffic::table_forms::Api;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    pub(super) sections: Vec<Section>,
    /// Why no row checks a default, by its name as in [`Row::defaults`].
    pub(super) not_compared: BTreeMap<String, String>,
}

impl Table {
    pub(super) fn read() -> Self {
        let path = "zone/pipeline/tests/render/traffic/parity/table.yaml";
        let text = std::fs::read_to_string(reference_page::root().join(path)).unwrap();
        serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &Row> {
        self.sections.iter().flat_map(|section| &section.rows)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Section {
    pub(super) title: String,
    pub(super) rows: Vec<Row>,
}

/// One behavior.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Row {
    /// A statement for the feature matrix, in Markdown.
    pub(super) name: String,
    /// The rows of `defaults.md` that this checks, each as `HEADING: START OF THE FIRST CELL`.
    #[serde(default)]
    pub(super) defaults: Vec<String>,
    #[serde(default)]
    pub(super) given: Given,
    pub(super) expect: Expected,
    #[serde(default)]
    pub(super) differs: BTreeMap<Api, Difference>,
}

impl Row {
    /// Returns whether the API can express the resources of the row.
    pub(super) fn applies_to(&self, api: Api) -> bool {
        let difference = self.differs.get(&api);
        difference.is_none_or(|difference| difference.expect.is_some())
    }

    /// Returns whether the row sends requests for any API.
    pub(super) fn sends_requests(&self) -> bool {
        let others = self.differs.values().flat_map(|other| &other.expect);
        let mut all = others.chain([&self.expect]);
        all.any(|expected| !expected.requests.is_empty())
    }
}

/// How an API differs from the row.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Difference {
    pub(super) reason: String,
    /// `None` if the API cannot express the resources of the row.
    pub(super) expect: Option<Expected>,
}

/// The resources of a row. They are added to a new mesh that has a gateway with the listener `main`,
/// and with [`Api::routes`] to the service `$APP`.
///
/// `$GATEWAY` stands for the gateway's service, `$NAME` for the name by which a targetRef selects the
/// gateway, `$APP_NAME` for the name of the backend's Service, `$APP_PORT` for its port, and `$IP` for
/// the address of both.
#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Given {
    /// Whether `main` is an HTTPS listener.
    pub(super) https: bool,
    /// The fields of a second listener, which is called `other`. Two HTTPS listeners share a port.
    pub(super) listener: Option<Map<String, Value>>,
    pub(super) routes: Vec<Route>,
    /// Any other resources. The name is optional. So are the `sources` and `destinations` of a
    /// policy, which select the gateway and `$APP`. `to: CONF` is short for a `spec` that applies
    /// `CONF` to all traffic of the gateway. `on_gateway: SPEC` and `on_route: SPEC` are short for the
    /// `spec` of an edge policy that targets the gateway, or the first of `routes`.
    pub(super) resources: Vec<Map<String, Value>>,
}

/// A route with one rule. On a TCP listener, it has only backends.
#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Route {
    /// Whether it attaches to `other` instead of `main`.
    pub(super) on_other: bool,
    /// By default, the hostnames of [`Api::routes`].
    pub(super) hostnames: Option<Vec<String>>,
    /// By default, `/own`.
    pub(super) prefix: Option<String>,
    /// By default, `$APP`.
    pub(super) backends: Option<Vec<Backend>>,
    /// A MeshHTTPRoute without filters of its own gets those of the HTTPRoute.
    pub(super) filters: BTreeMap<Api, Value>,
}

#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Backend {
    /// A service of the mesh. By default `$APP`, which for an HTTPRoute is a Kubernetes Service.
    pub(super) service: Option<String>,
    /// The name of a Service with port 80 for an HTTPRoute to use instead.
    pub(super) kubernetes: Option<String>,
    pub(super) weight: Option<u32>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Expected {
    /// Parts of the errors, the warnings and the messages of route conditions. There must be no
    /// others, except those of `may_report`.
    pub(super) reports: Vec<String>,
    /// Parts of further reports about the same mistake, which only some APIs have.
    pub(super) may_report: Vec<String>,
    /// All values that a path such as `route.timeout` has anywhere in Envoy's configuration.
    pub(super) config: BTreeMap<String, Value>,
    /// Whether Envoy's listeners are those of the gateway without [`Given::routes`] and
    /// [`Given::resources`].
    pub(super) same_listeners: bool,
    pub(super) requests: Vec<Exchange>,
}

/// A request to a real Envoy, and its result.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Exchange {
    /// The method and the target. `$PATH` stands for a path that has a route to `$APP`.
    pub(super) send: String,
    /// Whether it goes to the listener `other` instead of `main`.
    #[serde(default)]
    pub(super) on_other: bool,
    /// By default, the request is sent for an exact and a wildcard hostname in several spellings.
    pub(super) host: Option<String>,
    /// `$61_KIB` stands for a value of that length.
    #[serde(default)]
    pub(super) headers: Vec<String>,
    pub(super) status: u16,
    /// Parts of the response.
    #[serde(default)]
    pub(super) has: Vec<String>,
    /// Text that is not in the response.
    #[serde(default)]
    pub(super) lacks: Vec<String>,
    /// The number of requests that the backend gets, by a part of their head.
    #[serde(default)]
    pub(super) backend: BTreeMap<String, usize>,
}
