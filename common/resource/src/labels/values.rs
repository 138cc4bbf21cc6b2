//! The labels of a resource, and the values of those that the control plane sets.

use crate::CompactMap;

/// All labels of a resource.
pub type Labels = CompactMap;

/// Value of [`crate::meta::label::ORIGIN`] for resources written on the global control plane.
pub const ORIGIN_GLOBAL: &str = "global";
/// Value of [`crate::meta::label::ORIGIN`] for resources written in a zone.
pub const ORIGIN_ZONE: &str = "zone";
/// Value of [`crate::meta::label::ENV`] outside of Kubernetes.
pub const ENV_UNIVERSAL: &str = "universal";
/// Value of [`crate::meta::label::ENV`] on Kubernetes.
pub const ENV_KUBERNETES: &str = "kubernetes";
/// Value of [`crate::meta::label::MANAGED_BY`] for a MeshService generated from Dataplanes.
pub const MANAGED_BY_GENERATOR: &str = "meshservice-generator";
/// Value of [`crate::meta::label::MANAGED_BY`] for a MeshService generated from a Kubernetes Service.
pub const MANAGED_BY_KUBERNETES: &str = "k8s-controller";
