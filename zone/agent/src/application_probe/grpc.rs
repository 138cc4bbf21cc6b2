//! Probes with the gRPC health checking protocol, without TLS, as the kubelet sends them.

use std::io;

use axum::http::StatusCode;
use http::uri::PathAndQuery;
use percent_encoding::percent_decode_str;
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

use super::ProbeRoute;

const METHOD: &str = "/grpc.health.v1.Health/Check";
/// `HealthCheckResponse.ServingStatus.SERVING`.
const SERVING: i32 = 1;

/// Checks the service whose percent-encoded name follows the slash in `path`. Returns 200 if it is
/// serving, and 503 if it is not.
pub(super) async fn check(route: ProbeRoute, path: &str) -> io::Result<StatusCode> {
    let service = percent_decode_str(path.trim_start_matches('/')).decode_utf8_lossy();
    let endpoint =
        Endpoint::from_shared(format!("http://{}", route.address)).map_err(io::Error::other)?;
    let mut client = Grpc::new(endpoint.local_address(route.source).connect_lazy());
    client.ready().await.map_err(io::Error::other)?;
    // Both messages have a single field with the number 1, which is how prost encodes scalars.
    let codec = ProstCodec::<String, i32>::default();
    let request = tonic::Request::new(service.into_owned());
    let response = client.unary(request, PathAndQuery::from_static(METHOD), codec);
    Ok(
        match response.await.map_err(io::Error::other)?.into_inner() {
            SERVING => StatusCode::OK,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        },
    )
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderMap;
    use bytes::Bytes;
    use http_body_util::{BodyExt as _, Full};
    use hyper::body::Incoming;
    use hyper::server::conn::http2;
    use hyper::service::service_fn;
    use hyper_util::rt::{TokioExecutor, TokioIo};
    use tokio::net::TcpListener;

    use super::*;
    use crate::ApplicationProbe;

    #[tokio::test]
    async fn grpc_probe_succeeds_only_for_serving_service() {
        let application = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host = application.local_addr().unwrap();
        let health = service_fn(|request: http::Request<Incoming>| async {
            assert_eq!(request.uri().path(), METHOD);
            let message = request.into_body().collect().await?.to_bytes();
            let status = if message.ends_with(b"\x0a\x07shop.v1") {
                1
            } else {
                2
            };
            let body = Full::new(Bytes::from(vec![0, 0, 0, 0, 2, 8, status]));
            let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), 0.into())]);
            Ok::<_, hyper::Error>(http::Response::new(
                body.with_trailers(async { Some(Ok(trailers)) }),
            ))
        });
        tokio::spawn(async move {
            while let Ok((stream, peer)) = application.accept().await {
                assert_eq!(peer.ip().to_string(), "127.0.0.6");
                tokio::spawn(
                    http2::Builder::new(TokioExecutor::new())
                        .serve_connection(TokioIo::new(stream), health),
                );
            }
        });
        for (service, expected) in [("/shop%2Ev1", 200), ("", 503)] {
            let probe: ApplicationProbe = format!("grpc/{}{service}", host.port()).parse().unwrap();
            assert_eq!(
                probe.run(host, HeaderMap::new()).await,
                expected,
                "{service}"
            );
        }
    }
}
