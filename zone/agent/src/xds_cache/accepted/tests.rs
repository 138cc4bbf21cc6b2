use prost::Message as _;
use torii_proto::envoy::config::core::v3::TransportSocket;
use torii_proto::envoy::config::listener::v3::{FilterChain, Listener};
use torii_proto::envoy::config::route::v3::RouteConfiguration;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::google::rpc::Status;
use torii_render::slot::{self, SlotFilters};

use super::*;

impl AcceptedConfig {
    /// Returns what a file would have after all changes so far.
    fn resources(&mut self) -> Vec<SavedResource> {
        self.stage();
        self.staged.values().flatten().cloned().collect()
    }
}

fn resource(type_url: &str, name: &str, version: &str, value: Vec<u8>) -> Resource {
    let type_url = type_url.to_owned();
    Resource {
        name: name.to_owned(),
        version: version.to_owned(),
        resource: Some(Any { type_url, value }),
        ..Resource::default()
    }
}

/// Returns a listener with one filter chain for each entry, which says whether it has TLS.
fn listener(version: &str, chains: &[bool]) -> Resource {
    let chain = |has_tls: &bool| FilterChain {
        transport_socket: has_tls.then(TransportSocket::default),
        ..FilterChain::default()
    };
    let listener = Listener {
        filter_chains: chains.iter().map(chain).collect(),
        ..Listener::default()
    };
    resource(LISTENER, "web", version, listener.encode_to_vec())
}

fn request(type_url: &str, names: &[&str]) -> DeltaDiscoveryRequest {
    DeltaDiscoveryRequest {
        type_url: type_url.to_owned(),
        resource_names_subscribe: names.iter().map(ToString::to_string).collect(),
        ..DeltaDiscoveryRequest::default()
    }
}

fn offer(config: &mut AcceptedConfig, resource: Resource) -> DeltaDiscoveryRequest {
    let type_url = resource.resource.clone().unwrap().type_url;
    let nonce = resource.version.clone();
    config.record_response(&DeltaDiscoveryResponse {
        type_url: type_url.clone(),
        nonce: nonce.clone(),
        resources: vec![resource],
        ..DeltaDiscoveryResponse::default()
    });
    DeltaDiscoveryRequest {
        response_nonce: nonce,
        ..request(&type_url, &[])
    }
}

fn accept(config: &mut AcceptedConfig, resource: Resource) {
    let ack = offer(config, resource);
    config.record_request(&ack);
}

fn reject(config: &mut AcceptedConfig, resource: Resource) -> bool {
    let nack = DeltaDiscoveryRequest {
        error_detail: Some(Status::default()),
        ..offer(config, resource)
    };
    config.record_request(&nack)
}

/// Returns the state of a new Envoy that has asked the zone for listeners.
fn connected(saved: Vec<SavedResource>) -> AcceptedConfig {
    let mut config = AcceptedConfig::new(saved);
    config.start_stream(Source::Zone);
    config.set_connected(true);
    config.record_request(&request(LISTENER, &[]));
    config
}

/// Returns the versions that a stream from disk gets for a request.
fn served(config: &mut AcceptedConfig, request: &DeltaDiscoveryRequest) -> Vec<String> {
    config.start_stream(Source::Disk);
    let resources = config.respond(request).unwrap_or_default().resources;
    resources
        .into_iter()
        .map(|resource| resource.version)
        .collect()
}

fn served_after_restart(
    config: &mut AcceptedConfig,
    type_url: &str,
    names: &[&str],
) -> Vec<String> {
    served(
        &mut AcceptedConfig::new(config.resources()),
        &request(type_url, names),
    )
}

