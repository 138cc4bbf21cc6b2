//! Resources and reports for the tests. Unless a test changes it, everything is at [`REVISION`].

mod change;
mod edge;
mod hostnames;
mod incremental;
mod state;

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_api_types::gateway_api::{ApiObjectId, CONFIGURED, StatusMap, object_problems};
use torii_api_types::status::{
    ControlPlaneRole, ProblemCode, PropagationStatus, ProxyState, ReportedGateway,
    ReportedListener, ReportedProblem, ReportedProxy, ReportedProxyType, ReportedRejection,
    ReportedZone, ResourceStatus, ServedReason, ServedState, Status, ZoneKind,
};
use torii_resource::format::universal;
use torii_resource::gateway_api::status::{ApiCondition, ObjectStatus, ParentStatus};
use torii_resource::gateway_api::{GATEWAY_TAG, ParentRef};
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::{CompactMap, Resource, ResourceKey, Revision, Stamp};

use crate::{Change, Evidence, ResourceScope, StatusTracker, WriteKind};

const REVISION: u64 = 42;
/// In milliseconds since the Unix epoch.
const NOW: u64 = 1_000_000;
const TIMEOUT: &str = "{type: MeshTimeout, mesh: default, name: slow, spec: {}}";
const PERMISSION: &str =
    "{type: TrafficPermission, name: web, sources: [{match: {kuma.io/service: cart}}],
    destinations: [{match: {kuma.io/service: web}}]}";

fn stored(key: ResourceKey, spec: &[u8]) -> Resource {
    Resource {
        key,
        labels: CompactMap::default(),
        spec: spec.to_vec().into(),
        created: Stamp::default(),
        modified: Stamp {
            revision: Revision(REVISION),
            ..Stamp::default()
        },
    }
}

fn parse(yaml: &str) -> Resource {
    let parsed = universal::parse(yaml, "test").unwrap().remove(0).resource;
    stored(parsed.key, &parsed.spec)
}

/// Returns the gateway `edge` in both APIs.
fn gateways() -> [Resource; 2] {
    [
        parse(
            "{type: MeshGateway, name: edge, selectors: [{match: {kuma.io/service: edge}}],
            conf: {listeners: [{port: 80, protocol: HTTP}, {port: 81, protocol: TCP}]}}",
        ),
        stored(ResourceKey::new("Gateway", "", "edge.team"), b"{}"),
    ]
}

