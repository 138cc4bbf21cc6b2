//! The resources and destinations that references are compared with (targetref §2.5, §3.6).

use super::{TargetKind, TargetRef};
use crate::CompactMap;
use crate::meta::{Resource, label};
use crate::tags::service_namespace;

/// The name and labels by which a reference finds a resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceIdentity {
    /// The display name.
    pub name: String,
    /// All labels.
    pub labels: CompactMap,
}

impl ResourceIdentity {
    /// Returns the identity of a stored resource.
    pub fn of(resource: &Resource) -> Self {
        Self {
            name: resource.display_name().to_owned(),
            labels: resource.labels.clone(),
        }
    }

    /// Returns the zone in which the resource was written, or `None` for the global control plane.
    pub fn zone(&self) -> Option<&str> {
        self.labels.get(label::ZONE)
    }

    /// Returns the Kubernetes namespace, if the resource has one.
    pub fn namespace(&self) -> Option<&str> {
        self.labels.get(label::NAMESPACE)
    }

    /// Returns whether this resource is in the namespace and zone of `policy`. A resource without a
    /// namespace belongs to none.
    pub(super) fn is_owned_by(&self, policy: &Self) -> bool {
        let zones = self.zone().zip(policy.zone());
        self.namespace().is_some()
            && self.namespace() == policy.namespace()
            && zones.is_none_or(|(zone, other)| zone == other)
    }

    /// Returns whether the name or labels of `target`, a reference in `policy`, select this
    /// resource. `zone` is that of the proxy.
    ///
    /// A name refers to the policy's zone and namespace. Unlike in Kuma, a policy from the global
    /// control plane refers to the proxy's zone, and any policy finds a resource that has no zone.
    /// Otherwise a single-zone configuration would stop working when it moves to the global control
    /// plane.
    pub fn is_referenced(&self, target: &TargetRef, policy: &Self, zone: &str) -> bool {
        if !target.labels.is_empty() {
            return target.labels.iter().all(|(key, value)| match &**key {
                label::DISPLAY_NAME => self.name == *value,
                _ => self.labels.get(key) == Some(value),
            });
        }
        let in_namespace = match &*target.namespace {
            "" => self.namespace().is_none() || self.namespace() == policy.namespace(),
            namespace => self.namespace() == Some(namespace),
        };
        let in_zone = |service_zone| service_zone == policy.zone().unwrap_or(zone);
        self.name == target.name && in_namespace && self.zone().is_none_or(in_zone)
    }
}

/// The destination of outbound traffic, which the items of `to` are compared with.
#[derive(Clone, Copy, Debug)]
pub enum Destination<'a> {
    /// No particular service, as for the listeners and routes of a builtin gateway. Only items of
    /// kind Mesh apply.
    Any,
    /// The value of a `kuma.io/service` tag.
    Tagged {
        /// The value.
        service: &'a str,
        /// The zone of the proxy.
        zone: &'a str,
    },
    /// A port of a MeshService, MeshExternalService or MeshMultiZoneService.
    Resource {
        /// One of these three kinds.
        kind: TargetKind,
        /// The service.
        identity: &'a ResourceIdentity,
        /// The port that clients use.
        port: u32,
        /// The name of the port, or its number if it has none.
        port_name: &'a str,
        /// The zone of the proxy.
        zone: &'a str,
    },
}

impl Destination<'_> {
    /// Returns whether this is a service of the namespace of `policy`. A service tag stands for the
    /// instances in all zones.
    pub(super) fn is_owned_by(&self, policy: &ResourceIdentity) -> bool {
        match *self {
            Self::Any => false,
            Self::Tagged { service, .. } => service_namespace(service)
                .is_some_and(|namespace| Some(namespace) == policy.namespace()),
            Self::Resource { identity, .. } => identity.is_owned_by(policy),
        }
    }

    /// Returns whether `target`, the reference of a `to` item of `policy`, selects this destination.
    pub fn is_selected(&self, target: &TargetRef, policy: &ResourceIdentity) -> bool {
        match *self {
            _ if target.kind == TargetKind::Mesh => true,
            Self::Any => false,
            Self::Tagged { service, .. } if target.kind == TargetKind::Service => {
                target.selects_service_tag(service)
            }
            Self::Resource {
                kind: TargetKind::MeshService,
                identity,
                port,
                ..
            } if target.kind == TargetKind::Service => {
                (&identity.name, identity.namespace()) == (&target.name, Some(&*target.namespace))
                    && target.selects_port(Some(port))
            }
            Self::Tagged { service, .. } => {
                target.kind == TargetKind::MeshService && target.name == service
            }
            Self::Resource {
                kind,
                identity,
                port,
                port_name,
                zone,
            } => {
                let section = &*target.section_name;
                if target.kind != kind {
                    false
                } else if let Some((name, namespace, number)) = kubernetes_service(target) {
                    (&*identity.name, identity.namespace()) == (name, Some(namespace))
                        && number.is_none_or(|number| number == port)
                } else {
                    identity.is_referenced(target, policy, zone)
                        && (section.is_empty() || section == port_name)
                }
            }
        }
    }
}

/// Parses a MeshService name of the form `NAME_NAMESPACE_svc[_PORT]`, which Kuma accepts so that
/// policies for service tags keep working.
fn kubernetes_service(target: &TargetRef) -> Option<(&str, &str, Option<u32>)> {
    if target.kind != TargetKind::MeshService || !target.section_name.is_empty() {
        return None;
    }
    let mut parts = target.name.split('_');
    let (name, namespace, _) = (parts.next()?, parts.next()?, parts.next()?);
    let port = parts.next().map(str::parse).transpose().ok()?;
    parts.next().is_none().then_some((name, namespace, port))
}
