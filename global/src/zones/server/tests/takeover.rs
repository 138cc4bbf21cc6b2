use jiff::Timestamp;
use torii_api::resources::system_change::{self, create, remove};
use torii_api_types::adoption::{ForgetProxiesRequest, ZoneTakeover};
use torii_api_types::status::{
    ProblemCode, ProxyState, ReportedProblem, ReportedProxy, ReportedZone, ZoneKind,
};
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_resource::kinds::{Dataplane, Zone};
use torii_resource::meta::label;
use torii_resource::{Resource, ResourceKey};
use torii_store::Proposal;

use super::fixture::{Downstream, Fixture, Upstream};
use crate::zones::{accept_kuma, kuma_settings, restored_senders, takeover};

/// Connects a Torii zone in place of a Kuma zone with these proxies.
async fn replace_kuma(fixture: &Fixture, proxies: &[&str]) {
    Upstream::open(fixture).await.send_proxies(proxies).await;
    let mut torii = Downstream::open(fixture).await.unwrap();
    let configs = torii.next().await.unwrap().resources;
    let is_told = configs
        .iter()
        .any(|config| config.name == "torii-takeover-east.");
    assert_eq!(is_told, !proxies.is_empty());
}

fn is_held(fixture: &Fixture) -> Option<bool> {
    let view = fixture.zones.store.view();
    Some(ZoneTakeover::from_resource(view.get(&ZoneTakeover::key("east"))?).held)
}

fn east() -> ReportedZone {
    ReportedZone {
        name: "east".to_owned(),
        connected: Some(true),
        kind: ZoneKind::Torii,
        ..ReportedZone::default()
    }
}

fn reasons(fixture: &Fixture, mut zone: ReportedZone) -> Vec<String> {
    takeover::report(
        &fixture.zones.store.view(),
        &mut zone,
        Timestamp::UNIX_EPOCH,
    );
    zone.problems
        .into_iter()
        .map(|problem| problem.reason)
        .collect()
}

#[tokio::test]
async fn proxy_is_missing_until_it_acknowledges_or_is_forgotten() {
    let fixture = Fixture::new().await;
    let store = &fixture.zones.store;
    replace_kuma(&fixture, &["batch", "web"]).await;
    assert_eq!(is_held(&fixture), Some(true));
    assert_eq!(reasons(&fixture, east()).len(), 2);

    let upload = Proposal {
        metadata: restored_senders(&store.view()),
        ..Proposal::default()
    };
    store.propose(upload).await.unwrap();
    let mut zone = east();
    zone.proxies.push(ReportedProxy {
        id: "default/web".to_owned(),
        state: ProxyState::Acknowledged,
        ..ReportedProxy::default()
    });
    fixture
        .commit(takeover::advance(&store.view(), || vec![zone.clone()]))
        .await;
    assert_eq!(is_held(&fixture), Some(false));

    // A proxy that has moved may stop.
    zone.proxies.clear();
    let batch = ResourceKey::of::<Dataplane>("default", "batch");
    zone.problems
        .push(ReportedProblem::error(ProblemCode::ProxyRejected, "wrong token").about(&batch));
    let found = reasons(&fixture, zone);
    assert_eq!(found.len(), 1);
    assert!(found[0].contains("from Kuma: wrong token"), "{found:?}");

    let request = ForgetProxiesRequest {
        proxies: vec!["default/batch".to_owned(), "default/typo".to_owned()],
        all: false,
    };
    let forgotten = takeover::forget(store, "east", &request, "user:jo").await;
    assert_eq!(forgotten.unwrap(), ["default/batch"]);
    assert!(reasons(&fixture, east()).is_empty());
    fixture.shutdown().await;
}

#[tokio::test]
async fn hold_ends_when_nothing_is_left_to_take_over() {
    let fixture = Fixture::new().await;
    let store = &fixture.zones.store;
    replace_kuma(&fixture, &["web"]).await;
    let request = ForgetProxiesRequest {
        proxies: Vec::new(),
        all: true,
    };
    takeover::forget(store, "east", &request, "user:jo")
        .await
        .unwrap();
    assert_eq!(is_held(&fixture), Some(false));

    accept_kuma(store, "east", "user:jo").await.unwrap();
    replace_kuma(&fixture, &[]).await;
    assert_eq!(is_held(&fixture), None);

    accept_kuma(store, "east", "user:jo").await.unwrap();
    replace_kuma(&fixture, &["web"]).await;
    assert_eq!(is_held(&fixture), Some(true));
    let view = store.view();
    let zone = view.get(&ResourceKey::of::<Zone>("", "east")).unwrap();
    fixture.commit(vec![remove(zone)]).await;
    fixture
        .commit(takeover::advance(&store.view(), Vec::new))
        .await;
    assert_eq!(is_held(&fixture), None);
    fixture.shutdown().await;
}

#[tokio::test]
async fn missing_pod_has_its_name_in_the_zone_and_the_time_left() {
    let fixture = Fixture::new().await;
    let mut copy = Resource::new::<Dataplane>("default", "web-hash", &kuma::Dataplane::default());
    copy.labels.extend([
        (label::ZONE, "east"),
        (label::DISPLAY_NAME, "web"),
        (label::NAMESPACE, "shop"),
    ]);
    fixture.commit(vec![create(copy)]).await;
    let mut insight = ReportedProxy {
        id: "default/web-hash".to_owned(),
        ..ReportedProxy::default()
    };
    insight.activity.certificate_expires_at_unix_ms = 90 * 60_000;
    let view = fixture.zones.store.view();
    fixture
        .commit(takeover::begin(
            &view,
            "east",
            &[insight],
            Timestamp::UNIX_EPOCH,
        ))
        .await;
    let reason = reasons(&fixture, east()).remove(0);
    assert!(reason.contains("stops in 1h 30m"), "{reason}");
    assert!(
        reason.ends_with("forget east default/web.shop`"),
        "{reason}"
    );
    fixture.shutdown().await;
}

#[tokio::test]
async fn unreadable_list_is_reported_until_all_proxies_are_forgotten() {
    let fixture = Fixture::new().await;
    let store = &fixture.zones.store;
    replace_kuma(&fixture, &["web"]).await;
    let view = store.view();
    let stored: &Resource = view
        .get(&ResourceKey::new("MissingKumaProxies", "", "east"))
        .unwrap();
    let mut corrupt = stored.clone();
    corrupt.spec = b"{".to_vec().into();
    let change = system_change::copy(corrupt, Some(stored));
    fixture.commit(change.into_iter().collect()).await;
    assert!(takeover::advance(&store.view(), || vec![east()]).is_empty());

    for all in [false, true] {
        let request = ForgetProxiesRequest {
            proxies: Vec::new(),
            all,
        };
        takeover::forget(store, "east", &request, "user:jo")
            .await
            .unwrap();
        assert_eq!(is_held(&fixture), Some(!all));
        assert_eq!(reasons(&fixture, east()).is_empty(), all);
    }
    fixture.shutdown().await;
}

#[tokio::test]
async fn settings_are_kept_only_while_their_zone_exists() {
    let fixture = Fixture::new().await;
    let store = &fixture.zones.store;
    replace_kuma(&fixture, &["web"]).await;
    for zone in ["east", "deleted"] {
        kuma_settings::record(store, zone, "{}").await.unwrap();
    }
    fixture
        .commit(takeover::advance(&store.view(), Vec::new))
        .await;
    assert!(kuma_settings(&store.view(), "east").is_some());
    assert!(kuma_settings(&store.view(), "deleted").is_none());
    fixture.shutdown().await;
}
