//! The demo's shop: a Gateway in both zones, and services that it reaches across them.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use torii_local::{LocalDeployment, LocalError, ProbeResponse, Server, wait_until};

use super::check::wait_until_synced;
use super::{DEADLINE, SharedProgress};

/// Hostname that the Gateway serves.
pub(super) const HOST: &str = "shop.example.com";
/// Path of the Gateway's health endpoint.
pub(super) const HEALTH_PATH: &str = "/.well-known/torii/health";
const ROUTES: &str = include_str!("shop.yaml");
/// Traffic crosses zones only with mTLS.
const MESH: &str = "\
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
routing: {localityAwareLoadBalancing: true}
";
/// Each zone, and the Services of its sidecar. West has them all, so that east can be drained.
pub(super) const ZONES: [(&str, &[&str]); 2] = [
    ("east", &["checkout-canary"]),
    ("west", &["checkout", "checkout-canary"]),
];

/// The proxies of the shop. They run until this value is dropped.
pub(super) struct Shop {
    /// The gateway of each zone, in the order of [`ZONES`].
    pub(super) gateways: Vec<Server>,
    /// The sidecars and zone ingresses.
    pub(super) mesh_proxies: Vec<Server>,
}

impl Shop {
    /// Starts the shop in a deployment without gateways, and waits until it serves across zones.
    pub(super) async fn start(
        deployment: &LocalDeployment,
        progress: &SharedProgress,
    ) -> Result<Self, LocalError> {
        deployment.apply(MESH).await?;
        let mut gateways = Vec::new();
        let mut mesh_proxies = Vec::new();
        for (zone, services) in ZONES {
            progress.step(&format!(
                "starting a gateway, a zone ingress and a sidecar in zone {zone}"
            ));
            // The application was registered without a sidecar.
            let delete = ["delete", "dataplane", &format!("app-{zone}")];
            deployment.torii_in(zone, &delete, "").await?;
            let index = deployment.zone(zone)?.index;
            let (address, port) = deployment.layout().app_address(index);
            let web = web_service(address, port);
            deployment
                .torii_in(zone, &["apply", "-f", "-"], &web)
                .await?;
            let name = format!("sidecar-{zone}");
            let document = sidecar(zone, address, port, services);
            mesh_proxies.push(deployment.proxy(zone, &name, &document).await?);
            let name = format!("ingress-{zone}");
            let document = ingress(&name, address);
            mesh_proxies.push(deployment.proxy(zone, &name, &document).await?);
            let name = format!("gateway-{zone}");
            let document = gateway(&name, address);
            gateways.push(deployment.proxy(zone, &name, &document).await?);
        }
        progress.step("applying the Gateway and its HTTPRoutes");
        write_file(routes_file(deployment), ROUTES)?;
        super::rollout::prepare(deployment).await?;
        deployment.apply_and_wait(ROUTES).await?;
        // An earlier request could fail, and would show in the console's charts.
        wait_until_synced(deployment).await?;
        progress.step("sending requests within and across zones");
        wait_until_served(deployment).await?;
        Ok(Self {
            gateways,
            mesh_proxies,
        })
    }
}

pub(super) fn write_file(path: PathBuf, text: &str) -> Result<(), LocalError> {
    fs::write(&path, text).map_err(|error| LocalError::File {
        path,
        reason: error.to_string(),
    })
}

/// Returns the path of the user's copy of the Gateway and its routes.
pub(super) fn routes_file(deployment: &LocalDeployment) -> PathBuf {
    deployment.layout().file("shop.yaml")
}

/// Returns the route for `/` with a filter that sets a response header.
pub(super) fn route_with_header(name: &str, value: &str) -> String {
    format!(
        "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: web, namespace: shop}}
spec:
  parentRefs: [{{name: edge}}]
  rules:
    - backendRefs: [{{name: web, port: 80}}]
      filters:
        - type: ResponseHeaderModifier
          responseHeaderModifier: {{set: [{{name: {name}, value: {value}}}]}}
"
    )
}

/// Sends a request for the shop through a zone's gateway.
pub(super) async fn request(
    deployment: &LocalDeployment,
    zone: &str,
    path: &str,
) -> Result<ProbeResponse, String> {
    let zone = deployment.zone(zone).map_err(|error| error.to_string())?;
    let url = format!("{}{path}", deployment.layout().gateway_url(zone.index));
    deployment.probe().get(&url, Some(HOST)).await
}

/// Returns whether a zone's health endpoint answers with 200.
pub(super) async fn is_healthy(deployment: &LocalDeployment, zone: &str) -> bool {
    let response = request(deployment, zone, HEALTH_PATH).await;
    response.is_ok_and(|response| response.status.is_success())
}

/// Waits until each gateway gets `/` from its own zone, and `/checkout` from that zone and from west.
pub(super) async fn wait_until_served(deployment: &LocalDeployment) -> Result<(), LocalError> {
    for (zone, _) in ZONES {
        let checkouts = [zone, "west"].map(|responder| ("/checkout", responder));
        for (path, responder) in checkouts.into_iter().chain([("/", zone)]) {
            let condition = format!("the gateway in zone {zone} gets {path} from zone {responder}");
            wait_until(&condition, DEADLINE, || async {
                let response = request(deployment, zone, path).await?;
                let is_served = response.status.is_success() && response.body == responder;
                is_served
                    .then_some(())
                    .ok_or_else(|| format!("{} {:?}", response.status, response.body))
            })
            .await?;
        }
    }
    Ok(())
}

fn gateway(name: &str, address: Ipv4Addr) -> String {
    format!(
        "\
type: Dataplane
mesh: default
name: {name}
networking:
  address: {address}
  gateway: {{type: BUILTIN, tags: {{torii.io/gateway: shop/edge, kuma.io/service: edge_shop_gateway}}}}
"
    )
}

fn ingress(name: &str, address: Ipv4Addr) -> String {
    format!(
        "\
type: ZoneIngress
name: {name}
networking: {{address: {address}, port: 10001, advertisedAddress: {address}, advertisedPort: 10001}}
"
    )
}

/// Returns the Service `web`, whose endpoint is the application itself.
fn web_service(address: Ipv4Addr, port: u16) -> String {
    format!(
        "\
type: BackendService
name: web.shop
spec: {{ports: [{{port: 80, endpoints: [{{address: {address}, port: {port}}}]}}]}}
"
    )
}

/// Returns a Dataplane that offers the application on `port` as each of `services`.
fn sidecar(zone: &str, address: Ipv4Addr, port: u16, services: &[&str]) -> String {
    let application = format!("serviceAddress: {address}, servicePort: {port}");
    let mut inbounds = String::new();
    for (service, inbound_port) in services.iter().zip(5002_u16..) {
        inbounds += &format!(
            "    - {{port: {inbound_port}, {application}, tags: {{kuma.io/service: {service}_shop_svc_80, kuma.io/protocol: http}}}}\n"
        );
    }
    format!(
        "\
type: Dataplane
mesh: default
name: app-{zone}
networking:
  address: {address}
  inbound:
{inbounds}"
    )
}
