//! Serves Kuma's `KDSSyncService`, the two streams that sync resources.
//!
//! This does not use the service that tonic generates, because that would copy each response into a
//! buffer of the stream and keep the buffer, which is as large as the initial sync.

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use axum::routing::post;
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::{BufferSettings, CompressionEncoding};
use tonic::{Status, Streaming};

use torii_kds::digest::DigestSeed;
use torii_kds::kuma::MAX_MESSAGE_BYTES;
use torii_kds::{driver, frames};
use torii_proto::codec::{HasLayout, LimitedDecoder};

use super::authn::AuthenticatedZone;
use super::registry::{Direction, StreamRegistration};
use super::state::KdsServerState;
use super::{global_to_zone, zone_to_global};

const GLOBAL_TO_ZONE: &str = "/kuma.mesh.v1alpha1.KDSSyncService/GlobalToZoneSync";
const ZONE_TO_GLOBAL: &str = "/kuma.mesh.v1alpha1.KDSSyncService/ZoneToGlobalSync";

/// Maximum number of queued responses to write together. Writing a delta with its checkpoint saves a
/// system call for each zone.
const RESPONSES_PER_WRITE: usize = 16;

/// Builds the routes of both streams.
pub(super) fn router(zones: &KdsServerState) -> Router {
    Router::new()
        .route(GLOBAL_TO_ZONE, post(global_to_zone_sync))
        .route(ZONE_TO_GLOBAL, post(zone_to_global_sync))
        .with_state(zones.clone())
}

async fn global_to_zone_sync(State(zones): State<KdsServerState>, request: Request) -> Response {
    let (client, registration, requests) = match accept(&zones, request, Direction::GlobalToZone) {
        Ok(accepted) => accepted,
        Err(status) => return status.into_http(),
    };
    let (queue, responses) = mpsc::channel(driver::QUEUE_CAPACITY);
    let (status_tx, status_rx) = oneshot::channel();
    let serving = global_to_zone::serve(zones, client, registration, requests, queue, status_tx);
    tokio::spawn(serving);
    let chunks = ReceiverStream::new(responses)
        .ready_chunks(RESPONSES_PER_WRITE)
        .flat_map(|responses| stream::iter(frames::response_chunks(responses, "global")));
    respond(chunks, status_rx)
}

async fn zone_to_global_sync(State(zones): State<KdsServerState>, request: Request) -> Response {
    let (client, registration, responses) = match accept(&zones, request, Direction::ZoneToGlobal) {
        Ok(accepted) => accepted,
        Err(status) => return status.into_http(),
    };
    let (queue, requests) = mpsc::channel(driver::QUEUE_CAPACITY);
    let (status_tx, status_rx) = oneshot::channel();
    // Only a Torii zone names its process.
    let seed = client.headers.process.is_some().then(DigestSeed::random);
    let node = zone_to_global::node_info(&zones, &client.zone, seed);
    let serving = zone_to_global::serve(
        zones,
        client,
        registration,
        seed,
        responses,
        queue,
        status_tx,
    );
    tokio::spawn(serving);
    let requests = driver::encode_requests(requests, node);
    let chunks = requests.map(|request| frames::grpc_message(&request));
    respond(chunks, status_rx)
}

/// Authorizes and registers a stream, and returns the zone's messages.
fn accept<T: HasLayout + 'static>(
    zones: &KdsServerState,
    request: Request,
    direction: Direction,
) -> Result<(AuthenticatedZone, StreamRegistration, Streaming<T>), Status> {
    let request = tonic::Request::from_http(request);
    let client = KdsServerState::authorize(&request)?;
    let encoding = request.metadata().get("grpc-encoding");
    let encoding = match encoding.map(|encoding| encoding.as_bytes()) {
        None | Some(b"identity") => None,
        Some(b"gzip") => Some(CompressionEncoding::Gzip),
        Some(_) => {
            return Err(Status::unimplemented(
                "unsupported grpc-encoding: use gzip or identity",
            ));
        }
    };
    let registration = zones.register_stream(&client, direction)?;
    let decoder = LimitedDecoder::new(BufferSettings::default());
    let body = request.into_inner();
    let messages = Streaming::new_request(decoder, body, encoding, Some(MAX_MESSAGE_BYTES));
    Ok((client, registration, messages))
}

/// Builds a gRPC response of `chunks`, followed by the stream's final status.
fn respond(
    chunks: impl Stream<Item = Bytes> + Send + 'static,
    status: oneshot::Receiver<Status>,
) -> Response {
    let frames = driver::with_close_status(chunks, status).map(|chunk| match chunk {
        Ok(chunk) => Ok(Frame::data(chunk)),
        Err(status) => {
            let mut trailers = HeaderMap::new();
            let added = status.add_header(&mut trailers);
            added.map(|()| Frame::trailers(trailers))
        }
    });
    let body = Body::new(StreamBody::new(frames));
    ([(CONTENT_TYPE, "application/grpc")], body).into_response()
}
