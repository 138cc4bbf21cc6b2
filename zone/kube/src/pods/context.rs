//! What the pod controller and the token issuer share.

use kube::Client;

use super::ownership::PodOrigin;
use crate::cluster::{Leadership, NamespaceCache, WatchReadiness, WatchScope};
use crate::control_plane::ControlPlaneClient;
use crate::events::EventRecorder;

/// Name of this controller in logs and metrics.
pub(crate) const CONTROLLER: &str = "pods";

/// Clients and settings of the pod controller.
#[derive(Clone)]
pub(crate) struct PodContext {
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
    /// Zone control plane that the sidecars connect to.
    pub(crate) zone: ControlPlaneClient,
    /// PEM-encoded CA certificate of the zone.
    pub(crate) ca: String,
    /// Identifies the resources that belong to this cluster's pods.
    pub(crate) origin: PodOrigin,
    /// Recorder of Kubernetes Events.
    pub(crate) events: EventRecorder,
}
