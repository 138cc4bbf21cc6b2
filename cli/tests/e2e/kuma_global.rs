//! Runs a Torii zone against a fake global control plane that replays a recording of Kuma 2.13.9.

mod fake_global;
mod zone;

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use serde_json::Value;
use tonic::Status;
use torii_local::{LocalDeployment, wait_until};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryResponse, Resource};
use torii_proto::kuma::mesh::v1alpha1::{Dataplane, KumaResource};

use fake_global::{FakeKumaGlobal, State};
use zone::ZoneProcess;

use crate::kuma_fixtures::load_fixture;
use crate::recorded::{load_recording, message, messages, text};
use crate::{DEADLINE, without_envoy};

const RECORDING: &str = "kds/reconnect-and-changes.jsonl";
const ZONE: &str = "east";
/// KDS names of the recorded gateways, sorted.
const GATEWAYS: [&str; 2] = [
    "edge-gateway-west-5fzvf29wvzv44zz4",
    "edge-gateway-x7d7z4729b7688d4",
];
const ROUTE: &str = "edge-gateway-route-cw479fw85vvw25cx";

/// Starts the fake global control plane and a zone. The deployment only provides their addresses
/// and directory.
async fn start(recording: &[Value]) -> (LocalDeployment, FakeKumaGlobal, ZoneProcess) {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let mut address = deployment.layout().node_address(0).octets();
    address[3] = 31;
    let global = FakeKumaGlobal::start(address.into(), &deployment.layout().dir, recording).await;
    let zone = ZoneProcess::start(&deployment, &global).await;
    (deployment, global, zone)
}

