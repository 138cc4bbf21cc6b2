//! Tests of scoped routes (SRDS).

use torii_proto::envoy::extensions::filters::http::oauth2::v3::{
    OAuth2Config, OAuth2Credentials, OAuth2PerRoute,
};
use torii_proto::envoy::extensions::transport_sockets::tls::v3::SdsSecretConfig;
use torii_render::wire;

use super::*;

/// Builds a scoped listener with one route configuration per `(name, content, cluster)` host.
fn hosts(revision: u64, hosts: &[(&str, &str, &str)]) -> Arc<DesiredConfig> {
    let mut resources = vec![scoped_listener("l", "")];
    resources.extend(host_resources(hosts));
    config(revision, &resources)
}

fn host_resources(hosts: &[(&str, &str, &str)]) -> Vec<TypedResource> {
    let resources = hosts.iter().flat_map(|(name, content, backend)| {
        [
            scope(name, name),
            route(name, content, &[backend]),
            cluster(backend, ""),
            endpoints(backend),
        ]
    });
    resources.collect()
}

/// Returns an Envoy that has this configuration, whose only cluster must be `blue`.
fn started(desired: &Arc<DesiredConfig>, route_configs: &[&str]) -> ScriptedEnvoy {
    started_with(XdsVariant::Delta, desired, route_configs)
}

fn started_with(
    variant: XdsVariant,
    desired: &Arc<DesiredConfig>,
    route_configs: &[&str],
) -> ScriptedEnvoy {
    let mut envoy = ScriptedEnvoy::new(variant);
    envoy.desired(desired);
    for (type_url, names) in [
        (C, &[][..]),
        (E, &["blue"]),
        (L, &[]),
        (H, &[]),
        (R, route_configs),
    ] {
        envoy.subscribe(type_url, names);
        for response in envoy.sent() {
            envoy.ack(&response);
        }
    }
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, desired.revision);
    envoy
}

#[test]
fn wildcard_subscription_receives_all_scopes() {
    let desired = hosts(1, &[("one", "", "blue"), ("two", "", "blue")]);
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&desired);
    envoy.subscribe(C, &[]);
    let clusters = envoy.expect_one("C+blue");
    envoy.subscribe(E, &["blue"]);
    let endpoints = envoy.expect_one("E+blue");
    envoy.ack(&endpoints);
    envoy.ack(&clusters);
    envoy.subscribe(L, &[]);
    let listeners = envoy.expect_one("L+l");
    envoy.ack(&listeners);
    assert!(envoy.progress().pending, "scopes have not been sent yet");
    envoy.subscribe(H, &[]);
    let scopes = envoy.expect_one("H+one+two");
    envoy.ack(&scopes);
    assert!(
        envoy.progress().pending,
        "route configurations have not been sent yet"
    );
    envoy.subscribe(R, &["one", "two"]);
    let routes = envoy.expect_one("R+one+two");
    envoy.ack(&routes);
    assert_eq!(envoy.progress().acknowledged, Revision(1));
}

