use torii_ads::{AnsweredConfig, ProxyStatus, Rejection};
use torii_api_types::gateway_api::{GatewayDeployment, reason, unknown};
use torii_render::TypeUrl;
use torii_resource::Stamp;
use torii_resource::gateway_api::ParentRef;
use torii_resource::gateway_api::status::{ListenerStatus, RESOLVED_REFS};

use super::*;
use crate::engine::problems::Unapplied;
use crate::gateway_api::certificates::CertificateWarning;
use crate::testing::id;

#[derive(Default)]
struct Fixture {
    tracker: StatusTracker,
    resolved: ResolvedStatuses,
    statuses: StatusMap,
    /// Whether the objects that change from now on are those of the global control plane.
    is_global: bool,
}

fn edge() -> NamespacedName {
    NamespacedName::new("shop", "edge")
}

fn gateway(generation: i64, attached_routes: u32) -> ObjectStatus {
    ObjectStatus {
        observed_generation: generation,
        conditions: vec![ApiCondition::ok(ACCEPTED)],
        listeners: vec![ListenerStatus {
            name: "http".to_owned(),
            supported_kinds: Vec::new(),
            attached_routes,
            conditions: vec![ApiCondition::ok(ACCEPTED)],
        }],
        ..ObjectStatus::default()
    }
}

fn route() -> ObjectStatus {
    ObjectStatus {
        parents: vec![ParentStatus {
            parent_ref: ParentRef {
                name: "edge".to_owned(),
                ..ParentRef::default()
            },
            gateway: edge().to_string(),
            conditions: vec![ApiCondition::ok(ACCEPTED)],
        }],
        ..ObjectStatus::default()
    }
}

/// Returns connected proxies that were last in sync at these revisions.
fn connected(applied: &[Option<u64>]) -> GatewayProxies {
    let mut proxies = GatewayProxies::default();
    for applied in applied {
        proxies.add_connected(&id("gw"), proxy_status(*applied, *applied, &[]));
    }
    proxies
}

/// Returns a status in which Envoy NACKed these route configurations at the revision `answered`.
fn proxy_status(applied: Option<u64>, answered: Option<u64>, rejected: &[&str]) -> ProxyStatus {
    let rejected = rejected
        .iter()
        .map(|name| (TypeUrl::Route, (*name).to_owned()));
    ProxyStatus {
        applied: applied.map(Revision),
        answered: answered.map(|revision| AnsweredConfig {
            local_revision: Revision(revision),
            rejected: rejected.collect(),
        }),
        ..ProxyStatus::default()
    }
}

impl Fixture {
    /// Returns a Gateway and the route `a` at revision 2, which one proxy serves.
    fn served() -> Self {
        let mut fixture = Self::default();
        fixture.put(GATEWAY, "edge", gateway(1, 1));
        fixture.put("HTTPRoute", "a", route());
        assert_eq!(
            fixture.update(connected(&[Some(2)])),
            ["edge True", "a True"]
        );
        fixture
    }

    /// Changes an object at the next revision.
    fn put(&mut self, kind: &str, name: &str, status: ObjectStatus) {
        let key = ResourceKey::new(kind, "", &format!("{name}.shop"));
        self.resolved
            .statuses
            .insert(Arc::new(key), Arc::new(status));
        self.resolved.revision = self.resolved.revision.next();
    }

    /// Returns the name of each changed object, with the status of its last condition.
    fn update(&mut self, proxies: GatewayProxies) -> Vec<String> {
        let origin = if self.is_global { "global" } else { "zone" };
        let resource = |key: &ResourceKey| {
            Some(Arc::new(Resource {
                key: key.clone(),
                labels: [("kuma.io/origin".into(), origin.into())].into(),
                spec: "{}".into(),
                created: Stamp::default(),
                modified: Stamp::default(),
            }))
        };
        let proxies = [(edge(), proxies)].into();
        let statuses = self.tracker.update(&self.resolved, proxies, resource);
        let before = std::mem::replace(&mut self.statuses, statuses);
        let changes = changed_entries(&before, &self.statuses).map(|(id, status)| match status {
            Some(_) => format!("{} {:?}", id.name.name, self.last(&id.name.name).status),
            None => format!("{} removed", id.name.name),
        });
        changes.collect()
    }

