//! Response of `GET /torii/proxies/{mesh}/{name}/routes`: what a gateway serves, whichever route API
//! configured it.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::explain::BackendTrace;

/// Selects a page of a gateway's routes.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RouteListParameters {
    /// Maximum number of routes. Larger values mean 200. Default: 50.
    pub size: Option<u32>,
    /// Number of routes to skip.
    pub offset: Option<u32>,
    /// Includes only routes whose host, resource name, path or backend contains this text.
    pub search: Option<String>,
}

/// The listeners of a gateway and one page of its routes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayRouteList {
    /// The MeshGateway or Gateway. Absent if none selects the proxy.
    pub gateway: Option<ListedResource>,
    /// The rollout whose candidate the proxy serves. Absent if it serves the stored resources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
    /// In ascending port order.
    pub listeners: Vec<ListedPort>,
    /// Number of routes on all pages.
    pub total: usize,
    /// By port and host, and then in match order.
    pub routes: Vec<ListedRoute>,
}

/// Identifies a resource by its name in the zone.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(default)]
pub struct ListedResource {
    /// Name of the kind.
    pub kind: String,
    /// Empty for global-scoped kinds.
    pub mesh: String,
    /// Name of the resource.
    pub name: String,
}

/// An open port of a gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ListedPort {
    /// Name of the Envoy listener.
    pub name: String,
    /// Port number.
    pub port: u32,
    /// Such as `HTTP`, `HTTPS`, `TLS` or `TCP`.
    pub protocol: String,
}

/// One match of a route on one host, or the route of a listener that proxies connections.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ListedRoute {
    /// Port of the listener.
    pub port: u32,
    /// The hostname or SNI: a name, `*.DOMAIN` or `*`.
    pub host: String,
    /// Name of the route in Envoy. Empty for connections.
    pub id: String,
    /// Position in the match order of the host, from 1.
    pub position: usize,
    /// The route resource.
    pub resource: ListedResource,
    /// Index of the rule in the resource.
    pub rule: usize,
    /// Human-readable match conditions.
    pub condition: String,
    /// Why no request can match, if that is so.
    pub shadowed: Option<String>,
    /// The response, if the gateway sends it without contacting a backend.
    pub response: Option<String>,
    /// The filters and policies that apply.
    pub policies: Vec<ListedPolicy>,
    /// The backends with their shares and endpoints.
    pub backends: Vec<BackendTrace>,
}

/// The effect of a filter or policy on a route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ListedPolicy {
    /// Short description, such as `timeout 15s`.
    pub effect: String,
    /// The policy. Absent for a default or a filter of the route itself.
    pub resource: Option<ListedResource>,
}
