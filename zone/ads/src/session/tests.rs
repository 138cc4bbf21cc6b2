//! A scripted Envoy and helpers for session tests.

mod extensions;
mod model;
mod new_listeners;
mod order;
mod reject;
mod scopes;
mod slots;
mod startup;
mod status;
mod subscribe;
mod timers;
mod warming_timeout;

use std::sync::Arc;
use std::time::Duration;

use torii_core::Revision;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType};
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::route::v3::{RouteConfiguration, ScopedRouteConfiguration};
use torii_proto::envoy::extensions::transport_sockets::tls::v3::Secret;
use torii_proto::envoy::google::protobuf::Any;
use torii_proto::envoy::service::runtime::v3::Runtime;
use torii_render::{TypeUrl, XdsMessage, XdsResource, XdsSnapshot};

use super::{Session, XdsVariant};
use crate::message::{
    Acknowledgement, DesiredConfig, ProxyEvent, ProxyProgress, SessionAction, SessionEvent,
    SessionRequest, SessionResponse, Timer,
};

pub(super) use TypeUrl::{
    Cluster as C, Endpoint as E, ExtensionConfig as X, Listener as L, Route as R, Runtime as T,
    ScopedRoute as H, Secret as S,
};

/// An xDS resource with its type.
pub(super) type TypedResource = (TypeUrl, XdsResource);

fn typed<M: XdsMessage>(name: &str, message: &M) -> TypedResource {
    (M::TYPE, XdsResource::new(name, message))
}

