//! The label that lists the namespaces whose proxies may receive a resource's private keys
//! (decision 027).

use std::sync::Arc;

use prost::Message as _;
use torii_proto::kuma::mesh::v1alpha1 as kuma;

use crate::format::ParsedResource;
use crate::json_kind::JsonKind as _;
use crate::kind::{Descriptor, Kind as _};
use crate::kinds::{ExternalService, MeshExternalService};
use crate::labels::Labels;
use crate::name::is_subdomain;
use crate::violation::Violations;

/// On a MeshGateway, ExternalService or MeshExternalService: a [`NamespaceList`].
pub const NAMESPACES_LABEL: &str = "torii.io/namespaces";

const ALL: &str = "*";
/// A Kuma global control plane accepts only Kubernetes label values, which have no commas.
const SEPARATORS: [char; 2] = [',', '.'];

/// Names of namespaces, or `*` for all. It does not restrict proxies that have no namespace,
/// because only an operator can issue their tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamespaceList(Arc<str>);

impl NamespaceList {
    /// Returns the list in these labels, if they have one.
    pub fn from_labels(labels: &Labels) -> Option<Self> {
        labels.get(NAMESPACES_LABEL).map(Self::new)
    }

    /// Wraps the value of the label. An invalid entry matches no namespace.
    pub fn new(value: &str) -> Self {
        Self(value.into())
    }

    /// Returns whether a proxy in `namespace` may receive the keys.
    pub fn allows(&self, namespace: Option<&str>) -> bool {
        namespace.is_none_or(|name| self.entries().any(|entry| entry == name || entry == ALL))
    }

    /// Validates the label on a resource of this kind.
    pub(crate) fn check(kind: &Descriptor, value: &str) -> Result<(), &'static str> {
        if !["MeshGateway", "ExternalService", "MeshExternalService"].contains(&kind.name) {
            return Err(
                "applies only to a MeshGateway, ExternalService or MeshExternalService: remove it",
            );
        }
        let is_valid = Self::new(value)
            .entries()
            .all(|entry| entry == ALL || is_subdomain(entry));
        is_valid
            .then_some(())
            .ok_or("must be '*', or names of namespaces separated by commas")
    }

    /// Warns about an external service that has a client key and no list, which may be an oversight.
    pub(crate) fn warn_missing(resource: &ParsedResource, warnings: &mut Violations) {
        if !resource.labels.contains_key(NAMESPACES_LABEL) && has_client_key(resource) {
            let reason = format!(
                "the service has a client key, so Gateways and proxies in Kubernetes namespaces cannot connect to it directly: list the namespaces that may receive the key in the label {NAMESPACES_LABEL}, or set it to \"\" for none"
            );
            warnings.add("labels", reason);
        }
    }

    fn entries(&self) -> impl Iterator<Item = &str> {
        let entries = self.0.split(SEPARATORS).map(str::trim);
        entries.filter(|entry| !entry.is_empty())
    }
}

fn has_client_key(resource: &ParsedResource) -> bool {
    match resource.key.kind.as_str() {
        kind if kind == ExternalService::DESCRIPTOR.name => {
            let spec = kuma::ExternalService::decode(&*resource.spec).ok();
            spec.and_then(|spec| spec.networking?.tls?.client_key)
                .is_some()
        }
        kind if kind == MeshExternalService::DESCRIPTOR.name => {
            let spec = MeshExternalService::decode(&resource.spec).ok();
            spec.and_then(|spec| spec.tls?.verification?.client_key)
                .is_some()
        }
        _ => false,
    }
}
