//! The label that lists the namespaces whose proxies may receive a resource's private keys
//! (decision 027).

use std::sync::Arc;

use crate::kind::Descriptor;
use crate::labels::Labels;
use crate::name::is_subdomain;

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
        namespace.is_none_or(|own| self.entries().any(|entry| entry == own || entry == ALL))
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

    fn entries(&self) -> impl Iterator<Item = &str> {
        let entries = self.0.split(SEPARATORS).map(str::trim);
        entries.filter(|entry| !entry.is_empty())
    }
}
