//! Looks up the objects of Gateway API, of which a control plane may store only some.

use std::collections::BTreeMap;

use serde::Deserialize as _;

use super::{Catalog, Entry, UNLESS_IN_ZONES, certain, whole};
use crate::ResourceKey;
use crate::gateway_api::{self, Listener, NamespacedName, ReferenceGrant, SourceMeta, acceptance};
use crate::gateway_warnings::references::{Absence, ObjectReference, Unmatched};
use crate::hostname::normalize;
use crate::tags::service_namespace;

const UNLESS_IN_KUBERNETES: &str = "unless Kubernetes has it, ";

impl<'a> Catalog<'a> {
    /// Returns the object that a reference finds. The zone's own object wins.
    pub(super) fn object(&self, reference: &ObjectReference) -> Option<&Entry<'a>> {
        let named = self.named(&reference.kind, &reference.name.resource_name());
        let visible = named.iter().filter(|entry| {
            reference
                .is_global
                .is_none_or(|wanted| wanted == self.is_global(entry.resource))
        });
        visible.min_by_key(|entry| self.is_global(entry.resource))
    }

    pub(super) fn check_object(&self, reference: &ObjectReference) -> Option<Unmatched> {
        let (kind, name) = (reference.kind.as_str(), &reference.name);
        let searched = vec![ResourceKey::new(kind, "", &name.resource_name())];
        let title = match kind {
            "BackendService" => "Service",
            kind => crate::format::gateway_api::object_kind(kind),
        };
        if let Some(entry) = self.object(reference) {
            let missing = self.missing_section(entry, reference)?;
            return Some(certain(
                format!("{title} {name} has no {missing}"),
                searched,
            ));
        }
        let may_be_in_zones = self.zone().is_none() && reference.is_global != Some(true);
        if let ("BackendService", Some(port), true) = (kind, reference.port, may_be_in_zones) {
            let fix = self.service_fix(name, port);
            return Some(Unmatched {
                reason: format!(
                    "unless a Kubernetes zone has it as a plain Service, Service {name} is not found: {fix}"
                ),
                absence: Absence::Likely,
                searched,
            });
        }
        let (absence, unless) = match kind {
            "BackendService" | "TLSSecret" | "CABundle" | "OpaqueSecret" | "ConfigMapData"
                if self.input.is_kubernetes =>
            {
                (Absence::Unknown, UNLESS_IN_KUBERNETES)
            }
            "TLSSecret" | "CABundle" if may_be_in_zones => (Absence::Likely, UNLESS_IN_ZONES),
            _ if may_be_in_zones => (Absence::Unknown, UNLESS_IN_ZONES),
            _ if self.input.is_kubernetes => {
                (Absence::Likely, "unless another controller serves it, ")
            }
            _ => (Absence::Certain, ""),
        };
        let fix = if absence == Absence::Unknown {
            "keep it, or correct the reference".to_owned()
        } else {
            let stored = self.entries.get(kind).into_iter().flat_map(BTreeMap::keys);
            let siblings =
                stored.filter_map(|other| other.strip_suffix(&*name.namespace)?.strip_suffix('.'));
            self.fix(&name.name, siblings)
        };
        Some(Unmatched {
            reason: format!("{unless}{title} {name} is not found: {fix}"),
            absence,
            searched,
        })
    }

    /// Returns the fix for a Service backend, from the services of its namespace in the mesh.
    fn service_fix(&self, name: &NamespacedName, port: u32) -> String {
        let tags = self
            .endpoints
            .get_or_init(|| self.collect_endpoints())
            .keys();
        let siblings = tags
            .filter(|tag| service_namespace(tag) == Some(&*name.namespace))
            .filter_map(|tag| tag.split('_').next());
        if siblings.clone().any(|other| *other == *name.name) {
            return format!(
                "the gateway's mesh has no endpoint for its port {port}, so check the port"
            );
        }
        self.fix(&name.name, siblings)
    }

    /// Describes the listener, rule or port that `object` lacks, and the fix.
    fn missing_section(&self, object: &Entry<'_>, reference: &ObjectReference) -> Option<String> {
        let (name, port) = (reference.section.as_deref(), reference.port);
        let (noun, all) = object.sections();
        let mut named = all
            .iter()
            .filter(|one| name.is_none_or(|name| one["name"] == name))
            .peekable();
        if let Some(name) = name
            && named.peek().is_none()
        {
            let fix = self.fix(name, all.iter().filter_map(|one| one["name"].as_str()));
            return Some(format!("{noun} {name:?}: {fix}"));
        }
        // An ExternalName Service need not list its ports.
        let port = port.filter(|_| object.json()["externalName"].is_null())?;
        let within = name
            .map(|name| format!(" in {noun} {name:?}"))
            .unwrap_or_default();
        named
            .all(|one| one["port"] != port)
            .then(|| format!("port {port}{within}: add it, or correct the reference"))
    }

    /// Leaves a missing parent or listener to [`Self::check_object`].
    pub(super) fn check_attachment(
        &self,
        parent: &ObjectReference,
        namespace: &str,
        hostnames: &[String],
    ) -> Option<Unmatched> {
        let entry = self.object(parent)?;
        let mut listeners: Vec<_> = entry
            .sections()
            .1
            .iter()
            .filter(|one| {
                parent
                    .section
                    .as_deref()
                    .is_none_or(|name| one["name"] == name)
            })
            .filter(|one| parent.port.is_none_or(|port| one["port"] == port))
            .filter_map(|one| Listener::deserialize(one).ok())
            .collect();
        if listeners.is_empty() {
            return None;
        }
        listeners.retain(|listener| {
            let selection = listener
                .allowed_routes
                .as_ref()
                .and_then(|allowed| allowed.namespaces.as_ref());
            acceptance::selects_namespace(selection, "Same", &parent.name.namespace, namespace)
                != Some(false)
        });
        let has_hostname = |listener: &Listener| {
            listener
                .hostname
                .as_deref()
                .and_then(normalize)
                .is_none_or(|own| {
                    let mut names = hostnames.iter().filter_map(|name| normalize(name));
                    names.any(|name| acceptance::intersection(&own, &name).is_some())
                })
        };
        let cause = if listeners.is_empty() {
            format!(
                "does not allow routes from namespace {namespace}: add it to the listener's allowedRoutes"
            )
        } else if hostnames.is_empty() || listeners.iter().any(has_hostname) {
            return None;
        } else {
            "has no listener whose hostname matches spec.hostnames: add one, or correct the hostnames".to_owned()
        };
        let reason = format!("{} {} {cause}", parent.kind, parent.name);
        Some(certain(reason, vec![entry.resource.key.clone()]))
    }

    pub(super) fn check_grant(
        &self,
        from: &SourceMeta,
        group: &str,
        kind: &str,
        to: &NamespacedName,
    ) -> Option<Unmatched> {
        let namespace = &*to.namespace;
        let is_granted = self.all("ReferenceGrant", "").into_iter().any(|grant| {
            let name = gateway_api::original_name("ReferenceGrant", &grant.resource.key.name);
            name.rsplit('.').next() == Some(namespace)
                && (from.is_global || !self.is_global(grant.resource))
                && ReferenceGrant::deserialize(grant.json())
                    .is_ok_and(|spec| spec.allows(from, group, kind, &to.name))
        });
        // `torii-kube` forwards the grants of a namespace together with the namespace.
        let (absence, unless) = if self.input.is_kubernetes
            && self.named("KubernetesNamespace", namespace).is_empty()
        {
            (Absence::Unknown, UNLESS_IN_KUBERNETES)
        } else if self.zone().is_none() {
            (Absence::Likely, UNLESS_IN_ZONES)
        } else {
            (Absence::Certain, "")
        };
        (!is_granted).then(|| Unmatched {
            reason: format!("{unless}no ReferenceGrant allows the reference to {kind} {to}: create one in namespace {namespace}"),
            absence,
            searched: whole(&["ReferenceGrant"], ""),
        })
    }
}
