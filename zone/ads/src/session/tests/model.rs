//! Property test of the session against a model of Envoy, with random configurations, late ACKs,
//! NACKs, slow clusters and reconnects.

mod envoy;

use proptest::prelude::*;

use super::*;
use crate::session::tests::model::Kind::{Bad, Fast, Slow, Unreadable};
use envoy::{Envoy, body_contains, subscribe_request};

const CLUSTERS: [&str; 4] = ["a", "b", "c", "d"];
/// Route configurations of listeners `l` and `m`, followed by those of the scopes of listener `n`.
const ROUTES: [&str; 4] = ["r", "s", "t", "u"];

/// How Envoy reacts to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Fast,
    Slow,
    /// Envoy rejects this resource and accepts the rest of the response.
    Bad,
    /// Envoy rejects the whole response.
    Unreadable,
}

#[derive(Clone, Debug)]
struct Spec {
    /// Kind and content of each cluster.
    clusters: Vec<(Kind, u8)>,
    /// Backends (bit mask), header and kind of each route.
    routes: Vec<(u8, u8, Kind)>,
    /// Bit mask of listeners: two with one route each, and one with a scope for each remaining
    /// route.
    listeners: u8,
    /// Bit mask of the scoped listener's scopes.
    scopes: u8,
    /// Backends, content and kind of the first listener's extension config, if any.
    extension: Option<(u8, u8, Kind)>,
}

#[derive(Clone, Debug)]
enum Op {
    Desired(Spec),
    Envoy,
    Deliver,
    /// Delivers all requests before the session responds.
    DeliverAll,
    Warm(usize),
    Timer,
    Reconnect,
    Resubscribe,
}

fn kind(bad: u32) -> impl Strategy<Value = Kind> {
    prop_oneof![8 => Just(Fast), 2 => Just(Slow), bad => Just(Bad), bad => Just(Unreadable)]
}

fn spec() -> impl Strategy<Value = Spec> {
    let clusters = prop::collection::vec((kind(1), 0..2_u8), CLUSTERS.len());
    let route_kind = prop_oneof![12 => Just(Fast), 1 => Just(Bad), 1 => Just(Unreadable)];
    let routing = (1..16_u8, 0..2_u8, route_kind);
    let routes = prop::collection::vec(routing.clone(), ROUTES.len());
    let extension = prop::option::of(routing);
    (clusters, routes, 0..8_u8, 0..4_u8, extension).prop_map(
        |(clusters, routes, listeners, scopes, extension)| Spec {
            clusters,
            routes,
            listeners,
            scopes,
            extension,
        },
    )
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        4 => spec().prop_map(Op::Desired),
        20 => Just(Op::Envoy),
        20 => Just(Op::Deliver),
        4 => Just(Op::DeliverAll),
        3 => (0..CLUSTERS.len()).prop_map(Op::Warm),
        1 => Just(Op::Timer),
        1 => Just(Op::Reconnect),
        1 => Just(Op::Resubscribe),
    ]
}

fn content_for(kind: Kind, content: u8) -> String {
    let prefix = match kind {
        Fast | Slow => "good",
        Bad => "bad",
        Unreadable => "unreadable",
    };
    format!("{prefix}{content}")
}

fn render(revision: u64, spec: &Spec) -> Arc<DesiredConfig> {
    let mut resources = Vec::new();
    let mut used = 0;
    let mut use_clusters = |backends: u8| {
        used |= backends;
        let bits = (0..CLUSTERS.len()).filter(|bit| backends & (1 << bit) != 0);
        bits.map(|bit| CLUSTERS[bit]).collect::<Vec<_>>()
    };
    let has_scoped_listener = spec.listeners & 4 != 0;
    for (index, (backends, header, kind)) in spec.routes.iter().enumerate() {
        let exists = match index {
            0 | 1 => spec.listeners & (1 << index) != 0,
            _ => has_scoped_listener && spec.scopes & (1 << (index - 2)) != 0,
        };
        if !exists {
            continue;
        }
        let name = ROUTES[index];
        resources.push(route(
            name,
            &content_for(*kind, *header),
            &use_clusters(*backends),
        ));
        match (index, spec.extension) {
            (0, Some((backends, content, kind))) => {
                resources.push(with_extensions(listener("l", "extended", &[name]), &["x"]));
                resources.push(extension(
                    "x",
                    &content_for(kind, content),
                    &use_clusters(backends),
                ));
            }
            (0 | 1, _) => resources.push(listener(["l", "m"][index], "good", &[name])),
            _ => resources.push(scope(["o", "p"][index - 2], name)),
        }
    }
    if has_scoped_listener {
        resources.push(scoped_listener("n", "good"));
    }
    for (bit, (kind, content)) in spec
        .clusters
        .iter()
        .enumerate()
        .filter(|(bit, _)| used & (1 << bit) != 0)
    {
        let make = if *kind == Slow { slow_cluster } else { cluster };
        resources.push(make(CLUSTERS[bit], &content_for(*kind, *content)));
        if *kind != Slow {
            resources.push(endpoints(CLUSTERS[bit]));
        }
    }
    config(revision, &resources)
}

struct Fixture {
    envoy: Envoy,
    server: ScriptedEnvoy,
    desired: Option<Arc<DesiredConfig>>,
    revision: u64,
    reconnected: bool,
}

impl Fixture {
    fn new() -> Self {
        let mut envoy = Envoy::default();
        envoy.reconnect();
        Self {
            envoy,
            server: Self::server(),
            desired: None,
            revision: 0,
            reconnected: false,
        }
    }

    fn server() -> ScriptedEnvoy {
        let mut server = ScriptedEnvoy::new(XdsVariant::Delta);
        server.keeps_unused_clusters = true;
        server
    }