#[test]
fn host_change_sends_only_its_route_config() {
    let before = hosts(1, &[("one", "", "blue"), ("two", "", "blue")]);
    let mut envoy = started(&before, &["one", "two"]);
    envoy.desired(&hosts(2, &[("one", "", "blue"), ("two", "header", "blue")]));
    let routes = envoy.expect_one("R+two");
    envoy.ack(&routes);
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn new_scope_waits_for_clusters_of_its_route_config() {
    let mut envoy = started(&hosts(1, &[("one", "", "blue")]), &["one"]);
    envoy.desired(&hosts(2, &[("one", "", "blue"), ("two", "", "green")]));
    let clusters = envoy.expect_one("C+green");
    envoy.subscribe(E, &["green"]);
    let endpoints = envoy.expect_one("E+green");
    envoy.ack(&endpoints);
    envoy.ack(&clusters);
    let scopes = envoy.expect_one("H+two");
    envoy.ack(&scopes);
    envoy.subscribe(R, &["two"]);
    let routes = envoy.expect_one("R+two");
    envoy.ack(&routes);
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn scope_and_its_route_config_are_removed_after_replacement_is_acked() {
    let before = hosts(1, &[("all", "", "blue"), ("one", "", "blue")]);
    let mut envoy = started(&before, &["all", "one"]);
    envoy.desired(&hosts(2, &[("all", "has one", "blue")]));
    let routes = envoy.expect_one("R+all");
    envoy.ack(&routes);
    let scopes = envoy.expect_one("H-one");
    assert!(envoy.progress().pending);
    envoy.ack(&scopes);
    let routes = envoy.expect_one("R-one");
    envoy.ack(&routes);
    envoy.expect_none();
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn frequent_route_updates_do_not_block_scope_removal() {
    let before = hosts(1, &[("all", "", "blue"), ("one", "", "blue")]);
    let mut envoy = started(&before, &["all", "one"]);
    envoy.desired(&hosts(2, &[("all", "2", "blue")]));
    let two = envoy.expect_one("R+all");
    envoy.desired(&hosts(3, &[("all", "3", "blue")]));
    envoy.expect_none();
    envoy.ack(&two);
    assert_eq!(envoy.summaries(), ["R+all", "H-one"]);
}

#[test]
fn second_scoped_listener_waits_for_route_configs() {
    let mut envoy = started(&hosts(1, &[("one", "", "blue")]), &["one"]);
    let mut resources = vec![scoped_listener("l", ""), scoped_listener("m", "")];
    resources.extend(host_resources(&[("one", "", "blue"), ("two", "", "blue")]));
    envoy.desired(&config(2, &resources));
    let scopes = envoy.expect_one("H+two");
    envoy.subscribe(R, &["two"]);
    envoy.ack(&scopes);
    let routes = envoy.expect_one("R+two");
    envoy.ack(&routes);
    let listeners = envoy.expect_one("L+m");
    envoy.ack(&listeners);
    assert_eq!(envoy.progress().acknowledged, Revision(2));
}

#[test]
fn scopes_are_resent_when_scoped_listener_is_added_again() {
    let desired = hosts(1, &[("one", "", "blue")]);
    let mut envoy = started(&desired, &["one"]);
    envoy.desired(&config(2, &[cluster("blue", ""), endpoints("blue")]));
    for _ in 0..3 {
        for response in envoy.sent() {
            envoy.ack(&response);
        }
    }
    assert_eq!(envoy.progress().acknowledged, Revision(2));
    envoy.unsubscribe(R, &["one"]);
    envoy.desired(&hosts(3, &[("one", "", "blue")]));
    let [ignored, listeners] = envoy.expect_all(["H+one", "L+l"]);
    envoy.ack(&ignored);
    envoy.ack(&listeners);
    let scopes = envoy.expect_one("H+one");
    envoy.ack(&scopes);
    envoy.subscribe(R, &["one"]);
    assert_eq!(envoy.summaries(), ["R+one"]);
}

#[test]
fn scopes_of_drained_listener_do_not_keep_clusters() {
    let mut envoy = started(&hosts(1, &[("one", "", "blue")]), &["one"]);
    // The zone keeps the scopes after a switch to one table, for the listener that drains.
    let unscoped = |revision, backend| {
        let mut resources = vec![listener("l", "all", &["all"]), route("all", "", &[backend])];
        resources.extend(host_resources(&[("one", "", backend)]));
        config(revision, &resources)
    };
    let ack_all = |envoy: &mut ScriptedEnvoy| {
        let mut summaries = Vec::new();
        while let sent @ [_, ..] = &envoy.sent()[..] {
            summaries.extend(sent.iter().map(summary));
            sent.iter().for_each(|response| envoy.ack(response));
        }
        summaries
    };
    envoy.desired(&unscoped(2, "blue"));
    envoy.subscribe(R, &["all"]);
    assert_eq!(ack_all(&mut envoy), ["L+l", "R+all"]);
    envoy.unsubscribe(R, &["one"]);
    envoy.desired(&unscoped(3, "green"));
    envoy.subscribe(E, &["green"]);
    assert_eq!(
        ack_all(&mut envoy),
        ["C+green", "E+green", "R+all", "C-blue"]
    );
    assert_eq!(envoy.progress().acknowledged, Revision(3));
}

#[test]
fn sotw_response_contains_all_scopes() {
    let before = hosts(1, &[("one", "", "blue"), ("two", "", "blue")]);
    let mut envoy = started_with(XdsVariant::Sotw, &before, &["one", "two"]);
    let after = [
        ("one", "", "blue"),
        ("two", "", "blue"),
        ("three", "", "blue"),
    ];
    envoy.desired(&hosts(2, &after));
    let scopes = envoy.expect_one("H+three");
    let set = scopes
        .full_set
        .expect("state-of-the-world responses have a full set");
    let names: Vec<_> = set.iter().map(|resource| resource.name.as_str()).collect();
    assert_eq!(names, ["one", "three", "two"]);
}

#[test]
fn large_route_config_is_sent_after_small_ones() {
    let before = hosts(1, &[("all", "", "blue"), ("one", "", "blue")]);
    let mut envoy = started(&before, &["all", "one"]);
    let large = "x".repeat(100_000);
    envoy.desired(&hosts(2, &[("all", &large, "blue"), ("one", "x", "blue")]));
    let sent = envoy.sent();
    let names = sent.iter().map(|response| &*response.upserts[0].name);
    assert_eq!(names.collect::<Vec<_>>(), ["one", "all"]);
}

#[test]
fn second_listener_switches_to_scopes_after_they_arrive() {
    let with_second = |revision, second, hosts: &[(&str, &str, &str)]| {
        let mut resources = vec![scoped_listener("l", ""), second];
        resources.extend(host_resources(hosts));
        config(revision, &resources)
    };
    let one = ("one", "", "blue");
    let mut envoy = started(&with_second(1, listener("m", "", &[]), &[one]), &["one"]);
    let scoped = scoped_listener("m", "scoped");
    envoy.desired(&with_second(2, scoped, &[one, ("two", "", "blue")]));
    let scopes = envoy.expect_one("H+two");
    envoy.subscribe(R, &["two"]);
    let routes = envoy.expect_one("R+two");
    envoy.ack(&scopes);
    envoy.expect_none();
    envoy.ack(&routes);
    envoy.expect_one("L+m");
}

#[test]
fn second_filter_chain_switches_to_scopes_after_they_arrive() {
    let one = ("one", "", "blue");
    let (type_url, mixed) = listener("l", "mixed", &["whole"]);
    let mut resources = vec![(type_url, mixed.with_scopes(true)), route("whole", "", &[])];
    resources.extend(host_resources(&[one]));
    let mut envoy = started(&config(1, &resources), &["one", "whole"]);
    resources[0] = scoped_listener("l", "");
    resources.extend([scope("two", "two"), route("two", "", &["blue"])]);
    envoy.desired(&config(2, &resources));
    let scopes = envoy.expect_one("H+two");
    envoy.subscribe(R, &["two"]);
    let routes = envoy.expect_one("R+two");
    envoy.ack(&scopes);
    envoy.expect_none();
    envoy.ack(&routes);
    envoy.expect_one("L+l");
}

/// Builds a large host whose index selects `tables`, beside `others`. Each table has a name and the
/// secret of its login, which is empty if it has none.
fn indexed(revision: u64, tables: &[(&str, &str)], others: &[TypedResource]) -> Arc<DesiredConfig> {
    let names: Vec<_> = tables.iter().map(|(name, _)| *name).collect();
    let (type_url, index) = route("index", &names.concat(), &[]);
    let index = (type_url, index.with_routes(arcs(&names)));
    let mut resources = vec![scoped_listener("l", ""), scope("index", "index"), index];
    for (name, secret) in tables {
        for (type_url, mut resource) in host_resources(&[(name, "", "blue")]) {
            if type_url == R && !secret.is_empty() {
                resource = login_table(name, secret).with_clusters(resource.clusters);
            }
            resources.push((type_url, resource));
        }
    }
    config(revision, &[&resources[..], others].concat())
}

fn other_host() -> Vec<TypedResource> {
    vec![scope("other", "other"), route("other", "", &["blue"])]
}

fn login_table(name: &str, secret: &str) -> XdsResource {
    let credentials = OAuth2Credentials {
        token_secret: Some(SdsSecretConfig {
            name: secret.to_owned(),
            sds_config: None,
        }),
        ..OAuth2Credentials::default()
    };
    let login = OAuth2PerRoute {
        config: Some(OAuth2Config {
            credentials: Some(credentials),
            ..OAuth2Config::default()
        }),
    };
    let table = RouteConfiguration {
        typed_per_filter_config: [("torii.policy.login".to_owned(), wire::any(&login))].into(),
        ..RouteConfiguration::default()
    };
    XdsResource::new(name, &table)
}

const PROTECTED: &str = "login:kept:client";

/// Returns an Envoy that has the tables `kept` and `old`, and the response with the table `new`.
fn with_new_path_table(
    content: &str,
    others: &[TypedResource],
) -> (ScriptedEnvoy, SessionResponse) {
    let before = indexed(1, &[("kept", PROTECTED), ("old", "")], others);
    let mut envoy = ScriptedEnvoy::new(XdsVariant::Delta);
    envoy.desired(&before);
    let tables = before.snapshot.of_type(R).map(|table| &*table.name);
    let tables = Vec::from_iter(tables);
    let names = [(C, &[][..]), (E, &["blue"]), (X, &["unused"]), (L, &[])];
    for (type_url, names) in names.into_iter().chain([(H, &[][..]), (R, &tables[..])]) {
        envoy.subscribe(type_url, names);
        // The index follows its tables.
        for _ in 0..2 {
            for response in envoy.sent() {
                envoy.ack(&response);
            }
        }
    }
    envoy.desired(&indexed(
        2,
        &[("kept", PROTECTED), ("new", content)],
        others,
    ));
    let scopes = envoy.expect_one("H+new");
    envoy.subscribe(R, &["new"]);
    let table = envoy.expect_one("R+new");
    envoy.ack(&scopes);
    envoy.expect_none();
    (envoy, table)
}

#[test]
fn path_index_is_sent_after_new_tables_and_before_removal_of_old_ones() {
    let (mut envoy, table) = with_new_path_table("", &[]);
    envoy.ack(&table);
    let index = envoy.expect_one("R+index");
    envoy.ack(&index);
    envoy.expect_one("H-old");
    // Envoy may have dropped the table that is needed again.
    envoy.desired(&indexed(3, &[("kept", PROTECTED), ("old", "")], &[]));
    assert!(!envoy.summaries().iter().any(|sent| sent.contains("index")));
}

#[test]
fn old_path_index_keeps_serving_while_new_table_is_rejected() {
    let (mut envoy, table) = with_new_path_table("", &other_host());
    envoy.nack(&table);
    envoy.expect_none();
    assert_eq!(envoy.progress().rejections[0].resource, "new");
    assert_eq!(envoy.progress().sent, Revision(2));
    // Other hosts do not wait for the index.
    envoy.desired(&indexed(3, &[("kept", PROTECTED), ("new", "")], &[]));
    let retry = envoy.expect_one("R+new");
    envoy.nack(&retry);
    envoy.expect_one("H-other");
}

#[test]
fn rejected_path_index_keeps_tables_of_its_old_version() {
    let (mut envoy, table) = with_new_path_table("", &[]);
    envoy.ack(&table);
    let index = envoy.expect_one("R+index");
    envoy.nack(&index);
    envoy.expect_none();
}

#[test]
fn path_index_waits_for_login_secrets_of_new_table() {
    let name = "login:a:client";
    let (mut envoy, table) = with_new_path_table(name, &[secret(name)]);
    envoy.ack(&table);
    envoy.expect_none();
    envoy.subscribe(S, &[name]);
    let secrets = envoy.expect_one("S+login:a:client");
    envoy.ack(&secrets);
    envoy.expect_one("R+index");
}

#[test]
fn truncated_rejection_of_scoped_listener_gets_reason_from_unscoped_form() {
    let one = [("one", "", "blue")];
    let mut envoy = started(&hosts(1, &one), &["one"]);
    let (_, mut invalid) = scoped_listener("l", "invalid");
    let unscoped = Arc::new(listener("l", "invalid, unscoped", &[]).1);
    invalid.unscoped = Some(unscoped.clone());
    envoy.desired(&config(
        2,
        &[vec![(L, invalid)], host_resources(&one)].concat(),
    ));
    let dump = "goo.gle/debugonly \nname: \"l\"";
    let scoped = envoy.expect_one("L+l");
    envoy.respond(&scoped, Some(&format!("{dump}...(truncated)")));
    let progress = envoy.progress();
    assert!(progress.pending && progress.rejections.is_empty());
    let second = envoy.expect_one("L+l");
    assert_eq!(second.upserts, [unscoped]);
    envoy.respond(&second, Some(&format!("{dump}\n: too large")));
    envoy.expect_none();
    assert_eq!(envoy.progress().rejections[0].message, "too large");
    assert_eq!(envoy.progress().acknowledged, Revision(1));
}
