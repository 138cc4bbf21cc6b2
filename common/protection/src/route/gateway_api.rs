//! Lists the matches of a route that the resolver has attached.

use torii_gateway_api::edge::{PolicyContent, PolicyLevel};
use torii_gateway_api::{ResolvedRule, RouteKind, ServedRoute};
use torii_resource::edge::MatchKind;
use torii_resource::gateway_api::SourceMeta;
use torii_resource::http_match::HttpMatch;
use torii_resource::tags::Tags;

use super::{ANY, Attachment, Backends, Route, Rule, TieBreak};
use crate::index::ProtectionIndex;
use crate::policy::Restriction;

impl Route {
    pub(crate) fn of_gateway_api(served: &ServedRoute<'_>, index: &ProtectionIndex) -> Self {
        let mut listeners = Vec::new();
        for (owner, name) in served.listeners.iter().copied() {
            let listener = index
                .parents
                .get(owner)
                .and_then(|parent| parent.listener(name));
            listeners.extend(listener.map(|listener| (listener, Tags::default())));
        }
        let hostnames: Vec<_> = served
            .route
            .hostnames
            .iter()
            .map(ToString::to_string)
            .collect();
        // A route whose hostnames are all invalid matches nothing.
        if hostnames.is_empty() {
            listeners.clear();
        }
        let attachment = Attachment {
            listeners: &listeners,
            hostnames: &hostnames,
        };
        let meta = index.meta(served.resource);
        let mut route = Self::new(served.resource);
        for resolved in &served.route.rules {
            let matchers = matchers(served.route.kind, resolved);
            route.add_rule(rule(served, &meta, resolved), &matchers, &attachment);
        }
        route
    }
}

fn matchers(kind: RouteKind, rule: &ResolvedRule) -> Vec<(MatchKind, HttpMatch)> {
    let matches = rule.matches.iter();
    match kind {
        RouteKind::Http => matches
            .map(|found| (MatchKind::HttpRoute, found.matcher.clone()))
            .collect(),
        RouteKind::Grpc => matches
            .map(|found| {
                let (service, method) = found.grpc_lengths;
                (MatchKind::GrpcRoute(service, method), found.matcher.clone())
            })
            .collect(),
        RouteKind::Tls => vec![(MatchKind::ServerName, ANY)],
        RouteKind::Tcp | RouteKind::Udp => vec![(MatchKind::Connections, ANY)],
    }
}

fn rule(served: &ServedRoute<'_>, meta: &SourceMeta, resolved: &ResolvedRule) -> Rule {
    let mut rule = Rule {
        namespace: Some(meta.name.namespace.clone()),
        name: resolved.name.as_deref().map(str::to_owned),
        ..Rule::new(
            meta,
            TieBreak::GatewayApi(meta.created, meta.name.to_string()),
        )
    };
    if matches!(served.route.kind, RouteKind::Http | RouteKind::Grpc) {
        rule.answers_itself = resolved.backends.is_empty();
        rule.backends = Backends::of(resolved);
    }
    for attached in &resolved.policies {
        let policy = &attached.policy;
        if attached.level != PolicyLevel::Filter {
            continue;
        }
        if policy.source.resource == served.route.resource {
            let filter = Restriction::of_filter(served.resource, meta.clone(), policy);
            rule.external_auth.push(filter);
        } else if matches!(policy.content, Ok(PolicyContent::Respond(_))) {
            rule.answers_itself = true;
        } else {
            rule.filters.push(policy.source.resource.key());
        }
    }
    rule
}
