//! The parts of a gateway that can be tried and withheld one by one, and what stands in for each.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_ir::{self as ir, Action, HttpMatch, HttpPolicies, PathMatch, Source, ValueMatch};
use torii_render::{TypeUrl, XdsResource, trial};
use torii_resource::re2;

use super::Fingerprint;

/// A node of the IR without what other resources add to it, so that Envoy's error about it concerns one
/// owner.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Part {
    /// A virtual host with only one policy, one route, or its own settings.
    Http(Box<ir::VirtualHost>),
    Chain(Box<ir::Chain>),
}

impl Part {
    /// Returns each of the edge policies in `all` whose source is `wanted`.
    pub(super) fn policies(all: &HttpPolicies, wanted: impl Fn(&Source) -> bool) -> Vec<Self> {
        let mut parts = Vec::new();
        let mut add = |source: &Source, set: &dyn Fn(&mut HttpPolicies)| {
            if wanted(source) {
                let mut host = empty_host(source);
                set(Arc::make_mut(&mut host.policies));
                parts.push(Self::Http(Box::new(host)));
            }
        };
        for rule in &all.addresses {
            add(&rule.source, &|one| one.addresses.push(rule.clone()));
        }
        for limit in &all.shared_rate_limits {
            add(&limit.source, &|one| {
                one.shared_rate_limits.push(limit.clone())
            });
        }
        for service in &all.external_authorization {
            add(&service.source, &|one| {
                one.external_authorization.push(service.clone())
            });
        }
        for rule in &all.identity_rules {
            add(&rule.source, &|one| one.identity_rules.push(rule.clone()));
        }
        if let Some(check) = &all.authentication {
            add(&check.source, &|one| {
                one.authentication = Some(check.clone())
            });
        }
        if let Some(pages) = &all.error_pages {
            add(&pages.source, &|one| one.error_pages = Some(pages.clone()));
        }
        if let Some(compression) = &all.compression {
            add(&compression.source, &|one| {
                one.compression = Some(compression.clone())
            });
        }
        if let Some(source) = all.cors.as_ref().and_then(|cors| cors.source.as_ref()) {
            add(source, &|one| one.cors.clone_from(&all.cors));
        }
        parts
    }

    pub(super) fn retry(retry: &ir::Retry) -> Option<Self> {
        let mut host = empty_host(retry.sources.first()?);
        host.common_retry = Some(Arc::new(retry.clone()));
        Some(Self::Http(Box::new(host)))
    }

    pub(super) fn host_settings(host: &ir::VirtualHost) -> Self {
        Self::Http(Box::new(ir::VirtualHost {
            policies: without_parts(&host.policies),
            common_retry: None,
            routes: Vec::new(),
            // They follow from the routes.
            guards: ir::edge::Guards::default(),
            ..host.clone()
        }))
    }

    pub(super) fn route(route: &ir::Route) -> Self {
        let mut alone = without_retries(route);
        Arc::make_mut(&mut alone.rule).policies = without_parts(&route.rule.policies);
        let mut host = empty_host(&route.source);
        host.routes.push(Arc::new(alone));
        Self::Http(Box::new(host))
    }

    /// Returns a part of the same type that has no user's input. If Envoy rejects even that, its other
    /// answers say nothing about any resource.
    pub(super) fn control(&self) -> Self {
        let source = self.source();
        match self {
            Self::Http(_) => {
                let mut route = catch_all(source);
                Arc::make_mut(&mut route.rule).action = Action::Forward(ir::Forward {
                    backends: vec![ir::Backend {
                        source: source.clone(),
                        target: ir::Target::Mesh(trial::NAME.into()),
                        weight: 1,
                        edits: None,
                    }],
                    mirrors: Vec::new(),
                    host: None,
                    traffic: Arc::default(),
                    grpc: false,
                });
                Self::route(&route)
            }
            Self::Chain(chain) => Self::Chain(Box::new(ir::Chain {
                tls: ir::DownstreamTls::None,
                client: ir::edge::ClientSettings::default(),
                traffic: ir::Traffic::Http {
                    route_table: trial::NAME.into(),
                },
                ..closed_chain(chain)
            })),
        }
    }

    pub(super) fn source(&self) -> &Source {
        match self {
            Self::Http(host) => &host.source,
            Self::Chain(chain) => &chain.source,
        }
    }

    pub(super) fn fingerprint(&self) -> Option<Fingerprint> {
        let (_, resource) = render([self])?;
        Some(Fingerprint::new(&resource.body))
    }
}

/// Renders parts of one type as one resource.
pub(super) fn render<'a>(
    parts: impl IntoIterator<Item = &'a Part>,
) -> Option<(TypeUrl, Arc<XdsResource>)> {
    let mut hosts = Vec::new();
    let mut chains = Vec::new();
    for part in parts {
        match part {
            Part::Http(host) => hosts.push(ir::VirtualHost::clone(host)),
            Part::Chain(chain) => chains.push(ir::Chain::clone(chain)),
        }
    }
    if chains.is_empty() {
        Some((TypeUrl::Route, trial::render_hosts(hosts)?))
    } else {
        Some((TypeUrl::Listener, trial::render_chains(chains)?))
    }
}

