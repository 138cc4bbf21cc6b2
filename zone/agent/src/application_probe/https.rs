//! HTTPS probes. Like the kubelet's, they do not verify the application's certificate.

use std::io;

use axum::http::{HeaderMap, StatusCode};
use reqwest::redirect::Policy;

use super::ProbeRoute;

/// Requests `path` and returns the status code.
pub(super) async fn get(
    route: ProbeRoute,
    path: &str,
    headers: HeaderMap,
) -> io::Result<StatusCode> {
    let status = async {
        let client = reqwest::Client::builder()
            .tls_danger_accept_invalid_certs(true)
            .local_address(route.source)
            .no_proxy()
            .http1_only()
            .redirect(Policy::none())
            .build()?;
        let request = client.get(format!("https://{}{path}", route.address));
        let mut response = request.headers(headers).send().await?;
        while response.chunk().await?.is_some() {}
        Ok::<_, reqwest::Error>(response.status())
    };
    status.await.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use torii_testing::stub_server::{StubReply, StubServer};

    use super::*;
    use crate::ApplicationProbe;

    #[tokio::test]
    async fn https_probe_returns_status_of_untrusted_server() {
        torii_auth::tls::install_provider();
        let replies = [StubReply::respond(204, ""), StubReply::respond(500, "")];
        let application = StubServer::https(&replies).await;
        let uri: http::Uri = application.url().parse().unwrap();
        let port = uri.port_u16().unwrap();
        let probe: ApplicationProbe = format!("https/{port}/health").parse().unwrap();
        assert!(probe.matches(&format!("/https/{port}/health").parse().unwrap()));
        assert!(!probe.matches(&format!("/{port}/health").parse().unwrap()));
        for expected in [204, 500] {
            let status = probe.run(([127, 0, 0, 1], 0).into(), HeaderMap::new());
            assert_eq!(status.await, expected);
        }
    }
}
