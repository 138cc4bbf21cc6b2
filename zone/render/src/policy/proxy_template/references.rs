//! The names in a message that mean other resources: what has to be there before it.

use std::sync::Arc;

use torii_proto::descriptor::{self, DescriptorError};

use crate::resource::{TypeUrl, XdsResource};
use crate::upstream::cluster::UNRESOLVED;

/// Fields with names of clusters that a listener, route or extension sends to: message, field.
const CLUSTERS: [(&str, &str); 9] = [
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
/// Fields with names of route configurations.
const ROUTES: [(&str, &str); 2] = [
    (
        "envoy.extensions.filters.network.http_connection_manager.v3.Rds",
        "route_config_name",
    ),
    (
        "envoy.config.route.v3.ScopedRouteConfiguration",
        "route_configuration_name",
    ),
];
const SECRETS: (&str, &str) = (
    "envoy.extensions.transport_sockets.tls.v3.SdsSecretConfig",
    "name",
);
const SCOPES: (&str, &str) = (
    "envoy.extensions.filters.network.http_connection_manager.v3.ScopedRoutes",
    "name",
);

/// Names of other resources, as they come.
#[derive(Debug, Default)]
pub(super) struct References {
    pub(super) clusters: Vec<Arc<str>>,
    pub(super) routes: Vec<Arc<str>>,
    pub(super) extensions: Vec<Arc<str>>,
    pub(super) secrets: Vec<Arc<str>>,
    pub(super) scoped: bool,
}

impl References {
    /// The same part, which uses these.
    pub(super) fn of_part(self, part: XdsResource) -> XdsResource {
        part.with_clusters(self.clusters)
            .with_routes(self.routes)
            .with_extensions(self.extensions)
            .with_secrets(self.secrets)
            .with_scopes(self.scoped)
    }
}

/// Finds the resources that this one uses. Only what requests pass waits for clusters.
pub(super) fn of(of: TypeUrl, body: &[u8]) -> Result<References, DescriptorError> {
    let mut found = References::default();
    let sends = matches!(
        of,
        TypeUrl::Listener | TypeUrl::Route | TypeUrl::ExtensionConfig
    );
    descriptor::texts(of.as_str(), body, |place, text| {
        let is_one_of = |places: &[(&str, &str)]| {
            places
                .iter()
                .any(|(message, field)| place.is(message, field))
        };
        let names = if sends && is_one_of(&CLUSTERS) {
            &mut found.clusters
        } else if is_one_of(&ROUTES) {
            // The table of a scope `on_demand` is asked for when there is a request for it: nobody waits for that.
            if place.beside("on_demand") {
                return;
            }
            &mut found.routes
        } else if is_one_of(&[SECRETS]) {
            &mut found.secrets
        } else if place.beside("config_discovery") {
            // Filters of every kind.
            &mut found.extensions
        } else {
            found.scoped |= is_one_of(&[SCOPES]) && place.beside("scoped_rds");
            return;
        };
        // There is no such cluster, on purpose.
        if text != UNRESOLVED {
            names.push(Arc::from(text));
        }
    })?;
    Ok(found)
}
