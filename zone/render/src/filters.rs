//! The HTTP filters of a gateway, with one module per filter.
//!
//! [`FILTERS`] is the only list of them. Listeners, virtual hosts, routes, patches, scoped routes and
//! matcher trees all read it, so none of them can omit a filter.
//!
//! A listener's filters do not depend on which policies exist, because adding or removing one would
//! drain all connections on the port. The exception is a MeshFaultInjection with several entries. The filters of
//! the edge policies are inside four of these, the [slots](crate::slot), which are filled without a drain.

pub mod authority;
mod cdn_loop;
pub mod fault_injection;
pub(crate) mod gzip;
pub mod permission;
mod policies;
pub mod rate_limit;

use std::collections::BTreeSet;

use torii_ir as ir;
use torii_proto::envoy::extensions::filters::http::router::v3::Router;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_filter::ConfigType;
use torii_proto::envoy::google::protobuf::Any;

use crate::{filter_config, wire};

pub use policies::slot_filters;

/// The filters, in the order in which they see a request. The router follows them.
pub const FILTERS: &[FilterKind] = &[
    // A login would put the authority into its redirects.
    authority::KIND,
    // Early, so that the responses of the other filters get CORS headers and error pages too.
    policies::KIND,
    // Before the rate limit, so that denied requests do not count against it.
    permission::KIND,
    rate_limit::KIND,
    gzip::KIND,
    fault_injection::KIND,
    // Last, so that only the requests for a backend count.
    cdn_loop::KIND,
];

pub(crate) const ROUTER: &str = "envoy.filters.http.router";

/// Entries of `typed_per_filter_config`: the name of a filter and its configuration.
pub(crate) type Configs = Vec<(String, Any)>;

/// Everything that the renderer must know about one kind of HTTP filter. There is no default, so a
/// new filter does not compile until it has set each field.
#[derive(Debug)]
pub struct FilterKind {
    /// The name of the filter in Envoy, and the key of its configuration in a route table.
    pub name: &'static str,
    /// Returns whether a name is that of a further filter of this kind.
    is_extra_name: fn(&str) -> bool,
    activation: Activation,
    /// Returns the filters of this kind in a filter chain, which may be none.
    for_chain: fn(&ir::Gateway, &ir::Chain) -> Vec<HttpFilter>,
    for_host: fn(&ir::VirtualHost) -> Configs,
    /// Also gets the route's virtual host, whose policies the route inherits.
    for_route: fn(&ir::Route, &ir::VirtualHost) -> Configs,
    /// Whether a host's configuration also applies to the requests that match none of its routes.
    covers_unmatched_requests: bool,
    /// Whether copies of a route would each get their own state, as with a token bucket.
    keeps_state: bool,
}

/// The requests that a filter acts on.
#[derive(Clone, Copy, Debug)]
enum Activation {
    /// The filter runs for all requests. Their route or virtual host decides what it does, if anything.
    Always,
    /// The listener disables it until a route configures it, so other requests do not pay for it. The
    /// function builds the listener's filter, which does nothing by itself.
    DisabledByDefault(fn() -> HttpFilter),
}

impl FilterKind {
    fn is_disabled_by_default(&self) -> bool {
        matches!(self.activation, Activation::DisabledByDefault(_))
    }
}

fn find(name: &str) -> Option<&'static FilterKind> {
    FILTERS
        .iter()
        .find(|kind| kind.name == name || (kind.is_extra_name)(name))
}

/// Builds an enabled filter.
pub(crate) fn enabled_filter(name: &str, config: Any) -> HttpFilter {
    HttpFilter {
        name: name.to_owned(),
        config_type: Some(ConfigType::TypedConfig(config)),
        ..HttpFilter::default()
    }
}