#[test]
fn restart_serves_last_accepted_version_of_what_envoy_uses() {
    let route = |name, version| resource(ROUTE, name, version, Vec::new());
    let mut config = connected(Vec::new());
    config.record_request(&request(ROUTE, &["a", "b", "c"]));
    accept(&mut config, route("a", "a1"));
    assert_eq!(config.version(), None, "Envoy has no listeners yet");
    accept(&mut config, listener("1", &[false]));
    accept(&mut config, route("b", "b1"));
    reject(&mut config, route("a", "a2"));
    config.record_request(&DeltaDiscoveryRequest {
        resource_names_unsubscribe: vec!["b".to_owned()],
        ..request(ROUTE, &[])
    });
    // The stream ends before the ACK, and the next one shows that Envoy has applied the route.
    offer(&mut config, route("c", "c1"));
    config.start_stream(Source::Zone);
    config.record_request(&DeltaDiscoveryRequest {
        initial_resource_versions: [("c".to_owned(), "c1".to_owned())].into(),
        ..request(ROUTE, &["a", "c"])
    });
    assert_eq!(
        served_after_restart(&mut config, ROUTE, &["a", "b", "c"]),
        ["a1", "empty", "c1"]
    );
    assert_eq!(served_after_restart(&mut config, LISTENER, &[]), ["1"]);

    let mut restarted = AcceptedConfig::new(config.resources());
    served(&mut restarted, &request(LISTENER, &[]));
    assert_eq!(restarted.version(), None, "the file must keep its age");
}

#[test]
fn rejected_listener_falls_back_only_if_as_protected() {
    for (older, newer, falls_back) in [
        (&[false][..], &[false][..], true),
        (&[true], &[true, false], true),
        (&[false], &[true], false),
        (&[true, false], &[true], false),
    ] {
        let expected = if falls_back { vec!["1"] } else { Vec::new() };
        let mut running = connected(Vec::new());
        accept(&mut running, listener("1", older));
        let before_change = running.resources();
        assert!(
            !reject(&mut running, listener("2", newer)),
            "Envoy keeps its own"
        );
        assert_eq!(served_after_restart(&mut running, LISTENER, &[]), expected);

        for saved in [before_change, running.resources()] {
            let mut restarted = connected(saved);
            assert_eq!(reject(&mut restarted, listener("2", newer)), falls_back);
            assert!(restarted.lost_resource().is_some_and(|lost| !lost.is_final));
            assert_eq!(served(&mut restarted, &request(LISTENER, &[])), expected);
        }
    }
}

#[test]
fn superseded_listener_is_saved_again_once_zone_stops_sending_newer_one() {
    let mut config = connected(Vec::new());
    accept(&mut config, listener("1", &[false]));
    reject(&mut config, listener("2", &[true]));
    for (is_connected, expected) in [(false, 0), (true, 1)] {
        config.set_connected(is_connected);
        (0..=REJECTION_MINUTES).for_each(|_| config.record_minute());
        assert_eq!(
            served_after_restart(&mut config, LISTENER, &[]).len(),
            expected
        );
    }
}

#[test]
fn rejection_is_loss_only_if_earlier_envoy_may_have_had_resource() {
    let cluster = |name| resource(CLUSTER, name, "1", Vec::new());
    let mut running = connected(Vec::new());
    running.record_request(&request(CLUSTER, &[]));
    accept(&mut running, cluster("a"));
    for (saved, name, is_lost) in [
        (running.resources(), "a", true),
        (running.resources(), "b", false),
        (Vec::new(), "b", true),
    ] {
        let mut successor = connected(saved);
        successor.record_request(&request(CLUSTER, &[]));
        reject(&mut successor, cluster(name));
        assert_eq!(
            successor.lost_resource().is_some_and(|lost| lost.is_final),
            is_lost
        );
        accept(&mut successor, cluster(name));
        assert!(successor.lost_resource().is_none());
    }
}

