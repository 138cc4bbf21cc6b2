//! Policies without the type of their kind, for code that keeps all kinds alike.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use crate::meta::{Resource, ResourceKey};
use crate::policy::{AttachmentPoint, Policy, PolicyKind};
use crate::tags::{TagRank, Tags};

/// A stored policy of any kind.
pub trait AnyPolicy: Any + fmt::Debug + Send + Sync {
    /// Identity.
    fn key(&self) -> &ResourceKey;

    /// Sides that it governs.
    fn governs(&self) -> &'static [AttachmentPoint];

    /// Rank with which it selects who has these tags; none when it does not.
    fn selects(&self, tags: &Tags) -> Option<TagRank>;

    /// Whether the other one is of the same kind and age, and says the same.
    fn is_like(&self, other: &dyn AnyPolicy) -> bool;
}

impl<K: PolicyKind> AnyPolicy for Policy<K> {
    fn key(&self) -> &ResourceKey {
        &self.key
    }

    fn governs(&self) -> &'static [AttachmentPoint] {
        K::GOVERNS
    }

    fn selects(&self, tags: &Tags) -> Option<TagRank> {
        K::selects(&self.spec, tags)
    }

    fn is_like(&self, other: &dyn AnyPolicy) -> bool {
        other
            .of_kind::<K>()
            .is_some_and(|other| self.spec == other.spec && self.created == other.created)
    }
}

impl dyn AnyPolicy {
    /// The policy with its type; none when it is of another kind.
    pub fn of_kind<K: PolicyKind>(&self) -> Option<&Policy<K>> {
        let any: &dyn Any = self;
        any.downcast_ref()
    }
}

/// Facts that the registry has of a kind of policies.
#[derive(Clone, Copy, Debug)]
pub struct PolicyEntry {
    /// Sides that they govern.
    pub governs: &'static [AttachmentPoint],
    decode: fn(&Resource) -> Result<Arc<dyn AnyPolicy>, prost::DecodeError>,
}

impl PolicyEntry {
    pub(crate) const fn of<K: PolicyKind>() -> Self {
        Self {
            governs: K::GOVERNS,
            decode: |resource| Ok(Arc::new(Policy::<K>::decode(resource)?)),
        }
    }

    /// Decodes a policy of this kind.
    ///
    /// # Errors
    /// When the bytes are not that kind's message.
    pub fn decode(&self, resource: &Resource) -> Result<Arc<dyn AnyPolicy>, prost::DecodeError> {
        (self.decode)(resource)
    }
}
