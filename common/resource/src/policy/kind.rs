//! Traits through which a policy kind declares its attachment points and selectors.

use torii_proto::kuma::mesh::v1alpha1::Selector;

use crate::kind::Kind;
use crate::tags::{TagRank, Tags};

/// What a policy can apply to. When a policy changes, only the proxies with one of its attachment
/// points are re-evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttachmentPoint {
    /// Outbound traffic of a builtin gateway listener. The policy selects the listener's merged
    /// tags.
    Listener,
    /// A whole builtin gateway. The policy selects the gateway's tags.
    Gateway,
    /// A whole sidecar, including its inbound traffic.
    Sidecar,
    /// Outbound traffic of a sidecar.
    Client,
    /// Traffic from any proxy to ExternalServices.
    External,
}

/// A policy kind: either a [`ConnectionPolicy`] or a [`ProxyPolicy`].
pub trait PolicyKind: Kind {
    /// Attachment points where the kind applies, or where it must be reported as having no effect.
    /// Renderers can only query a kind at these points.
    const ATTACHMENT_POINTS: &'static [AttachmentPoint];

    /// Returns the rank with which a policy selects these tags, or `None` if it does not.
    fn selects(spec: &Self::Spec, tags: &Tags) -> Option<TagRank>;

    /// Returns each list of selectors with the name of its field.
    fn selector_fields(spec: &Self::Spec) -> Vec<(&'static str, &[Selector])>;

    /// Returns whether a policy configures an inbound with these tags.
    fn selects_inbound(spec: &Self::Spec, tags: &Tags) -> bool {
        Self::selects(spec, tags).is_some()
    }
}

/// Returns whether kind `K` declares this attachment point.
pub const fn applies_to<K: PolicyKind>(point: AttachmentPoint) -> bool {
    let mut points = K::ATTACHMENT_POINTS;
    while let [first, rest @ ..] = points {
        if *first as u8 == point as u8 {
            return true;
        }
        points = rest;
    }
    false
}

/// A policy kind that applies to connections from sources to destinations.
pub trait ConnectionPolicy: PolicyKind {
    /// Returns the source selectors. Any one of them must match.
    fn sources(spec: &Self::Spec) -> &[Selector];
    /// Returns the destination selectors. Any one of them must match.
    fn destinations(spec: &Self::Spec) -> &[Selector];
}

/// A policy kind that applies to whole proxies.
pub trait ProxyPolicy: PolicyKind {
    /// Returns the proxy selectors. Any one of them must match, and an empty list matches all
    /// proxies.
    fn selectors(spec: &Self::Spec) -> &[Selector];
}

/// Implements [`ConnectionPolicy`] for a kind whose spec has `sources` and `destinations` fields,
/// as all of Kuma's connection policies do.
///
/// Example: `connection_policy!(Timeout applies_to Listener, Client)`.
macro_rules! connection_policy {
    ($kind:ident applies_to $($point:ident),+) => {
        impl $crate::policy::PolicyKind for $kind {
            const ATTACHMENT_POINTS: &'static [$crate::policy::AttachmentPoint] = &[$($crate::policy::AttachmentPoint::$point),+];

            fn selects(
                spec: &Self::Spec,
                tags: &$crate::tags::Tags,
            ) -> Option<$crate::tags::TagRank> {
                $crate::policy::first_match(&spec.sources, tags)
            }

            fn selector_fields(
                spec: &Self::Spec,
            ) -> Vec<(&'static str, &[torii_proto::kuma::mesh::v1alpha1::Selector])> {
                vec![("sources", &spec.sources[..]), ("destinations", &spec.destinations[..])]
            }

            fn selects_inbound(spec: &Self::Spec, tags: &$crate::tags::Tags) -> bool {
                $crate::policy::first_match(&spec.destinations, tags).is_some()
            }
        }

        impl $crate::policy::ConnectionPolicy for $kind {
            fn sources(spec: &Self::Spec) -> &[torii_proto::kuma::mesh::v1alpha1::Selector] {
                &spec.sources
            }

            fn destinations(spec: &Self::Spec) -> &[torii_proto::kuma::mesh::v1alpha1::Selector] {
                &spec.destinations
            }
        }
    };
}
pub(crate) use connection_policy;

/// Implements [`ProxyPolicy`] for a kind whose spec has a `selectors` field.
///
/// Example: `proxy_policy!(TrafficTrace applies_to Gateway, Sidecar)`.
macro_rules! proxy_policy {
    ($kind:ident applies_to $($point:ident),+) => {
        impl $crate::policy::PolicyKind for $kind {
            const ATTACHMENT_POINTS: &'static [$crate::policy::AttachmentPoint] = &[$($crate::policy::AttachmentPoint::$point),+];

            fn selects(
                spec: &Self::Spec,
                tags: &$crate::tags::Tags,
            ) -> Option<$crate::tags::TagRank> {
                $crate::policy::best_selector(&spec.selectors, &[tags])
            }

            fn selector_fields(
                spec: &Self::Spec,
            ) -> Vec<(&'static str, &[torii_proto::kuma::mesh::v1alpha1::Selector])> {
                vec![("selectors", &spec.selectors[..])]
            }
        }

        impl $crate::policy::ProxyPolicy for $kind {
            fn selectors(spec: &Self::Spec) -> &[torii_proto::kuma::mesh::v1alpha1::Selector] {
                &spec.selectors
            }
        }
    };
}
pub(crate) use proxy_policy;
