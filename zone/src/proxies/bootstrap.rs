//! `POST /bootstrap` on the data plane port, which returns a proxy's Envoy bootstrap configuration
//! (control-plane-api §11).

#[cfg(test)]
mod complexity_tests;
mod config;
mod handler;
mod redirection;
mod request;
mod stats_tags;

pub(crate) use handler::{Bootstrap, router};
pub use redirection::AgentRedirection;

/// Parses a body as before and after authentication, then builds the bootstrap configuration.
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) fn fuzz(body: &[u8]) {
    let _ = request::BootstrapCaller::parse(body);
    let Ok(request) = request::BootstrapRequest::parse(body) else {
        return;
    };
    let settings = config::Settings {
        xds_host: "127.0.0.1",
        xds_port: 5678,
        service: "edge",
        proxy_type: config::BootstrapProxyType::Gateway,
        admin_port: 9901,
        has_service_probe: false,
        trusted_ca_base64: "",
    };
    let document = config::build_bootstrap(&request, &settings);
    assert!(document.is_object());
}
