//! Decides which hostnames of routes get a certificate. Pure: no I/O, clock or randomness.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::Deserialize;
use torii_gateway_api::{ParentListener, RouteAttacher};
use torii_reconcile::BlockedReason;
use torii_resource::edge::ACMECertificate;
use torii_resource::gateway_api::{Listener, NamespacedName, ParentRef, TLSSecret};
use torii_resource::wildcard::best_match;
use torii_resource::{JsonKind as _, Mode, Resource};
use torii_store::{ResourceChange, View};

use super::job::FOR_ROUTES_LABEL;
use super::reconciler::Certificates;
use super::renewal::IssuedCertificate;
use crate::context::{key_of, own_objects, read};

const ROUTES: [&str; 2] = ["HTTPRoute", "GRPCRoute"];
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

/// Returns whether a change can change the result of [`certificates`].
pub(super) fn depends_on(change: &ResourceChange) -> bool {
    let kind = change.key.kind.as_str();
    if kind == TLSSecret::DESCRIPTOR.name {
        return change
            .after
            .as_deref()
            .is_some_and(|secret| secret.label(FOR_ROUTES_LABEL).is_none());
    }
    RouteAttacher::KINDS.contains(&kind)
        || ROUTES.contains(&kind)
            && change.before.as_deref().map(Route::of) != change.after.as_deref().map(Route::of)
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
    let parents = RouteAttacher::KINDS.iter().flat_map(|kind| view.list(kind));
    let attacher = RouteAttacher::new(parents.map(|resource| &**resource));
    // Each control plane orders for the listeners that were written there.
    let is_local =
        |listener: &ParentListener<'_>| *mode == Mode::Global || !listener.owner.is_global;
    let mut ports: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for listener in attacher.listeners().into_iter().filter(is_local) {
        ports
            .entry((listener.gateway, listener.spec.port))
            .or_default()
            .insert(hostname_of(listener.spec));
    }
    let mut found = Certificates::new();
    let mut counts = BTreeMap::<_, u32>::new();
    for (meta, resource) in own_objects(view, mode, &ROUTES) {
        let route = Route::of(resource);
        let namespace = &meta.name.namespace;
        for parent in attacher.listeners_of(resource).into_iter().filter(is_local) {
            let listener = parent.spec;
            if listener.protocol != "HTTPS" || !hostname_of(listener).starts_with('*') {
                continue;
            }
            let Some(secret) = template_of(listener, &parent.owner.name.namespace, templates)
            else {
                continue;
            };
            let (template, labels) = &templates[&secret];
            let on_same_port = &ports[&(parent.gateway, listener.port)];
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
                let name =
                    NamespacedName::new(&parent.owner.name.namespace, &spec.written_secret());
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
                if *count >= limit && *namespace != parent.owner.name.namespace {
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
