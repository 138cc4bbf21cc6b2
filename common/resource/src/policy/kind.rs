//! Kinds of policies in their own words: whom they govern, and where their selectors are.

use torii_proto::kuma::mesh::v1alpha1::Selector;

use crate::kind::Kind;
use crate::tags::{TagRank, Tags};

/// Something that a policy can govern. Whoever has it is looked at again when the policy changes, and nobody else.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttachmentPoint {
    /// Traffic that a listener of a builtin gateway sends; the policy selects the listener's merged tags.
    Listener,
    /// A builtin gateway as a whole; the policy selects the gateway's own tags.
    Gateway,
    /// A proxy beside an application as a whole, and what comes in there.
    Sidecar,
    /// Traffic that a proxy beside an application sends.
    Client,
    /// Traffic that any proxy sends to ExternalServices.
    External,
}

/// A kind of policies: a [`ConnectionPolicy`] or a [`ProxyPolicy`].
pub trait PolicyKind: Kind {
    /// Sides that its objects govern, or where it has to be said that they do nothing. Generators can ask for a kind only where
    /// it says so here.
    const GOVERNS: &'static [AttachmentPoint];

    /// Rank with which a policy selects who has these tags; none when it does not.
    fn selects(spec: &Self::Spec, tags: &Tags) -> Option<TagRank>;
}

/// Whether a kind says that it governs this.
pub const fn governs<K: PolicyKind>(side: AttachmentPoint) -> bool {
    let mut sides = K::GOVERNS;
    while let [first, others @ ..] = sides {
        if *first as u8 == side as u8 {
            return true;
        }
        sides = others;
    }
    false
}

/// A kind whose objects govern connections from sources to destinations.
pub trait ConnectionPolicy: PolicyKind {
    /// Selectors of who connects: any of these.
    fn sources(spec: &Self::Spec) -> &[Selector];
    /// To what: any of these.
    fn destinations(spec: &Self::Spec) -> &[Selector];
}

/// A kind whose objects govern whole proxies.
pub trait ProxyPolicy: PolicyKind {
    /// Selectors of proxies: any of these; none at all is all.
    fn selectors(spec: &Self::Spec) -> &[Selector];
}

/// `connection_policy!(Timeout governs Listener, Client)`: makes a [`ConnectionPolicy`] of a kind whose spec has both
/// lists as fields, as all of Kuma's have.
macro_rules! connection_policy {
    ($kind:ident governs $($side:ident),+) => {
        impl $crate::policy::PolicyKind for $kind {
            const GOVERNS: &'static [$crate::policy::AttachmentPoint] = &[$($crate::policy::AttachmentPoint::$side),+];

            fn selects(
                spec: &Self::Spec,
                tags: &$crate::tags::Tags,
            ) -> Option<$crate::tags::TagRank> {
                $crate::policy::first_match(&spec.sources, tags)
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

/// `proxy_policy!(TrafficTrace governs Gateway, Sidecar)`: makes a [`ProxyPolicy`] of a kind whose spec has `selectors`.
macro_rules! proxy_policy {
    ($kind:ident governs $($side:ident),+) => {
        impl $crate::policy::PolicyKind for $kind {
            const GOVERNS: &'static [$crate::policy::AttachmentPoint] = &[$($crate::policy::AttachmentPoint::$side),+];

            fn selects(
                spec: &Self::Spec,
                tags: &$crate::tags::Tags,
            ) -> Option<$crate::tags::TagRank> {
                $crate::policy::best_selector(&spec.selectors, &[tags])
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
