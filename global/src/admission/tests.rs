//! Tests the dependent changes and rejections of the admission hooks for single-resource requests.

use std::collections::BTreeSet;
use std::time::Duration;

use prost::Message as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use torii_api::{AdmissionHooks as _, PlannedWrite, Problem, ProjectedState};
use torii_api_types::status::ZoneKind;
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::format::universal;
use torii_resource::kinds::Secret;
use torii_resource::{Mode, Resource, ResourceKey, Revision, Stamp, admit};
use torii_runtime::clock;
use torii_status_proto::status::v1::NodeStatus;
use torii_store::{Change, Membership, Node, Op, Proposal, Store, View, node_id};

use super::GlobalAdmissionHooks;
use crate::status::aggregate::Connection;
use crate::status::gossip::SharedStatus;

/// Parses and admits a resource as the write path does.
fn resource(yaml: &str) -> Resource {
    let documents = universal::parse(yaml, "test.yaml").unwrap();
    let parsed = documents.into_iter().next().unwrap().resource;
    let admitted = admit(&parsed, None, &Mode::Global).unwrap();
    Resource {
        key: parsed.key,
        labels: admitted.labels,
        spec: admitted.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    }
}

fn global() -> (GlobalAdmissionHooks, SharedStatus) {
    global_with_nodes(&["n1"])
}

/// Returns the hooks of the first of `nodes`.
fn global_with_nodes(nodes: &[&str]) -> (GlobalAdmissionHooks, SharedStatus) {
    let shared = SharedStatus::new(nodes[0], CancellationToken::new());
    let node = |name: &&str| Node {
        id: node_id(name),
        name: (*name).to_owned(),
        address: String::new(),
        voter: true,
    };
    let members = Membership {
        nodes: nodes.iter().map(node).collect(),
        ..Membership::default()
    };
    let members = watch::Sender::new(members).subscribe();
    (GlobalAdmissionHooks::new(shared.clone(), members), shared)
}

/// Returns the dependent changes of writing `resource` when `others` exist.
fn write(
    resource: &Resource,
    stored: Option<&Resource>,
    others: &[Resource],
) -> Result<Vec<Change>, Problem> {
    let view = View::default();
    let state = others
        .iter()
        .chain([resource])
        .map(|item| (&item.key, Some(&*item.spec)));
    let after = ProjectedState::new(&view, state);
    let write = PlannedWrite {
        resource,
        stored,
        after: &after,
    };
    global().0.dependent_changes(&write)
}

fn names(changes: &[Change]) -> BTreeSet<String> {
    changes
        .iter()
        .map(|change| change.key.to_string())
        .collect()
}

const MESH: &str = "type: Mesh\nname: m\n";