/// Returns what remains of `all` besides its [`Part::policies`].
fn without_parts(all: &HttpPolicies) -> Arc<HttpPolicies> {
    Arc::new(HttpPolicies {
        addresses: Vec::new(),
        shared_rate_limits: Vec::new(),
        external_authorization: Vec::new(),
        identity_rules: Vec::new(),
        authentication: None,
        error_pages: None,
        compression: None,
        cors: all.cors.clone().filter(|cors| cors.source.is_none()),
        ..all.clone()
    })
}

pub(super) fn without_retries(route: &ir::Route) -> ir::Route {
    let mut route = route.clone();
    if let Action::Forward(forward) = &mut Arc::make_mut(&mut route.rule).action {
        Arc::make_mut(&mut forward.traffic).retry = None;
    }
    route
}

/// Returns what can take the place of a rejected route, narrowest first. The match itself may be the
/// cause, and the requests of a protected route must then still not reach a weaker one.
pub(super) fn stand_ins(route: &ir::Route) -> Vec<ir::Route> {
    let exact = simplified(&route.matcher, re2::Counts::Keep);
    let mut matchers = vec![exact.unwrap_or_else(|| route.matcher.clone())];
    let is_protected = *route.rule.policies != HttpPolicies::default()
        || matches!(route.rule.action, Action::Fail(_))
        || route
            .traffic()
            .is_some_and(|traffic| traffic.rate_limit.is_some());
    if is_protected {
        matchers.extend(simplified(&route.matcher, re2::Counts::Drop));
        matchers.push(by_path(route.matcher.path.clone()));
        matchers.push(by_path(PathMatch::Prefix(String::new())));
    }
    matchers.dedup();
    let with_match = |matcher| ir::Route {
        matcher,
        ..failing(route)
    };
    matchers.into_iter().map(with_match).collect()
}

fn simplified(matcher: &HttpMatch, counts: re2::Counts) -> Option<HttpMatch> {
    let mut matcher = matcher.clone();
    if let PathMatch::Regex(pattern) = &mut matcher.path {
        *pattern = re2::simplify(pattern, counts)?;
    }
    let headers = matcher.headers.iter_mut().map(|header| &mut header.value);
    let query = matcher
        .query
        .iter_mut()
        .map(|parameter| &mut parameter.value);
    for value in headers.chain(query) {
        if let ValueMatch::Regex(pattern) = value {
            *value = re2::simplify(pattern, counts).map_or(ValueMatch::Present, ValueMatch::Regex);
        }
    }
    Some(matcher)
}

/// Returns a route with the same match that answers 500.
pub(super) fn failing(route: &ir::Route) -> ir::Route {
    ir::Route {
        rewrite: None,
        rule: failing_rule(),
        ..route.clone()
    }
}

pub(super) fn closed_host(host: &ir::VirtualHost) -> ir::VirtualHost {
    ir::VirtualHost {
        domain: host.domain.clone(),
        routes: vec![Arc::new(catch_all(&host.source))],
        ..empty_host(&host.source)
    }
}

pub(super) fn closed_chain(chain: &ir::Chain) -> ir::Chain {
    ir::Chain {
        source: chain.source.clone(),
        server_name: chain.server_name.clone(),
        tls: match chain.tls {
            ir::DownstreamTls::None => ir::DownstreamTls::None,
            _ => ir::DownstreamTls::Passthrough,
        },
        client_validation: None,
        client: ir::edge::ClientSettings::default(),
        connection_rate: None,
        extra_fault_filters: 0,
        sni_certificates: BTreeMap::new(),
        traffic: ir::Traffic::Closed("Envoy rejected the listener"),
        timeouts: None,
    }
}

fn by_path(path: PathMatch) -> HttpMatch {
    HttpMatch {
        path,
        method: None,
        headers: Vec::new(),
        query: Vec::new(),
    }
}

fn catch_all(source: &Source) -> ir::Route {
    ir::Route {
        id: ir::RouteId {
            resource: source.resource.clone(),
            rule: 0,
            r#match: 0,
        },
        source: source.clone(),
        tie_break: ir::TieBreak::Listed,
        matcher: by_path(PathMatch::Prefix(String::new())),
        text_prefix: false,
        rewrite: None,
        rule: failing_rule(),
    }
}

fn failing_rule() -> Arc<ir::Rule> {
    Arc::new(ir::Rule::failing(
        "Envoy rejected its configuration".to_owned(),
    ))
}

fn empty_host(source: &Source) -> ir::VirtualHost {
    ir::VirtualHost {
        source: source.clone(),
        domain: String::new(),
        require_tls: false,
        allowed_clients: None,
        faults: Vec::new(),
        policies: HttpPolicies::none(),
        challenges: ir::edge::Challenges::new(),
        health: None,
        guards: ir::edge::Guards::default(),
        request: ir::HeaderEdits::default(),
        response: ir::HeaderEdits::default(),
        common_retry: None,
        routes: Vec::new(),
        fallback: None,
    }
}
