//! Tests that no route table is in force without the filters of its edge policies (decision 041).

use prost::Message as _;
use torii_proto::envoy::config::route::v3::route::Action;
use torii_proto::envoy::config::route::v3::{Route, VirtualHost};
use torii_render::slot::{self, SlotFilters};

use super::*;
use crate::Examination;

const SLOT: &str = "policies:r:credentials";
const SEND_SLOT: &str = "X+policies:r:credentials";

/// Builds a configuration in which the first of two routes has this filter of the slot, if any.
fn with_policy(
    revision: u64,
    filter: Option<&str>,
    others: &[TypedResource],
) -> Arc<DesiredConfig> {
    let configs = filter.map(|name| (format!("torii.policy.{name}"), Any::default()));
    let protected = Route {
        typed_per_filter_config: configs.into_iter().collect(),
        ..Route::default()
    };
    let table = RouteConfiguration {
        name: "r".to_owned(),
        virtual_hosts: vec![VirtualHost {
            routes: vec![protected, Route::default()],
            ..VirtualHost::default()
        }],
        ..RouteConfiguration::default()
    };
    let table = XdsResource::new("r", &table);
    let resources = [
        with_extensions(listener("l", "", &["r"]), &[SLOT]),
        (X, slot::render(SLOT, table.filters)),
        (R, table),
    ];
    config(revision, &[&resources[..], others].concat())
}

/// Returns for each route of a table whether it answers 500.
fn closed_routes(response: &SessionResponse) -> Vec<bool> {
    let table = RouteConfiguration::decode(&*response.upserts[0].body).unwrap();
    let routes = table.virtual_hosts[0].routes.iter();
    routes
        .map(
            |route| matches!(&route.action, Some(Action::DirectResponse(response)) if response.status == 500),
        )
        .collect()
}

impl ScriptedEnvoy {
    #[track_caller]
    fn accept(&mut self, expected: &str) -> SessionResponse {
        let response = self.expect_one(expected);
        self.ack(&response);
        response
    }
}

/// Returns an Envoy that has revision 1.
fn started(filter: Option<&str>) -> ScriptedEnvoy {
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&with_policy(1, filter, &[]));
    envoy.subscribe(C, &[]);
    envoy.accept("C");
    envoy.subscribe(L, &[]);
    envoy.accept("L+l");
    envoy.subscribe(X, &[SLOT]);
    envoy.accept(SEND_SLOT);
    envoy.subscribe(R, &["r"]);
    envoy.accept("R+r");
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    envoy
}

#[test]
fn table_waits_for_delayed_ack_of_its_filter() {
    let mut envoy = started(None);
    envoy.desired(&with_policy(2, Some("authentication"), &[]));
    let slot = envoy.expect_one(SEND_SLOT);
    for id in envoy.warming_timers.clone() {
        envoy.event(SessionEvent::Expired(Timer::Warming(id)));
    }
    envoy.event(SessionEvent::Expired(Timer::Ack(slot.nonce)));
    envoy.event(SessionEvent::Expired(Timer::Stall));
    assert!(envoy.sent().iter().all(|response| response.type_url != R));
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    envoy.ack(&slot);
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    envoy.accept("R+r");
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn rejected_slot_closes_its_routes_until_envoy_accepts_one() {
    let mut envoy = started(None);
    envoy.desired(&with_policy(2, Some("authentication"), &[]));
    let slot = envoy.expect_one(SEND_SLOT);
    envoy.nack(&slot);
    // Like any change, the closed table causes one more attempt.
    let [slot, table] = envoy.expect_all([SEND_SLOT, "R+r"]);
    assert_eq!(closed_routes(&table), [true, false]);
    envoy.nack(&slot);
    envoy.ack(&table);
    envoy.expect_none();
    assert_eq!(envoy.progress().rejections[0].resource, SLOT);

    envoy.desired(&with_policy(3, None, &[]));
    let sent = envoy.sent();
    for response in &sent {
        envoy.ack(response);
    }
    let table = sent.iter().find(|response| response.type_url == R);
    assert_eq!(closed_routes(table.unwrap()), [false, false]);
    // A change may cause one more attempt, before the session knows that Envoy never had the filters.
    envoy.sent().iter().for_each(|response| envoy.ack(response));
    assert!(envoy.progress().rejections.is_empty());
}

#[test]
fn rejected_table_is_replaced_by_closed_one_and_its_key_is_not_reported() {
    let mut envoy = started(None);
    envoy.desired(&with_policy(2, Some("authentication"), &[]));
    envoy.accept(SEND_SLOT);
    let table = envoy.expect_one("R+r");
    envoy.respond(&table, Some("Duplicated credential key: 'hidden'"));
    assert_eq!(closed_routes(&envoy.accept("R+r")), [true, false]);
    let message = &envoy.progress().rejections[0].message;
    assert!(
        message.contains("answer 500") && !message.contains("hidden"),
        "{message}"
    );
}

#[test]
fn table_is_closed_and_reported_only_once_the_zone_finds_no_cause() {
    let mut envoy = started(None);
    let mut desired = DesiredConfig::clone(&with_policy(2, Some("authentication"), &[]));
    desired.examination = Some(Examination::default());
    envoy.desired(&Arc::new(desired.clone()));
    envoy.accept(SEND_SLOT);
    let table = envoy.expect_one("R+r");
    envoy.nack(&table);
    envoy.expect_none();
    let progress = envoy.progress().clone();
    assert!(progress.pending && progress.rejections.is_empty());
    assert!(progress.acknowledged < Revision(2));

    desired.examination = Some(Examination {
        unexplained: progress
            .feedback
            .unwrap()
            .unexamined
            .into_values()
            .collect(),
        ..Examination::default()
    });
    envoy.desired(&Arc::new(desired));
    let closed = envoy.expect_one("R+r");
    assert_eq!(closed_routes(&closed), [true, false]);
    // The cause is outside the protected routes.
    envoy.nack(&closed);
    assert_eq!(closed_routes(&envoy.accept("R+r")), [true]);
    assert_eq!(envoy.progress().rejections.len(), 1);
}

#[test]
fn filled_slot_is_never_replaced() {
    let mut envoy = started(Some("authentication"));
    for (revision, filter) in (2..).zip([Some("body-limit"), None, Some("rate-limit"), None]) {
        envoy.desired(&with_policy(revision, filter, &[]));
        envoy.accept("R+r");
        envoy.expect_none();
        assert_eq!(envoy.progress().acknowledged, Revision(revision));
    }
}

#[test]
fn slot_of_earlier_stream_stays_as_it_is() {
    for filters in [SlotFilters::NONE, SlotFilters::ALL] {
        let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
        envoy.desired(&with_policy(2, None, &[]));
        envoy.reconnect(X, &[SLOT], &[&slot::render(SLOT, filters)]);
        assert!(
            envoy
                .sent()
                .iter()
                .all(|response| response.upserts.is_empty())
        );
    }
}

#[test]
fn login_is_not_acknowledged_before_its_secrets() {
    let mut envoy = started(None);
    envoy.desired(&with_policy(2, Some("login"), &[secret("login:a:client")]));
    envoy.accept(SEND_SLOT);
    envoy.accept("R+r");
    assert_eq!(envoy.progress().acknowledged, Revision(1));
    envoy.subscribe(S, &["login:a:client"]);
    envoy.accept("S+login:a:client");
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}
