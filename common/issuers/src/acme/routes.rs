//! Decides which hostnames of routes get a certificate. Pure: no I/O, clock or randomness.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use serde::Deserialize;
use torii_reconcile::BlockedReason;
use torii_resource::edge::ACMECertificate;
use torii_resource::gateway_api::acceptance::selects_namespace;
use torii_resource::gateway_api::{
    Gateway, KubernetesNamespace, Listener, ListenerSet, NamespaceSelection, NamespacedName,
    ParentRef, SourceMeta, TLSSecret,
};
use torii_resource::wildcard::best_match;
use torii_resource::{JsonKind as _, Mode, Resource};
use torii_store::{ResourceChange, View};

use super::job::FOR_ROUTES_LABEL;
use super::reconciler::Certificates;
use super::renewal::IssuedCertificate;
use crate::context::{is_own, key_of, own_objects, read};

const ROUTES: [&str; 2] = ["HTTPRoute", "GRPCRoute"];
const GATEWAY: &str = Gateway::DESCRIPTOR.name;
const LISTENER_SET: &str = ListenerSet::DESCRIPTOR.name;
const NAMESPACE: &str = KubernetesNamespace::DESCRIPTOR.name;
/// All routes of a listener share one account, whose orders the CA limits.
const DEFAULT_MAX_HOSTNAMES: u32 = 100;

/// The fields of a route that matter here.
#[derive(Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Route {
    parent_refs: Vec<ParentRef>,
    hostnames: Vec<String>,
}

impl Route {
    fn of(resource: &Resource) -> Self {
        serde_json::from_slice(&resource.spec).unwrap_or_default()
    }
}

/// Returns whether a change to a route, namespace or Secret can change the result of [`certificates`].
pub(super) fn depends_on(change: &ResourceChange) -> bool {
    let kind = change.key.kind.as_str();
    if kind == TLSSecret::DESCRIPTOR.name {
        return change
            .after
            .as_deref()
            .is_some_and(|secret| secret.label(FOR_ROUTES_LABEL).is_none());
    }
    kind == NAMESPACE
        || ROUTES.contains(&kind)
            && change.before.as_deref().map(Route::of) != change.after.as_deref().map(Route::of)
}

/// A Gateway, or a ListenerSet that its Gateway allows.
struct Parent {
    namespace: Arc<str>,
    gateway: NamespacedName,
    listeners: Vec<Listener>,
}

/// The parents that were written at this control plane.
#[derive(Default)]
struct Parents {
    by_name: BTreeMap<(&'static str, NamespacedName), Parent>,
    namespaces: BTreeMap<String, KubernetesNamespace>,
}

impl Parents {
    fn new(view: &View, mode: &Mode) -> Self {
        let mut parents = Self::default();
        for (meta, resource) in own_objects(view, mode, &[NAMESPACE]) {
            if let Ok(spec) = KubernetesNamespace::decode(&resource.spec) {
                parents.namespaces.insert(meta.name.name.to_string(), spec);
            }
        }
        // A zone's ListenerSet can extend a global Gateway, unless the zone has one with that name.
        let mut allowed_sets = BTreeMap::new();
        for resource in view.list(GATEWAY) {
            let name = SourceMeta::of(resource).name;
            let spec = Gateway::decode(&resource.spec).unwrap_or_default();
            let allowed = spec
                .allowed_listeners
                .and_then(|allowed| allowed.namespaces);
            if is_own(mode, resource) {
                parents.add(GATEWAY, &name, &name, spec.listeners);
                allowed_sets.insert(name, allowed);
            } else {
                allowed_sets.entry(name).or_insert(allowed);
            }
        }
        for (meta, resource) in own_objects(view, mode, &[LISTENER_SET]) {
            let spec = ListenerSet::decode(&resource.spec).unwrap_or_default();
            if let Some(("Gateway", gateway)) = spec.parent_ref.target(&meta.name.namespace)
                && let Some(allowed) = allowed_sets.get(&gateway)
                && parents.selects(allowed.as_ref(), "None", &gateway.namespace, &meta)
            {
                parents.add(LISTENER_SET, &meta.name, &gateway, spec.listeners);
            }
        }
        parents
    }

    fn add(
        &mut self,
        kind: &'static str,
        name: &NamespacedName,
        gateway: &NamespacedName,
        listeners: Vec<Listener>,
    ) {
        let parent = Parent {
            namespace: name.namespace.clone(),
            gateway: gateway.clone(),
            listeners,
        };
        self.by_name.insert((kind, name.clone()), parent);
    }

    fn selects(
        &self,
        selection: Option<&NamespaceSelection>,
        default: &str,
        owner: &str,
        candidate: &SourceMeta,
    ) -> bool {
        let namespace = &*candidate.name.namespace;
        selects_namespace(selection, default, owner, namespace, || {
            self.namespaces.get(namespace)
        })
    }

    fn find(&self, reference: &ParentRef, namespace: &str) -> Option<&Parent> {
        match reference.target(namespace)? {
            ("Gateway", name) => self.by_name.get(&(GATEWAY, name)),
            ("ListenerSet", name) => self.by_name.get(&(LISTENER_SET, name)),
            _ => None,
        }
    }

