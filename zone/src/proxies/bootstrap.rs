//! `POST /bootstrap` on the data plane port: how an Envoy gets to know its zone (control-plane-api §11).

#[cfg(test)]
mod complexity_tests;
mod config;
mod handler;
mod request;
mod stats_tags;

pub(crate) use handler::{Bootstrap, router};

/// Reads a body, first as that of a stranger, and makes the document.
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
        sort: config::BootstrapProxyType::Gateway,
        admin_port: 9901,
        probed: false,
        trusted_ca_base64: "",
    };
    let document = config::document(&request, &settings);
    assert!(document.is_object());
}