/// Returns a route of `edge` in each API. Those of Kuma select only its first listener.
fn routes() -> [Resource; 3] {
    [
        parse("{type: MeshGatewayRoute, name: shop, selectors: [{match: {kuma.io/service: edge, listener: '0'}}],
            conf: {http: {rules: [{backends: [{destination: {kuma.io/service: shop}}]}]}}}"),
        parse("{type: MeshHTTPRoute, mesh: default, name: shop,
            spec: {targetRef: {kind: MeshGateway, name: edge, tags: {listener: '0'}}}}"),
        stored(ResourceKey::new("HTTPRoute", "", "shop.team"), br#"{"parentRefs":[{"name":"edge"}]}"#),
    ]
}

fn parent(gateway: &str) -> ParentStatus {
    ParentStatus {
        parent_ref: ParentRef {
            name: gateway.to_owned(),
            ..ParentRef::default()
        },
        gateway: format!("team/{gateway}"),
        conditions: vec![ApiCondition::ok(CONFIGURED)],
    }
}

fn rejection(revision: u64) -> ReportedRejection {
    ReportedRejection {
        revision,
        message: "bad regex".to_owned(),
        ..ReportedRejection::default()
    }
}

/// Returns a sidecar that has [`REVISION`] only if its state is `Acknowledged`.
fn sidecar(service: &str, id: &str, state: ProxyState) -> ReportedProxy {
    let mut proxy = ReportedProxy {
        id: id.to_owned(),
        state,
        services: vec![service.to_owned()],
        tags: vec![Tags::from([(SERVICE.to_owned(), service.to_owned())])],
        sent: REVISION,
        acknowledged: REVISION - u64::from(state != ProxyState::Acknowledged),
        rejections: Vec::from_iter((state == ProxyState::Rejected).then(|| rejection(REVISION))),
        ..ReportedProxy::default()
    };
    proxy.activity.responses_sent = 1;
    proxy
}

/// Returns a proxy of both the MeshGateway and the Gateway named `service`, so that one table serves
/// all route APIs. Its listener N has the Secret `site-N`.
fn gateway(service: &str, name: &str, state: ProxyState) -> ReportedProxy {
    let mut proxy = sidecar(service, &format!("default/{name}"), state);
    let listeners = [0, 1].map(|index: u8| {
        let mut tags = proxy.tags[0].clone();
        tags.insert("listener".to_owned(), index.to_string());
        ReportedListener {
            port: 8080 + u32::from(index),
            tags,
            secrets: vec![format!("site-{index}")],
        }
    });
    proxy.r#type = ReportedProxyType::BuiltinGateway;
    proxy.tags[0].insert(GATEWAY_TAG.to_owned(), format!("team/{service}"));
    proxy.gateway = Some(ReportedGateway {
        name: service.to_owned(),
        listeners: listeners.into(),
        ..ReportedGateway::default()
    });
    proxy
}

fn zone(name: &str, proxies: Vec<ReportedProxy>) -> ReportedZone {
    ReportedZone {
        name: name.to_owned(),
        connected: Some(true),
        kind: ZoneKind::Torii,
        epoch: 1,
        revision: REVISION,
        proxies,
        ..ReportedZone::default()
    }
}

/// Returns a zone with a working proxy of `edge`.
fn east() -> ReportedZone {
    zone("east", vec![gateway("edge", "a", ProxyState::Acknowledged)])
}

fn east_with_proxy(proxy: ReportedProxy) -> ReportedZone {
    let mut zone = east();
    zone.proxies.push(proxy);
    zone
}

fn east_with_problem(problem: ReportedProblem) -> ReportedZone {
    ReportedZone {
        problems: vec![problem],
        ..east()
    }
}

/// Returns a zone that had a proxy of `edge` when it disconnected.
fn disconnected_west(seconds_ago: u64) -> ReportedZone {
    ReportedZone {
        connected: Some(false),
        disconnected_at_unix_ms: NOW - seconds_ago * 1000,
        ..zone("west", vec![gateway("edge", "w", ProxyState::Unknown)])
    }
}

fn kuma_west() -> ReportedZone {
    ReportedZone {
        kind: ZoneKind::Kuma,
        ..zone("west", Vec::new())
    }
}

fn error(code: ProblemCode, key: &ResourceKey) -> ReportedProblem {
    ReportedProblem::error(code, "broken").about(key)
}

fn summary(status: &ResourceStatus) -> (ServedState, ServedReason) {
    (status.state, status.reason)
}

fn status_of(tracker: &mut StatusTracker, resource: &Resource) -> Arc<ResourceStatus> {
    Arc::clone(tracker.statuses(|_| true).get(&resource.key).unwrap())
}

/// What a control plane has been told.
struct Reports {
    role: ControlPlaneRole,
    zones: Vec<ReportedZone>,
    /// The conditions from `east`.
    objects: StatusMap,
    now: u64,
}

impl Reports {
    fn new(zones: impl Into<Vec<ReportedZone>>) -> Self {
        Self {
            role: ControlPlaneRole::Global,
            zones: zones.into(),
            objects: StatusMap::new(),
            now: NOW,
        }
    }

    fn scope(&self, resource: &Resource) -> ResourceScope {
        ResourceScope::new(resource, self.role)
    }

    /// Sets the conditions of a Gateway API route. Returns `None` for a route of another API.
    fn set_parents(&mut self, route: &Resource, parents: Vec<ParentStatus>) -> Option<ApiObjectId> {
        let id = self.scope(route).object?;
        let status = ObjectStatus {
            parents,
            ..ObjectStatus::default()
        };
        self.objects.insert(id.clone(), Arc::new(status));
        Some(id)
    }

    fn status(&self) -> Status {
        let problems = self
            .objects
            .iter()
            .flat_map(|(id, status)| object_problems("east", id, status));
        let status = Status {
            role: self.role,
            epoch: 1,
            zones: self.zones.clone(),
            problems: problems.collect(),
            ..Status::default()
        };
        status.collect_problems()
    }

    fn evidence(&self) -> Evidence {
        Evidence::new(
            self.status(),
            self.objects.clone(),
            BTreeMap::new(),
            self.now,
        )
    }

    fn track<'a>(&self, resources: impl IntoIterator<Item = &'a Resource>) -> StatusTracker {
        let mut tracker = StatusTracker::default();
        for resource in resources {
            tracker.insert(self.scope(resource));
        }
        tracker.update(self.evidence());
        tracker
    }

    fn evaluate(&self, resource: &Resource) -> Arc<ResourceStatus> {
        status_of(&mut self.track([resource]), resource)
    }

    fn propagation(&self, change: &Change) -> PropagationStatus {
        change.evaluate(&self.evidence(), &[], |_| true)
    }

    /// Describes a write that follows these reports.
    fn write(&self, resources: &[(&Resource, WriteKind)]) -> Change {
        let scopes = resources
            .iter()
            .map(|(resource, write)| (self.scope(resource), *write));
        Change::new(
            REVISION,
            scopes.collect(),
            Some(self.status().problems.as_slice()),
            false,
        )
    }

    /// Evaluates an update that leaves the reports as they were.
    fn wait_for(&self, resource: &Resource) -> PropagationStatus {
        self.propagation(&self.write(&[(resource, WriteKind::Changed)]))
    }
}
