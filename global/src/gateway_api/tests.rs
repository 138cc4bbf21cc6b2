mod edge;

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use torii_api::resources::system_change::{copy, create, remove};
use torii_api_types::gateway_api::{ApiObjectId, ReportForm, next_report};
use torii_api_types::status::ZoneKind;
use torii_proto::kuma::system::v1alpha1::{Zone as ZoneSpec, zone};
use torii_resource::gateway_api::status::{ACCEPTED, ApiCondition, ObjectStatus, PROGRAMMED, find};
use torii_resource::gateway_api::{GROUP, GatewayAddress, NamespacedName, is_kind};
use torii_resource::kinds::Zone;
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey, Stamp};
use torii_status_proto::status::v1::ZoneReport;
use torii_store::{Proposal, StoreConfig};

use super::placement::GatewayPlacement;
use super::*;
use crate::status::aggregate::Connection;

struct Fixture {
    summed: SummedStatus,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(StoreConfig::single("n1", dir.path()), None).await;
        let shared = SharedStatus::new("n1", CancellationToken::new());
        let fixture = Self {
            summed: SummedStatus::new(store.unwrap(), shared),
            _dir: dir,
        };
        fixture.create("Mesh", "default", None, json!({})).await;
        fixture
    }

    async fn create(&self, kind: &str, name: &str, zones: Option<&str>, spec: Value) {
        let mut resource = Resource {
            key: ResourceKey::new(kind, "", name),
            labels: [].into(),
            spec: spec.to_string().into(),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        resource
            .labels
            .extend(zones.map(|zones| (label::ZONES, zones)));
        let proposal = Proposal {
            changes: vec![create(resource)],
            ..Proposal::default()
        };
        self.summed.store.propose(proposal).await.unwrap();
    }

    fn placed(&self, zone: &str) -> Vec<String> {
        let view = self.summed.store.view();
        let placement = GatewayPlacement::new(&view);
        let objects = view
            .iter()
            .filter(|resource| is_kind(resource.key.kind.as_str()));
        let placed = objects.filter(|resource| placement.includes(zone, resource));
        let mut names: Vec<_> = placed.map(|resource| resource.key.name.clone()).collect();
        names.sort();
        names
    }

    async fn connect(&self, zone: &str, kind: &str) {
        self.create("Zone", zone, None, json!({})).await;
        let connection = Connection {
            number: 1,
            kind: ZoneKind::from_name(kind),
            ..Connection::default()
        };
        self.summed.shared.record_connect(zone, connection);
    }

    /// Sends a zone's first report at the latest revision. An older zone has no `gateway`.
    fn report(&self, zone: &str, gateway: Option<(ApiCondition, &str)>) {
        let gateway_api = gateway.map(|(programmed, address)| {
            let status = ObjectStatus {
                conditions: vec![ApiCondition::ok(ACCEPTED), programmed],
                addresses: vec![GatewayAddress {
                    r#type: None,
                    value: address.to_owned(),
                }],
                ..ObjectStatus::default()
            };
            next_report(
                &mut None,
                &StatusMap::unit(edge(), Arc::new(status)),
                usize::MAX,
                ReportForm::Shared,
            )
        });
        let view = self.summed.store.view();
        let report = ZoneReport {
            sequence: 1,
            epoch: view.epoch(),
            revision: view.revision().0,
            gateway_api,
            ..ZoneReport::default()
        };
        self.summed.shared.apply_report(zone, report);
    }

    fn programmed(&self) -> String {
        let status = Arc::clone(&self.summed.refreshed().statuses()[&edge()]);
        let condition = find(&status.conditions, PROGRAMMED).unwrap();
        let addresses: Vec<_> = status
            .addresses
            .iter()
            .map(|address| &*address.value)
            .collect();
        format!(
            "{:?} {} {addresses:?}: {}",
            condition.status, condition.reason, condition.message
        )
    }
}

fn edge() -> ApiObjectId {
    ApiObjectId {
        kind: "Gateway".into(),
        name: NamespacedName::new("shop", "edge"),
        global: true,
    }
}

fn listeners(certificates: Value) -> Value {
    json!([{ "name": "https", "tls": { "certificateRefs": certificates } }])
}

#[tokio::test]
async fn routes_and_permitted_certificates_follow_their_gateway() {
    let global = Fixture::new().await;
    let references = json!([{ "name": "own" }, { "name": "key", "namespace": "bank" }]);
    let gateway = json!({ "listeners": listeners(references) });
    global
        .create("Gateway", "edge.shop", Some("east"), gateway)
        .await;
    global
        .create("Gateway", "other.shop", Some("west"), json!({}))
        .await;
    let set = json!({ "parentRef": { "name": "other" }, "listeners": listeners(json!([{ "name": "set" }])) });
    global.create("ListenerSet", "more.shop", None, set).await;
    for secret in ["own.shop", "key.bank", "set.shop", "unused.shop"] {
        global.create("TLSSecret", secret, None, json!({})).await;
    }
    for (route, parent) in [
        ("a.shop", json!({ "name": "edge" })),
        ("b.shop", json!({ "name": "more", "kind": "ListenerSet" })),
        ("orphan.shop", json!({ "name": "missing" })),
    ] {
        global
            .create("HTTPRoute", route, None, json!({ "parentRefs": [parent] }))
            .await;
    }
    assert_eq!(global.placed("east"), ["a.shop", "edge.shop", "own.shop"]);
    assert_eq!(
        global.placed("west"),
        ["b.shop", "more.shop", "other.shop", "set.shop"]
    );

    let from = json!([{ "group": GROUP, "kind": "Gateway", "namespace": "shop" }]);
    let grant = json!({ "from": from, "to": [{ "group": "", "kind": "Secret" }] });
    global
        .create("ReferenceGrant", "grant.bank", None, grant)
        .await;
    assert!(global.placed("east").contains(&"key.bank".to_owned()));
    assert!(!global.placed("west").contains(&"key.bank".to_owned()));
    assert_eq!(global.placed("north"), [""; 0]);
    global.summed.store.shutdown().await;
}

