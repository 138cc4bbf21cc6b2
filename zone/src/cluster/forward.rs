//! Forwards the requests of a follower's clients to the leader's peer port.
//!
//! The leader authenticates each client as if it had connected there. Each connection of a client has
//! its own to the leader, so that no client can stall or reset the streams of another.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use http::header::HOST;
use http::{HeaderValue, Uri, Version};
use http_body_util::BodyExt as _;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use torii_api::Problem;
use torii_cluster::dial::Dialer;
use torii_runtime::PeerInfo;
use torii_store::Node;

use super::routing::{CurrentRouters, Port, call, failure, is_grpc};
use crate::ports::require_end_of_stream;

/// Request header with the [`ForwardedRequest`] as JSON. Only the peer port reads it.
const FORWARDED_HEADER: &str = "torii-forwarded";
/// Response header that lifts the follower's limits for an unauthenticated connection.
const AUTHENTICATED_HEADER: &str = "torii-authenticated";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// How a request reached a follower. On the leader, it is an extension of the request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ForwardedRequest {
    port: Port,
    client: SocketAddr,
    uri: String,
    host: Option<String>,
    /// SANs of the certificate that the client has seen.
    pub(crate) sans: Vec<String>,
}

/// A follower's link to one leader.
pub(crate) struct Forwarder {
    pub(crate) leader: Node,
    pub(crate) dialer: Dialer,
    /// SANs of this node's serving certificate.
    pub(crate) sans: Vec<String>,
    /// Closes the connections to the leader.
    pub(crate) stop: CancellationToken,
}

/// Runs the tasks of a connection, and drops them when the role ends. A stream that ended in an
/// orderly way would tell the leader that its proxy has shut down.
#[derive(Clone)]
struct RoleExecutor(CancellationToken);

impl<F> hyper::rt::Executor<F> for RoleExecutor
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, future: F) {
        tokio::spawn(self.0.clone().run_until_cancelled_owned(future));
    }
}

impl Forwarder {
    /// Returns the router that forwards a port. `members` answers the membership requests, which must
    /// outlast the change of the leader that they cause.
    pub(crate) fn router(self: &Arc<Self>, port: Port, members: Option<Router>) -> Router {
        let forwarder = Arc::clone(self);
        Router::new().fallback(move |request: Request| async move {
            let is_membership = request.uri().path().starts_with("/torii/members");
            if let Some(members) = members
                && is_membership
            {
                return call(members, request).await;
            }
            let is_grpc = is_grpc(&request);
            let forwarded = Box::pin(forwarder.forward(port, request)).await;
            forwarded.unwrap_or_else(|problem| failure(is_grpc, problem))
        })
    }

    async fn forward(&self, port: Port, request: Request) -> Result<Response, Problem> {
        let (mut head, body) = request.into_parts();
        let invalid = || Problem::bad_request("the request cannot be forwarded to the leader");
        let client = head.extensions.remove::<PeerInfo>().ok_or_else(invalid)?;
        let forwarded = ForwardedRequest {
            port,
            client: client.remote,
            uri: head.uri.to_string(),
            host: head
                .headers
                .remove(HOST)
                .and_then(|host| host.to_str().ok().map(str::to_owned)),
            sans: self.sans.clone(),
        };
        let json = serde_json::to_vec(&forwarded).map_err(|_| invalid())?;
        head.headers.insert(
            FORWARDED_HEADER,
            HeaderValue::from_bytes(&json).map_err(|_| invalid())?,
        );
        head.uri = Uri::from_static("https://leader/forwarded");
        head.version = Version::HTTP_2;
        head.extensions.clear();

        let leader = &self.leader.name;
        let mut sender = self.connection_of(&client).await.map_err(|error| {
            Problem::unavailable(format!(
                "failed to reach the zone's leader {leader}: {error}. The zone elects another if it has a quorum"
            ))
        })?;
        let is_read = head.method.is_safe();
        let body = if port == Port::Dataplane {
            with_end_of_client(body, client.clone())
        } else {
            body
        };
        let sent = sender.send_request(Request::from_parts(head, body)).await;
        let mut response = sent.map_err(|error| {
            let detail = format!("the zone's leader {leader} did not respond: {error}");
            if is_read || port == Port::Dataplane {
                Problem::unavailable(detail)
            } else {
                Problem::unknown_outcome(detail)
            }
        })?;
        if response
            .headers_mut()
            .remove(AUTHENTICATED_HEADER)
            .is_some()
        {
            client.mark_authenticated();
        }
        *response.version_mut() = Version::default();
        // A gRPC status in the headers counts only if they end the stream.
        if response.headers().contains_key("grpc-status") {
            return Ok(response.map(|_| Body::empty()));
        }
        Ok(response.map(Body::new))
    }

    /// Returns the client's connection to the leader, which closes with the client's own.
    async fn connection_of(&self, client: &PeerInfo) -> io::Result<SendRequest<Body>> {
        let mut extensions = client.extensions.lock().await;
        if let Some(sender) = extensions.get::<SendRequest<Body>>()
            && !sender.is_closed()
        {
            return Ok(sender.clone());
        }
        let stream = timeout(CONNECT_TIMEOUT, self.dialer.connect(&self.leader)).await??;
        let executor = RoleExecutor(self.stop.clone());
        let mut builder = Builder::new(executor.clone());
        // This much of a response is buffered for a client that does not read.
        builder.initial_stream_window_size(512_u32 << 10);
        let (sender, connection) = builder
            .handshake::<_, Body>(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        hyper::rt::Executor::execute(&executor, connection);
        extensions.insert(sender.clone());
        Ok(sender)
    }
}

/// Makes a proxy's stream end on the leader as it has ended here, because status depends on how it did.
fn with_end_of_client(body: Body, client: PeerInfo) -> Body {
    Body::new(body.map_err(move |error| torii_ads::forwarded_error(&error, &client)))
}

/// Returns the leader's route for forwarded requests. Only members may reach it.
pub(super) fn receiver(routers: &CurrentRouters) -> Router {
    Router::new()
        .route("/forwarded", any(receive))
        .with_state(routers.clone())
}

async fn receive(State(routers): State<CurrentRouters>, mut request: Request) -> Response {
    let Some((port, client)) = restore(&mut request) else {
        return Problem::bad_request("invalid forwarded request").into_response();
    };
    if port == Port::Dataplane {
        request = require_end_of_stream(request).await;
    }
    let mut response = routers
        .dispatch(port, request, |routers| routers.runs_engine)
        .await;
    if client.is_authenticated() {
        response
            .headers_mut()
            .insert(AUTHENTICATED_HEADER, HeaderValue::from_static("true"));
    }
    response
}

/// Makes a request what the client has sent, without the follower's identity.
fn restore(request: &mut Request) -> Option<(Port, PeerInfo)> {
    let header = request.headers_mut().remove(FORWARDED_HEADER)?;
    let forwarded: ForwardedRequest = serde_json::from_slice(header.as_bytes()).ok()?;
    *request.uri_mut() = forwarded.uri.parse().ok()?;
    if let Some(host) = &forwarded.host {
        request.headers_mut().insert(HOST, host.parse().ok()?);
    }
    let port = forwarded.port;
    let client = PeerInfo::forwarded(forwarded.client)?;
    let extensions = request.extensions_mut();
    extensions.clear();
    extensions.insert(client.clone());
    extensions.insert(forwarded);
    Some((port, client))
}
