//! Reads the routes of Gateway API. An invalid match is left out, so its requests count as lost.

use std::sync::Arc;

use torii_resource::edge::{self, MatchKind};
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta, matches};
use torii_resource::tags::Tags;
use torii_resource::{JsonKind as _, ResourceKey};

use super::{ANY, Attachment, Backends, Route, Rule, TieBreak};
use crate::index::ProtectionIndex;
use crate::listener::{Listener, Selection};

impl Route {
    pub(super) fn read_gateway_api(&mut self, meta: &SourceMeta, index: &ProtectionIndex) {
        let spec = &self.resource.spec;
        let mut rules = Vec::new();
        let (parents, hostnames) = match meta.key.kind.as_str() {
            "HTTPRoute" => {
                let route = api::HTTPRoute::decode(spec).unwrap_or_default();
                for rule_spec in route
                    .rules
                    .unwrap_or_else(|| vec![api::HttpRule::default()])
                {
                    let valid =
                        or_any(rule_spec.matches).filter_map(|spec| matches::http(0, &spec).ok());
                    let matchers = valid.map(|found| (MatchKind::HttpRoute, found.matcher));
                    rules.push((
                        http_rule(
                            meta,
                            rule_spec.name,
                            &rule_spec.filters,
                            &rule_spec.backend_refs,
                        ),
                        matchers.collect::<Vec<_>>(),
                    ));
                }
                (route.parent_refs, route.hostnames)
            }
            "GRPCRoute" => {
                let route = api::GRPCRoute::decode(spec).unwrap_or_default();
                for rule_spec in route.rules {
                    let valid =
                        or_any(rule_spec.matches).filter_map(|spec| matches::grpc(0, &spec).ok());
                    let matchers = valid.map(|found| {
                        let (service, method) = found.grpc_lengths;
                        (MatchKind::GrpcRoute(service, method), found.matcher)
                    });
                    rules.push((
                        http_rule(
                            meta,
                            rule_spec.name,
                            &rule_spec.filters,
                            &rule_spec.backend_refs,
                        ),
                        matchers.collect::<Vec<_>>(),
                    ));
                }
                (route.parent_refs, route.hostnames)
            }
            kind => {
                // A TCPRoute has the same fields, except for the hostnames.
                let route = api::TLSRoute::decode(spec).unwrap_or_default();
                let kind = if kind == "TLSRoute" {
                    MatchKind::ServerName
                } else {
                    MatchKind::Connections
                };
                let name = route.rules.into_iter().next().and_then(|first| first.name);
                rules.push((rule(meta, name, &[]), vec![(kind, ANY)]));
                (route.parent_refs, route.hostnames)
            }
        };
        let mut listeners: Vec<(&Arc<Listener>, Tags)> = Vec::new();
        for reference in &parents {
            if let Some((kind, name)) = reference.target(&meta.name.namespace) {
                self.parents
                    .push(ResourceKey::new(kind, "", &name.resource_name()));
            }
            for listener in index
                .parent(reference, meta)
                .into_iter()
                .flat_map(|parent| &parent.listeners)
            {
                if attaches(meta, reference, listener, index)
                    && !listeners
                        .iter()
                        .any(|(known, _)| Arc::ptr_eq(known, listener))
                {
                    listeners.push((listener, Tags::default()));
                }
            }
        }
        let attachment = Attachment {
            listeners: &listeners,
            hostnames: &hostnames,
        };
        for (rule, matchers) in rules {
            self.add_rule(rule, &matchers, &attachment);
        }
    }
}

/// No matches means one that every request meets.
pub(crate) fn or_any<T: Default>(mut specs: Vec<T>) -> impl Iterator<Item = T> {
    if specs.is_empty() {
        specs.push(T::default());
    }
    specs.into_iter()
}

fn http_rule(
    meta: &SourceMeta,
    name: Option<String>,
    filters: &[api::Filter],
    references: &[api::HttpBackendRef],
) -> Rule {
    let backends = Backends::of_gateway_api(&meta.name.namespace, references, filters);
    let mut rule = rule(meta, name, filters);
    rule.answers_itself |= references.is_empty();
    Rule { backends, ..rule }
}

fn rule(meta: &SourceMeta, name: Option<String>, filters: &[api::Filter]) -> Rule {
    let policies = filters.iter().filter_map(|filter| {
        let reference = filter
            .extension_ref
            .as_ref()
            .filter(|reference| reference.group == api::EDGE_GROUP)?;
        let mut name = NamespacedName::new(&meta.name.namespace, &reference.name).resource_name();
        if meta.is_global {
            name = api::copy_name(&name);
        }
        Some(ResourceKey::new(
            edge::policy_kind(reference.kind.as_deref()?)?,
            "",
            &name,
        ))
    });
    Rule {
        namespace: Some(meta.name.namespace.clone()),
        name,
        filters: policies.collect(),
        answers_itself: filters
            .iter()
            .any(|filter| filter.r#type == "RequestRedirect"),
        ..Rule::new(
            meta,
            TieBreak::GatewayApi(meta.created, meta.name.to_string()),
        )
    }
}

pub(crate) fn attaches(
    route: &SourceMeta,
    reference: &api::ParentRef,
    listener: &Listener,
    index: &ProtectionIndex,
) -> bool {
    let Selection::GatewayApi {
        name,
        namespace,
        allowed,
    } = &listener.selection
    else {
        return false;
    };
    let kind = route.key.kind.as_str();
    let has_protocol = match kind {
        "TCPRoute" => listener.port.protocol == "TCP",
        "TLSRoute" => listener.port.protocol == "TLS",
        "UDPRoute" => listener.port.protocol == "UDP",
        _ => listener.is_http(),
    };
    has_protocol
        && reference
            .section_name
            .as_ref()
            .is_none_or(|section| section == name)
        && reference
            .port
            .is_none_or(|port| port == listener.port.number)
        && (allowed.kinds.is_empty() || allowed.kinds.iter().any(|entry| entry.kind == kind))
        && index.selects(allowed.namespaces.as_ref(), "Same", namespace, route)
}
