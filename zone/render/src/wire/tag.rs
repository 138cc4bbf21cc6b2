//! The numbers of the fields that are encoded or read by hand. A test checks each against Envoy's
//! descriptors.

macro_rules! field_numbers {
    ($($module:ident $message:literal { $($field:ident = $number:literal),+ })+) => {
        $(
            #[doc = concat!("Fields of `", $message, "`.")]
            pub mod $module {
                $(
                    /// The number of the field with this name.
                    pub const $field: u32 = $number;
                )+
            }
        )+

        #[test]
        fn field_numbers_match_descriptors() {
            for (message, name, number) in [$($(($message, stringify!($field), $number),)+)+] {
                let descriptor = torii_proto::descriptor::envoy().get_message_by_name(message);
                let field = descriptor.expect(message).get_field_by_name(&name.to_lowercase());
                assert_eq!(field.map(|field| field.number()), Some(number), "{message}.{name}");
            }
        }
    };
}

field_numbers! {
    any "google.protobuf.Any" { TYPE_URL = 1, VALUE = 2 }
    cluster "envoy.config.cluster.v3.Cluster"
        { LOAD_ASSIGNMENT = 33, TRANSPORT_SOCKET_MATCHES = 43 }
    cluster_load_assignment "envoy.config.endpoint.v3.ClusterLoadAssignment" { ENDPOINTS = 2 }
    cluster_weight "envoy.config.route.v3.WeightedCluster.ClusterWeight"
        { TYPED_PER_FILTER_CONFIG = 10 }
    delta_discovery_response "envoy.service.discovery.v3.DeltaDiscoveryResponse" { RESOURCES = 2 }
    field_matcher "xds.type.matcher.v3.Matcher.MatcherList.FieldMatcher" { ON_MATCH = 2 }
    filter_chain "envoy.config.listener.v3.FilterChain" { FILTER_CHAIN_MATCH = 1, FILTERS = 3 }
    filter_config "envoy.config.route.v3.FilterConfig" { CONFIG = 1, DISABLED = 3 }
    host "envoy.config.route.v3.VirtualHost"
        { NAME = 1, DOMAINS = 2, ROUTES = 3, TYPED_PER_FILTER_CONFIG = 15, MATCHER = 21, METADATA = 24 }
    lb_endpoint "envoy.config.endpoint.v3.LbEndpoint" { METADATA = 3 }
    listener "envoy.config.listener.v3.Listener"
        { FILTER_CHAINS = 3, METADATA = 6, ACCESS_LOG = 22, DEFAULT_FILTER_CHAIN = 25 }
    local_rate_limit "envoy.extensions.filters.network.local_ratelimit.v3.LocalRateLimit"
        { STAT_PREFIX = 1, TOKEN_BUCKET = 2 }
    locality_lb_endpoints "envoy.config.endpoint.v3.LocalityLbEndpoints" { LB_ENDPOINTS = 2 }
    lua_per_route "envoy.extensions.filters.http.lua.v3.LuaPerRoute" { SOURCE_CODE = 3 }
    manager "envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
        { RDS = 3, ROUTE_CONFIG = 4, HTTP_FILTERS = 5, ACCESS_LOG = 13 }
    match_map "xds.type.matcher.v3.Matcher.MatcherTree.MatchMap" { MAP = 1 }
    matcher "xds.type.matcher.v3.Matcher" { MATCHER_LIST = 1, MATCHER_TREE = 2, ON_NO_MATCH = 3 }
    matcher_list "xds.type.matcher.v3.Matcher.MatcherList" { MATCHERS = 1 }
    matcher_tree "xds.type.matcher.v3.Matcher.MatcherTree"
        { EXACT_MATCH_MAP = 2, PREFIX_MATCH_MAP = 3 }
    metadata "envoy.config.core.v3.Metadata" { FILTER_METADATA = 1 }
    oauth2_per_route "envoy.extensions.filters.http.oauth2.v3.OAuth2PerRoute" { CONFIG = 1 }
    omit_host_metadata_config "envoy.extensions.retry.host.omit_host_metadata.v3.OmitHostMetadataConfig"
        { METADATA_MATCH = 1 }
    on_match "xds.type.matcher.v3.Matcher.OnMatch" { MATCHER = 1, ACTION = 2 }
    previous_priorities_config "envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig"
        { UPDATE_FREQUENCY = 1 }
    rbac_per_route "envoy.extensions.filters.http.rbac.v3.RBACPerRoute" { RBAC = 2 }
    resource "envoy.service.discovery.v3.Resource" { VERSION = 1, RESOURCE = 2, NAME = 3 }
    route "envoy.config.route.v3.Route"
        { MATCH = 1, ROUTE = 2, METADATA = 4, TYPED_PER_FILTER_CONFIG = 13 }
    route_action "envoy.config.route.v3.RouteAction" { WEIGHTED_CLUSTERS = 3 }
    route_list "envoy.config.route.v3.RouteList" { ROUTES = 1 }
    runtime "envoy.service.runtime.v3.Runtime" { LAYER = 2 }
    structure "google.protobuf.Struct" { FIELDS = 1 }
    table "envoy.config.route.v3.RouteConfiguration"
        { NAME = 1, VIRTUAL_HOSTS = 2, REQUEST_HEADERS_TO_ADD = 6, TYPED_PER_FILTER_CONFIG = 16 }
    tcp_proxy "envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy" { ACCESS_LOG = 5 }
    transport_socket_match "envoy.config.cluster.v3.Cluster.TransportSocketMatch"
        { NAME = 1, MATCH = 2, TRANSPORT_SOCKET = 3 }
    typed_extension_config "xds.core.v3.TypedExtensionConfig" { TYPED_CONFIG = 2 }
    weighted_cluster "envoy.config.route.v3.WeightedCluster" { CLUSTERS = 1 }
}
