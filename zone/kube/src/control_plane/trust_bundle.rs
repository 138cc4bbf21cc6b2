//! Handles the CA rotation of a control plane (`torii global ca --rotate` and `torii zone ca --rotate`, decision 004).
//!
//! The context file has only the initial CA. The node directory next to it has the current trust
//! bundle, including rotations that happened while this process was not running.

use std::fs;

use super::{ConnectedControlPlane, ControlPlaneError};

impl ConnectedControlPlane {
    /// Returns `true` if the node's trust bundle has changed since the connection was made.
    pub(crate) fn trust_bundle_changed(&self) -> bool {
        let current = self.ca_file.as_ref().map(fs::read_to_string);
        matches!(current, Some(Ok(current)) if current != self.ca)
    }

    /// Reports that this client trusts the bundle with `digest`. The control plane waits for
    /// this before it presents a certificate from a new CA. Without a node directory the client
    /// cannot load new CAs, so it reports nothing and the operator is warned that it would be cut
    /// off.
    pub(crate) async fn ack_trust_bundle(&self, digest: &str) -> Result<(), ControlPlaneError> {
        if self.ca_file.is_none() {
            return Ok(());
        }
        Ok(self.client.rest.ack_trust_bundle(digest.to_owned()).await?)
    }
}

#[cfg(test)]
mod tests {
    use axum::{Json, Router};
    use serde_json::json;
    use torii_api_types::status::Status;
    use torii_auth::tls::Ca;

    use super::*;

    #[tokio::test]
    async fn node_trust_bundle_overrides_context_ca() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().fallback(async || Json(Status::default()));
        tokio::spawn(async move { axum::serve(listener, router).await });
        let [old, new] = ["old", "new"].map(|name| {
            let ca = Ca::generate(name, jiff::Timestamp::now()).unwrap();
            ca.certificate_pem().to_owned()
        });
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("context.yaml");
        let context = json!({ "address": address, "ca": old, "token": "first" });
        fs::write(&file, json!({ "contexts": { "a": context } }).to_string()).unwrap();
        assert_eq!(ConnectedControlPlane::connect(&file).await.unwrap().ca, old);

        let node_ca_file = dir.path().join("node/ca.crt");
        fs::create_dir(dir.path().join("node")).unwrap();
        fs::write(&node_ca_file, &old).unwrap();
        let connected = ConnectedControlPlane::connect(&file).await.unwrap();
        assert!(!connected.trust_bundle_changed());
        fs::write(&node_ca_file, &new).unwrap();
        assert!(connected.trust_bundle_changed());
        let connected = ConnectedControlPlane::connect(&file).await.unwrap();
        assert_eq!(connected.ca, new, "the old CA has been retired");
    }
}
