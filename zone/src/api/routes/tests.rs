use std::sync::Arc;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use serde_json::Value;
use tokio::sync::{Notify, watch};
use tower::ServiceExt as _;

use torii_api::admin::audit::AuditPage;
use torii_api::resources::system_change::{create, create_secret};
use torii_api::{Api, ServerInfo, router_with};
use torii_auth::token::{UserClaims, issue};
use torii_auth::{SigningKey, TokenFamily};
use torii_resource::format::universal;
use torii_resource::{Mode, Resource, Stamp};
use torii_runtime::Shutdown;

use super::{ZoneRouteState, own};
use crate::api::proxy_query::ProxyQueryHandler;
use crate::failover::replication::ReplicationTracker;
use crate::kds_client::KdsClientStatus;
use crate::proxies::inventory::ProxyInventory;
use crate::storage::replica;
use crate::testing::TestZone;

struct World {
    zone: TestZone,
    picture: Arc<ZoneRouteState>,
    key: SigningKey,
}

impl World {
    async fn new() -> Self {
        let zone = TestZone::following().await;
        let key = SigningKey::generate().unwrap();
        let secret = create_secret(TokenFamily::User.signing_key(1), &key.to_pem().unwrap());
        zone.commit(vec![secret], None).await;
        zone.settled().await;
        let door = &zone.door;
        let picture = ZoneRouteState {
            insight: ProxyQueryHandler {
                zone: "east".into(),
                engine: door.engine.clone(),
                slots: door.slots.clone(),
                backends: zone.backends.clone(),
            },
            store: zone.store.clone(),
            census: ProxyInventory::new(
                door.engine.picture(),
                door.slots.clone(),
                door.reports.clone(),
            ),
            standing: Arc::new(watch::Sender::new(KdsClientStatus::default())),
            again: Arc::new(Notify::new()),
            rivals: crate::proxies::name_conflicts::NameConflicts::default(),
            board: torii_reconcile::ReconcileStatus::default(),
            own_ends: Vec::new(),
            certificates: watch::Sender::default().subscribe(),
            second_copies: ReplicationTracker::default(),
            shutdown: Shutdown::new(),
        };
        Self {
            picture: Arc::new(picture),
            zone,
            key,
        }
    }

    async fn send(
        &self,
        method: &str,
        path: &str,
        user: Option<UserClaims>,
    ) -> (StatusCode, Value) {
        self.send_body((method, path), user, Body::empty()).await
    }

    async fn send_body(
        &self,
        (method, path): (&str, &str),
        user: Option<UserClaims>,
        body: Body,
    ) -> (StatusCode, Value) {
        let keys = self.zone.door.keys.clone();
        let mode = Mode::Zone("east".to_owned());
        let api = Api::new(
            self.zone.store.clone(),
            mode,
            keys,
            ServerInfo::this_process("east"),
        );
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "east");
        if let Some(user) = user {
            let hour = std::time::Duration::from_secs(3600);
            let now = torii_runtime::clock::now();
            let token = issue(&user, &self.key, 1, now, hour).unwrap();
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.body(body).unwrap();
        let routes = own().with(self.picture.insight.clone());
        let router = router_with(api, routes.with(Arc::clone(&self.picture)));
        let response = router.oneshot(request).await.unwrap();
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        (status, serde_json::from_slice(&body).unwrap_or_default())
    }
}

#[tokio::test]
async fn status_says_how_far_the_zone_is_and_why_it_does_not_follow() {
    let world = World::new().await;
    world.picture.standing.send_modify(|standing| {
        standing.guard = "another cluster".to_owned();
        standing.error = "refused".to_owned();
    });
    let (status, document) = world
        .send("GET", "/torii/status", Some(UserClaims::admin()))
        .await;
    assert_eq!(status, 200);
    assert_eq!(
        (&document["epoch"], &document["clusterId"]),
        (&1.into(), &"cluster".into())
    );
    let zone = &document["zones"][0];
    assert_eq!(
        (&zone["revision"], &zone["connected"]),
        (&5.into(), &false.into())
    );
    assert_eq!(zone["guard"], "another cluster");
    assert_eq!(zone["error"], "refused");
    world.zone.end().await;
}

#[tokio::test]
async fn an_accepted_global_is_remembered_and_tried_at_once() {
    let world = World::new().await;
    let admin = || Some(UserClaims::admin());
    assert_eq!(
        world.send("POST", "/torii/accept-global", admin()).await.0,
        200
    );
    let (_, audit) = world.send("GET", "/torii/audit", admin()).await;
    let audit: AuditPage = serde_json::from_value(audit).unwrap();
    let noted = audit.records.iter().find(|record| {
        let mut changes = record.changes.iter();
        changes.any(|change| change.key.kind.as_str() == "Global")
    });
    assert_eq!(noted.unwrap().by, "user mesh-system:admin");
    assert!(
        replica::memory(&world.zone.store.view())
            .unwrap()
            .accepted_once
    );
    // Kept for whoever waits for it next.
    world.picture.again.notified().await;
    world.zone.end().await;
}

