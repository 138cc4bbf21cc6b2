//! Proves to the global control plane that this zone runs proxies of a mesh, by presenting a
//! globally issued token of a connected proxy.

use std::collections::BTreeSet;
use std::sync::Arc;

use tonic::Code;
use tonic::transport::Channel;

use torii_runtime::rejection_log::untrusted_message;
use torii_status_proto::status::v1::AttestRequest;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;

use super::{KdsClient, connect};
use crate::proxies::attestation::{MAX_TOKENS_PER_MESH, TokensByMesh};

/// Presents tokens until the connection fails, and returns the error. If the global does not
/// implement attestation (Kuma or an older build), stays idle for the rest of the connection.
pub(super) async fn run(kds: &KdsClient, channel: Channel) -> String {
    let mut client = ZoneStatusClient::new(channel);
    let mut tokens = kds.attestation_tokens.subscribe();
    let mut progress = AttestationState::default();
    loop {
        let available = tokens.borrow_and_update().clone();
        while let Some((mesh, token)) = progress.next(&available) {
            let message = AttestRequest {
                token: token.to_string(),
            };
            let request = match connect::build_request(kds, message).await {
                Ok(request) => request,
                Err(error) => return error.to_string(),
            };
            match client
                .attest(request)
                .await
                .map_err(|status| (status.code(), status))
            {
                Ok(_) => progress.attested.insert(mesh.to_owned()),
                Err((Code::InvalidArgument | Code::FailedPrecondition, status)) => {
                    let reason = untrusted_message(status.message());
                    tracing::warn!(mesh, %reason, "global control plane rejected the mesh attestation token");
                    progress.rejected.insert(Arc::clone(token))
                }
                Err((Code::Unimplemented, _)) => return std::future::pending().await,
                Err((_, status)) => return status.to_string(),
            };
        }
        // Cannot fail, because the KDS client holds the sender.
        let _ = tokens.changed().await;
    }
}

/// Attestation results on this connection.
#[derive(Default)]
struct AttestationState {
    attested: BTreeSet<String>,
    rejected: BTreeSet<Arc<str>>,
}

impl AttestationState {
    /// Returns the next mesh to attest and the token to present.
    fn next<'a>(&mut self, available: &'a TokensByMesh) -> Option<(&'a str, &'a Arc<str>)> {
        // The global may forget a mesh after its last proxy disconnects, so attest it again later.
        self.attested.retain(|mesh| available.contains_key(mesh));
        let all: BTreeSet<&Arc<str>> = available.values().flatten().collect();
        self.rejected.retain(|token| all.contains(token));
        let mut unattested = available
            .iter()
            .filter(|(mesh, _)| !self.attested.contains(*mesh));
        unattested.find_map(|(mesh, tokens)| {
            let mut tokens = tokens.iter().take(MAX_TOKENS_PER_MESH);
            let token = tokens.find(|token| !self.rejected.contains(*token))?;
            Some((mesh.as_str(), token))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mesh_is_attested_once_and_again_after_last_proxy_leaves() {
        let tokens = |all: &[(&str, &[&str])]| -> TokensByMesh {
            all.iter()
                .map(|(mesh, tokens)| {
                    let tokens = tokens.iter().map(|token| Arc::from(*token));
                    ((*mesh).to_owned(), tokens.collect())
                })
                .collect()
        };
        let both = tokens(&[("m", &["a", "b"]), ("n", &["c"])]);
        let mut progress = AttestationState::default();
        progress.rejected.insert(Arc::from("a"));
        assert_eq!(progress.next(&both), Some(("m", &Arc::from("b"))));
        progress.attested.insert("m".to_owned());
        assert_eq!(progress.next(&both), Some(("n", &Arc::from("c"))));
        progress.attested.insert("n".to_owned());
        assert_eq!(progress.next(&both), None);
        assert_eq!(progress.next(&tokens(&[("n", &["c"])])), None);
        assert_eq!(progress.next(&both), Some(("m", &Arc::from("a"))));
    }
}
