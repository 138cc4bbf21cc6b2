//! Entry points for fuzzing the parsers of untrusted input.

use torii_index::ProxyId;

/// Parses a `POST /bootstrap` body and builds the bootstrap configuration from it.
pub fn bootstrap(body: &[u8]) {
    crate::proxies::bootstrap::fuzz(body);
}

/// Parses a Dataplane as submitted in a bootstrap request or in node metadata.
pub fn dataplane(text: &str) {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "a".to_owned(),
    };
    let _ = crate::proxies::admission::parse_resource(text, &id);
}
