//! The clients and settings of the MeshGatewayInstance controller.

use kube::Client;

use super::settings::GatewaySettings;
use crate::cluster::{Leadership, NamespaceCache, WatchReadiness, WatchScope};
use crate::control_plane::ControlPlaneClient;
use crate::events::EventRecorder;

/// Clients and settings of the controllers that deploy gateways.
#[derive(Clone)]
pub(crate) struct InstanceContext {
    /// Kubernetes API client.
    pub(crate) client: Client,
    /// Whether the controller may write.
    pub(crate) leadership: Leadership,
    /// The namespaces whose objects are read.
    pub(crate) scope: WatchScope,
    /// Readiness of the process, which waits for the initial lists.
    pub(crate) readiness: WatchReadiness,
    /// Namespaces of the cluster.
    pub(crate) namespaces: NamespaceCache,
    /// Zone control plane that the gateways connect to.
    pub(crate) zone: ControlPlaneClient,
    /// PEM-encoded CA certificate of the zone.
    pub(crate) ca: String,
    /// Settings shared by all instances.
    pub(crate) settings: GatewaySettings,
    /// Recorder of Kubernetes Events.
    pub(crate) events: EventRecorder,
}
