//! Checks that every policy kind in the registry is either rendered at each of its attachment
//! points or reported as having no effect. Uses the examples in `deploy/examples/policies`, so a
//! new kind needs no change here.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use torii_index::{Index, ProxyId};
use torii_ir::Diagnostic;
use torii_pipeline::{render_gateway, render_sidecar};
use torii_render::{DataplaneFeatures, Rendered, XdsSnapshot};
use torii_resource::policy::AttachmentPoint;
use torii_resource::registry::KINDS;
use torii_resource::{Resource, ResourceKey, Stamp, defaults};

use crate::support::{changes, parse_resources, problem_lines};

/// Proxies of the service that the examples select, and their dependencies. All traffic is denied
/// unless a policy allows it.
const RESOURCES: &str = "type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
logging: {backends: [{name: file, type: file, conf: {path: /tmp/log}}]}
tracing: {backends: [{name: zipkin, type: zipkin, conf: {url: 'http://192.0.2.9:9411/api/v2/spans'}}]}
---
type: TrafficPermission
name: unused
sources: [{match: {kuma.io/service: unused}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: Dataplane
name: gateway
networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge-gateway, version: v1}}}
---
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {listeners: [{port: 8080, protocol: HTTP}]}
---
type: MeshGatewayRoute
name: all
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: backend}}]}]}}
---
type: Dataplane
name: client
networking:
  address: 127.0.0.2
  gateway: {type: DELEGATED, tags: {kuma.io/service: edge-gateway, version: v1}}
  outbound: [{port: 80, tags: {kuma.io/service: backend}}]
---
type: Dataplane
name: redirected
networking:
  address: 127.0.0.5
  gateway: {type: DELEGATED, tags: {kuma.io/service: edge-gateway, version: v1}}
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}
---
type: Dataplane
name: server
networking: {address: 127.0.0.3, inbound: [{port: 80, tags: {kuma.io/service: edge-gateway, version: v1, kuma.io/protocol: http}}]}";

/// Variants of the upstream service: a mesh service, an ExternalService, and an ExternalService
/// that all proxies may reach.
const BACKENDS: [&str; 3] = [
    "type: Dataplane
name: backend
networking: {address: 127.0.0.4, inbound: [{port: 80, tags: {kuma.io/service: backend, kuma.io/protocol: http}}]}",
    "type: ExternalService
name: backend
tags: {kuma.io/service: backend, kuma.io/protocol: http}
networking: {address: '192.0.2.1:80'}",
    "type: ExternalService
name: backend
tags: {kuma.io/service: backend, kuma.io/protocol: http}
networking: {address: '192.0.2.1:80'}
---
type: TrafficPermission
name: everybody
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]",
];

/// Returns the proxies that a policy with this attachment point can affect.
fn proxies(point: AttachmentPoint) -> &'static [&'static str] {
    match point {
        AttachmentPoint::Listener | AttachmentPoint::Gateway => &["gateway"],
        AttachmentPoint::Sidecar => &["server", "backend"],
        AttachmentPoint::Client => &["client", "redirected"],
        AttachmentPoint::External => &["gateway", "client", "redirected"],
    }
}

fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn base_index(backend: &str) -> Index {
    let (all, unknown) = parse_resources(&[RESOURCES, backend].join("\n---\n"));
    assert!(unknown.is_empty(), "{unknown:?}");
    let mut index = Index::new("").with_placeholders();
    index.apply(changes(&all));
    index
}

fn rendered(index: &Index, name: &str) -> Option<Rendered> {
    let gateway = index.view(&id(name)).map(|view| render_gateway(&view));
    let sidecar = || {
        Some(render_sidecar(
            &index.sidecar(&id(name))?,
            None,
            &DataplaneFeatures::default(),
        ))
    };
    gateway.or_else(sidecar)
}

/// Returns whether an error or note refers to the resource.
fn mentions(rendered: &Rendered, key: &ResourceKey) -> bool {
    let mut problems = rendered.errors.iter().chain(&rendered.notes);
    problems.any(|problem: &Diagnostic| problem.resource == *key)
}

/// Returns the proxies whose configuration a policy changes, or that report why it does not.
fn affected_by(backend: &str, policy: &Arc<Resource>) -> BTreeSet<&'static str> {
    let mut index = base_index(backend);
    let all = ["gateway", "client", "redirected", "server", "backend"];
    let before: BTreeMap<&str, XdsSnapshot> = all
        .into_iter()
        .filter_map(|name| Some((name, rendered(&index, name)?.resources)))
        .collect();
    let affected = index.apply([(policy.key.clone(), Some(policy.clone()))]);
    let changed = before.into_iter().filter(|(name, before)| {
        let after = rendered(&index, name).unwrap();
        let changed = after.resources != *before || mentions(&after, &policy.key);
        let reported =
            affected.proxies.contains(&id(name)) || affected.sidecars.contains(&id(name));
        assert!(
            reported || !changed,
            "{name} depends on {} but was not reported as affected",
            policy.key
        );
        changed
    });
    changed.map(|(name, _)| name).collect()
}

