//! Answers Envoy's EDS streams, of which each cluster with hostnames opens one.
//!
//! The first request has Envoy's node with the list of all its extensions. A generated tonic server would
//! keep a buffer of that size for each stream.

use std::collections::BTreeMap;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::future::select_all;
use http::{Request, Response};
use http_body_util::BodyExt as _;
use prost::Message;
use tokio::sync::watch;
use tonic::body::Body;
use tonic::server::NamedService;

use torii_proto::envoy::config::endpoint::v3::ClusterLoadAssignment;
use torii_proto::envoy::service::discovery::v3::DiscoveryResponse;
use torii_render::{TypeUrl, wire};
use torii_status_proto::traffic::v1::LookupState;

use super::Resolver;
use super::cluster::NamedEndpoints;
use super::lookups::{Answer, Query};
use crate::xds_proxy::messages::{MessageBuffer, decode, encode, stream_response};

/// The relevant field of a `DiscoveryRequest`.
#[derive(Message)]
struct EndpointRequest {
    #[prost(string, repeated, tag = "3")]
    resource_names: Vec<String>,
}

/// The endpoint discovery service.
#[derive(Clone)]
pub(super) struct EndpointService(pub(super) Arc<Resolver>);

impl NamedService for EndpointService {
    const NAME: &'static str = "envoy.service.endpoint.v3.EndpointDiscoveryService";
}

impl tower::Service<Request<Body>> for EndpointService {
    type Response = Response<Body>;
    type Error = !;
    type Future = Ready<Result<Response<Body>, !>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let stream = EndpointStream {
            resolver: Arc::clone(&self.0),
            body: request.into_body(),
            subscription: None,
            sent: None,
            version: 0,
        };
        let messages = futures::stream::unfold(stream, |mut stream| async move {
            Some((encode(&stream.next_response().await?), stream))
        });
        ready(Ok(stream_response(messages)))
    }
}

struct EndpointStream {
    resolver: Arc<Resolver>,
    body: Body,
    subscription: Option<Subscription>,
    sent: Option<ClusterLoadAssignment>,
    version: u64,
}

struct Subscription {
    endpoints: Arc<NamedEndpoints>,
    answers: BTreeMap<Query, watch::Receiver<Answer>>,
}

impl Subscription {
    /// Returns `None` while a first lookup runs and no local endpoint has an address. Envoy then keeps the
    /// previous version of the cluster, and one slow name still holds up no others.
    fn assignment(&self) -> Option<ClusterLoadAssignment> {
        let assignment = self.endpoints.assignment(|query| {
            let answer = self.answers.get(query);
            answer
                .map(|answer| answer.borrow().addresses.clone())
                .unwrap_or_default()
        });
        let is_pending = self
            .answers
            .values()
            .any(|answer| answer.borrow().state == LookupState::Pending);
        let can_serve = assignment
            .endpoints
            .iter()
            .any(|locality| locality.priority == 0 && !locality.lb_endpoints.is_empty());
        (can_serve || !is_pending).then_some(assignment)
    }
}

impl EndpointStream {
    async fn subscribe(&mut self) -> Option<Subscription> {
        let mut messages = MessageBuffer::default();
        let request: EndpointRequest = loop {
            if let Some(message) = messages.take() {
                break decode(&message)?;
            }
            messages.push(self.body.frame().await?.ok()?.data_ref()?);
        };
        let endpoints = self.resolver.find(request.resource_names.first()?)?;
        let mut answers = BTreeMap::new();
        for query in endpoints.queries() {
            let answer = self
                .resolver
                .lookups
                .watch(&query, endpoints.refresh_interval);
            answers.insert(query, answer);
        }
        Some(Subscription { endpoints, answers })
    }

    /// Waits until the endpoints differ from those that Envoy has. Returns `None` at the end of the stream.
    async fn next_response(&mut self) -> Option<DiscoveryResponse> {
        if self.subscription.is_none() {
            self.subscription = Some(self.subscribe().await?);
        }
        let subscription = self.subscription.as_mut()?;
        loop {
            if let Some(assignment) = subscription.assignment()
                && self.sent.as_ref() != Some(&assignment)
            {
                self.version += 1;
                return Some(DiscoveryResponse {
                    type_url: TypeUrl::Endpoint.to_string(),
                    version_info: self.version.to_string(),
                    nonce: self.version.to_string(),
                    resources: vec![wire::any(self.sent.insert(assignment))],
                    ..DiscoveryResponse::default()
                });
            }
            let changes = subscription
                .answers
                .values_mut()
                .map(|answer| answer.changed().boxed());
            tokio::select! {
                // Further requests only acknowledge. Envoy logs a rejection itself.
                frame = self.body.frame() => drop(frame?.ok()?),
                (changed, ..) = select_all(changes) => changed.ok()?,
            }
        }
    }
}
