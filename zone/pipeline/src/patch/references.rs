//! Extracts the dependencies of an encoded xDS resource: the names of the resources that must be
//! sent before it.

use std::sync::Arc;

use torii_ir::name::UNRESOLVED_CLUSTER;
use torii_proto::descriptor::{self, DescriptorError};

use torii_render::{TypeUrl, XdsResource};

/// `(message, field)` pairs that hold the name of a cluster that a listener, route or extension
/// sends traffic to.
const CLUSTER_FIELDS: [(&str, &str); 9] = [
    ("envoy.config.core.v3.GrpcService.EnvoyGrpc", "cluster_name"),
    ("envoy.config.core.v3.HttpUri", "cluster"),
    ("envoy.config.route.v3.RouteAction", "cluster"),
    (
        "envoy.config.route.v3.RouteAction.RequestMirrorPolicy",
        "cluster",
    ),
    (
        "envoy.config.route.v3.WeightedCluster.ClusterWeight",
        "name",
    ),
    ("envoy.config.trace.v3.DatadogConfig", "collector_cluster"),
    ("envoy.config.trace.v3.ZipkinConfig", "collector_cluster"),
    (
        "envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy",
        "cluster",
    ),
    (
        "envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy.WeightedCluster.ClusterWeight",
        "name",
    ),
];
/// `(message, field)` pairs that hold the name of a route configuration.
const ROUTE_CONFIG_FIELDS: [(&str, &str); 2] = [
    (
        "envoy.extensions.filters.network.http_connection_manager.v3.Rds",
        "route_config_name",
    ),
    (
        "envoy.config.route.v3.ScopedRouteConfiguration",
        "route_configuration_name",
    ),
];
const SECRET_FIELD: (&str, &str) = (
    "envoy.extensions.transport_sockets.tls.v3.SdsSecretConfig",
    "name",
);
const SCOPED_ROUTES_FIELD: (&str, &str) = (
    "envoy.extensions.filters.network.http_connection_manager.v3.ScopedRoutes",
    "name",
);

/// Names of the referenced resources, in order of appearance.
#[derive(Debug, Default)]
pub(super) struct References {
    pub(super) clusters: Vec<Arc<str>>,
    pub(super) routes: Vec<Arc<str>>,
    pub(super) extensions: Vec<Arc<str>>,
    pub(super) secrets: Vec<Arc<str>>,
    pub(super) scoped: bool,
}

impl References {
    /// Sets these references as the dependencies of `resource`.
    pub(super) fn attach_to(self, resource: XdsResource) -> XdsResource {
        resource
            .with_clusters(self.clusters)
            .with_routes(self.routes)
            .with_extensions(self.extensions)
            .with_secrets(self.secrets)
            .with_scopes(self.scoped)
    }
}

/// Finds the resources that an encoded resource references. Only listeners, routes and extensions
/// depend on clusters, because they carry traffic.
pub(super) fn find(type_url: TypeUrl, body: &[u8]) -> Result<References, DescriptorError> {
    let mut found = References::default();
    let carries_traffic = matches!(
        type_url,
        TypeUrl::Listener | TypeUrl::Route | TypeUrl::ExtensionConfig
    );
    descriptor::visit_strings(type_url.as_str(), body, |location, text| {
        let is_one_of = |fields: &[(&str, &str)]| {
            fields
                .iter()
                .any(|(message, field)| location.is(message, field))
        };
        let names = if carries_traffic && is_one_of(&CLUSTER_FIELDS) {
            &mut found.clusters
        } else if is_one_of(&ROUTE_CONFIG_FIELDS) {
            // The route configuration of an `on_demand` scope is fetched on the first request, so
            // it is not a dependency.
            if location.has_sibling("on_demand") {
                return;
            }
            &mut found.routes
        } else if is_one_of(&[SECRET_FIELD]) {
            &mut found.secrets
        } else if location.has_sibling("config_discovery") {
            // Any kind of filter can use ECDS.
            &mut found.extensions
        } else {
            found.scoped |= is_one_of(&[SCOPED_ROUTES_FIELD]) && location.has_sibling("scoped_rds");
            return;
        };
        // This cluster intentionally does not exist.
        if text != UNRESOLVED_CLUSTER {
            names.push(Arc::from(text));
        }
    })?;
    Ok(found)
}