#[tokio::test]
async fn no_zone_receives_gateway_or_certificate_after_their_mesh_is_deleted() {
    let global = Fixture::new().await;
    global.connect("east", "torii").await;
    let gateway = json!({ "listeners": listeners(json!([{ "name": "key" }])) });
    global.create("Gateway", "edge.shop", None, gateway).await;
    global
        .create("TLSSecret", "key.shop", None, json!({}))
        .await;
    assert_eq!(global.placed("east"), ["edge.shop", "key.shop"]);

    let view = global.summed.store.view();
    let mesh = view.get(&ResourceKey::new("Mesh", "", "default")).unwrap();
    let proposal = Proposal {
        changes: vec![remove(mesh)],
        ..Proposal::default()
    };
    global.summed.store.propose(proposal).await.unwrap();
    assert_eq!(global.placed("east"), [""; 0]);
    let problems = global.summed.report().problems;
    let [problem] = &problems[..] else {
        panic!("{problems:?}");
    };
    assert!(problem.is_error() && problem.reason.contains("Mesh default does not exist"));
    global.summed.store.shutdown().await;
}

#[tokio::test]
async fn misspelled_second_parent_gets_a_warning() {
    let global = Fixture::new().await;
    global.create("Gateway", "edge.shop", None, json!({})).await;
    let route = json!({ "parentRefs": [{ "name": "edge" }, { "name": "egde" }] });
    global.create("HTTPRoute", "cart.shop", None, route).await;
    let mut problems = global.summed.report().problems;
    problems.retain(|problem| problem.title().contains("cart.shop"));
    let [problem] = &problems[..] else {
        panic!("{problems:?}");
    };
    let expected = "spec.parentRefs[1]: the global control plane has no Gateway shop/egde";
    assert!(!problem.is_error() && problem.reason.starts_with(expected));
    global.summed.store.shutdown().await;
}

#[tokio::test]
async fn condition_is_false_in_any_zone_and_unknown_while_one_is_behind_or_disconnected() {
    let global = Fixture::new().await;
    let ok = |address| Some((ApiCondition::ok(PROGRAMMED), address));
    for (zone, kind) in [
        ("east", "torii"),
        ("west", "torii"),
        ("old", "torii"),
        ("kuma", "kuma"),
    ] {
        global.connect(zone, kind).await;
    }
    global.report("old", None);
    global.report("west", ok("b"));
    global.create("Gateway", "edge.shop", None, json!({})).await;
    global.report("east", ok("a"));
    assert!(global.programmed().starts_with("Unknown Pending"));

    global.report(
        "west",
        Some((ApiCondition::new(PROGRAMMED, false, "Invalid", "bad"), "b")),
    );
    let expected = r#"False Invalid ["a", "b"]: true in 1 of 2 zones; west: Invalid: bad"#;
    assert_eq!(global.programmed(), expected);

    global.report("west", ok("b"));
    assert_eq!(
        global.programmed(),
        r#"True Programmed ["a", "b"]: true in 2 of 2 zones"#
    );
    let SummedReport {
        gateways, problems, ..
    } = global.summed.report();
    assert_eq!(gateways.len(), 2);
    let [kuma, old] = &problems[..] else {
        panic!("{problems:?}");
    };
    assert!(kuma.reason.contains("is a Kuma zone") && !kuma.is_error());
    assert!(old.reason.contains("without Gateway API") && !old.is_error());

    global.summed.shared.record_disconnect("west", 1, "closed");
    assert!(
        global
            .programmed()
            .starts_with(r#"Unknown ZoneUnavailable ["a", "b"]"#)
    );
    global.summed.store.shutdown().await;
}

#[tokio::test]
async fn addresses_of_drained_zone_leave_status_without_its_report() {
    let global = Fixture::new().await;
    global.create("Gateway", "edge.shop", None, json!({})).await;
    for zone in ["east", "west"] {
        global.connect(zone, "torii").await;
        global.report(zone, Some((ApiCondition::ok(PROGRAMMED), zone)));
    }
    for (drain, addresses) in [
        (Some(zone::Drain::default()), r#"["west"]"#),
        (None, r#"["east", "west"]"#),
    ] {
        let spec = ZoneSpec {
            enabled: None,
            drain,
        };
        let east = Resource::new::<Zone>("", "east", &spec);
        let store = &global.summed.store;
        let stored = store.view().get(&east.key).cloned();
        let proposal = Proposal {
            changes: Vec::from_iter(copy(east, stored.as_deref())),
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
        let programmed = global.programmed();
        assert!(programmed.contains(addresses), "{programmed}");
    }
}

#[tokio::test]
async fn named_zone_that_cannot_serve_and_route_without_gateway_are_errors() {
    let global = Fixture::new().await;
    global.connect("kuma", "kuma").await;
    global
        .create("Gateway", "edge.shop", Some("kuma,typo"), json!({}))
        .await;
    let route = json!({ "parentRefs": [{ "name": "missing" }] });
    global.create("HTTPRoute", "a.shop", None, route).await;
    assert!(global.programmed().starts_with("False ZoneUnavailable"));
    let problems = global.summed.report().problems;
    assert!(problems.iter().all(ReportedProblem::is_error));
    let resources: Vec<_> = problems.iter().map(ReportedProblem::title).collect();
    assert_eq!(
        resources,
        ["Gateway edge.shop", "Gateway edge.shop", "HTTPRoute a.shop"]
    );
    global.summed.store.shutdown().await;
}