/// Returns the example of each kind.
fn examples() -> BTreeMap<String, Arc<Resource>> {
    let dir = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../deploy/examples/policies");
    let files = std::fs::read_dir(dir).unwrap();
    let examples = files.flat_map(|file| {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        parse_resources(&text).0
    });
    examples
        .map(|example| {
            // Make the example the newest policy, so that it wins over existing ones.
            let created = Stamp {
                revision: torii_resource::Revision(1000),
                ..example.created
            };
            let example = Resource {
                created,
                ..Resource::clone(&example)
            };
            (example.key.kind.to_string(), Arc::new(example))
        })
        .collect()
}

#[test]
fn every_policy_kind_is_rendered_or_reported_at_its_attachment_points() {
    let examples = examples();
    for kind in KINDS {
        let name = kind.descriptor.name;
        let Some(policy) = kind.policy else { continue };
        let example = examples
            .get(name)
            .unwrap_or_else(|| panic!("{name} has no example in deploy/examples/policies"));
        let mut affected = BTreeSet::new();
        for backend in BACKENDS {
            affected.extend(affected_by(backend, example));
        }
        assert!(
            !policy.attachment_points.is_empty(),
            "{name} has no attachment points"
        );
        for point in policy.attachment_points {
            assert!(
                proxies(*point).iter().any(|proxy| affected.contains(proxy)),
                "{name} declares attachment point {point:?}, but no renderer uses it there; its example changes only {affected:?}"
            );
        }
    }
}

#[test]
fn unsupported_metrics_backend_is_reported() {
    let mut index = base_index(BACKENDS[0]);
    let mesh = "type: Mesh\nname: default\nmetrics: {enabledBackend: p, backends: [{name: p, type: prometheus}]}";
    index.apply(changes(&parse_resources(mesh).0));
    let note_lines = problem_lines(&rendered(&index, "gateway").unwrap().notes);
    let is_metrics_note = |line: &String| line.contains("metrics: has no effect");
    assert!(note_lines.iter().any(is_metrics_note), "{note_lines:#?}");
}

#[test]
fn ineffective_gateway_policies_are_reported_except_defaults() {
    let mut index = base_index(BACKENDS[0]);
    let put = |index: &mut Index, yaml: &str| {
        let (all, _) = parse_resources(yaml);
        index.apply(changes(&all));
    };
    let notes = |index: &Index| problem_lines(&rendered(index, "gateway").unwrap().notes);
    let baseline = notes(&index);
    for (key, spec) in defaults::default_policies("default", &[]) {
        let resource = Resource {
            key: key.clone(),
            labels: [].into(),
            spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        index.apply([(key, Some(Arc::new(resource)))]);
    }
    assert_eq!(notes(&index), baseline);

    let to_all = "sources: [{match: {kuma.io/service: '*'}}]\ndestinations: [{match: {kuma.io/service: '*'}}]";
    put(
        &mut index,
        &format!("type: TrafficRoute\nname: split\n{to_all}\nconf: {{}}"),
    );
    put(
        &mut index,
        &format!("type: TrafficLog\nname: log\n{to_all}\nconf: {{backend: none}}"),
    );
    put(
        &mut index,
        "type: TrafficTrace\nname: trace\nselectors: [{match: {kuma.io/service: '*'}}]",
    );
    let note_lines = notes(&index);
    for (policy, reason) in [
        ("TrafficLog default/log", "nothing is logged"),
        (
            "TrafficRoute default/split",
            "no effect on builtin gateways",
        ),
        ("TrafficTrace default/trace", "nothing is traced"),
    ] {
        let mut lines = note_lines.iter().filter(|line| line.contains(policy));
        assert!(
            lines.any(|line| line.contains(reason)),
            "{policy}: {note_lines:#?}"
        );
    }
    let backends = "type: Mesh\nname: default\nlogging: {backends: [{name: none, type: file, conf: {path: /tmp/log}}]}\n\
                    tracing: {defaultBackend: zipkin, backends: [{name: zipkin, type: zipkin, conf: {url: 'http://192.0.2.9:9411/'}}]}";
    put(&mut index, backends);
    let note_lines = notes(&index);
    assert!(
        !note_lines
            .iter()
            .any(|line| line.contains("backend not found")),
        "{note_lines:#?}"
    );
}