/// Returns the HTTP filters of a chain in order, including the router.
pub(crate) fn for_chain(gateway: &ir::Gateway, chain: &ir::Chain) -> Vec<HttpFilter> {
    FILTERS
        .iter()
        .flat_map(|kind| (kind.for_chain)(gateway, chain))
        .chain([enabled_filter(ROUTER, wire::any(&Router::default()))])
        .collect()
}

/// Returns the filter configurations of a virtual host.
pub(crate) fn for_host(host: &ir::VirtualHost) -> impl Iterator<Item = (String, Any)> {
    FILTERS.iter().flat_map(|kind| (kind.for_host)(host))
}

/// Returns the filter configurations of a route, sorted by filter name.
pub(crate) fn for_route(route: &ir::Route, host: &ir::VirtualHost) -> Configs {
    let mut configs: Configs = FILTERS
        .iter()
        .flat_map(|kind| (kind.for_route)(route, host))
        .collect();
    configs.sort_by(|(left, _), (right, _)| left.cmp(right));
    configs
}

/// Returns whether a virtual host needs a route for the requests that match no other. Envoy applies
/// no filter configuration to a request without a route, not even that of its virtual host.
pub(crate) fn needs_catch_all_route(host: &ir::VirtualHost) -> bool {
    FILTERS
        .iter()
        .any(|kind| kind.covers_unmatched_requests && !(kind.for_host)(host).is_empty())
}

/// Returns whether `name` is that of a filter in [`FILTERS`] or of the router.
pub(crate) fn is_builtin(name: &str) -> bool {
    name == ROUTER || find(name).is_some()
}

/// Returns whether a route's configuration of a filter works although the filter is enabled for every
/// request. Only a request's first route can disable one.
pub(crate) fn is_configured_by_routes(name: &str, config: &Any) -> bool {
    find(name)
        .is_some_and(|kind| kind.is_disabled_by_default() || *config != filter_config::disabled())
        || crate::slot::health::is_slot(name)
}

/// Returns the names of the filters that run only if a route or its virtual host configures them.
pub(crate) fn disabled_by_default() -> impl Iterator<Item = String> {
    let kinds = FILTERS.iter().filter(|kind| kind.is_disabled_by_default());
    let names = kinds.map(|kind| kind.name.to_owned());
    names.chain(rate_limit::ecds_filter_names())
}

/// Returns those of the filters that are [`disabled_by_default`] which `configs` enable.
pub(crate) fn enabled_by<'a>(
    configs: impl IntoIterator<Item = (&'a String, &'a Any)>,
) -> impl Iterator<Item = String> {
    let enabled = configs.into_iter().filter(|(name, config)| {
        find(name).is_some_and(FilterKind::is_disabled_by_default)
            && **config != filter_config::disabled()
    });
    let names: BTreeSet<_> = enabled.map(|(name, _)| name.clone()).collect();
    names.into_iter()
}

/// Returns whether a patch has made a filter that is disabled by default act on all routes.
pub(crate) fn is_configured_by_patch(filter: &HttpFilter) -> bool {
    FILTERS.iter().any(|kind| {
        matches!(kind.activation, Activation::DisabledByDefault(idle)
            if kind.name == filter.name && idle().config_type != filter.config_type)
    })
}

/// Enables the filters that are otherwise disabled until a route configures them.
///
/// Envoy selects a request's filters from its first route lookup. Call this wherever a filter can
/// change the route afterward, or a patch can configure a filter for all routes.
pub fn enable_for_all_routes(filters: &mut [HttpFilter]) {
    for filter in filters {
        if find(&filter.name).is_some_and(FilterKind::is_disabled_by_default) {
            filter.disabled = false;
        }
    }
}

/// Returns whether copies of a route with this filter configuration behave like one route. An
/// unknown filter may keep state.
pub(crate) fn is_stateless(name: &str, config: &Any) -> bool {
    find(name).is_some_and(|kind| {
        // A further filter keeps its state in the listener, and routes only enable it.
        !kind.keeps_state
            || *config == filter_config::disabled()
            || (name != kind.name && *config == filter_config::enabled())
    })
}
