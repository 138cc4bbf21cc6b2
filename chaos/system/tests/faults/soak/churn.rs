//! One round of churn. It creates resources, tokens and proxies with new names and removes them
//! again, so any state that remains is a leak.
//!
//! Only the services of sidecars repeat, because the VIP of a service stays reserved for 30 days
//! (decision 015).

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use torii_api_types::tokens::{DataplaneTokenRequest, RevokeRequest, UserTokenRequest};
use torii_client::{ClientError, RestClient};
use torii_local::wait_until;
use torii_resource::registry;
use torii_system_tests::raw_client::Port;
use torii_system_tests::route_api::{RouteApi, RouteSpec};
use torii_testing::ConnectionFault;

use super::simulated_proxy::SimulatedProxy;
use crate::DEADLINE;
use crate::links::Link;
use crate::site::{self, ProxyRole, TwoZoneSite, ZONES};

const ROUTES_PER_ROUND: usize = 5;
const SERVICES: usize = 8;
/// Short, because the record of a token is kept until it expires.
const TOKEN_LIFETIME: &str = "3m";

/// Runs the round with this number. Costly steps run only in some rounds. Their periods are odd, so
/// that they alternate between the zones.
pub(super) async fn round(site: &TwoZoneSite, number: usize) {
    let zone = number % ZONES.len();
    let has_new_mesh = number % 15 == 7;
    let round = Round {
        site,
        number,
        zone,
        mesh: if has_new_mesh {
            format!("mesh-{number}")
        } else {
            "default".to_owned()
        },
        global: site.deployment.client().unwrap(),
        zone_api: site.deployment.zone_client(ZONES[zone]).unwrap(),
    };
    if has_new_mesh {
        round.apply(&[site::mesh(&round.mesh, "1h")]).await;
    }
    let revision = round.apply(&round.resources()).await;
    round.connect_simulated_proxies().await;
    if number % 25 == 3 {
        round.run_envoy().await;
    }
    let undo = || round.global.undo(&revision, false);
    retry("undo the changes", undo).await;
    if has_new_mesh {
        delete(&round.global, "Mesh", "", &round.mesh).await;
    }
    if number % 11 == 5 {
        round.revoke_user_token().await;
    }
    if number % 5 == 4 {
        round.reconnect().await;
    }
}

struct Round<'a> {
    site: &'a TwoZoneSite,
    number: usize,
    zone: usize,
    mesh: String,
    global: RestClient,
    zone_api: RestClient,
}