#[test]
fn crash_during_start_keeps_scopes_and_their_routes() {
    let scope = resource(SCOPE, "host", "s1", Vec::new());
    let mut earlier = connected(Vec::new());
    earlier.record_request(&request(SCOPE, &[]));
    accept(&mut earlier, scope.clone());
    earlier.record_request(&request(ROUTE, &["a"]));
    accept(&mut earlier, resource(ROUTE, "a", "a1", Vec::new()));
    let saved = |config: &mut AcceptedConfig| {
        [
            served_after_restart(config, SCOPE, &[]),
            served_after_restart(config, ROUTE, &["a"]),
        ]
        .concat()
    };

    let mut config = connected(earlier.resources());
    config.record_request(&request(SCOPE, &[]));
    accept(&mut config, listener("1", &[false]));
    assert_eq!(saved(&mut config), ["s1", "a1"]);
    let ack = offer(&mut config, scope);
    assert_eq!(saved(&mut config), ["s1", "a1"]);
    config.record_request(&ack);
    assert_eq!(
        saved(&mut config),
        ["s1", "empty"],
        "no scope has named the table"
    );
}

/// Returns a slot, or a table that needs it.
fn with_filters(type_url: &str, version: &str, filters: SlotFilters) -> Resource {
    if type_url != ROUTE {
        let slot = slot::render("policies:web:credentials", filters);
        return resource(type_url, &slot.name, version, slot.body.to_vec());
    }
    let mut table = RouteConfiguration::default();
    if !filters.is_empty() {
        table
            .typed_per_filter_config
            .insert("torii.policy.authentication".to_owned(), Any::default());
    }
    resource(type_url, "web", version, table.encode_to_vec())
}

#[test]
fn restart_never_serves_table_with_slot_that_lacks_its_filters() {
    let none = SlotFilters::NONE;
    let all = SlotFilters::ALL;
    // The second Envoy stops when it has only one of the two.
    for (before, after, received, expected) in [
        (none, all, ROUTE, (vec!["new"], vec![])),
        (all, none, EXTENSION, (vec!["empty"], vec!["new"])),
        (none, all, EXTENSION, (vec!["old"], vec!["new"])),
        (all, none, ROUTE, (vec!["new"], vec!["old"])),
        (all, all, ROUTE, (vec!["new"], vec!["old"])),
    ] {
        let subscribed = |saved| {
            let mut config = connected(saved);
            accept(&mut config, listener("1", &[false]));
            config.record_request(&request(ROUTE, &["web"]));
            config.record_request(&request(EXTENSION, &["policies:web:credentials"]));
            config
        };
        let mut first = subscribed(Vec::new());
        accept(&mut first, with_filters(EXTENSION, "old", before));
        accept(&mut first, with_filters(ROUTE, "old", before));
        let mut second = subscribed(first.resources());
        accept(&mut second, with_filters(received, "new", after));
        let (table, slot) = expected;
        assert_eq!(served_after_restart(&mut second, ROUTE, &["web"]), table);
        let served = served_after_restart(&mut second, EXTENSION, &["policies:web:credentials"]);
        assert_eq!(served, slot);
    }
}

#[test]
fn secrets_of_login_are_kept_with_their_saved_table() {
    let secret = TypeUrl::Secret.as_str();
    let mut first = connected(Vec::new());
    first.record_request(&request(ROUTE, &["web"]));
    accept(&mut first, resource(ROUTE, "web", "1", Vec::new()));
    first.record_request(&request(secret, &["login:a"]));
    accept(&mut first, resource(secret, "login:a", "1", Vec::new()));
    let mut second = connected(first.resources());
    second.record_request(&request(ROUTE, &["web"]));
    assert_eq!(
        served_after_restart(&mut second, secret, &["login:a"]),
        ["1"]
    );
    accept(&mut second, resource(ROUTE, "web", "2", Vec::new()));
    assert!(served_after_restart(&mut second, secret, &["login:a"]).is_empty());
}

