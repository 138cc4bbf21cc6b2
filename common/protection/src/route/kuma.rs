//! Reads MeshGatewayRoutes and MeshHTTPRoutes.

use std::cmp::Reverse;
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route as RouteConf;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::Filter;
use torii_resource::edge::MatchKind;
use torii_resource::gateway_api::SourceMeta;
use torii_resource::http_match::HttpMatch;
use torii_resource::kinds::{MeshGatewayRoute, MeshHTTPRoute};
use torii_resource::meta::label;
use torii_resource::registry;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::targetref::{
    self, ProxyAttributes, ProxyRole, ResourceIdentity, TargetKind, TargetRefPolicy,
};

use super::{ANY, Attachment, Route, Rule, TieBreak};
use crate::index::ProtectionIndex;
use crate::listener::{Listener, Selection};

impl Route {
    pub(super) fn read_mesh_gateway_route(&mut self, meta: &SourceMeta, index: &ProtectionIndex) {
        let spec = self
            .resource
            .decode::<MeshGatewayRoute>()
            .unwrap_or_default();
        let conf = spec.conf.and_then(|conf| conf.route);
        let mut listeners = Vec::new();
        for selector in &spec.selectors {
            listeners.extend(select(index, &meta.key.mesh, &selector.r#match, |_, _| {
                true
            }));
        }
        listeners
            .retain(|(listener, _)| listener.is_http() == matches!(conf, Some(RouteConf::Http(_))));
        let tie_break = TieBreak::MeshGatewayRoute(self.resource.created, meta.key.name.clone());
        let Some(RouteConf::Http(http)) = conf else {
            let attachment = Attachment {
                listeners: &listeners,
                hostnames: &[],
            };
            // A listener has the address rules of all its TCP routes.
            let rule = Rule {
                merged_by: vec![ANY],
                ..Rule::new(meta, tie_break)
            };
            return self.add_rule(rule, &[(MatchKind::Connections, ANY)], &attachment);
        };
        let attachment = Attachment {
            listeners: &listeners,
            hostnames: &http.hostnames,
        };
        for spec in &http.rules {
            let rule = Rule {
                answers_itself: spec
                    .filters
                    .iter()
                    .any(|filter| matches!(filter.filter, Some(Filter::Redirect(_)))),
                ..Rule::new(meta, tie_break.clone())
            };
            let matchers = spec
                .matches
                .iter()
                .map(|matcher| (MatchKind::MeshGatewayRoute, HttpMatch::from(matcher)));
            self.add_rule(rule, &matchers.collect::<Vec<_>>(), &attachment);
        }
    }

    pub(super) fn read_mesh_http_route(&mut self, meta: &SourceMeta, index: &ProtectionIndex) {
        let kind = registry::by_name(meta.key.kind.as_str());
        let policy = kind.and_then(|kind| kind.decode_target_ref_policy(&self.resource));
        let Some(policy) = policy.filter(|policy| !policy.is_shadow()) else {
            return;
        };
        let mut listeners = select(
            index,
            &meta.key.mesh,
            &policy.target.tags,
            |gateway, tags| selects(&policy, gateway, tags),
        );
        listeners.retain(|(listener, _)| listener.is_http());
        let items = policy
            .spec::<MeshHTTPRoute>()
            .into_iter()
            .flat_map(|spec| &spec.to);
        for (position, item) in items
            .enumerate()
            .filter(|(_, item)| item.target_ref.kind == TargetKind::Mesh)
        {
            let attachment = Attachment {
                listeners: &listeners,
                hostnames: &item.hostnames,
            };
            for spec in &item.rules {
                let rule = Rule {
                    namespace: policy.identity.namespace().map(Arc::from),
                    answers_itself: spec
                        .default
                        .filters
                        .iter()
                        .flatten()
                        .any(|filter| filter.request_redirect.is_some()),
                    merged_by: spec.matches.iter().map(HttpMatch::from).collect(),
                    ..Rule::new(
                        meta,
                        TieBreak::MeshHttpRoute(Reverse((policy.rank().clone(), position))),
                    )
                };
                let matchers: Vec<_> = rule
                    .merged_by
                    .iter()
                    .map(|matcher| (MatchKind::MeshHttpRoute, matcher.clone()))
                    .collect();
                self.add_rule(rule, &matchers, &attachment);
            }
        }
    }
}

/// Returns whether a MeshHTTPRoute selects a listener with these merged tags. A tenant's route needs proxies
/// in its own namespace, which a service tag has in the form `NAME_NAMESPACE_svc`.
fn selects(policy: &TargetRefPolicy, gateway: &str, tags: &Tags) -> bool {
    let namespace = tags
        .get(SERVICE)
        .and_then(|service| service.split('_').nth(1));
    let identity = ResourceIdentity {
        name: String::new(),
        labels: namespace
            .map(|name| (label::NAMESPACE.to_owned(), name.to_owned()))
            .into_iter()
            .collect(),
    };
    let proxy = ProxyAttributes {
        identity: &identity,
        zone: policy.identity.zone().unwrap_or_default(),
        role: ProxyRole::BuiltinGateway(gateway),
    };
    policy.selects(&targetref::Attachment {
        proxy,
        tags,
        inbound: None,
    })
}

/// Returns the listeners of a mesh that may have the `wanted` tags, each with those that a proxy must add.
/// `is_selected` gets the name of the MeshGateway and all tags.
fn select<'a>(
    index: &'a ProtectionIndex,
    mesh: &'a str,
    wanted: &Tags,
    is_selected: impl Fn(&str, &Tags) -> bool,
) -> Vec<(&'a Arc<Listener>, Tags)> {
    let mut selected = Vec::new();
    for parent in index.mesh_gateways(mesh) {
        let is_listener_tag = |key: &str| {
            let mut all = parent.listeners.iter();
            all.any(|listener| matches!(&listener.selection, Selection::Kuma { tags, .. } if tags.contains_key(key)))
        };
        for listener in &parent.listeners {
            let Selection::Kuma {
                gateway,
                tags,
                selectors,
            } = &listener.selection
            else {
                continue;
            };
            for selector in selectors {
                let mut known = selector.clone();
                known.extend(tags.clone());
                let mut needed = wanted.clone();
                needed.retain(|key, value| {
                    known
                        .get(key)
                        .is_none_or(|actual| value != "*" && actual != value)
                });
                let is_possible = needed.keys().all(|key| {
                    known
                        .get(key)
                        .map_or_else(|| !is_listener_tag(key), |actual| actual == "*")
                });
                // A route must not choose the namespace of its proxies.
                known.extend(needed.clone().into_iter().filter(|(key, _)| key != SERVICE));
                if selectors.len() > 1 {
                    needed.extend(selector.clone());
                }
                if is_possible && is_selected(gateway, &known) {
                    selected.push((listener, needed));
                }
            }
        }
    }
    selected
}
