use std::time::Duration;

use jiff::Timestamp;
use tonic::Code;
use torii_api::resources::system_change::{create, create_secret};
use torii_api_types::adoption::ZoneTakeover;
use torii_resource::ResourceKey;
use torii_runtime::clock;

use super::{admit, apply_text, call, register};
use crate::KUMA_BATCHES_SECRET;
use crate::testing::{TestZone, id, service_token, tags_token, token, token_issued_at};

const MINUTE: Duration = Duration::from_secs(60);
const WEB: &str = "{type: Dataplane, mesh: default, name: web, networking: {address: 10.0.0.1, \
    inbound: [{port: 80, tags: {kuma.io/service: web, version: v1}}]}}";

/// Returns the zone east, after the takeover of the zone `name`.
async fn after_takeover(name: &str, since: Timestamp) -> TestZone {
    let mut zone = TestZone::synced().await;
    zone.admission.allow_name_only_tokens = false;
    let takeover = ZoneTakeover { since, held: false };
    zone.commit(vec![create(takeover.to_resource(name))], None)
        .await;
    zone
}

#[tokio::test]
async fn token_keeps_the_rights_that_it_had_in_kuma() {
    for (token, is_admitted) in [
        (token("web"), true),
        (token(""), true),
        (service_token("web"), true),
        (tags_token([("version", "v1")]), true),
        (token("other"), false),
        (service_token("other"), false),
    ] {
        let zone = after_takeover("east", clock::now()).await;
        let admitted = admit(&zone, &call("web", Some(&token), Some(WEB))).await;
        assert_eq!(admitted.is_ok(), is_admitted);
        zone.shutdown().await;
    }
}

#[tokio::test]
async fn later_token_is_rejected_and_reported() {
    let since = clock::now() - MINUTE;
    let zone = after_takeover("east", since).await;
    apply_text(&zone, WEB).await;
    let later = admit(&zone, &call("web", Some(&token("web")), Some(WEB))).await;
    assert_eq!(later.err(), Some(Code::Unauthenticated));
    assert_eq!(zone.admission.rejections.problems().len(), 1);
    let earlier = token_issued_at("web", since);
    let admitted = admit(&zone, &call("web", Some(&earlier), Some(WEB))).await;
    assert!(admitted.is_ok());
    assert!(zone.admission.rejections.problems().is_empty());
    zone.shutdown().await;
}

#[tokio::test]
async fn takeover_of_another_zone_gives_no_rights() {
    let zone = after_takeover("west", clock::now() + MINUTE).await;
    let admitted = register(&zone, "gw", &token("gw"), "edge").await;
    assert_eq!(admitted.err(), Some(Code::Unauthenticated));
    zone.shutdown().await;
}

#[tokio::test]
async fn proxy_waits_for_its_batch_unless_it_restarts() {
    let zone = TestZone::synced().await;
    let key = ResourceKey::new("GlobalSecret", "", KUMA_BATCHES_SECRET);
    zone.commit(vec![create_secret(key, r#"{"default/late": 3600}"#)], None)
        .await;
    let token = service_token("edge");
    assert!(register(&zone, "early", &token, "edge").await.is_ok());
    let late = register(&zone, "late", &token, "edge").await;
    assert_eq!(late.err(), Some(Code::Unavailable));
    zone.admission.record_bootstrap(&id("late"));
    assert!(register(&zone, "late", &token, "edge").await.is_ok());
    zone.shutdown().await;
}