#[test]
fn canary_saves_stable_version_until_that_changes() {
    let name = "gateway.listeners";
    let layer =
        |version: &str, body: Vec<u8>| resource(TypeUrl::Runtime.as_str(), name, version, body);
    let marked = |stable: StableVersion| {
        let mut snapshot = torii_render::XdsSnapshot::default();
        snapshot.upsert(
            TypeUrl::Runtime,
            XdsResource::from_body(name, Vec::<u8>::new().into()),
        );
        torii_render::gateway::mark_candidate(&mut snapshot, stable);
        snapshot.get(TypeUrl::Runtime, name).unwrap().body.to_vec()
    };

    let config = &mut connected(Vec::new());
    accept(config, listener("first", &[true]));
    let version = config.version().unwrap();
    accept(config, layer("marked", marked(StableVersion::Unchanged)));
    accept(config, listener("candidate", &[true]));
    config.forget_candidate();
    assert!(!config.lacks_stable_version());
    assert_eq!(config.version(), Some(version));
    assert_eq!(config.resources()[0].resource.version, "first");

    accept(config, layer("stale", marked(StableVersion::Changed)));
    assert!(config.lacks_stable_version());
    assert_eq!(config.version(), None);

    accept(config, layer("plain", Vec::new()));
    let ack = offer(config, listener("stable", &[true]));
    config.forget_candidate();
    assert_eq!(config.version(), None);
    config.record_request(&ack);
    config.forget_candidate();
    assert!(config.version().is_some());
}

#[test]
fn stream_from_disk_waits_for_listeners_but_not_for_warming_clusters() {
    let mut config = AcceptedConfig::new(Vec::new());
    config.start_stream(Source::Disk);
    config.respond(&request(CLUSTER, &[])).unwrap();
    assert!(config.is_applying());
    let listeners = config.respond(&request(LISTENER, &[])).unwrap();
    assert!(config.is_applying());
    config.respond(&DeltaDiscoveryRequest {
        response_nonce: listeners.nonce,
        ..request(LISTENER, &[])
    });
    assert!(!config.is_applying());
}

#[test]
fn change_is_handed_over_alone_and_not_kept() {
    let mut config = connected(Vec::new());
    config.record_request(&request(CLUSTER, &[]));
    for name in ["a", "b", "c"] {
        accept(&mut config, resource(CLUSTER, name, "1", Vec::new()));
    }
    assert_eq!(config.take_changes().len(), 3);
    accept(&mut config, resource(CLUSTER, "b", "2", Vec::new()));
    let changes: Vec<_> = config.take_changes().into_values().collect();
    let [Some(changed)] = &changes[..] else {
        panic!("expected one update");
    };
    assert_eq!(changed.resource.version, "2");
    assert_eq!(Arc::strong_count(&changed.resource), 1);
}

#[test]
fn certificate_is_saved_across_restarts_until_zone_removes_it() {
    let mut first = connected(Vec::new());
    first.record_request(&request(CERTIFICATE, &[]));
    accept(&mut first, resource(CERTIFICATE, "443/a", "1", Vec::new()));
    let mut second = connected(first.resources());
    second.record_request(&request(CERTIFICATE, &[]));
    assert_eq!(second.resources().len(), 1);
    second.record_response(&DeltaDiscoveryResponse {
        type_url: CERTIFICATE.to_owned(),
        removed_resources: vec!["443/a".to_owned()],
        ..DeltaDiscoveryResponse::default()
    });
    assert!(second.resources().is_empty());
}

#[test]
fn only_replaced_secret_is_a_change_for_the_earlier_envoy() {
    let type_url = TypeUrl::Secret.as_str();
    let secret = |version| resource(type_url, "users", version, Vec::new());
    let response = |version| DeltaDiscoveryResponse {
        type_url: type_url.to_owned(),
        resources: vec![secret(version)],
        ..DeltaDiscoveryResponse::default()
    };
    let mut config = AcceptedConfig::default();
    config.record_request(&request(type_url, &["users"]));
    assert!(!config.differs_from_saved(&response("1")));
    accept(&mut config, secret("1"));
    assert!(config.differs_from_saved(&response("2")));
}
