//! What the sync controller and the controller that deploys Gateways tell each other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kube::core::ObjectMeta;
use tokio::sync::watch;
use torii_resource::gateway_api::{Gateway, ObjectRef};

use crate::cluster::NamespacedName;

/// The Gateways whose proxies run in this cluster: those of Torii's local classes, and the copies of
/// global Gateways. `None` until all Gateway API objects have been listed.
pub(crate) type GatewayDefinitions = Option<BTreeMap<NamespacedName, Arc<GatewayDefinition>>>;

/// The state of each Gateway's Deployment and Service. A Gateway's status is not written until it
/// has an entry for its UID and generation, so that a restart does not change any status.
pub(crate) type GatewayInfrastructures = BTreeMap<NamespacedName, GatewayInfrastructure>;

/// The verdict on the `parametersRef` of each local class that has one, by the class's name.
pub(crate) type ClassVerdicts = BTreeMap<String, ClassVerdict>;

/// Whether a GatewayClass can use the parameters that it references.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClassVerdict {
    /// The reference that this is about.
    pub(crate) reference: ObjectRef,
    /// Cause and fix, if it cannot.
    pub(crate) problem: Option<String>,
}

/// The channels between the two controllers, which outlive a restart of either. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProvisionerLink {
    /// Written by the sync controller. A change of only a Gateway's status is not sent.
    pub(crate) definitions: watch::Sender<GatewayDefinitions>,
    /// Written by the controller that deploys Gateways.
    pub(crate) infrastructures: watch::Sender<GatewayInfrastructures>,
    /// The `parametersRef` of each local class that has one. Written by the sync controller.
    pub(crate) class_references: watch::Sender<BTreeMap<String, ObjectRef>>,
    /// Written by the controller that deploys Gateways.
    pub(crate) class_verdicts: watch::Sender<ClassVerdicts>,
}

/// A Gateway that needs a Deployment and a Service.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct GatewayDefinition {
    /// Name, namespace, UID, generation, deletion time, labels, and Torii's and Kuma's annotations.
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: Gateway,
    /// The `parametersRef` of its class.
    pub(crate) class_reference: Option<ObjectRef>,
    /// The ports of its own listeners, and of the accepted listeners of its ListenerSets.
    pub(crate) ports: BTreeSet<GatewayPort>,
    /// The TCP ports for its proxies in other zones. It serves its clients without them.
    pub(crate) failover_ports: BTreeSet<u16>,
}

/// A port that clients connect to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GatewayPort {
    pub(crate) number: u16,
    /// UDP if set, and TCP otherwise.
    pub(crate) is_udp: bool,
}

/// What only Kubernetes knows about a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GatewayInfrastructure {
    /// `metadata.uid` of the Gateway that this is about.
    pub(crate) uid: String,
    /// `metadata.generation` of the Gateway that this is about.
    pub(crate) generation: i64,
    /// IP addresses and hostnames for `status.addresses`.
    pub(crate) addresses: Vec<String>,
    /// Why the Gateway cannot serve. `None` means that it has an address and a ready pod.
    pub(crate) problem: Option<InfrastructureProblem>,
    /// Why its pods cannot be replaced or added. The existing ones may serve.
    pub(crate) stuck_rollout: Option<String>,
}

/// Why a Gateway cannot serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InfrastructureProblem {
    /// Whether the spec is at fault, which makes `Accepted` false in addition to `Programmed`.
    pub(crate) is_rejection: bool,
    /// Reason of the condition: `InvalidParameters` or `UnsupportedAddress` for a rejection, and
    /// otherwise `AddressNotUsable`, `AddressNotAssigned`, `NoResources` or `Pending`.
    pub(crate) reason: &'static str,
    /// Cause and fix.
    pub(crate) message: String,
}
