//! Copies the external address of the zone ingress Service to the ZoneIngresses of its pods. The
//! address does not exist yet when the chart is installed, and it can change.

use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use kube::{Api, Client};
use torii_resource::kinds::ZoneIngress;
use torii_resource::{Descriptor, Kind as _};
use torii_runtime::Backoff;

use crate::cluster::{ApiError, NamespacedName, watch_named};
use crate::control_plane::{ControlPlaneClient, ControlPlaneError};
use crate::pods::PodOrigin;

const KIND: &Descriptor = &ZoneIngress::DESCRIPTOR;

/// Where other zones reach the pods of a Service.
#[derive(Debug, PartialEq, Eq)]
enum Exposure {
    /// At the load balancer's IP address or hostname, and this port.
    LoadBalancer(String, i32),
    /// At this port of each pod's node.
    NodePort(i32),
}

impl Exposure {
    /// Returns `None` if the Service has no external address.
    fn of(service: Service) -> Option<Self> {
        let spec = service.spec?;
        let port = spec.ports?.into_iter().next()?;
        if spec.type_.as_deref() == Some("NodePort") {
            return port.node_port.map(Self::NodePort);
        }
        let address = service
            .status?
            .load_balancer?
            .ingress?
            .into_iter()
            .find_map(|address| address.ip.or(address.hostname))?;
        Some(Self::LoadBalancer(address, port.port))
    }
}

#[derive(Debug, thiserror::Error)]
enum AdvertiseError {
    #[error(transparent)]
    Cluster(#[from] ApiError),
    #[error(transparent)]
    Zone(#[from] ControlPlaneError),
}

/// Keeps the advertised address of this cluster's ZoneIngresses up to date. They keep their last
/// address while the Service has none. Never returns.
pub(crate) async fn run(
    client: Client,
    zone: ControlPlaneClient,
    origin: PodOrigin,
    service: String,
) {
    let services = Api::<Service>::namespaced(client.clone(), &origin.namespace);
    let mut versions = watch_named(services, &service);
    let mut exposure = None;
    loop {
        let follow_ingresses = async {
            let Some(exposure) = &exposure else {
                return std::future::pending().await;
            };
            let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
            loop {
                match advertise_and_wait(&client, &zone, &origin, exposure).await {
                    Ok(()) => backoff.reset(),
                    Err(error) => {
                        tracing::warn!(%error, "failed to set the advertised address of a ZoneIngress; retrying");
                        backoff.wait().await;
                    }
                }
            }
        };
        let version = tokio::select! {
            version = versions.next() => version,
            () = follow_ingresses => return,
        };
        exposure = version.flatten().and_then(Exposure::of);
        if exposure.is_none() {
            tracing::info!(
                service,
                "waiting for the external address of the zone ingress Service"
            );
        }
    }
}

/// Updates the ZoneIngresses that advertise another address, and waits until any of them changes.
async fn advertise_and_wait(
    client: &Client,
    zone: &ControlPlaneClient,
    origin: &PodOrigin,
    exposure: &Exposure,
) -> Result<(), AdvertiseError> {
    let (ingresses, revision) = zone.list(KIND).await?;
    for ingress in ingresses {
        let Some(pod) = origin.registered_by(KIND, &ingress) else {
            continue;
        };
        let (address, port) = match exposure {
            Exposure::LoadBalancer(address, port) => (address.clone(), *port),
            Exposure::NodePort(port) => match node_address(client, &pod).await {
                Ok(Some(address)) => (address, *port),
                Err(error) if !error.is_not_found() => return Err(error.into()),
                _ => continue,
            },
        };
        let networking = &ingress["networking"];
        if networking["advertisedAddress"] != address || networking["advertisedPort"] != port {
            zone.update(KIND, &pod.1, |ingress| {
                ingress["networking"]["advertisedAddress"] = address.into();
                ingress["networking"]["advertisedPort"] = port.into();
            })
            .await?;
        }
    }
    zone.changes(&[KIND.name], revision).await?;
    Ok(())
}

/// Returns the external IP address of a pod's node, or else its internal one, as Kuma does.
async fn node_address(
    client: &Client,
    (namespace, name): &NamespacedName,
) -> Result<Option<String>, ApiError> {
    let pods = Api::<Pod>::namespaced(client.clone(), namespace);
    let Some(node) = pods.get(name).await?.spec.and_then(|spec| spec.node_name) else {
        return Ok(None);
    };
    let status = Api::<Node>::all(client.clone()).get(&node).await?.status;
    let addresses = status
        .and_then(|status| status.addresses)
        .unwrap_or_default();
    let of_type = |type_| addresses.iter().find(|address| address.type_ == type_);
    let address = of_type("ExternalIP").or_else(|| of_type("InternalIP"));
    Ok(address.map(|address| address.address.clone()))
}
