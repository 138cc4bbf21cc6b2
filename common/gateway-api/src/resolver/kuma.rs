//! Attaches edge policies and ACME challenges to Kuma's gateways and routes, which the index keeps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use torii_resource::ResourceKey;
use torii_resource::edge::EdgeTarget;
use torii_resource::gateway_api::{self as api, BackendRef, MeshBackend, NamespacedName};

use super::GatewayResolver;
use crate::backend::MeshServiceLookup;
use crate::edge::table::CheckedEdgePolicy;
use crate::edge::{AttachedPolicy, MeshEdgePolicies, PolicyLevel};
use crate::model::{BackendTarget, BackendUse, ServicePortUse};

/// Returns whether a MeshGateway, MeshGatewayRoute or MeshHTTPRoute was written at the global control
/// plane, or `None` if it does not exist.
pub type KumaOriginLookup<'a> = &'a dyn Fn(&ResourceKey) -> Option<bool>;

/// The policies that have Kuma targets.
#[derive(Clone, Debug, Default)]
pub(super) struct KumaAttachments {
    policies: OrdSet<ResourceKey>,
    /// Whether each of their existing targets is global.
    origins: OrdMap<ResourceKey, bool>,
    /// The targets that were written since the last flush.
    written: BTreeSet<ResourceKey>,
    /// What their authorization services resolve to, by mesh and policy.
    services: OrdMap<(String, ResourceKey), Result<BackendTarget, Arc<str>>>,
    pub(super) by_mesh: BTreeMap<Arc<str>, Arc<MeshEdgePolicies>>,
    /// Whether a policy or an ACMECertificate has changed.
    pub(super) is_dirty: bool,
}

impl KumaAttachments {
    pub(super) fn put(&mut self, key: &ResourceKey, policy: Option<&CheckedEdgePolicy>) {
        self.is_dirty |= self.policies.remove(key).is_some();
        if policy.is_some_and(|policy| {
            kuma_targets(policy).next().is_some() || !policy.closed.is_empty()
        }) {
            self.policies.insert(key.clone());
            self.is_dirty = true;
        }
    }

    /// Returns whether a target is one of Kuma's that exists, and was written in the same place as the policy.
    pub(super) fn is_found(&self, policy: &CheckedEdgePolicy, target: &EdgeTarget) -> bool {
        self.origins.get(&target.key) == Some(&policy.meta.is_global)
    }

    pub(super) fn attached(&self, target: &ResourceKey) -> impl Iterator<Item = &AttachedPolicy> {
        let all = self
            .by_mesh
            .get(&*target.mesh)
            .and_then(|mesh| mesh.by_target.get(target));
        all.into_iter()
            .flat_map(|all| all.iter())
            .map(|(_, attached)| attached)
    }
}

fn kuma_targets(policy: &CheckedEdgePolicy) -> impl Iterator<Item = &EdgeTarget> {
    policy
        .targets
        .iter()
        .filter(|target| target.is_kuma() && !target.is_forbidden)
}

impl GatewayResolver {
    /// Returns whether `key` is that of an ACMECertificate with a `mesh`, or of its ACMEStatus.
    pub(super) fn is_for_mesh_certificate(&self, key: &ResourceKey) -> bool {
        if !matches!(key.kind.as_str(), "ACMECertificate" | "ACMEStatus") {
            return false;
        }
        let certificate =
            self.objects
                .certificates
                .get(&ResourceKey::new("ACMECertificate", "", &key.name));
        certificate.is_some_and(|found| found.spec.as_ref().is_ok_and(|spec| spec.mesh.is_some()))
    }

    /// Makes the next [`Self::flush`] look up the origin of a resource of Kuma that was written or deleted.
    pub fn recheck_origin(&mut self, key: &ResourceKey) {
        if self.edge.keys_for(key).next().is_some() {
            self.kuma.written.insert(key.clone());
        }
    }

    /// Returns whether a policy has changed, one of its targets has come or gone, or its service is another.
    fn is_kuma_stale(&mut self, mesh: MeshServiceLookup<'_>, origin: KumaOriginLookup<'_>) -> bool {
        let mut is_stale = std::mem::take(&mut self.kuma.is_dirty);
        for key in std::mem::take(&mut self.kuma.written) {
            is_stale |= origin(&key) != self.kuma.origins.get(&key).copied();
        }
        for ((name, key), known) in &self.kuma.services {
            if let Some(policy) = self.edge.get(key)
                && let Some(service) = policy.resolved.service()
            {
                is_stale |= find_service(policy, service, name, mesh) != *known;
            }
        }
        is_stale
    }

