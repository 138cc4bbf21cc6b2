//! The kubelet's gRPC check, which calls `grpc.health.v1.Health/Check` without TLS.

use std::io;
use std::net::SocketAddr;

use http::StatusCode;
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

use super::connect;

/// The `SERVING` value of `HealthCheckResponse.status`.
const SERVING: i32 = 1;

/// Returns 200 if the service is serving, and 503 otherwise.
pub(super) async fn check_health(address: SocketAddr, service: &str) -> io::Result<StatusCode> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(io::Error::other)?;
    let connector =
        tower::service_fn(move |_| async move { connect(address).await.map(TokioIo::new) });
    let channel = endpoint.connect_with_connector(connector).await;
    let mut client = Grpc::new(channel.map_err(io::Error::other)?);
    client.ready().await.map_err(io::Error::other)?;
    // The request and the response each have only field 1, so they are encoded like the wrapper
    // types that prost implements for `String` and `i32`.
    let codec = ProstCodec::<String, i32>::default();
    let path = PathAndQuery::from_static("/grpc.health.v1.Health/Check");
    let request = tonic::Request::new(service.to_owned());
    Ok(match client.unary(request, path, codec).await {
        Ok(response) if *response.get_ref() == SERVING => StatusCode::OK,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    })
}