    fn last(&self, name: &str) -> &ApiCondition {
        let (_, status) = self
            .statuses
            .iter()
            .find(|(id, _)| &*id.name.name == name)
            .unwrap();
        let parents = status.parents.iter().flat_map(|parent| &parent.conditions);
        status.conditions.iter().chain(parents).last().unwrap()
    }
}

#[test]
fn new_route_waits_for_every_proxy_while_the_others_stay_true() {
    let mut fixture = Fixture::served();
    fixture.put("HTTPRoute", "b", route());
    fixture.put(GATEWAY, "edge", gateway(1, 2));
    assert_eq!(
        fixture.update(connected(&[Some(2)])),
        ["edge True", "b Unknown"]
    );
    assert_eq!(fixture.update(connected(&[Some(4), Some(2)])), [""; 0]);
    assert_eq!(fixture.update(connected(&[Some(4), Some(4)])), ["b True"]);
    assert_eq!(
        fixture.tracker.waiting[&(GATEWAY, edge())].len(),
        1,
        "only the Gateway"
    );
    assert_eq!(
        fixture.update(connected(&[Some(4), None])),
        [""; 0],
        "a proxy is starting"
    );

    fixture
        .resolved
        .statuses
        .remove(&ResourceKey::new("HTTPRoute", "", "b.shop"));
    assert_eq!(fixture.update(connected(&[Some(4)])), ["b removed"]);
}

#[test]
fn new_generation_of_gateway_is_programmed_by_the_first_ack() {
    let mut fixture = Fixture::served();
    fixture.put(GATEWAY, "edge", gateway(2, 1));
    assert_eq!(fixture.update(connected(&[Some(2)])), ["edge Unknown"]);
    assert_eq!(
        fixture.update(connected(&[Some(2), Some(3)])),
        ["edge True"]
    );
}

#[test]
fn lost_proxy_is_false_but_reconnecting_one_is_unknown() {
    let mut fixture = Fixture::served();
    assert_eq!(
        fixture.update(GatewayProxies::default()),
        ["edge False", "a False"]
    );
    assert!(
        fixture
            .last("edge")
            .message
            .contains("torii.io/gateway: shop/edge")
    );
    let mut proxies = GatewayProxies::default();
    proxies.add_reconnecting();
    assert_eq!(fixture.update(proxies), ["edge Unknown", "a Unknown"]);
    assert_eq!(fixture.update(connected(&[None])), [""; 0]);
    assert_eq!(
        fixture.update(connected(&[Some(2)])),
        ["edge True", "a True"]
    );
}

#[test]
fn rejection_affects_only_what_envoy_does_not_have() {
    let mut fixture = Fixture::served();
    fixture.put("HTTPRoute", "b", route());
    let rejection = Rejection {
        type_url: TypeUrl::Route,
        resource: "table".to_owned(),
        message: "bad".to_owned(),
        revision: Revision::ZERO,
        is_served_without_logs: false,
    };
    let mut proxies = GatewayProxies::default();
    let status = ProxyStatus {
        rejections: vec![rejection],
        ..proxy_status(Some(2), Some(3), &["table"])
    };
    proxies.add_connected(&id("gw"), status);
    assert_eq!(fixture.update(proxies), ["b False"]);
    assert_eq!(
        fixture.last("b").message,
        "Envoy of default/gw rejected configuration that this object may share with others; the Gateway's owner sees why in `torii status`"
    );

    // A new version of the resource ends the rejection before Envoy has responded to it.
    let mut proxies = GatewayProxies::default();
    proxies.add_connected(&id("gw"), proxy_status(Some(2), Some(3), &["table"]));
    assert_eq!(fixture.update(proxies), ["b Unknown"]);
}