#[tokio::test(flavor = "multi_thread")]
async fn new_mesh_gets_signing_key_and_default_policies() {
    let mesh = resource(MESH);
    let all = write(&mesh, None, &[]).unwrap();
    assert_eq!(
        names(&all),
        [
            "CircuitBreaker m/circuit-breaker-all-m",
            "Retry m/retry-all-m",
            "Secret m/dataplane-token-signing-key-m-1",
            "Timeout m/timeout-all-m",
            "TrafficPermission m/allow-all-m",
            "TrafficRoute m/route-all-m",
        ]
        .map(str::to_owned)
        .into()
    );
    assert!(write(&mesh, Some(&mesh), &[]).unwrap().is_empty(), "update");
    // Otherwise a policy applied together with its mesh would have the same age, and the name would
    // break the tie.
    let timeout = all.iter().find(|item| item.key.kind.as_str() == "Timeout");
    let Op::Put { created, .. } = &timeout.unwrap().op else {
        panic!("{all:?}")
    };
    assert_eq!(created.unwrap().revision, Revision(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn existing_and_skipped_policies_are_omitted_but_signing_key_is_created() {
    let mesh = resource(&format!("{MESH}skipCreatingInitialPolicies: [Timeout]"));
    let permission = resource(
        "type: TrafficPermission\nname: allow-all-m\nmesh: m\nsources: [{match: {kuma.io/service: a}}]\ndestinations: [{match: {kuma.io/service: b}}]",
    );
    let created = names(&write(&mesh, None, &[permission]).unwrap());
    assert_eq!(created.len(), 4);
    assert!(!created.contains("Timeout m/timeout-all-m"));
    assert!(!created.contains("TrafficPermission m/allow-all-m"));
    let skips_all = resource(&format!("{MESH}skipCreatingInitialPolicies: ['*']"));
    assert_eq!(
        names(&write(&skips_all, None, &[]).unwrap()),
        ["Secret m/dataplane-token-signing-key-m-1".to_owned()].into()
    );
}

/// Bootstrap creates a mesh that allows all traffic. A mesh imported over it must not inherit that
/// (M1).
#[tokio::test(flavor = "multi_thread")]
async fn skipping_default_policies_deletes_unmodified_ones() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(torii_store::StoreConfig::single("n", dir.path()), None)
        .await
        .unwrap();
    let commit = async |changes: Vec<Change>| {
        let proposal = Proposal {
            changes,
            ..Proposal::default()
        };
        store.propose(proposal).await.unwrap();
    };
    let mesh = resource(MESH);
    commit(write(&mesh, None, &[]).unwrap()).await;
    let permission = resource(
        "type: TrafficPermission\nname: allow-all-m\nmesh: m\nsources: [{match: {kuma.io/service: a}}]\ndestinations: [{match: {kuma.io/service: b}}]",
    );
    let key = permission.key.clone();

    let removed = |view: &View, before: &Resource, skip: &str| {
        let imported = resource(&format!("{MESH}skipCreatingInitialPolicies: [{skip}]"));
        let after = ProjectedState::new(view, [(&imported.key, Some(&*imported.spec))]);
        let write = PlannedWrite {
            resource: &imported,
            stored: Some(before),
            after: &after,
        };
        let changes = global().0.dependent_changes(&write).unwrap();
        assert!(changes.iter().all(|change| change.op == Op::Delete));
        names(&changes)
    };
    assert_eq!(removed(&store.view(), &mesh, "'*'").len(), 5);
    assert_eq!(
        removed(&store.view(), &mesh, "Timeout"),
        ["Timeout m/timeout-all-m".to_owned()].into()
    );
    let skips_all = resource(&format!("{MESH}skipCreatingInitialPolicies: ['*']"));
    assert!(
        removed(&store.view(), &skips_all, "'*'").is_empty(),
        "the skip list did not change"
    );

    let stored = store.view().get(&key).cloned().unwrap();
    commit(vec![
        torii_api::resources::system_change::copy(permission, Some(&stored)).unwrap(),
    ])
    .await;
    let others = removed(&store.view(), &mesh, "'*'");
    assert!(
        others.len() == 4 && !others.contains(&key.to_string()),
        "a modified policy must be kept"
    );
    store.shutdown().await;
}

#[test]
fn connected_zone_cannot_be_deleted() {
    let (global, shared) = global();
    let view = View::default();
    let key = ResourceKey::new("Zone", "", "east");
    let remove = || global.before_delete(&key, &ProjectedState::new(&view, []));
    assert!(remove().is_ok(), "the zone has never connected");
    let connection = Connection {
        number: 1,
        kind: ZoneKind::Torii,
        ..Connection::default()
    };
    shared.record_connect("east", connection);
    let problem = remove().unwrap_err();
    assert_eq!(problem.status, 400);
    assert_eq!(problem.parameters[0].field, "zone");
    shared.record_disconnect("east", 1, "");
    assert!(remove().is_ok());
}

#[test]
fn zone_cannot_be_deleted_until_all_nodes_report_status() {
    let (global, shared) = global_with_nodes(&["n1", "n2"]);
    let view = View::default();
    let key = ResourceKey::new("Zone", "", "east");
    let remove = || global.before_delete(&key, &ProjectedState::new(&view, []));
    let problem = remove().unwrap_err();
    assert_eq!(problem.status, 503, "the client must retry on another node");
    assert!(problem.detail.contains("n2"), "{}", problem.detail);

    shared.apply_peer_status(NodeStatus {
        node: "n2".to_owned(),
        full: true,
        zones: Vec::new(),
        ..NodeStatus::default()
    });
    assert!(remove().is_ok(), "no node reports the zone");
}

const BUILTIN: &str = "mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}\nskipCreatingInitialPolicies: ['*']";

fn secret(change: &Change) -> (String, Vec<u8>) {
    let Op::Put { spec, .. } = &change.op else {
        panic!("{change:?}")
    };
    let secret = system::Secret::decode(spec.clone()).unwrap();
    (change.key.name.clone(), secret.data.unwrap())
}

fn secret_resource(name: &str, data: &[u8]) -> Resource {
    let spec = system::Secret {
        data: Some(data.to_vec()),
    };
    Resource::new::<Secret>("m", name, &spec)
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_builtin_ca_is_generated() {
    let plain = resource(MESH);
    let mesh = resource(&format!("{MESH}{BUILTIN}"));
    let changes = write(&mesh, Some(&plain), &[]).unwrap();
    let [(certificate_name, certificate), (key_name, key)] = [&changes[0], &changes[1]].map(secret);
    assert_eq!(changes.len(), 2, "an update must not create policies");
    assert_eq!(certificate_name, "m.ca-builtin-cert-ca-1");
    assert_eq!(key_name, "m.ca-builtin-key-ca-1");
    assert!(torii_auth::mesh_ca::problems(&certificate, &key).is_empty());

    let certificate = secret_resource(&certificate_name, &certificate);
    let key = secret_resource(&key_name, &key);
    let both = [certificate, key];
    assert!(write(&mesh, Some(&plain), &both).unwrap().is_empty());
    let problem = write(&mesh, Some(&plain), &both[..1]).unwrap_err();
    assert_eq!(problem.parameters[0].field, "mtls.backends[0].conf");
    assert_eq!(
        write(&mesh, None, &both).unwrap().len(),
        1,
        "only the signing key is created"
    );
}

#[test]
fn mesh_ca_can_change_only_while_mtls_is_disabled() {
    let with = |backend: &str| {
        resource(&format!(
            "{MESH}mtls: {{enabledBackend: {backend}, backends: [{{name: {backend}, type: provided, conf: {{cert: \
             {{secret: c}}, key: {{secret: k}}}}}}]}}"
        ))
    };
    let problem = write(&with("b"), Some(&with("a")), &[]).unwrap_err();
    assert_eq!(problem.parameters.len(), 1);
    assert_eq!(problem.parameters[0].field, "mtls.enabledBackend");
    // With mTLS off before, only the missing certificate and key are reported.
    let problem = write(&with("b"), Some(&resource(MESH)), &[]).unwrap_err();
    let fields: Vec<_> = problem.parameters.iter().map(|item| &item.field).collect();
    assert_eq!(
        fields,
        ["mtls.backends[0].conf.cert", "mtls.backends[0].conf.key"]
    );
    assert!(problem.parameters[0].reason.contains("Secret m/c"));
}

#[test]
fn invalid_provided_ca_is_rejected() {
    let mesh = resource(&format!(
        "{MESH}mtls: {{backends: [{{name: a, type: provided, conf: {{cert: {{secret: c}}, key: {{secret: k}}}}}}]}}"
    ));
    let pair =
        torii_auth::mesh_ca::generate("m", 2048, Duration::from_secs(3600), clock::now()).unwrap();
    let secrets = |certificate: &str, key: &str| {
        [
            secret_resource("c", certificate.as_bytes()),
            secret_resource("k", key.as_bytes()),
        ]
    };
    let valid = secrets(&pair.certificate_pem, &pair.key_pem);
    assert!(write(&mesh, Some(&mesh), &valid).unwrap().is_empty());
    let other = torii_auth::tls::Ca::generate("other", clock::now()).unwrap();
    for (invalid, field) in [
        (secrets("x", &pair.key_pem), "cert"),
        (secrets(&pair.certificate_pem, "x"), "key"),
        (secrets(&pair.certificate_pem, &other.key_pem()), "cert"),
    ] {
        let problem = write(&mesh, Some(&mesh), &invalid).unwrap_err();
        assert_eq!(
            problem.parameters[0].field,
            format!("mtls.backends[0].conf.{field}")
        );
    }
}

#[test]
fn ca_secrets_cannot_be_deleted_while_mesh_uses_them() {
    let (global, _) = global();
    let view = View::default();
    let mesh = resource(&format!("{MESH}{BUILTIN}"));
    let remove = |name: &str, mesh: Option<&Resource>| {
        let key = ResourceKey::new("Secret", "m", name);
        let after = ProjectedState::new(&view, mesh.map(|mesh| (&mesh.key, Some(&*mesh.spec))));
        global.before_delete(&key, &after)
    };
    let problem = remove("m.ca-builtin-key-ca-1", Some(&mesh)).unwrap_err();
    assert_eq!(problem.parameters[0].field, "name");
    assert_eq!(
        problem.parameters[0].reason,
        "The secret \"m.ca-builtin-key-ca-1\" that you are trying to remove is currently in use in Mesh \"m\" in mTLS \
         backend \"ca-1\". Please remove the reference from the \"ca-1\" backend before removing the secret."
    );
    assert!(remove("m.ca-builtin-key-ca-2", Some(&mesh)).is_ok());
    assert!(remove("m.ca-builtin-key-ca-1", None).is_ok());
}

#[test]
fn rate_limit_conflict_with_external_service_is_rejected_in_either_order() {
    let external = resource(
        "type: ExternalService\nname: e\nmesh: m\nnetworking: {address: 'a.com:80'}\ntags: {kuma.io/service: ext}",
    );
    let limit = |tags: &str| {
        resource(&format!(
            "type: RateLimit\nname: l\nmesh: m\nsources: [{{match: {{kuma.io/service: '*'}}}}]\ndestinations: [{{match: \
             {{{tags}}}}}]\nconf: {{http: {{requests: 1, interval: 1s}}}}"
        ))
    };
    for (tags, conflicts) in [
        ("kuma.io/service: ext, version: '1'", true),
        ("kuma.io/service: '*', version: '1'", true),
        ("kuma.io/service: other, version: '1'", false),
        ("kuma.io/service: ext", false),
    ] {
        let limit = limit(tags);
        for (last, first, field) in [
            (&external, &limit, "externalservice"),
            (&limit, &external, "ratelimit"),
        ] {
            let written = write(last, None, std::slice::from_ref(first));
            let field = conflicts.then(|| field.to_owned());
            let rejected_field = written
                .err()
                .map(|problem| problem.parameters[0].field.clone());
            assert_eq!(rejected_field, field, "{tags}");
        }
    }
    let mut in_other_mesh = limit("kuma.io/service: ext, version: '1'");
    in_other_mesh.key.mesh = "other".to_owned();
    assert!(write(&external, None, &[in_other_mesh]).is_ok());
}

const PERMISSION: &str = "{type: MeshTrafficPermission, mesh: m, name: p, spec: {from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]}}";

#[tokio::test(flavor = "multi_thread")]
async fn new_mesh_with_current_api_gets_no_default_route_or_permission() {
    let exclusive = resource(&format!("{MESH}meshServices: {{mode: Exclusive}}"));
    let traffic_policies = |changes: Result<Vec<Change>, Problem>| {
        let created = names(&changes.unwrap()).into_iter();
        created
            .filter(|name| name.starts_with("Traffic"))
            .collect::<Vec<_>>()
    };
    assert!(traffic_policies(write(&exclusive, None, &[])).is_empty());
    let with_permission = write(&resource(MESH), None, &[resource(PERMISSION)]);
    assert_eq!(
        traffic_policies(with_permission),
        ["TrafficRoute m/route-all-m"]
    );
}

/// K3 and K4.
#[tokio::test(flavor = "multi_thread")]
async fn current_api_deletes_unmodified_default_route_and_permission() {
    let dir = tempfile::tempdir().unwrap();
    let config = torii_store::StoreConfig::single("n", dir.path());
    let store = Store::open(config, None).await.unwrap();
    let proposal = Proposal {
        changes: write(&resource(MESH), None, &[]).unwrap(),
        ..Proposal::default()
    };
    store.propose(proposal).await.unwrap();
    let view = store.view();
    let removed = |yaml: &str, stored: Option<&str>| {
        let written = resource(yaml);
        let stored = stored.map(resource);
        let after = ProjectedState::new(&view, [(&written.key, Some(&*written.spec))]);
        let write = PlannedWrite {
            resource: &written,
            stored: stored.as_ref(),
            after: &after,
        };
        Vec::from_iter(names(&global().0.dependent_changes(&write).unwrap()))
    };
    let both = [
        "TrafficPermission m/allow-all-m",
        "TrafficRoute m/route-all-m",
    ];
    assert_eq!(removed(PERMISSION, None), both[..1]);
    let shadow = PERMISSION.replace("spec", "labels: {kuma.io/effect: shadow}, spec");
    assert!(removed(&shadow, None).is_empty());
    let exclusive = format!("{MESH}meshServices: {{mode: Exclusive}}");
    assert_eq!(removed(&exclusive, Some(MESH)), both);
    let mtls =
        format!("{MESH}mtls: {{enabledBackend: ca, backends: [{{name: ca, type: builtin}}]}}");
    assert_eq!(removed(&exclusive, Some(&mtls)), both[1..]);
    assert!(removed(MESH, Some(MESH)).is_empty());
    store.shutdown().await;
}