/// Checks that the zone has acknowledged every response on the latest stream, except those of the
/// types in `except`.
fn check_all_acknowledged(state: &State, except: &[&str]) -> Result<(), String> {
    let stream = state.latest_stream()?;
    let missing: Vec<_> = stream
        .sent
        .iter()
        .filter(|response| !except.contains(&response.type_url.as_str()))
        .filter(|response| !stream.is_acknowledged(response))
        .map(|response| response.type_url.as_str())
        .collect();
    let subscribed = stream
        .requests
        .iter()
        .filter(|request| request.response_nonce.is_empty())
        .count();
    // One subscription is for a Torii-specific type, which Kuma ignores.
    (missing.is_empty() && !stream.sent.is_empty() && stream.sent.len() + 1 >= subscribed)
        .then_some(())
        .ok_or_else(|| format!("{subscribed} subscriptions; unacknowledged responses: {missing:?}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn zone_syncs_resources_and_changes_from_kuma_global() {
    let recording = load_recording(RECORDING);
    check_sync(&recording).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_syncs_resources_and_changes_from_fixture_global() {
    check_sync(&load_fixture("kds", "connect")).await;
}

async fn check_sync(recording: &[Value]) {
    let (deployment, global, zone) = start(recording).await;
    zone.wait_for_resources("meshgateways", &GATEWAYS).await;
    zone.wait_for_resources("meshgatewayroutes", &[ROUTE]).await;
    let gateways = zone.list("meshgateways").await.unwrap();
    for (gateway, name) in gateways.iter().zip(["edge-gateway-west", "edge-gateway"]) {
        assert_eq!(gateway["labels"]["kuma.io/origin"], "global");
        assert_eq!(gateway["labels"]["kuma.io/display-name"], name);
    }
    global
        .wait_for("all responses are acknowledged", |state| {
            check_all_acknowledged(state, &[])
        })
        .await;
    {
        let state = global.state();
        assert_kuma_compatible(&state, recording);
    }

    // Replay the recorded changes, which create, update and delete a route.
    let changes: Vec<DeltaDiscoveryResponse> =
        messages(recording, "GlobalToZoneSync", "server->client")
            .map(message)
            .filter(|change: &DeltaDiscoveryResponse| change.type_url == "MeshGatewayRoute")
            .skip(1)
            .collect();
    let [create, change, remove] = changes.try_into().unwrap();
    let demo = create.resources[0]
        .name
        .trim_end_matches(".default")
        .to_owned();
    global.push(create);
    zone.wait_for_resources("meshgatewayroutes", &[ROUTE, &demo])
        .await;
    let before = zone.list("meshgatewayroutes").await.unwrap();
    global.push(change);
    wait_until("the zone receives the update", DEADLINE, || async {
        let current = zone.list("meshgatewayroutes").await?;
        (current != before)
            .then_some(())
            .ok_or_else(|| format!("{current:?}"))
    })
    .await
    .unwrap();
    global.push(remove);
    zone.wait_for_resources("meshgatewayroutes", &[ROUTE]).await;
    global
        .wait_for("the changes are acknowledged", |state| {
            check_all_acknowledged(state, &[])
        })
        .await;
    drop(zone);
    deployment.stop().await;
}

/// Asserts that the headers, node, subscriptions and ACKs on the zone's first stream are what Kuma
/// expects.
fn assert_kuma_compatible(state: &State, recording: &[Value]) {
    let stream = state.latest_stream().unwrap();
    let header = |name: &str| -> Vec<&str> {
        stream
            .headers
            .get_all(name)
            .iter()
            .map(|value| value.to_str().unwrap())
            .collect()
    };
    assert_eq!(header("client-id"), [ZONE]);
    assert_eq!(header("kds-version"), ["v3"]);
    assert_eq!(header("version").len(), 1);
    let features = header("features");
    assert!(features.contains(&"hash-suffix"), "{features:?}");
    assert!(
        !features.contains(&"zone-ping-health"),
        "the zone never calls HealthCheck, so advertising this feature would get it disconnected"
    );
    let subscriptions: Vec<_> = stream
        .requests
        .iter()
        .filter(|request| request.response_nonce.is_empty())
        .collect();
    let types: BTreeSet<&str> = subscriptions
        .iter()
        .map(|request| request.type_url.as_str())
        .collect();
    assert_eq!(
        types.len(),
        subscriptions.len(),
        "each type must be subscribed once"
    );
    let kuma_types: BTreeSet<&str> = messages(recording, "GlobalToZoneSync", "client->server")
        .map(|event| text(&event["decoded"], "typeUrl"))
        .collect();
    let extra_types: Vec<_> = types
        .difference(&kuma_types)
        .filter(|name| !torii_resource::registry::is_torii_only(name))
        .collect();
    assert_eq!(
        extra_types,
        [
            &"MeshOpenTelemetryBackend",
            &"MeshZoneAddress",
            &"torii.Progress"
        ],
        "all types but these, of Kuma 2.14 and Torii, and those of Gateway API must also be requested by a Kuma 2.13 zone"
    );
    for request in &subscriptions {
        assert_eq!(request.resource_names_subscribe, ["*"]);
        assert!(request.initial_resource_versions.is_empty());
    }
    assert!(subscriptions[0].node.as_ref().unwrap().metadata.is_some());
    for request in &stream.requests {
        assert_eq!(request.node.as_ref().unwrap().id, ZONE);
        assert!(request.error_detail.is_none(), "{:?}", request.error_detail);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn deleting_all_gateways_from_kuma_global_requires_approval() {
    let recording = load_recording(RECORDING);
    check_mass_deletion(&recording).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleting_all_gateways_from_fixture_global_requires_approval() {
    check_mass_deletion(&load_fixture("kds", "connect")).await;
}

async fn check_mass_deletion(recording: &[Value]) {
    let (deployment, global, zone) = start(recording).await;
    zone.wait_for_resources("meshgateways", &GATEWAYS).await;
    global.clear_resources("MeshGateway");
    global.close_stream(Some(Status::unavailable("the global restarts")));
    wait_until("status reports the pending approval", DEADLINE, || async {
        let reason = zone.status().await?.zones[0].fence_reason.clone();
        let is_reported = reason.contains("MeshGateway") && reason.contains("accept-global");
        is_reported.then_some(()).ok_or(reason)
    })
    .await
    .unwrap();
    {
        let state = global.state();
        assert_eq!(state.global_to_zone.len(), 2);
        let stream = state.latest_stream().unwrap();
        assert!(
            stream
                .first_response("MeshGateway")
                .unwrap()
                .resources
                .is_empty()
        );
        let ack = stream
            .requests
            .iter()
            .find(|request| !request.response_nonce.is_empty());
        assert!(
            ack.is_none(),
            "no part of a pending sync may be acknowledged: {ack:?}"
        );
    }
    zone.wait_for_resources("meshgateways", &GATEWAYS).await;
    zone.wait_for_resources("meshgatewayroutes", &[ROUTE]).await;

    zone.torii(&["zone", "accept-global"], "").await;
    zone.wait_for_resources("meshgateways", &[]).await;
    zone.wait_for_resources("meshgatewayroutes", &[ROUTE]).await;
    global
        .wait_for("the empty response is acknowledged", |state| {
            check_all_acknowledged(state, &[])
        })
        .await;
    wait_until("the fence reason is cleared", DEADLINE, || async {
        let reason = zone.status().await?.zones[0].fence_reason.clone();
        reason.is_empty().then_some(()).ok_or(reason)
    })
    .await
    .unwrap();
    drop(zone);
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn zone_reconnects_after_any_kuma_stream_close_status() {
    let recording = load_recording(RECORDING);
    check_reconnects(&recording).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_reconnects_after_fixture_global_closes_stream() {
    check_reconnects(&load_fixture("kds", "connect")).await;
}

async fn check_reconnects(recording: &[Value]) {
    let (deployment, global, zone) = start(recording).await;
    // Kuma also closes streams with OK, for example on shutdown. Old versions do not implement the
    // service.
    let close_statuses = [
        None,
        Some(Status::unavailable("draining")),
        Some(Status::unimplemented("unknown service")),
        Some(Status::internal("nack")),
    ];
    for (index, status) in close_statuses.into_iter().enumerate() {
        let streams = index + 1;
        global
            .wait_for("the zone is synced", |state| {
                (state.global_to_zone.len() == streams)
                    .then_some(())
                    .ok_or_else(|| format!("{} streams", state.global_to_zone.len()))?;
                check_all_acknowledged(state, &[])
            })
            .await;
        global.close_stream(status);
    }
    global
        .wait_for("the zone is synced again", |state| {
            check_all_acknowledged(state, &[])
        })
        .await;
    wait_until("status reports the zone as connected", DEADLINE, || async {
        let zone = zone.status().await?.zones[0].clone();
        (zone.connected == Some(true) && zone.fence_reason.is_empty())
            .then_some(())
            .ok_or_else(|| format!("{zone:?}"))
    })
    .await
    .unwrap();
    zone.wait_for_resources("meshgateways", &GATEWAYS).await;
    drop(zone);
    deployment.stop().await;
}

/// Returns the Dataplanes that the recorded Kuma zone sent, by display name.
fn recorded_dataplanes(recording: &[Value]) -> BTreeMap<String, (Resource, KumaResource)> {
    messages(recording, "ZoneToGlobalSync", "client->server")
        .map(message::<DeltaDiscoveryResponse>)
        .filter(|response| response.type_url == "Dataplane")
        .flat_map(|response| response.resources)
        .map(|resource| {
            let body =
                KumaResource::decode(resource.resource.as_ref().unwrap().value.as_slice()).unwrap();
            let name = body.meta.as_ref().unwrap().labels["kuma.io/display-name"].clone();
            (name, (resource, body))
        })
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma recordings"]
async fn zone_sends_dataplanes_with_kuma_names_and_labels() {
    let recording = load_recording(RECORDING);
    check_sent_dataplanes(&recording).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_sends_dataplanes_like_fixture_zone() {
    check_sent_dataplanes(&load_fixture("kds", "connect")).await;
}

async fn check_sent_dataplanes(recording: &[Value]) {
    const BLUE: &str = "
type: Dataplane
mesh: default
name: blue-east
networking:
  address: 127.0.0.1
  inbound:
    - port: 9001
      tags:
        kuma.io/service: blue
        kuma.io/protocol: http
";
    let (deployment, global, zone) = start(recording).await;
    zone.wait_for_resources("meshgateways", &GATEWAYS).await;
    zone.torii(&["apply", "-f", "-"], BLUE).await;
    let sent_dataplanes = |state: &State| {
        let responses = state
            .zone_to_global
            .iter()
            .flat_map(|stream| &stream.responses);
        let dataplanes: Vec<_> = responses
            .filter(|response| response.type_url == "Dataplane")
            .cloned()
            .collect();
        Ok::<_, String>(dataplanes)
    };
    let (name, response) = global
        .wait_for("the zone sends the Dataplane", |state| {
            let responses = sent_dataplanes(state)?;
            let found = responses.iter().find_map(|response| {
                let resource = response.resources.first()?;
                Some((resource.name.clone(), response.clone()))
            });
            found.ok_or_else(|| format!("{responses:?}"))
        })
        .await;
    let (recorded, kuma) = &recorded_dataplanes(recording)["blue-east"];
    assert_eq!(name, recorded.name);
    assert_eq!(response.control_plane.unwrap().identifier, ZONE);
    assert!(
        response.system_version_info.is_empty(),
        "checkpoints must be sent only to Torii peers"
    );
    let any = response.resources[0].resource.as_ref().unwrap();
    assert_eq!(any.type_url, recorded.resource.as_ref().unwrap().type_url);
    let torii = KumaResource::decode(any.value.as_slice()).unwrap();
    let torii_meta = torii.meta.clone().unwrap();
    let kuma_meta = kuma.meta.clone().unwrap();
    assert_eq!(torii_meta.name, kuma_meta.name);
    assert_eq!(torii_meta.mesh, kuma_meta.mesh);
    assert_eq!(torii_meta.labels, kuma_meta.labels);
    assert!(torii_meta.version.is_empty());
    let spec = |body: &KumaResource| {
        let any = body.spec.clone().unwrap();
        (
            any.type_url,
            Dataplane::decode(any.value.as_slice()).unwrap(),
        )
    };
    assert_eq!(spec(&torii), spec(kuma));

    zone.torii(&["delete", "dataplane", "blue-east"], "").await;
    global
        .wait_for("the zone sends the deletion", |state| {
            let responses = sent_dataplanes(state)?;
            let removed = responses
                .iter()
                .any(|response| response.removed_resources == [name.clone()]);
            removed
                .then_some(())
                .ok_or_else(|| format!("{responses:?}"))
        })
        .await;
    {
        let state = global.state();
        let subscribed: BTreeSet<&str> = messages(recording, "ZoneToGlobalSync", "server->client")
            .map(|event| text(&event["decoded"], "typeUrl"))
            .collect();
        let responded_types: BTreeSet<&str> = state.zone_to_global[0]
            .responses
            .iter()
            .map(|response| response.type_url.as_str())
            .collect();
        assert_eq!(
            responded_types, subscribed,
            "every subscription must get a response, including unsupported kinds"
        );
    }
    drop(zone);
    deployment.stop().await;
}