#[tokio::test]
async fn nobody_and_a_user_without_rights_do_not_decide_which_global_is_followed() {
    let world = World::new().await;
    let user = UserClaims {
        name: "jo".to_owned(),
        groups: Vec::new(),
    };
    for (user, expected) in [(None, 401), (Some(user), 403)] {
        let (status, _) = world.send("POST", "/torii/accept-global", user).await;
        assert_eq!(status, expected);
    }
    assert_eq!(world.send("GET", "/torii/status", None).await.0, 401);
    assert!(
        !replica::memory(&world.zone.store.view())
            .unwrap()
            .accepted_once
    );
    world.zone.end().await;
}

/// A gateway with a route to `/api`.
fn gateway() -> Vec<torii_store::Change> {
    let documents = [
        "{type: Dataplane, mesh: default, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: \
         {kuma.io/service: gw}}}}",
        "{type: MeshGateway, mesh: default, name: edge, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: \
         [{port: 8080, protocol: HTTP}]}}",
        "{type: MeshGatewayRoute, mesh: default, name: api, selectors: [{match: {kuma.io/service: gw}}], conf: {http: \
         {rules: [{matches: [{path: {match: PREFIX, value: /api}}], backends: [{destination: {kuma.io/service: \
         blue}}]}]}}}",
    ];
    let resources =
        documents.map(|text| universal::parse(text, "test").unwrap().remove(0).resource);
    let changes = resources.into_iter().map(|one| {
        create(Resource {
            key: one.key,
            labels: one.labels,
            spec: one.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        })
    });
    changes.collect()
}

#[tokio::test]
async fn a_request_is_explained_by_the_gateway_as_the_zone_has_it() {
    let world = World::new().await;
    world.zone.commit(gateway(), None).await;
    world.zone.settled().await;
    let question = |gateway: &str| {
        let question = serde_json::json!({
            "which": { "gateway": gateway },
            "request": {
                "tls": false, "port": 8080, "serverName": null, "authority": "a.com", "method": "GET",
                "target": "/api/x", "headers": [["x-a", "1"]],
            },
        });
        Body::from(question.to_string())
    };
    let ask = |user, body| world.send_body(("POST", "/torii/explain"), user, body);
    let admin = || Some(UserClaims::admin());
    let (status, said) = ask(admin(), question("edge")).await;
    assert_eq!(status, 200, "{said}");
    assert_eq!(said["proxy"], "default/gw");
    assert_eq!(
        said["route"]["chosen"]["route"],
        "MeshGatewayRoute default/api"
    );
    assert_eq!(said["outcome"]["backends"][0]["problem"]["status"], 503);
    let (status, problem) = ask(admin(), question("other")).await;
    assert_eq!(status, 404);
    assert!(
        problem["detail"]
            .as_str()
            .unwrap()
            .contains("MeshGateway other"),
        "{problem}"
    );
    assert_eq!(ask(admin(), Body::from("{}")).await.0, 400);
    let long = Body::from(" ".repeat(65 << 10));
    assert_eq!(ask(admin(), long).await.0, 413, "no Envoy takes so much");
    assert_eq!(ask(None, question("edge")).await.0, 401);
    world.zone.end().await;
}

#[tokio::test]
async fn whoever_goes_on_as_the_zone_gets_what_it_has_and_this_process_ends() {
    let world = World::new().await;
    let admin = || Some(UserClaims::admin());
    let revision = world.zone.store.view().revision().0;
    for (path, expected) in [
        ("/torii/standby".to_owned(), 400),
        (format!("/torii/standby?revision={}", revision + 100), 400),
        (format!("/torii/standby?revision={revision}"), 204),
    ] {
        assert_eq!(
            world.send("PUT", &path, admin()).await.0,
            expected,
            "{path}"
        );
    }
    assert_eq!(world.send("POST", "/torii/standby", admin()).await.0, 400);
    assert!(!world.picture.shutdown.is_stopping());
    let path = "/torii/standby?successor=pod-1";
    assert_eq!(world.send("POST", path, admin()).await.0, 200);
    let reason = world.picture.shutdown.reason().unwrap();
    assert!(!reason.is_failure() && reason.to_string().contains("pod-1"));
    world.zone.end().await;
}