    fn apply(&mut self, op: &Op) -> Result<(), TestCaseError> {
        match op {
            Op::Desired(spec) => {
                self.revision += 1;
                let desired = render(self.revision, spec);
                self.server.desired(&desired);
                self.desired = Some(desired);
            }
            Op::Envoy => self.envoy.handle_response()?,
            Op::Deliver => {
                if let Some(request) = self.envoy.outbox.pop_front() {
                    self.server.event(SessionEvent::Request(request));
                }
            }
            Op::DeliverAll => self
                .server
                .events(self.envoy.outbox.drain(..).map(SessionEvent::Request)),
            Op::Warm(index) => self.warm(CLUSTERS[*index]),
            Op::Timer => {
                for id in std::mem::take(&mut self.server.warming_timers) {
                    self.envoy.exempt.extend(CLUSTERS.map(ToOwned::to_owned));
                    self.server.event(SessionEvent::Expired(Timer::Warming(id)));
                }
                for timer in std::mem::take(&mut self.server.other_timers) {
                    self.server.event(SessionEvent::Expired(timer));
                }
            }
            Op::Reconnect => {
                self.envoy.reconnect();
                self.reconnected = true;
                self.server = Self::server();
                if let Some(desired) = &self.desired {
                    self.server.desired(desired);
                }
            }
            Op::Resubscribe => {
                if let Some(name) = self.envoy.subscribed_endpoints.first() {
                    let request = subscribe_request(E, name);
                    self.envoy.outbox.push_back(request);
                }
            }
        }
        let sent = self.server.sent();
        self.envoy.inbox.extend(sent);
        Ok(())
    }

    fn warm(&mut self, name: &str) {
        if let Some(cluster) = self.envoy.clusters.get_mut(name)
            && cluster
                .resource
                .as_ref()
                .is_some_and(|resource| !crate::session::warming::warms_on_endpoints(resource))
        {
            (cluster.active, cluster.warming) = (true, false);
        }
        self.envoy.release_delayed_acks();
    }

    fn converge(&mut self) -> Result<(), TestCaseError> {
        for _ in 0..2_000 {
            for index in 0..CLUSTERS.len() {
                self.apply(&Op::Warm(index))?;
            }
            if self.envoy.inbox.is_empty() && self.envoy.outbox.is_empty() {
                if !self.server.expire_unused_clusters() {
                    return Ok(());
                }
                self.envoy.inbox.extend(self.server.sent());
            }
            self.apply(&Op::Envoy)?;
            self.apply(&Op::Deliver)?;
        }
        prop_assert!(false, "session and Envoy did not converge");
        Ok(())
    }

    fn check(&self) -> Result<(), TestCaseError> {
        let Some(desired) = &self.desired else {
            return Ok(());
        };
        let is_valid = |resource: &XdsResource| {
            !body_contains(resource, "bad") && !body_contains(resource, "unreadable")
        };
        let snapshot = &desired.snapshot;
        for resource in snapshot.of_type(C).filter(|resource| is_valid(resource)) {
            let actual = self.envoy.clusters.get(&resource.name);
            prop_assert!(
                actual.is_some_and(
                    |cluster| cluster.active && cluster.resource.as_ref() == Some(resource)
                ),
                "cluster {}",
                resource.name
            );
        }
        let rejected = snapshot
            .iter()
            .filter(|(_, resource)| !is_valid(resource))
            .count();
        // Unused clusters may remain until a rejected resource is fixed, if the session does not
        // know Envoy's previous version. That happens after a reconnect, or if Envoy unsubscribed
        // while a version was in flight.
        let uncertain = [R, X].iter().any(|type_url| {
            !self.server.session.types[*type_url as usize]
                .uncertain
                .is_empty()
        });
        let may_keep_unused = rejected > 0 && (self.reconnected || uncertain);
        for name in self
            .envoy
            .clusters
            .keys()
            .filter(|name| snapshot.get(C, name).is_none())
        {
            let users = self
                .envoy
                .routes
                .values()
                .chain(self.envoy.extensions.values());
            let mut uses = users.flat_map(|user| &user.clusters);
            prop_assert!(
                may_keep_unused || uses.any(|used| used.as_ref() == name),
                "unused cluster {name} was not removed"
            );
        }
        let listeners: Vec<_> = snapshot.of_type(L).collect();
        prop_assert_eq!(self.envoy.listeners.values().collect::<Vec<_>>(), listeners);
        for resource in snapshot.of_type(R).filter(|resource| is_valid(resource)) {
            prop_assert_eq!(self.envoy.routes.get(&resource.name), Some(resource));
        }
        for resource in snapshot.of_type(X).filter(|resource| is_valid(resource)) {
            prop_assert_eq!(self.envoy.extensions.get(&resource.name), Some(resource));
        }
        let scopes: Vec<_> = snapshot.of_type(H).collect();
        prop_assert_eq!(self.envoy.scopes.values().collect::<Vec<_>>(), scopes);
        let progress = self.server.progress();
        prop_assert!(!progress.pending, "pending: {progress:?}");
        prop_assert_eq!(progress.rejections.len(), rejected);
        prop_assert_eq!(
            progress.acknowledged == desired.revision,
            rejected == 0,
            "{:?}",
            progress
        );
        prop_assert_eq!(progress.sent, desired.revision);
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases.max(1_000), ..ProptestConfig::default() })]

    #[test]
    fn envoy_converges_without_ordering_violations(ops in prop::collection::vec(op(), 0..120)) {
        let mut fixture = Fixture::new();
        for op in &ops {
            fixture.apply(op)?;
        }
        fixture.converge()?;
        fixture.check()?;
    }
}
