//! The channel and the identity of the gRPC streams that the agent itself opens to the zone.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::Either;
use hyper::body::Incoming;
use hyper_util::client::legacy::connect::HttpConnector;
use tonic::Status;
use tonic::body::Body;

use torii_client::root_cause;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_proto::envoy::google::protobuf::{Struct, Value};

use super::StreamForwarder;
use crate::ProxyRequest;

/// Sends requests to the zone with the proxy's current token, even after the xDS proxy shuts down.
#[derive(Clone, Debug)]
pub(crate) struct ZoneChannel(pub(super) Arc<StreamForwarder>);

impl tower::Service<Request<Body>> for ZoneChannel {
    type Response = Response<Incoming>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Self::Response, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let request = self.0.readdress(request.map(Either::Right));
        let response = request.map(|(client, request)| client.request(request));
        Box::pin(async move {
            let response = response.map_err(Status::unavailable)?.await;
            response.map_err(|error| Status::unavailable(root_cause(&error)))
        })
    }
}

impl ProxyRequest {
    /// Returns the node with which the proxy's Envoy identifies itself (control-plane-api §11.6),
    /// reduced to what names the proxy and its process.
    pub(crate) fn node(&self) -> Node {
        let field = |name: &str, kind| (name.to_owned(), Value { kind: Some(kind) });
        let dynamic = self
            .dynamic_metadata
            .iter()
            .map(|(name, value)| field(name, Kind::StringValue(value.clone())));
        let fields = dynamic.collect();
        let fields = [
            field("dynamicMetadata", Kind::StructValue(Struct { fields })),
            field(
                "dataplane.proxyType",
                Kind::StringValue(self.proxy_type.to_owned()),
            ),
        ];
        Node {
            id: format!("{}.{}", self.mesh, self.name),
            metadata: Some(Struct {
                fields: fields.into(),
            }),
            ..Node::default()
        }
    }
}

/// Returns a TCP connector with a short connect timeout, which notices the loss of a zone's host within 10 s.
/// HTTP/2 pings take up to 30 s, in which the proxy would miss the pods that have moved.
pub(super) fn tcp_connector() -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(Duration::from_secs(3)));
    tcp.set_keepalive(Some(Duration::from_secs(4)));
    tcp.set_keepalive_interval(Some(Duration::from_secs(2)));
    tcp.set_tcp_user_timeout(Some(Duration::from_secs(10)));
    tcp
}