impl Round<'_> {
    fn name(&self, prefix: &str) -> String {
        format!("{prefix}-{}", self.number)
    }

    /// Applies resources and returns their revision.
    async fn apply(&self, resources: &[Value]) -> String {
        let apply = self
            .global
            .apply(site::yaml(resources), |_, _| String::new());
        apply.await.unwrap().revision.to_string()
    }

    /// Returns routes and a policy for the permanent gateways, and a new HTTPS gateway.
    fn resources(&self) -> Vec<Value> {
        let mesh = &self.mesh;
        let name = self.name("gateway");
        let hostname = format!("{name}.example.com");
        let issued = rcgen::generate_simple_self_signed([hostname.clone()]).unwrap();
        let pem = issued.cert.pem() + &issued.signing_key.serialize_pem();
        let service = |name: &str| json!([{"match": {"kuma.io/service": name}}]);
        let tls = json!({"mode": "TERMINATE", "certificates": [{"secret": name}]});
        let listener = json!({"port": 8443, "protocol": "HTTPS", "hostname": hostname, "tls": tls});
        let mut route = RouteApi::MeshGatewayRoute.route(&RouteSpec {
            name: &name,
            gateway: &name,
            hostname: &hostname,
            prefix: "/",
            backend: &self.service(),
        });
        route["mesh"] = json!(mesh);
        let mut resources = vec![
            json!({"type": "Secret", "mesh": mesh, "name": name, "data": STANDARD.encode(pem)}),
            json!({
                "type": "MeshGateway", "mesh": mesh, "name": name,
                "selectors": service(&name), "conf": {"listeners": [listener]},
            }),
            route,
            json!({
                "type": "Timeout", "mesh": "default", "name": self.name("timeout"),
                "sources": service(site::GATEWAY_SERVICE),
                "destinations": service(&site::service_tag(&self.name("route-0"))),
                "conf": {"connectTimeout": "3s"},
            }),
        ];
        let names = (0..ROUTES_PER_ROUND).map(|index| self.name(&format!("route-{index}")));
        resources.extend(names.map(|name| site::route(&name, &name)));
        resources
    }

    fn service(&self) -> String {
        format!("service-{}", self.number % SERVICES)
    }

    /// Returns a Dataplane with an address of its own.
    fn dataplane(&self, name: &str, mut networking: Value) -> Value {
        let net = self.site.deployment.layout().net;
        networking["address"] = json!(format!(
            "127.{}.{net}.{}",
            1 + self.number / 250 % 250,
            1 + self.number % 250
        ));
        json!({"type": "Dataplane", "mesh": self.mesh, "name": name, "networking": networking})
    }

    fn sidecar(&self, name: &str) -> (Value, Value) {
        let tags = json!({"kuma.io/service": self.service(), "instance": name});
        let inbound = json!({"port": 5201, "servicePort": 5101, "tags": tags});
        (self.dataplane(name, json!({"inbound": [inbound]})), tags)
    }

    /// Connects a gateway and a sidecar. One stops gracefully. The other is lost and then deleted.
    async fn connect_simulated_proxies(&self) {
        let gateway = self.name("gateway");
        let sidecar = self.name("sidecar");
        let tags = json!({"kuma.io/service": gateway});
        let networking = json!({"gateway": {"type": "BUILTIN", "tags": tags}});
        let dataplane = self.dataplane(&gateway, networking);
        let gateway_proxy = self.connect(&dataplane, &tags, "builtin-gateway").await;
        let (dataplane, tags) = self.sidecar(&sidecar);
        let sidecar_proxy = self.connect(&dataplane, &tags, "sidecar").await;
        let mut proxies = [(gateway, gateway_proxy), (sidecar, sidecar_proxy)];
        proxies.rotate_left(self.number / ZONES.len() % 2);
        let [(_, stopped), (lost_name, lost)] = proxies;
        stopped.stop().await;
        drop(lost);
        delete(&self.zone_api, "Dataplane", &self.mesh, &lost_name).await;
    }

    async fn connect(&self, dataplane: &Value, tags: &Value, kind: &str) -> SimulatedProxy {
        let tags: BTreeMap<String, String> = serde_json::from_value(tags.clone()).unwrap();
        let request = DataplaneTokenRequest {
            name: dataplane["name"].as_str().unwrap().to_owned(),
            mesh: self.mesh.clone(),
            tags: Some(
                tags.into_iter()
                    .map(|(key, value)| (key, vec![value]))
                    .collect(),
            ),
            r#type: kind.to_owned(),
            valid_for: TOKEN_LIFETIME.to_owned(),
            ..DataplaneTokenRequest::default()
        };
        let issue = || self.global.issue_dataplane_token(&request);
        let token = retry("issue a dataplane token", issue).await;
        let layout = self.site.deployment.layout();
        let address = (layout.zone_address(self.zone), 5678).into();
        let port = Port::secure(address, &layout.zone_ca(ZONES[self.zone]), None);
        let connect = || SimulatedProxy::connect(&port, dataplane, &token);
        let proxy = wait_until("the proxy has its clusters", DEADLINE, connect);
        proxy.await.unwrap()
    }

    /// Runs an agent with a real Envoy until it has acknowledged its configuration.
    async fn run_envoy(&self) {
        let name = self.name("envoy");
        let deployment = &self.site.deployment;
        let document = self.sidecar(&name).0.to_string();
        let agent = deployment
            .stopped_proxy(ZONES[self.zone], &name, &document)
            .await
            .unwrap();
        agent.set_flag("--drain-time", "1s");
        agent.start().await.unwrap();
        wait_until("the new Envoy is configured", DEADLINE, || async {
            tokio::time::sleep(std::time::Duration::from_millis(250)).await;
            let status = self
                .zone_api
                .status()
                .await
                .map_err(|error| error.to_string())?;
            let mut proxies = status.zones.iter().flat_map(|zone| &zone.proxies);
            let is_done = proxies.any(|proxy| proxy.id.ends_with(&name) && proxy.acknowledged > 0);
            is_done.then_some(()).ok_or_else(|| format!("{status:?}"))
        })
        .await
        .unwrap();
        agent.stop().await;
    }

    async fn revoke_user_token(&self) {
        let request = UserTokenRequest {
            name: self.name("user"),
            groups: None,
            valid_for: TOKEN_LIFETIME.to_owned(),
        };
        retry("issue a user token", || {
            self.global.issue_user_token(&request)
        })
        .await;
        let request = RevokeRequest {
            name: request.name,
            ..RevokeRequest::default()
        };
        retry("revoke a user token", || {
            self.global.revoke_tokens(&request)
        })
        .await;
    }

    /// Makes the zone and one of its agents reconnect.
    async fn reconnect(&self) {
        let zone = self.zone;
        let role = ProxyRole::ALL[self.number % ProxyRole::ALL.len()];
        self.site.links.set(ConnectionFault::Reset, |link| {
            link == Link::AgentToZone { zone, role }
                || matches!(link, Link::ZoneToGlobal { zone: from, .. } if from == zone)
        });
        // The fault proxies need a moment to see the fault.
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        self.site.links.heal();
    }
}

/// Deletes a resource unless it is gone already.
async fn delete(client: &RestClient, kind: &str, mesh: &str, name: &str) {
    let kind = &registry::by_name(kind).unwrap().descriptor;
    retry(&format!("delete {name}"), || async {
        match client.delete(kind, mesh, name).await {
            Err(error) if error.status() != Some(404) => Err(error),
            _ => Ok(()),
        }
    })
    .await;
}

/// Repeats a request until it succeeds, because it may depend on a change that is still propagating.
async fn retry<T, F>(description: &str, request: impl Fn() -> F) -> T
where
    F: Future<Output = Result<T, ClientError>>,
{
    let attempt = || async { request().await.map_err(|error| error.to_string()) };
    wait_until(description, DEADLINE, attempt).await.unwrap()
}