#[test]
fn rejected_certificate_affects_only_its_users() {
    let mut proxies = GatewayProxies::default();
    let status = ProxyStatus {
        rejections: vec![Rejection {
            type_url: TypeUrl::Secret,
            resource: "cert:blog.shop".to_owned(),
            message: "bad".to_owned(),
            revision: Revision::ZERO,
            is_served_without_logs: false,
        }],
        ..proxy_status(Some(2), Some(3), &[])
    };
    proxies.add_connected(&id("gw"), status);
    for is_user in [true, false] {
        let delivery = proxies.delivery(false, |_| is_user);
        assert_eq!(delivery.configured(&edge(), Revision(3)).holds(), !is_user);
    }
}

#[test]
fn rejected_log_affects_only_client_traffic_policy() {
    let mut fixture = Fixture::served();
    fixture.put("HTTPRoute", "b", route());
    fixture.put("ClientTrafficPolicy", "log", policy(true));
    let status = |is_served_without_logs| ProxyStatus {
        rejections: vec![Rejection {
            type_url: TypeUrl::Listener,
            resource: "http".to_owned(),
            message: "unable to open file".to_owned(),
            revision: Revision::ZERO,
            is_served_without_logs,
        }],
        answered: Some(AnsweredConfig {
            local_revision: Revision(4),
            rejected: [(TypeUrl::Listener, "http".to_owned())].into(),
        }),
        ..proxy_status(Some(2), None, &[])
    };
    let mut proxies = GatewayProxies::default();
    proxies.add_connected(&id("gw"), status(true));
    fixture.update(proxies);
    assert!(fixture.last("b").holds());
    assert_eq!(fixture.last("log").reason, reason::REJECTED);

    let mut proxies = GatewayProxies::default();
    proxies.add_connected(&id("other"), status(false));
    proxies.add_connected(&id("gw"), status(true));
    fixture.update(proxies);
    assert_eq!(fixture.last("b").reason, reason::REJECTED);
}

#[test]
fn route_of_invalid_listener_is_not_served() {
    let mut fixture = Fixture::served();
    let mut status = gateway(1, 1);
    let invalid = ApiCondition::new(PROGRAMMED, false, reason::INVALID, "");
    status.listeners[0].conditions.push(invalid);
    fixture.put(GATEWAY, "edge", status);
    assert!(
        fixture
            .update(connected(&[Some(3)]))
            .contains(&"a False".to_owned())
    );
    fixture.put(GATEWAY, "edge", gateway(1, 1));
    assert!(
        fixture
            .update(connected(&[Some(4)]))
            .contains(&"a True".to_owned())
    );
}

#[test]
fn certificate_warning_is_the_message_of_resolved_refs_of_its_listener() {
    let mut fixture = Fixture::served();
    let mut status = gateway(1, 1);
    status.listeners[0].conditions = vec![ApiCondition::ok(RESOLVED_REFS)];
    fixture.put(GATEWAY, "edge", status);
    fixture.update(connected(&[Some(3)]));
    let key = ResourceKey::new(GATEWAY, "", "edge.shop");
    let expired: [(_, BTreeMap<Arc<str>, _>); 1] = [(
        key,
        [(
            "http".into(),
            CertificateWarning {
                message: "expired".to_owned(),
                ..CertificateWarning::default()
            },
        )]
        .into(),
    )];
    for (warnings, message) in [
        (expired.into_iter().collect(), "expired"),
        (ListenerWarnings::new(), ""),
    ] {
        fixture.tracker.set_listener_warnings(warnings);
        assert_eq!(fixture.update(connected(&[Some(3)])), ["edge True"]);
        let listener = fixture
            .statuses
            .values()
            .find_map(|status| status.listeners.first());
        let resolved = &listener.unwrap().conditions[0];
        assert_eq!((resolved.holds(), &*resolved.message), (true, message));
    }
}