fn arcs<'a>(names: &'a [&'a str]) -> impl Iterator<Item = Arc<str>> + 'a {
    names.iter().map(|name| Arc::from(*name))
}

/// Builds an EDS cluster. Different `content` gives a different version.
pub(super) fn cluster(name: &str, content: &str) -> TypedResource {
    let kind = Some(ClusterDiscoveryType::Type(DiscoveryType::Eds.into()));
    let owned_name = name.to_owned();
    let alt = content.to_owned();
    typed(
        name,
        &Cluster {
            name: owned_name,
            alt_stat_name: alt,
            cluster_discovery_type: kind,
            ..Cluster::default()
        },
    )
}

/// Builds a cluster that is only warm once Envoy ACKs it.
pub(super) fn slow_cluster(name: &str, content: &str) -> TypedResource {
    let kind = Some(ClusterDiscoveryType::Type(DiscoveryType::StrictDns.into()));
    let owned_name = name.to_owned();
    let alt = content.to_owned();
    typed(
        name,
        &Cluster {
            name: owned_name,
            alt_stat_name: alt,
            cluster_discovery_type: kind,
            ..Cluster::default()
        },
    )
}

pub(super) fn endpoints(name: &str) -> TypedResource {
    typed(
        name,
        &ClusterLoadAssignment {
            cluster_name: name.to_owned(),
            ..ClusterLoadAssignment::default()
        },
    )
}

pub(super) fn listener(name: &str, content: &str, routes: &[&str]) -> TypedResource {
    let owned_name = name.to_owned();
    let prefix = content.to_owned();
    let (type_url, resource) = typed(
        name,
        &Listener {
            name: owned_name,
            stat_prefix: prefix,
            ..Listener::default()
        },
    );
    (type_url, resource.with_routes(arcs(routes)))
}

pub(super) fn route(name: &str, content: &str, clusters: &[&str]) -> TypedResource {
    let internal_only_headers = std::iter::once(content)
        .chain(clusters.iter().copied())
        .map(ToOwned::to_owned)
        .collect();
    let (type_url, resource) = typed(
        name,
        &RouteConfiguration {
            name: name.to_owned(),
            internal_only_headers,
            ..RouteConfiguration::default()
        },
    );
    (type_url, resource.with_clusters(arcs(clusters)))
}

/// Builds a listener that uses scoped routes.
pub(super) fn scoped_listener(name: &str, content: &str) -> TypedResource {
    let (type_url, resource) = listener(name, content, &[]);
    (type_url, resource.with_scopes(true))
}

/// Builds a scope that points to `route_config`.
pub(super) fn scope(name: &str, route_config: &str) -> TypedResource {
    let message = ScopedRouteConfiguration {
        name: name.to_owned(),
        route_configuration_name: route_config.to_owned(),
        ..ScopedRouteConfiguration::default()
    };
    let (type_url, resource) = typed(name, &message);
    (type_url, resource.with_routes(arcs(&[route_config])))
}

/// Adds references to these extension configs to a listener or route.
pub(super) fn with_extensions(
    (type_url, resource): TypedResource,
    extensions: &[&str],
) -> TypedResource {
    (type_url, resource.with_extensions(arcs(extensions)))
}

/// Builds an extension config that routes to these clusters.
pub(super) fn extension(name: &str, content: &str, clusters: &[&str]) -> TypedResource {
    let any = Any {
        type_url: content.to_owned(),
        value: clusters.concat().into_bytes(),
    };
    let (type_url, resource) = typed(
        name,
        &TypedExtensionConfig {
            name: name.to_owned(),
            typed_config: Some(any),
        },
    );
    (type_url, resource.with_clusters(arcs(clusters)))
}

pub(super) fn secret(name: &str) -> TypedResource {
    typed(
        name,
        &Secret {
            name: name.to_owned(),
            ..Secret::default()
        },
    )
}

pub(super) fn runtime() -> TypedResource {
    typed(
        "gateway.listeners",
        &Runtime {
            name: "gateway.listeners".to_owned(),
            ..Runtime::default()
        },
    )
}

pub(super) fn config(revision: u64, resources: &[TypedResource]) -> Arc<DesiredConfig> {
    let mut snapshot = XdsSnapshot::new();
    for (type_url, resource) in resources {
        snapshot.insert(*type_url, resource.clone());
    }
    Arc::new(DesiredConfig {
        examination: None,
        revision: Revision(revision),
        local_revision: Revision::ZERO,
        snapshot: Arc::new(snapshot),
    })
}

/// Builds a configuration with one listener, one route to `backend`, and the given clusters.
pub(super) fn gateway(
    revision: u64,
    header: &str,
    backend: &str,
    clusters: &[&str],
) -> Arc<DesiredConfig> {
    let mut resources = vec![listener("l", "", &["r"]), route("r", header, &[backend])];
    resources.extend(
        clusters
            .iter()
            .flat_map(|name| [cluster(name, ""), endpoints(name)]),
    );
    config(revision, &resources)
}

/// Drives a session as Envoy would and collects its actions.
pub(super) struct ScriptedEnvoy {
    session: Session,
    responses: Vec<SessionResponse>,
    /// IDs of the warming timers that the session has set.
    pub(super) warming_timers: Vec<u64>,
    has_stall_timer: bool,
    /// Whether the wait of unused clusters goes to `other_timers`, instead of ending at once.
    pub(super) keeps_unused_clusters: bool,
    /// All other timers that the session has set.
    pub(super) other_timers: Vec<Timer>,
}

impl ScriptedEnvoy {
    pub(super) fn new(variant: XdsVariant) -> Self {
        Self {
            session: Session::new(variant),
            responses: Vec::new(),
            warming_timers: Vec::new(),
            has_stall_timer: false,
            keeps_unused_clusters: false,
            other_timers: Vec::new(),
        }
    }

    pub(super) fn event(&mut self, event: SessionEvent) {
        self.events([event]);
    }

    pub(super) fn events(&mut self, events: impl IntoIterator<Item = SessionEvent>) {
        let mut actions = Vec::new();
        for event in events {
            self.session.record(event, &mut actions);
        }
        self.session.respond(&mut actions);
        let mut expired = None;
        for action in actions {
            match action {
                SessionAction::Send(response) => self.responses.push(response),
                SessionAction::SetTimer(Timer::Warming(id) | Timer::FirstWarming(id)) => {
                    self.warming_timers.push(id)
                }
                SessionAction::SetTimer(Timer::Stall) => self.has_stall_timer = true,
                SessionAction::SetTimer(timer @ Timer::UnusedClusters(_))
                    if !self.keeps_unused_clusters =>
                {
                    expired = Some(timer);
                }
                SessionAction::SetTimer(timer) => self.other_timers.push(timer),
                SessionAction::Report(ProxyEvent::Progress(_) | ProxyEvent::Responded { .. }) => {}
            }
        }
        if let Some(timer) = expired {
            self.event(SessionEvent::Expired(timer));
        }
    }

    /// Ends the waits of unused clusters. Returns whether there was any.
    pub(super) fn expire_unused_clusters(&mut self) -> bool {
        let is_wait = |timer: &mut Timer| matches!(timer, Timer::UnusedClusters(_));
        let timers: Vec<_> = self.other_timers.extract_if(.., is_wait).collect();
        self.events(timers.iter().copied().map(SessionEvent::Expired));
        !timers.is_empty()
    }

    pub(super) fn desired(&mut self, desired: &Arc<DesiredConfig>) {
        self.event(SessionEvent::Desired(Arc::clone(desired)));
    }

    pub(super) fn subscribe(&mut self, type_url: TypeUrl, names: &[&str]) {
        self.reconnect(type_url, names, &[]);
    }

    /// Sends an initial request that reports the resources that Envoy already has.
    pub(super) fn reconnect(
        &mut self,
        type_url: TypeUrl,
        names: &[&str],
        initial: &[&XdsResource],
    ) {
        let mut request = SessionRequest::new(type_url);
        request.subscribe = names.iter().map(ToString::to_string).collect();
        request.initial_versions = initial
            .iter()
            .map(|resource| (resource.name.clone(), resource.version.to_string()))
            .collect();
        request.has_accepted_before = !initial.is_empty();
        self.event(SessionEvent::Request(request));
    }

    pub(super) fn unsubscribe(&mut self, type_url: TypeUrl, names: &[&str]) {
        let mut request = SessionRequest::new(type_url);
        request.unsubscribe = names.iter().map(ToString::to_string).collect();
        self.event(SessionEvent::Request(request));
    }

    pub(super) fn respond(&mut self, response: &SessionResponse, error: Option<&str>) {
        let mut request = SessionRequest::new(response.type_url);
        request.ack = Some(Acknowledgement {
            nonce: response.nonce,
            error: error.map(ToOwned::to_owned),
        });
        self.event(SessionEvent::Request(request));
    }

    pub(super) fn ack(&mut self, response: &SessionResponse) {
        self.respond(response, None);
    }

    pub(super) fn nack(&mut self, response: &SessionResponse) {
        self.respond(response, Some("rejected by Envoy"));
    }

    /// Takes the responses sent since the last call.
    pub(super) fn sent(&mut self) -> Vec<SessionResponse> {
        std::mem::take(&mut self.responses)
    }

    /// Takes the responses sent since the last call as summaries such as `C+blue-green`.
    pub(super) fn summaries(&mut self) -> Vec<String> {
        self.sent().iter().map(summary).collect()
    }

    /// Asserts that exactly one response with this summary was sent since the last call, and
    /// returns it.
    #[track_caller]
    pub(super) fn expect_one(&mut self, expected: &str) -> SessionResponse {
        let mut sent = self.sent();
        assert_eq!(sent.iter().map(summary).collect::<Vec<_>>(), [expected]);
        sent.remove(0)
    }

    /// Asserts that the responses sent since the last call have these summaries, and returns them.
    #[track_caller]
    pub(super) fn expect_all<const N: usize>(
        &mut self,
        expected: [&str; N],
    ) -> [SessionResponse; N] {
        let sent = self.sent();
        assert_eq!(sent.iter().map(summary).collect::<Vec<_>>(), expected);
        sent.try_into().expect("length was checked above")
    }

    #[track_caller]
    pub(super) fn expect_none(&mut self) {
        assert_eq!(self.summaries(), Vec::<String>::new());
    }

    pub(super) fn progress(&self) -> &ProxyProgress {
        self.session.progress()
    }

    /// Replays Envoy's recorded startup sequence. `desired` must be
    /// `gateway(_, "", "blue", &["blue"])`.
    pub(super) fn started(desired: &Arc<DesiredConfig>) -> Self {
        let mut envoy = Self::new(XdsVariant::Delta);
        envoy.desired(desired);
        envoy.subscribe(C, &[]);
        let clusters = envoy.expect_one("C+blue");
        envoy.subscribe(E, &["blue"]);
        envoy.ack(&clusters);
        let endpoints = envoy.expect_one("E+blue");
        envoy.subscribe(L, &[]);
        envoy.ack(&endpoints);
        let listeners = envoy.expect_one("L+l");
        envoy.subscribe(R, &["r"]);
        envoy.ack(&listeners);
        let routes = envoy.expect_one("R+r");
        envoy.ack(&routes);
        envoy.expect_none();
        assert_eq!(envoy.progress().acknowledged, desired.revision);
        assert!(!envoy.progress().pending);
        envoy
    }
}

fn summary(response: &SessionResponse) -> String {
    let mut text = match response.type_url {
        C => "C",
        E => "E",
        L => "L",
        R => "R",
        S => "S",
        T => "T",
        H => "H",
        X => "X",
        TypeUrl::Certificate => "Certificate",
    }
    .to_owned();
    for resource in &response.upserts {
        text.push('+');
        text.push_str(&resource.name);
    }
    for name in &response.removals {
        text.push('-');
        text.push_str(name);
    }
    text
}
