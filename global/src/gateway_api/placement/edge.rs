//! Places the edge policies and ACMECertificates, and the data that they read.

use std::collections::BTreeSet;

use serde_json::Value;
use torii_resource::edge::{ACMECertificate, FieldRole, PolicyFields, RetainedMatches};
use torii_resource::gateway_api::{
    EDGE_KINDS, MESH_GROUP, NamespacedName, ReferenceGrant, SourceMeta,
};
use torii_resource::{JsonKind as _, Resource, ResourceKey, edge};

use super::graph::{Ancestor, Link, Node};
use super::{GatewayPlacement, GatewayZones, secret_key};

/// Returns whether a zone that cannot enforce a policy must not get its targets.
pub(crate) fn restricts(policy: &Resource) -> bool {
    PolicyFields::of(policy).role() == FieldRole::Restriction
}

/// An invalid policy is placed too, because its routes must then fail closed.
pub(super) fn policy_links(policy: &Resource) -> BTreeSet<Link> {
    let node = Node::Object(policy.key.clone());
    let mut links = BTreeSet::new();
    for target in edge::targets(policy) {
        if !target.is_forbidden {
            links.insert((node.clone(), Node::Target(target.key)));
        }
    }
    let namespace = SourceMeta::of(policy).name.namespace;
    let spec = serde_json::from_slice(&policy.spec).unwrap_or_default();
    for reference in edge::references(&spec) {
        links.insert((Node::Object(reference.resource(&namespace)), node.clone()));
    }
    let policies = Node::Policies {
        kind: policy.key.kind.as_str().to_owned(),
        namespace: namespace.to_string(),
    };
    links.insert((policies, node));
    links
}

/// A policy of a MeshGateway can be in a zone without any Gateway, and needs its grants there too.
pub(super) fn grant_links(stored: &Resource) -> BTreeSet<Link> {
    let grant = ReferenceGrant::decode(&stored.spec).unwrap_or_default();
    let mut links = BTreeSet::new();
    for from in grant.from {
        if edge::policy_kind(&from.kind).is_some() {
            let policies = Node::Policies {
                kind: from.kind,
                namespace: from.namespace,
            };
            links.insert((Node::Object(stored.key.clone()), policies));
        }
    }
    links
}

/// Only this control plane orders the certificate, so no zone gets what it refers to.
pub(super) fn certificate_links(certificate: &Resource) -> BTreeSet<Link> {
    let namespace = SourceMeta::of(certificate).name.namespace;
    let fields: Value = serde_json::from_slice(&certificate.spec).unwrap_or_default();
    let source = match fields["mesh"].as_str() {
        Some(mesh) => Node::Ancestor(Ancestor::Mesh(mesh.to_owned())),
        None => Node::Secret(secret_key(
            &namespace,
            fields["secretName"].as_str().unwrap_or_default(),
        )),
    };
    let mut keys = vec![
        certificate.key.clone(),
        ResourceKey::new("ACMEStatus", "", &certificate.key.name),
    ];
    if let Ok(spec) = ACMECertificate::decode(&certificate.spec)
        && spec.mesh.is_none()
        && spec.route_hostname().is_some()
    {
        keys.push(secret_key(&namespace, &spec.written_secret()));
    }
    keys.into_iter()
        .map(|key| (Node::Object(key), source.clone()))
        .collect()
}

/// A RetainedMatches and its policy go with each ancestor that had some of the matches.
pub(super) fn retained_links(stored: &Resource) -> BTreeSet<Link> {
    let retained = RetainedMatches::decode(&stored.spec).unwrap_or_default();
    let mut links = BTreeSet::new();
    for entry in &retained.matches {
        let gateway = &entry.requests.port.gateway;
        let ancestor = match gateway.name.rsplit_once('.') {
            Some((name, namespace)) if gateway.mesh.is_empty() => {
                Ancestor::Gateway(NamespacedName::new(namespace, name))
            }
            _ => Ancestor::Mesh(gateway.mesh.clone()),
        };
        for key in [stored.key.clone(), retained.policy()] {
            links.insert((Node::Object(key), Node::Ancestor(ancestor.clone())));
        }
    }
    links
}

impl GatewayPlacement {
    /// Returns the zones of the ancestor that a status names as `NAMESPACE/NAME` or `kuma.io/MESH`.
    pub(crate) fn ancestor(&self, name: &str) -> Option<&GatewayZones> {
        let name = NamespacedName::parse(name)?;
        match &*name.namespace {
            MESH_GROUP => self.ancestor_zones(&Ancestor::Mesh(name.name.to_string())),
            _ => self.gateways.get(&name),
        }
    }

    /// Returns whether the target of a policy exists and leads to a gateway.
    pub(crate) fn has_target(&self, key: &ResourceKey) -> bool {
        !self.target_ancestors(key).is_empty()
    }

    /// Returns whether `key` is that of a MeshGateway or route that only a zone which enforces edge
    /// policies may receive.
    pub(super) fn is_protected(&self, key: &ResourceKey) -> bool {
        let is_restriction = |node: &Node| match node {
            Node::Object(key) => self.view.get(key).is_some_and(|policy| restricts(policy)),
            _ => false,
        };
        !key.mesh.is_empty()
            && self.has_target(key)
            && self
                .graph
                .dependents(&Node::Target(key.clone()))
                .iter()
                .any(is_restriction)
    }

    /// Returns all resources that are [protected](Self::is_protected).
    pub(crate) fn protected(&self) -> BTreeSet<&ResourceKey> {
        let mut keys = BTreeSet::new();
        for policy in EDGE_KINDS.iter().flat_map(|kind| self.view.list(kind)) {
            for source in self.graph.sources(&Node::Object(policy.key.clone())) {
                if let Node::Target(key) = source {
                    keys.insert(key);
                }
            }
        }
        keys.retain(|key| self.is_protected(key));
        keys
    }
}
