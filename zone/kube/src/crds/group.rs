//! The API group and version of Kuma's custom resources.

/// API group of the custom resources, except for GatewayParameters and the edge kinds.
pub const GROUP: &str = "kuma.io";

/// The only version of the API group.
pub const VERSION: &str = "v1alpha1";
