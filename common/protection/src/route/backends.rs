//! Compares the backends of two rules, as far as their references tell.

use std::collections::BTreeSet;

use torii_resource::gateway_api as api;
use torii_resource::gateway_api::acceptance::weight;

/// Where a rule sends requests. The default stands for backends that are not known.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Backends {
    /// The backends and mirrors, whatever their weights.
    all: BTreeSet<Backend>,
    /// The backends that get requests.
    served: BTreeSet<Backend>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Backend {
    kind: String,
    name: String,
    /// Only a Service has one.
    namespace: Option<String>,
    /// A mesh service has none.
    port: Option<u32>,
}

impl Backend {
    fn new(reference: &api::BackendRef, namespace: &str) -> Self {
        let kind = reference.kind.as_deref().unwrap_or("Service");
        let namespace = reference.namespace.as_deref().unwrap_or(namespace);
        let has_port = ["Service", api::HOST_KIND].contains(&kind);
        Self {
            kind: kind.to_owned(),
            name: reference.name.clone(),
            namespace: (kind == "Service").then(|| namespace.to_owned()),
            port: if has_port { reference.port } else { None },
        }
    }

    /// Two kinds can name one server, and so can two hosts.
    fn may_be(&self, other: &Self) -> bool {
        self == other
            || self.kind != other.kind
            || self.kind == api::HOST_KIND && self.port == other.port
    }
}

impl Backends {
    /// Reads the backends and mirrors of a rule of a route in `namespace`.
    pub(super) fn of_gateway_api(
        namespace: &str,
        references: &[api::HttpBackendRef],
        filters: &[api::Filter],
    ) -> Self {
        let mut backends = Self::default();
        for reference in references.iter().map(|spec| &spec.backend) {
            backends.all.insert(Backend::new(reference, namespace));
            if weight(reference) > 0 {
                backends.served.insert(Backend::new(reference, namespace));
            }
        }
        for mirror in filters
            .iter()
            .filter_map(|filter| filter.request_mirror.as_ref())
        {
            backends
                .all
                .insert(Backend::new(&mirror.backend_ref, namespace));
        }
        backends
    }

    /// Returns `false` only if both have backends, and none of them can be the same server.
    pub(crate) fn may_share(&self, other: &Self) -> bool {
        let mut all = self.all.iter();
        self.all.is_empty()
            || other.all.is_empty()
            || all.any(|backend| other.all.iter().any(|other| backend.may_be(other)))
    }

    /// Returns whether both certainly send requests to one backend.
    pub(crate) fn shares(&self, other: &Self) -> bool {
        !self.served.is_disjoint(&other.served)
    }
}
