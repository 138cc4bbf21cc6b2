//! Tracks whether a modification changed anything, so that ineffective ones can be reported.

use torii_proto::kuma::mesh::v1alpha1::proxy_template::Modifications;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::modifications::Type;

/// Origins of resources that only sidecars, zone ingresses and zone egresses have.
const NON_GATEWAY_ORIGINS: [&str; 10] = [
    "admin",
    "direct-access",
    "dns",
    "egress",
    "inbound",
    "ingress",
    "outbound",
    "probe",
    "prometheus",
    "transparent",
];

/// The effect of a modification. Effects on several resources are combined by taking the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    /// The modification matched nothing.
    NoMatch,
    /// The matched resources already had the requested values.
    Unchanged,
    Changed,
}

impl Effect {
    /// Returns `Changed` if `changed` is true, and `Unchanged` otherwise.
    pub(super) fn from_changed(changed: bool) -> Self {
        if changed {
            Self::Changed
        } else {
            Self::Unchanged
        }
    }

    /// Returns why the modification had no effect, or `None` if it had one.
    pub(super) fn reason(self) -> Option<&'static str> {
        match self {
            Self::NoMatch => Some(
                "has no effect: 'match' selects no resource of this gateway. Run `torii inspect proxy MESH/NAME` to list its resources",
            ),
            Self::Unchanged => {
                Some("has no effect: the matched resources already have these values")
            }
            Self::Changed => None,
        }
    }
}

/// Returns whether a modification targets another proxy type that the template also selects.
pub(super) fn targets_other_proxy_type(modification: &Modifications) -> bool {
    macro_rules! origin {
        ($change:expr) => {
            $change.r#match.as_ref().map(|matcher| &matcher.origin)
        };
    }
    let origin = match &modification.r#type {
        Some(Type::Cluster(change)) => origin!(change),
        Some(Type::Listener(change)) => origin!(change),
        Some(Type::NetworkFilter(change)) => origin!(change),
        Some(Type::HttpFilter(change)) => origin!(change),
        Some(Type::VirtualHost(change)) => origin!(change),
        None => None,
    };
    origin.is_some_and(|origin| NON_GATEWAY_ORIGINS.contains(&origin.as_str()))
}
