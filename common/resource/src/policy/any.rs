//! Type-erased policies, for code that handles all policy kinds uniformly.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::Selector;

use crate::meta::{Resource, ResourceKey};
use crate::policy::{AttachmentPoint, Policy, PolicyKind};
use crate::tags::{TagRank, Tags};

/// A stored policy of any kind.
pub trait AnyPolicy: Any + fmt::Debug + Send + Sync {
    /// Returns the policy's key.
    fn key(&self) -> &ResourceKey;

    /// Returns the attachment points that the policy applies to.
    fn attachment_points(&self) -> &'static [AttachmentPoint];

    /// Returns the rank with which the policy selects these tags, or `None` if it does not.
    fn selects(&self, tags: &Tags) -> Option<TagRank>;

    /// Returns whether the policy changes the configuration of a sidecar that has an inbound with
    /// these tags.
    fn configures_sidecar(&self, tags: &Tags) -> bool;

    /// Returns each list of selectors with the name of its field. The destinations are last.
    fn selector_fields(&self) -> Vec<(&'static str, &[Selector])>;

    /// Returns whether `other` has the same kind, creation stamp and spec.
    fn is_equivalent(&self, other: &dyn AnyPolicy) -> bool;
}

impl<K: PolicyKind> AnyPolicy for Policy<K> {
    fn key(&self) -> &ResourceKey {
        &self.key
    }

    fn attachment_points(&self) -> &'static [AttachmentPoint] {
        K::ATTACHMENT_POINTS
    }

    fn selects(&self, tags: &Tags) -> Option<TagRank> {
        K::selects(&self.spec, tags)
    }

    fn configures_sidecar(&self, tags: &Tags) -> bool {
        K::ATTACHMENT_POINTS.iter().any(|point| match point {
            AttachmentPoint::Sidecar => K::selects_inbound(&self.spec, tags),
            AttachmentPoint::Client => self.selects(tags).is_some(),
            AttachmentPoint::Listener | AttachmentPoint::Gateway | AttachmentPoint::External => {
                false
            }
        })
    }

    fn selector_fields(&self) -> Vec<(&'static str, &[Selector])> {
        K::selector_fields(&self.spec)
    }

    fn is_equivalent(&self, other: &dyn AnyPolicy) -> bool {
        other
            .downcast::<K>()
            .is_some_and(|other| self.spec == other.spec && self.created == other.created)
    }
}

impl dyn AnyPolicy {
    /// Downcasts to kind `K`. Returns `None` if the policy has another kind.
    pub fn downcast<K: PolicyKind>(&self) -> Option<&Policy<K>> {
        let any: &dyn Any = self;
        any.downcast_ref()
    }
}

/// The registry's information about a policy kind.
#[derive(Clone, Copy, Debug)]
pub struct PolicyEntry {
    /// Attachment points that the kind applies to.
    pub attachment_points: &'static [AttachmentPoint],
    decode: fn(&Resource) -> Result<Arc<dyn AnyPolicy>, prost::DecodeError>,
}

impl PolicyEntry {
    pub(crate) const fn new<K: PolicyKind>() -> Self {
        Self {
            attachment_points: K::ATTACHMENT_POINTS,
            decode: |resource| Ok(Arc::new(Policy::<K>::decode(resource)?)),
        }
    }

    /// Decodes a policy of this kind.
    ///
    /// # Errors
    /// Fails if the bytes do not decode as the kind's message.
    pub fn decode(&self, resource: &Resource) -> Result<Arc<dyn AnyPolicy>, prost::DecodeError> {
        (self.decode)(resource)
    }
}
