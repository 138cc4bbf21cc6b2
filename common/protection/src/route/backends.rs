//! Compares the backends of two rules, as far as their names tell.

use std::collections::BTreeSet;

use torii_gateway_api::{BackendTarget, ResolvedRule};
use torii_resource::edge::BackendName;

/// Where a rule sends requests, and copies of them. The default stands for backends that are not known.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Backends {
    /// Empty if one of them is not known.
    pub(crate) all: BTreeSet<BackendName>,
    /// Without the mirrors.
    served: BTreeSet<BackendName>,
}

/// Returns `None` for an invalid reference, which may be valid in a zone.
fn names_of(target: &BackendTarget) -> Vec<Option<BackendName>> {
    match target {
        BackendTarget::Service(used) if used.is_host() => {
            let hosts = used.hosts().into_iter();
            hosts
                .map(|(name, port)| Some(BackendName::Host(name, port)))
                .collect()
        }
        BackendTarget::Service(used) => vec![Some(BackendName::Service(used.to_string()))],
        BackendTarget::Mesh(name, _) => {
            let (kind, name) = name.split_once('/').unwrap_or(("", name));
            vec![Some(BackendName::Mesh(kind.to_owned(), name.to_owned()))]
        }
        BackendTarget::Invalid => vec![None],
    }
}

/// Two kinds can name one server, and so can two hosts.
fn may_be_same(left: &BackendName, right: &BackendName) -> bool {
    match (left, right) {
        (BackendName::Service(name), BackendName::Service(other)) => name == other,
        (BackendName::Host(_, port), BackendName::Host(_, other)) => port == other,
        (BackendName::Mesh(kind, _), BackendName::Mesh(other, _)) => kind != other || left == right,
        _ => true,
    }
}

impl Backends {
    pub(super) fn of(rule: &ResolvedRule) -> Self {
        let served = rule
            .backends
            .iter()
            .flat_map(|backend| names_of(&backend.target));
        let mirrors = rule
            .mirrors
            .iter()
            .flat_map(|mirror| names_of(&mirror.target));
        let all: Option<_> = served.clone().chain(mirrors).collect();
        Self {
            all: all.unwrap_or_default(),
            served: served.flatten().collect(),
        }
    }

    /// Returns `false` only if both are known, and none of them can be the same server.
    pub(crate) fn may_share(&self, others: &BTreeSet<BackendName>) -> bool {
        let mut all = self.all.iter();
        self.all.is_empty()
            || others.is_empty()
            || all.any(|backend| others.iter().any(|other| may_be_same(backend, other)))
    }

    /// Returns whether none is known.
    pub(crate) fn is_empty(&self) -> bool {
        self.served.is_empty()
    }

    /// Returns whether both certainly send requests to one backend.
    pub(crate) fn shares(&self, other: &Self) -> bool {
        !self.served.is_disjoint(&other.served)
    }
}