#[test]
fn global_gateway_needs_an_address_and_does_not_affect_a_local_one_with_its_name() {
    let mut fixture = Fixture::served();
    let mut proxies = connected(&[Some(2)]);
    proxies.deploy(&GatewayDeployment::default());
    assert!(fixture.update(proxies.clone()).is_empty());

    let mut fixture = Fixture {
        is_global: true,
        ..Fixture::default()
    };
    fixture.put(GATEWAY, "edge", gateway(1, 0));
    assert_eq!(fixture.update(proxies), ["edge False"]);
    assert_eq!(fixture.last("edge").reason, reason::ADDRESS_NOT_ASSIGNED);
}

/// Returns the status of a policy on the Gateway, whose `Accepted` is `True` or else pending.
fn policy(is_accepted: bool) -> ObjectStatus {
    let mut status = route();
    if !is_accepted {
        status.parents[0].conditions = vec![unknown(ACCEPTED, reason::PENDING, "fetching keys")];
    }
    status
}

#[test]
fn policy_is_programmed_once_every_proxy_has_its_keys() {
    let mut fixture = Fixture::served();
    fixture.put("AuthenticationPolicy", "jwt", policy(false));
    assert_eq!(fixture.update(connected(&[Some(3)])), ["jwt Unknown"]);
    fixture.put("AuthenticationPolicy", "jwt", policy(true));
    assert_eq!(
        fixture.update(connected(&[Some(4), Some(3)])),
        ["jwt Unknown"]
    );
    assert_eq!(fixture.update(connected(&[Some(4), Some(4)])), ["jwt True"]);

    let mut proxies = connected(&[Some(4)]);
    let key = ResourceKey::new("AuthenticationPolicy", "", "jwt.shop");
    let overridden = Unapplied::NoEffect("not overridable".to_owned());
    overridden
        .clone()
        .add_to(&mut proxies.health.unapplied, &key);
    assert_eq!(fixture.update(proxies), ["jwt False"]);
    assert_eq!(fixture.last("jwt").reason, reason::OVERRIDDEN);

    let mut proxies = connected(&[Some(4)]);
    for why in [
        Unapplied::Unenforceable("no address".to_owned()),
        overridden,
    ] {
        why.add_to(&mut proxies.health.unapplied, &key);
    }
    fixture.update(proxies);
    assert_eq!(fixture.last("jwt").reason, reason::UNENFORCEABLE);
}

#[test]
fn rejected_slot_ends_programmed_of_an_acknowledged_policy() {
    let mut fixture = Fixture::served();
    fixture.put("BodyLimitPolicy", "small", policy(true));
    assert_eq!(fixture.update(connected(&[Some(3)])), ["small True"]);
    let status = ProxyStatus {
        rejections: vec![Rejection {
            type_url: TypeUrl::ExtensionConfig,
            resource: "policies:table".to_owned(),
            message: "bad".to_owned(),
            revision: Revision::ZERO,
            is_served_without_logs: false,
        }],
        ..proxy_status(Some(3), Some(4), &[])
    };
    let mut proxies = GatewayProxies::default();
    proxies.add_connected(&id("gw"), status);
    assert_eq!(fixture.update(proxies), ["small False"]);
    assert_eq!(fixture.last("small").reason, reason::REJECTED);
}

#[test]
fn route_waits_until_envoy_has_the_first_certificate_of_its_listener() {
    let mut fixture = Fixture::default();
    let mut ordering = gateway(1, 1);
    ordering.listeners[0]
        .conditions
        .push(unknown(PROGRAMMED, reason::PENDING, "ordering"));
    fixture.put(GATEWAY, "edge", ordering);
    fixture.put("HTTPRoute", "a", route());
    assert_eq!(
        fixture.update(connected(&[Some(2)])),
        ["edge True", "a Unknown"]
    );
    fixture.put(GATEWAY, "edge", gateway(1, 1));
    assert_eq!(
        fixture.update(connected(&[Some(2)])),
        ["edge Unknown", "a Unknown"]
    );
    assert_eq!(
        fixture.update(connected(&[Some(3)])),
        ["edge True", "a True"]
    );
}
