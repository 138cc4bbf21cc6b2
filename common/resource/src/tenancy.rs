//! Whose share of the store and of its history a resource uses.

use std::fmt;

use crate::labels::Labels;
use crate::meta::label;
use crate::{Resource, ResourceKey, gateway_api};

/// The narrowest scope of a resource that a binding can give to a team.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tenancy<'a> {
    /// A namespace, in any mesh.
    Namespace(&'a str),
    /// The resources of a mesh that have no namespace.
    Mesh(&'a str),
    /// The resources that have neither.
    Global,
}

impl<'a> Tenancy<'a> {
    /// Returns the scope of an admitted resource.
    pub fn of(key: &'a ResourceKey, labels: &'a Labels) -> Self {
        if !key.mesh.is_empty() {
            return match labels.get(label::NAMESPACE) {
                Some(namespace) => Self::Namespace(namespace),
                None => Self::Mesh(&key.mesh),
            };
        }
        let kind = key.kind.as_str();
        match gateway_api::original_name(kind, &key.name).rsplit_once('.') {
            Some((_, namespace)) if gateway_api::is_kind(kind) => Self::Namespace(namespace),
            _ => Self::Global,
        }
    }
}

impl fmt::Display for Tenancy<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Namespace(name) => write!(f, "namespace {name}"),
            Self::Mesh(name) => write!(f, "mesh {name}"),
            Self::Global => f.write_str("the global scope"),
        }
    }
}

/// Names the share of the store's history that the changes of a resource use.
pub fn history_share(resource: &Resource) -> String {
    Tenancy::of(&resource.key, &resource.labels).to_string()
}
