//! Kuma's targetRef policies: which proxies a policy selects, the order of policies, and how their
//! configurations merge (targetref §2).
//!
//! A [`PolicyTable`] holds the policies of a mesh. [`PolicyTable::matching`] gives the
//! [`MatchedPolicies`] of a proxy or listener, which merge into the configuration for one
//! [`Destination`], one inbound or the whole proxy.

mod destination;
pub(crate) mod kubernetes;
mod matched;
mod merge;
mod policy;
pub(crate) mod route;
mod select;
mod table;
mod target;
#[cfg(test)]
mod tests;
pub(crate) mod validate;

use serde::de::DeserializeOwned;

use crate::json_kind::JsonKind;
use crate::validation::check_spec;
use crate::violation::Violations;

pub use destination::{Destination, ResourceIdentity};
pub use kubernetes::{RoutePolicies, names_kubernetes_object};
pub use matched::MatchedPolicies;
pub use merge::{FieldOrigin, Layer, Merged, merge_json};
pub use policy::{PolicyItem, PolicyOrigin, PolicyRole, TargetRefPolicy};
pub use select::{Attachment, ProxyAttributes, ProxyRole};
pub use table::PolicyTable;
pub use target::{
    BackendRef, InboundMatch, RuleItem, SniMatch, SniMatchType, SpiffeIdMatch, SpiffeIdMatchType,
    TargetItem, TargetKind, TargetProxyType, TargetRef,
};

/// A policy kind that selects proxies with a `targetRef`.
pub trait TargetRefKind: JsonKind {
    /// The `default` of an item in `to`, `from` or `rules`, or of the whole policy.
    type Conf: DeserializeOwned;

    /// Whether only a policy in the control plane's namespace may have a MeshGateway or
    /// MeshHTTPRoute as its top-level target (targetref §2.2).
    const GATEWAY_TARGET_SYSTEM_ONLY: bool;

    /// The paths in the `default` of a `to` item that can differ between the listeners of a Gateway.
    /// If there are none, a reference to a Gateway cannot have a `sectionName`.
    const LISTENER_FIELDS: &'static [&'static str] = &[];

    /// The paths in the `default` of a `to` item that can differ between HTTPRoutes or GRPCRoutes.
    /// The owner of a route can set them on a Gateway of another namespace, so they must affect
    /// nothing but the route's requests.
    const ROUTE_FIELDS: &'static [&'static str] = &[];

    /// Returns what a producer in `namespace` must not do. Its items run in the proxies of other
    /// namespaces, so they must not use those proxies' files, or their identities toward a third
    /// party. A kind cannot be a producer unless it implements this.
    fn check_producer(_spec: &Self::Spec, _namespace: &str) -> Violations {
        let reason = "this kind cannot configure the proxies of other namespaces: select the destination by labels";
        check_spec(|checker| checker.reject("to", reason))
    }

    /// Returns the values that Kuma accepts but that Envoy would reject or that exceed Torii's
    /// limits. A policy that has any, which can arrive from a Kuma global control plane, is
    /// [invalid](TargetRefPolicy::invalid).
    fn unusable_values(_spec: &Self::Spec) -> Violations {
        Violations::new()
    }
}
