//! Shows the global that somebody who may say so wants proxies of each mesh here: a token that it has made, with which one is
//! connected.

use std::collections::BTreeSet;
use std::sync::Arc;

use tonic::Code;
use tonic::transport::Channel;

use torii_proto::torii::status::v1::Voucher;
use torii_proto::torii::status::v1::zone_status_client::ZoneStatusClient;
use torii_runtime::rejection_log::words;

use super::{KdsClient, connect};
use crate::proxies::attestation::{ENOUGH, TokensByMesh};

/// Runs until the connection fails; says why. A global that does not ask for it (Kuma's, an earlier build) is shown nothing more.
pub(super) async fn run(upstream: &KdsClient, channel: Channel) -> String {
    let mut client = ZoneStatusClient::new(channel);
    let mut tokens = upstream.vouchers.follow();
    let mut progress = ShownTokens::default();
    loop {
        let present = tokens.borrow_and_update().clone();
        while let Some((mesh, token)) = progress.next(&present) {
            let voucher = Voucher {
                token: token.to_string(),
            };
            let request = match connect::request(upstream, voucher).await {
                Ok(request) => request,
                Err(error) => return error.to_string(),
            };
            match client
                .vouch(request)
                .await
                .map_err(|status| (status.code(), status))
            {
                Ok(_) => progress.vouched.insert(mesh.to_owned()),
                Err((Code::InvalidArgument | Code::FailedPrecondition, status)) => {
                    let reason = words(status.message());
                    tracing::warn!(mesh, %reason, "the global does not take a proxy's token as a word for its mesh");
                    progress.refused.insert(Arc::clone(token))
                }
                Err((Code::Unimplemented, _)) => return std::future::pending().await,
                Err((_, status)) => return status.to_string(),
            };
        }
        // Never closed: this upstream has the other end.
        let _ = tokens.changed().await;
    }
}

/// Tokens that were shown on this connection.
#[derive(Default)]
struct ShownTokens {
    vouched: BTreeSet<String>,
    refused: BTreeSet<Arc<str>>,
}

impl ShownTokens {
    /// The next token to show, with its mesh. PURE.
    fn next<'a>(&mut self, present: &'a TokensByMesh) -> Option<(&'a str, &'a Arc<str>)> {
        // Where the last proxy has gone the global may forget the mesh.
        self.vouched.retain(|mesh| present.contains_key(mesh));
        let all = present.values().flatten();
        let all: BTreeSet<&Arc<str>> = all.collect();
        self.refused.retain(|token| all.contains(token));
        let mut open = present
            .iter()
            .filter(|(mesh, _)| !self.vouched.contains(*mesh));
        open.find_map(|(mesh, tokens)| {
            let mut tokens = tokens.iter().take(ENOUGH);
            let token = tokens.find(|token| !self.refused.contains(*token))?;
            Some((mesh.as_str(), token))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mesh_is_vouched_for_once_and_again_after_its_last_proxy() {
        let tokens = |all: &[(&str, &[&str])]| -> TokensByMesh {
            let all = all.iter();
            all.map(|(mesh, tokens)| {
                let tokens = tokens.iter().map(|token| Arc::from(*token));
                ((*mesh).to_owned(), tokens.collect())
            })
            .collect()
        };
        let both = tokens(&[("m", &["a", "b"]), ("n", &["c"])]);
        let mut progress = ShownTokens::default();
        progress.refused.insert(Arc::from("a"));
        assert_eq!(progress.next(&both), Some(("m", &Arc::from("b"))));
        progress.vouched.insert("m".to_owned());
        assert_eq!(progress.next(&both), Some(("n", &Arc::from("c"))));
        progress.vouched.insert("n".to_owned());
        assert_eq!(progress.next(&both), None);
        assert_eq!(progress.next(&tokens(&[("n", &["c"])])), None);
        assert_eq!(progress.next(&both), Some(("m", &Arc::from("a"))));
    }
}
