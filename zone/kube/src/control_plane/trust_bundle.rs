//! Authorities (CAs) of a global, which `torii global authority --rotate` changes (decision 025). The context file has those of the first start;
//! the node's folder beside it has those of today, also when they have changed while this program did not run.

use std::fs;
use std::path::{Path, PathBuf};

use http::Method;
use serde_json::json;
use torii_auth::local_ca::CA_CERTIFICATE;

use super::{ConnectedControlPlane, ControlPlaneClient, ControlPlaneError};

/// Header with the digest of the global's authorities, in answers once there is more than the first one.
const HEADER: &str = "torii-authorities";

/// Returns the file in which the node beside a context keeps its authorities, and what it has (PEM); `None`: there is no node, as in a zone.
pub(super) fn beside(context: &Path) -> Option<(PathBuf, String)> {
    let file = context.with_file_name("node").join(CA_CERTIFICATE);
    let pem = fs::read_to_string(&file).ok()?;
    Some((file, pem))
}

impl ControlPlaneClient {
    /// Asks for nothing but an answer. Returns the digest of the authorities that it names.
    pub(crate) async fn greet(&self) -> Result<Option<String>, ControlPlaneError> {
        let answer = self.answer(Method::GET, "/", None).await?;
        let digest = answer.headers().get(HEADER);
        Ok(digest.and_then(|digest| Some(digest.to_str().ok()?.to_owned())))
    }
}

impl ConnectedControlPlane {
    /// Whether its node has other authorities than when it was reached.
    pub(crate) fn has_other_authorities(&self) -> bool {
        let now = self.ca_file.as_ref().map(fs::read_to_string);
        matches!(now, Some(Ok(now)) if now != self.ca)
    }

    /// Tells the global that our token's holder trusts these authorities: it waits for that before it proves itself by a new one. Without a node's
    /// folder nothing is learnt, so nothing is told, and the operator hears who would be cut off.
    pub(crate) async fn tell_learnt(&self, digest: &str) -> Result<(), ControlPlaneError> {
        if self.ca_file.is_none() {
            return Ok(());
        }
        let (path, learnt) = ("/torii/authorities/learnt", json!({ "digest": digest }));
        let answer = self.plane.answer(Method::POST, path, Some(&learnt)).await;
        answer.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use axum::{Json, Router};
    use torii_auth::tls::Ca;

    use super::*;

    #[tokio::test]
    async fn the_authorities_of_the_node_take_the_place_of_those_in_its_context() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().fallback(async || Json(json!({ "role": "global" })));
        tokio::spawn(async move { axum::serve(listener, router).await });
        let [old, new] = ["old", "new"].map(|name| {
            let ca = Ca::generate(name, jiff::Timestamp::now()).unwrap();
            ca.certificate_pem().to_owned()
        });
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("context.yaml");
        let context = json!({ "address": address, "ca": old, "token": "first" });
        fs::write(&file, json!({ "contexts": { "a": context } }).to_string()).unwrap();
        assert_eq!(ConnectedControlPlane::at(&file).await.unwrap().ca, old);

        let of_node = folder.path().join("node/ca.crt");
        fs::create_dir(folder.path().join("node")).unwrap();
        fs::write(&of_node, &old).unwrap();
        let reached = ConnectedControlPlane::at(&file).await.unwrap();
        assert!(!reached.has_other_authorities());
        fs::write(&of_node, &new).unwrap();
        assert!(reached.has_other_authorities());
        let reached = ConnectedControlPlane::at(&file).await.unwrap();
        assert_eq!(reached.ca, new, "the old one is over");
    }
}
