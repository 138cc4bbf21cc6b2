//! Decoded MeshGatewayRoutes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol as ListenerProtocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route as RouteConf;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::Filter;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::header::MatchType as HeaderType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::path::MatchType as PathType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::query::MatchType as QueryType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::{HttpRoute, TcpRoute};
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::{Resource, ResourceKey, Stamp, Violation, kinds, re2};

/// A decoded MeshGatewayRoute.
#[derive(Clone, Debug, PartialEq)]
pub struct IndexedRoute {
    /// Key of the MeshGatewayRoute.
    pub key: ResourceKey,
    /// Name of the route, as in the key.
    pub name: Arc<str>,
    /// Creation revision and time. Of two equal rules, the older one wins.
    pub created: Stamp,
    /// Selectors that match listener tags.
    pub selectors: Vec<Tags>,
    /// The route configuration, or `None` if its type is unknown.
    pub conf: Option<RouteConf>,
    /// Services that the backends and mirrors reference.
    pub services: BTreeSet<Arc<str>>,
    /// Regular expressions that Envoy would reject, by rule and match index. They are checked once
    /// here because the check is slow, and because routes received over KDS were not validated for
    /// this on admission (choices §1).
    pub invalid_patterns: BTreeMap<(usize, usize), Violation>,
    /// The last valid version, which is served while this one is invalid.
    pub last_known_good: Option<Arc<Self>>,
}

impl IndexedRoute {
    /// Decodes a MeshGatewayRoute.
    ///
    /// # Errors
    /// Fails if the spec is not a valid MeshGatewayRoute.
    pub fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        let spec = resource.decode::<kinds::MeshGatewayRoute>()?;
        let conf = spec.conf.and_then(|conf| conf.route);
        Ok(Self {
            key: resource.key.clone(),
            name: Arc::from(resource.key.name.as_str()),
            created: resource.created,
            selectors: spec
                .selectors
                .into_iter()
                .map(|selector| selector.r#match)
                .collect(),
            services: conf.as_ref().map(referenced_services).unwrap_or_default(),
            invalid_patterns: match &conf {
                Some(RouteConf::Http(http)) => find_invalid_patterns(http),
                _ => BTreeMap::new(),
            },
            conf,
            last_known_good: None,
        })
    }

    /// Returns the destination tags of this version and of the last known good one.
    pub(crate) fn destinations(&self) -> impl Iterator<Item = &Tags> {
        let last_known_good = self
            .last_known_good
            .iter()
            .filter_map(|route| route.conf.as_ref());
        self.conf
            .iter()
            .chain(last_known_good)
            .flat_map(destinations)
    }

    /// Returns the version to serve: the last known good one if it is set, otherwise this one.
    pub fn served(&self) -> &Self {
        self.last_known_good.as_deref().unwrap_or(self)
    }

    /// Attaches the last valid version.
    pub(crate) fn set_last_known_good(&mut self, previous: &Resource) {
        if let Ok(previous) = Self::decode(previous) {
            self.services.extend(previous.services.iter().cloned());
            self.last_known_good = Some(Arc::new(previous));
        }
    }

    /// Returns the configuration if this is an HTTP route.
    pub fn http(&self) -> Option<&HttpRoute> {
        match &self.conf {
            Some(RouteConf::Http(http)) => Some(http),
            _ => None,
        }
    }

    /// Returns the configuration if this is a TCP route.
    pub fn tcp(&self) -> Option<&TcpRoute> {
        match &self.conf {
            Some(RouteConf::Tcp(tcp)) => Some(tcp),
            _ => None,
        }
    }

    /// Returns whether the route can attach to listeners of this protocol (gateway-xds §1.5). Other
    /// listeners ignore it.
    pub fn supports(&self, protocol: ListenerProtocol) -> bool {
        match protocol {
            ListenerProtocol::Http | ListenerProtocol::Https => self.http().is_some(),
            ListenerProtocol::Tcp | ListenerProtocol::Tls => self.tcp().is_some(),
            ListenerProtocol::None => false,
        }
    }
}

/// Returns the tags of all backends and mirrors, in document order.
fn destinations(conf: &RouteConf) -> Vec<&Tags> {
    let mut destinations = Vec::new();
    match conf {
        RouteConf::Tcp(tcp) => {
            let backends = tcp.rules.iter().flat_map(|rule| &rule.backends);
            destinations.extend(backends.map(|backend| &backend.destination));
        }
        RouteConf::Http(http) => {
            for rule in &http.rules {
                let mirrors = rule
                    .filters
                    .iter()
                    .filter_map(|filter| match &filter.filter {
                        Some(Filter::Mirror(mirror)) => mirror.backend.as_ref(),
                        _ => None,
                    });
                let backends = rule.backends.iter().chain(mirrors);
                destinations.extend(backends.map(|backend| &backend.destination));
            }
        }
    }
    destinations
}

fn referenced_services(conf: &RouteConf) -> BTreeSet<Arc<str>> {
    let services = destinations(conf)
        .into_iter()
        .filter_map(|destination| destination.get(SERVICE));
    services
        .map(|service| Arc::from(service.as_str()))
        .collect()
}

fn find_invalid_patterns(http: &HttpRoute) -> BTreeMap<(usize, usize), Violation> {
    let mut invalid = BTreeMap::new();
    for (i, rule) in http.rules.iter().enumerate() {
        for (j, matcher) in rule.matches.iter().enumerate() {
            if let Some((field, reason)) = first_invalid_pattern(matcher) {
                let violation = Violation {
                    field: format!("conf.http.rules[{i}].matches[{j}].{field}"),
                    reason: format!("must be a valid RE2 regular expression: {reason}"),
                };
                invalid.insert((i, j), violation);
            }
        }
    }
    invalid
}

/// Returns the field and the error of the first pattern in a match that RE2 would reject.
fn first_invalid_pattern(matcher: &Match) -> Option<(String, String)> {
    let path = matcher
        .path
        .iter()
        .filter(|path| path.r#match() == PathType::Regex);
    let paths = path.map(|path| ("path.value".to_owned(), &path.value));
    let headers = matcher.headers.iter().enumerate();
    let headers = headers
        .filter(|(_, header)| header.r#match() == HeaderType::Regex)
        .map(|(k, header)| (format!("headers[{k}].value"), &header.value));
    let queries = matcher
        .query_parameters
        .iter()
        .enumerate()
        .filter(|(_, query)| query.r#match() == QueryType::Regex)
        .map(|(k, query)| (format!("query_parameters[{k}].value"), &query.value));
    let mut patterns = paths.chain(headers).chain(queries);
    patterns.find_map(|(field, pattern)| Some((field, re2::check(pattern).err()?)))
}