    /// Returns the meshes whose policies changed.
    pub(super) fn update_kuma(
        &mut self,
        mesh: MeshServiceLookup<'_>,
        origin: KumaOriginLookup<'_>,
    ) -> Vec<Arc<str>> {
        if !self.is_kuma_stale(mesh, origin) {
            return Vec::new();
        }
        let policies: Vec<_> = self
            .kuma
            .policies
            .iter()
            .filter_map(|key| self.edge.get(key))
            .collect();
        let targets = || {
            policies
                .iter()
                .flat_map(|policy| kuma_targets(policy).map(move |target| (*policy, target)))
        };
        let origins = targets()
            .filter_map(|(_, target)| Some((target.key.clone(), origin(&target.key)?)))
            .collect();
        let services = targets()
            .filter_map(|(policy, target)| {
                let found =
                    find_service(policy, policy.resolved.service()?, &target.key.mesh, mesh);
                Some(((target.key.mesh.clone(), policy.meta.key.clone()), found))
            })
            .collect();
        self.kuma.origins = origins;
        self.kuma.services = services;
        self.dirty_statuses
            .extend(self.kuma.policies.iter().cloned());

        let mut by_mesh: BTreeMap<Arc<str>, MeshEdgePolicies> = BTreeMap::new();
        for (policy, target) in
            targets().filter(|(policy, target)| self.kuma.is_found(policy, target))
        {
            let key = &target.key;
            let tags = &target.reference.tags;
            let attached = AttachedPolicy {
                policy: policy.resolved.clone(),
                level: match key.kind.as_str() {
                    "MeshGateway" if tags.is_empty() => PolicyLevel::Gateway,
                    "MeshGateway" => PolicyLevel::GatewayListener,
                    _ => PolicyLevel::Route,
                },
                backend: self
                    .kuma
                    .services
                    .get(&(key.mesh.clone(), policy.meta.key.clone()))
                    .cloned(),
            };
            let of_mesh = by_mesh.entry(key.mesh.as_str().into()).or_default();
            if let Some(Ok(BackendTarget::Mesh(service, _))) = &attached.backend {
                of_mesh.services.insert(service.clone());
            }
            let all = of_mesh.by_target.entry(key.clone()).or_default();
            *all = all
                .iter()
                .cloned()
                .chain([(tags.clone(), attached)])
                .collect();
        }
        for closed in policies.iter().flat_map(|policy| &policy.closed) {
            if !closed.gateway.mesh.is_empty() {
                let entry = by_mesh.entry(closed.gateway.mesh.as_str().into());
                entry.or_default().closed.push(closed.clone());
            }
        }
        for certificate in self.objects.certificates.values() {
            if let Ok(spec) = &certificate.spec
                && let Some(mesh) = &spec.mesh
                && let Some(challenge) = self.objects.challenge(certificate)
            {
                let all = &mut by_mesh.entry(mesh.as_str().into()).or_default().challenges;
                let names = spec
                    .dns_names
                    .iter()
                    .map(|name| (name.as_str().into(), challenge.clone()));
                all.entry(spec.secret_name.as_str().into())
                    .or_default()
                    .extend(names);
            }
        }

        let old = &mut self.kuma.by_mesh;
        let mut changed: Vec<_> = old
            .extract_if(.., |name, _| !by_mesh.contains_key(name))
            .map(|(name, _)| name)
            .collect();
        for (name, new) in by_mesh {
            if old.get(&name).is_none_or(|old| **old != new) {
                old.insert(name.clone(), Arc::new(new));
                changed.push(name);
            }
        }
        changed
    }
}

/// A MeshGateway reaches only the services of its mesh, so a Service stands for its `kuma.io/service`.
fn find_service(
    policy: &CheckedEdgePolicy,
    (reference, usage): (&BackendRef, BackendUse),
    mesh: &str,
    lookup: MeshServiceLookup<'_>,
) -> Result<BackendTarget, Arc<str>> {
    let policy_namespace = &policy.meta.name.namespace;
    let name = NamespacedName::new(
        reference.namespace.as_deref().unwrap_or(policy_namespace),
        &reference.name,
    );
    let kind = reference.kind.as_deref().unwrap_or("Service");
    let parsed = match (reference.group.as_str(), kind, reference.port) {
        ("", "Service", Some(port)) => {
            let tag = ServicePortUse::new(name.clone(), port, usage).mesh_name();
            Some((MeshBackend::Tag(tag), Some(name.namespace.clone())))
        }
        (api::EDGE_GROUP, api::HOST_KIND, _) => {
            return Err("spec.external.backendRef: a MeshGateway cannot use a Host: use a MeshExternalService".into());
        }
        (api::MESH_GROUP, ..) => MeshBackend::parse(kind, &name, reference.port),
        _ => None,
    };
    let fail = |cause: String| Arc::from(format!("spec.external.backendRef: {cause}"));
    let (backend, namespace) =
        parsed.ok_or_else(|| fail(crate::backend::unsupported_kind(kind).message))?;
    if policy.is_tenant && namespace.as_ref() != Some(policy_namespace) {
        return Err(fail(format!(
            "must be a service of namespace {policy_namespace}"
        )));
    }
    let found = lookup(mesh, &backend).ok_or_else(|| {
        fail(format!(
            "{kind} {} is not a service of mesh {mesh} in any zone",
            name.name
        ))
    })?;
    Ok(BackendTarget::Mesh(found.name, usage))
}