    /// Returns the HTTPS listeners with a wildcard that a route refers to, and that allow it.
    fn listeners_of(&self, meta: &SourceMeta, route: &Route) -> Vec<(&Parent, &Listener)> {
        let mut found = Vec::new();
        for reference in &route.parent_refs {
            let Some(parent) = self.find(reference, &meta.name.namespace) else {
                continue;
            };
            for listener in &parent.listeners {
                let allowed = listener.allowed_routes.as_ref();
                let kinds = allowed.map_or(&[][..], |allowed| &allowed.kinds);
                let namespaces = allowed.and_then(|allowed| allowed.namespaces.as_ref());
                if listener.protocol == "HTTPS"
                    && hostname_of(listener).starts_with('*')
                    && reference
                        .section_name
                        .as_ref()
                        .is_none_or(|name| *name == listener.name)
                    && reference.port.is_none_or(|port| port == listener.port)
                    && (kinds.is_empty()
                        || kinds
                            .iter()
                            .any(|allowed| allowed.kind == meta.key.kind.as_str()))
                    && self.selects(namespaces, "Same", &parent.namespace, meta)
                {
                    found.push((parent, listener));
                }
            }
        }
        found
    }
}

fn hostname_of(listener: &Listener) -> &str {
    listener.hostname.as_deref().unwrap_or("*")
}

/// Returns the first Secret of a listener that is in its namespace and has a template.
fn template_of(
    listener: &Listener,
    namespace: &str,
    templates: &Certificates,
) -> Option<NamespacedName> {
    listener
        .tls
        .as_ref()?
        .certificate_refs
        .iter()
        .filter(|secret| secret.namespace.as_deref().unwrap_or(namespace) == namespace)
        .map(|secret| NamespacedName::new(namespace, &secret.name))
        .find(|secret| templates.contains_key(secret))
}

/// Returns the names of the certificate in a Secret.
fn stored_names(view: &View, secret: &NamespacedName) -> Vec<String> {
    read::<TLSSecret>(view, secret, false)
        .and_then(|spec| {
            IssuedCertificate::parse(spec.certificate.as_bytes(), Timestamp::UNIX_EPOCH)
        })
        .map(|issued| issued.names.into_iter().collect())
        .unwrap_or_default()
}

/// Returns whether a certificate with these names is valid for `hostname`.
fn certifies(names: &[String], hostname: &str) -> bool {
    let parent = hostname.split_once('.').map_or("", |(_, parent)| parent);
    names
        .iter()
        .any(|name| name == hostname || name.strip_prefix("*.") == Some(parent))
}

/// Returns the certificates that the `routeHostnames` of `templates` ask for. Adds the hostnames above
/// the limit of their namespace to `blocked`. Older routes come first.
pub(super) fn certificates(
    view: &View,
    mode: &Mode,
    templates: &Certificates,
    blocked: &mut Vec<BlockedReason>,
) -> Certificates {
    let parents = Parents::new(view, mode);
    let mut ports: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for parent in parents.by_name.values() {
        for listener in &parent.listeners {
            ports
                .entry((&parent.gateway, listener.port))
                .or_default()
                .insert(hostname_of(listener));
        }
    }
    let mut found = Certificates::new();
    let mut counts = BTreeMap::<_, u32>::new();
    for (meta, resource) in own_objects(view, mode, &ROUTES) {
        let route = Route::of(resource);
        let namespace = &meta.name.namespace;
        for (parent, listener) in parents.listeners_of(&meta, &route) {
            let Some(secret) = template_of(listener, &parent.namespace, templates) else {
                continue;
            };
            let (template, labels) = &templates[&secret];
            let on_same_port = &ports[&(&parent.gateway, listener.port)];
            let limit = template
                .max_hostnames_per_namespace
                .unwrap_or(DEFAULT_MAX_HOSTNAMES);
            let count = counts
                .entry((secret.clone(), namespace.clone()))
                .or_default();
            for hostname in &route.hostnames {
                let Some(spec) = template.for_route(hostname) else {
                    continue;
                };
                let name = NamespacedName::new(&parent.namespace, &spec.written_secret());
                if found.contains_key(&name)
                    || best_match(hostname, on_same_port) != Some(hostname_of(listener))
                {
                    continue;
                }
                // A hostname that moves into `dnsNames` keeps its certificate until the new one is issued.
                if certifies(&template.dns_names, hostname)
                    && (view.get(&key_of::<ACMECertificate>(&name)).is_none()
                        || certifies(&stored_names(view, &secret), hostname))
                {
                    continue;
                }
                if *count >= limit && *namespace != parent.namespace {
                    let reason = format!(
                        "spec.hostnames: {hostname} gets no certificate, because namespace {namespace} has {limit}: raise maxHostnamesPerNamespace in an ACMECertificate for Secret {secret}"
                    );
                    blocked.push(BlockedReason {
                        resource: Some(resource.key.clone()),
                        reason,
                    });
                    continue;
                }
                *count += 1;
                found.insert(name, (spec, labels.clone()));
            }
        }
    }
    found
}
