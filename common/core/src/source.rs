//! The link from a translated value back to what the user wrote.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use crate::{Kind, ResourceKey, cmp_text};

/// Identifies a resource. Unlike [`ResourceKey`], it is cloned without allocating.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ResourceRef {
    /// Name of the kind, such as `MeshGatewayRoute`.
    pub kind: &'static str,
    /// Empty for kinds that do not belong to a mesh.
    pub mesh: Arc<str>,
    /// Name within the kind and mesh.
    pub name: Arc<str>,
}

impl Ord for ResourceRef {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        cmp_text(self.kind, other.kind)
            .then_with(|| cmp_text(&self.mesh, &other.mesh))
            .then_with(|| cmp_text(&self.name, &other.name))
    }
}

impl PartialOrd for ResourceRef {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl ResourceRef {
    /// Refers to a resource of kind `K`.
    pub fn of<K: Kind>(mesh: impl Into<Arc<str>>, name: impl Into<Arc<str>>) -> Self {
        Self {
            kind: K::DESCRIPTOR.name,
            mesh: mesh.into(),
            name: name.into(),
        }
    }

    /// Refers to the resource with this key, which must be of kind `K`.
    pub fn from_key<K: Kind>(key: &ResourceKey) -> Self {
        Self::of::<K>(key.mesh.as_str(), key.name.as_str())
    }

    /// Returns the key of the resource.
    pub fn key(&self) -> ResourceKey {
        ResourceKey::new(self.kind, &self.mesh, &self.name)
    }

    /// Returns the source for a field of this resource.
    pub fn field(&self, field: impl Into<Cow<'static, str>>) -> Source {
        Source {
            resource: self.clone(),
            field: field.into(),
        }
    }
}

impl fmt::Display for ResourceRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.key().fmt(f)
    }
}

impl Serialize for ResourceRef {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The resource and field that a value was translated from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Source {
    /// The resource.
    pub resource: ResourceRef,
    /// Path of the field, such as `conf.http.rules[0].matches[1]`.
    pub field: Cow<'static, str>,
}
