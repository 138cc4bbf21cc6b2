use torii_ads::{Feedback, ProxyEvent, ProxyProgress, Rejection, TrialOutcome};
use torii_render::{DataplaneFeatures, TypeUrl};
use torii_resource::Revision;

use crate::engine::snapshot_cache::SnapshotCache;
use crate::engine::tests::{engine, write};
use crate::proxies::instance_id::ProxyInstanceId;
use crate::testing::{TestZone, authenticated_proxy, gateway, id, token};

const GATEWAY: &str = "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: edge}}], \
    conf: {listeners: [{port: 8080, protocol: HTTP}]}}";
const PATCH: &str = "{type: ProxyTemplate, mesh: default, name: buffer, selectors: [{match: {kuma.io/service: edge}}], \
    conf: {imports: [gateway-proxy], modifications: [{listener: {operation: patch, value: 'perConnectionBufferLimitBytes: LIMIT'}}]}}";
const ROUTE: &str = "{type: MeshGatewayRoute, mesh: default, name: web, selectors: [{match: {kuma.io/service: edge}}], \
    conf: {http: {hostnames: [HOSTS], rules: [{matches: [{path: {match: PREFIX, value: /}}], \
    backends: [{destination: {kuma.io/service: web}}]}]}}}";
/// A listener with a custom filter keeps its whole route table.
const FILTER_PATCH: &str = "{type: ProxyTemplate, mesh: default, name: filter, selectors: [{match: {kuma.io/service: edge}}], \
    conf: {imports: [gateway-proxy], modifications: [{httpFilter: {operation: addFirst, value: 'name: unknown-filter'}}]}}";

#[tokio::test]
async fn patch_is_not_saved_as_accepted_while_nack_remains() {
    let zone = TestZone::synced().await;
    write(&zone, &gateway("gw", "edge")).await;
    write(&zone, GATEWAY).await;
    let snapshots = SnapshotCache::default();
    let (mut engine, _handle) = engine(&zone, &snapshots);
    let proxy = authenticated_proxy("gw", &token("gw"));
    let _stream = snapshots.open(
        &proxy,
        DataplaneFeatures::default(),
        &ProxyInstanceId::default(),
    );
    let reporter = engine.status_table().open(id("gw"), String::new());
    let nack = Rejection {
        type_url: TypeUrl::Listener,
        resource: "edge:HTTP:8080".to_owned(),
        message: "cannot bind".to_owned(),
        revision: Revision(5),
        is_served_without_logs: false,
    };

    let mut saved = Vec::new();
    for (limit, rejections) in [("1024", vec![]), ("2048", vec![nack]), ("4096", vec![])] {
        write(&zone, &PATCH.replace("LIMIT", limit)).await;
        engine.rebuild(&zone.store.view()).await;
        let feedback = Feedback {
            sequence: engine.containment.proxies[&id("gw")].sequence,
            ..Feedback::default()
        };
        reporter.report(ProxyEvent::Progress(ProxyProgress {
            rejections,
            feedback: Some(Box::new(feedback)),
            ..ProxyProgress::default()
        }));
        engine.handle_feedback().await;
        let inputs = &engine.containment.proxies[&id("gw")].latest.inputs;
        saved.push(engine.containment.records.accepted_patches(inputs));
    }
    assert_eq!(saved[0], saved[1], "the rejected version was saved");
    assert_ne!(saved[0], saved[2], "the accepted version was not saved");
    zone.shutdown().await;
}

#[tokio::test]
async fn tables_are_tried_before_switch_that_follows_nack() {
    let zone = TestZone::synced().await;
    let hosts: Vec<_> = (0..60).map(|n| format!("host-{n}.example.com")).collect();
    write(&zone, &gateway("gw", "edge")).await;
    write(&zone, GATEWAY).await;
    write(&zone, &ROUTE.replace("HOSTS", &hosts.join(", "))).await;
    write(&zone, FILTER_PATCH).await;
    let snapshots = SnapshotCache::default();
    let (mut engine, _handle) = engine(&zone, &snapshots);
    let _stream = snapshots.open(
        &authenticated_proxy("gw", &token("gw")),
        DataplaneFeatures::default(),
        &ProxyInstanceId::default(),
    );
    let reporter = engine.status_table().open(id("gw"), String::new());
    engine.rebuild(&zone.store.view()).await;

    let mut has_tried_table = false;
    for round in 0..=100 {
        assert!(round < 100, "the listener never switched");
        let desired = engine.containment.proxies[&id("gw")].desired();
        let listener = desired
            .snapshot
            .get(TypeUrl::Listener, "edge:HTTP:8080")
            .unwrap();
        if listener.scoped {
            break;
        }
        let examination = desired.examination.as_ref().unwrap();
        let suspect = (TypeUrl::Listener, listener.shared_name());
        let mut feedback = Feedback {
            sequence: examination.sequence,
            unexamined: [(suspect, listener.version.clone())].into(),
            ..Feedback::default()
        };
        if let Some(trial) = &examination.trial {
            has_tried_table |= trial.subject == TypeUrl::Route;
            let tried = trial.resources.of_type(trial.subject).next().unwrap();
            feedback.trial = if String::from_utf8_lossy(&tried.body).contains("unknown-filter") {
                Some(TrialOutcome::Rejected("no such filter".to_owned()))
            } else {
                Some(TrialOutcome::Accepted)
            };
        }
        reporter.report(ProxyEvent::Progress(ProxyProgress {
            feedback: Some(Box::new(feedback)),
            ..ProxyProgress::default()
        }));
        engine.handle_feedback().await;
    }
    assert!(has_tried_table, "the listener switched to untried tables");
    zone.shutdown().await;
}
