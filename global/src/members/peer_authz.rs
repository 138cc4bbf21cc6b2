//! Gate of the peer port, for present members and nobody else. A certificate of the cluster's CA only says who somebody
//! was when it was issued; a removed node still has one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use futures::StreamExt as _;
use http_body_util::{BodyStream, StreamBody};
use tonic::Status;

use torii_auth::tls::CertificateInfo;
use torii_runtime::PeerInfo;
use torii_store::Store;

use crate::members::credentials;
use crate::node_dir::NodeDir;

/// The one call that a machine may make before it is a member: it asks for its place.
const ASK: &str = "/torii.members.v1.MemberPeer/Ask";
/// Time for which a leader is believed that a known member has named, and that this node's own data do not know yet.
const INTRODUCTION: Duration = Duration::from_secs(60);

/// Caller of the peer port, as the certificate says that the connection was made with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerCaller {
    /// Name of the node.
    pub(crate) name: String,
    /// Fingerprint of the public key.
    pub(crate) key: String,
}

impl From<&CertificateInfo> for PeerCaller {
    fn from(info: &CertificateInfo) -> Self {
        Self {
            name: info.common_name.clone(),
            key: info.key_fingerprint(),
        }
    }
}

/// Whether a caller is a present member: its name is that of one, and its key one of those that this member proves itself
/// by. PURE. Without `keys` none has been noted yet: the name counts, until the member has asked for its place once.
pub(crate) fn is_present<'a>(
    caller: &PeerCaller,
    mut members: impl Iterator<Item = &'a str>,
    keys: &[&str],
) -> bool {
    members.any(|name| name == caller.name) && (keys.is_empty() || keys.contains(&&*caller.key))
}

/// Members that the peer port compares its callers with. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct PeerAuthorizer {
    store: Store,
    /// The members as the folder lists them, for a node that has no data yet.
    listed: Arc<BTreeSet<String>>,
    introduced: Arc<Mutex<BTreeMap<String, Instant>>>,
}

impl PeerAuthorizer {
    /// Of the node that starts from `folder`.
    pub(crate) fn new(store: Store, folder: &NodeDir) -> Self {
        let members = folder.cluster.members.iter();
        Self {
            store,
            listed: Arc::new(members.map(|member| member.name.clone()).collect()),
            introduced: Arc::default(),
        }
    }

    /// Whether the caller is a member now.
    pub(crate) fn admits(&self, caller: &PeerCaller) -> bool {
        let view = self.store.view();
        let keys: Vec<&str> = credentials::keys(&view, &caller.name).collect();
        let members = self.store.members();
        let members = members.borrow();
        // Who follows a leader that it knows needs no introductions.
        let leads = |name: &str| {
            members
                .leader_node()
                .is_none_or(|leader| leader.name == name)
        };
        let present = if members.nodes.is_empty() {
            is_present(caller, self.listed.iter().map(String::as_str), &keys)
        } else {
            is_present(caller, members.nodes.iter().map(|node| &*node.name), &keys)
        };
        present || leads(&caller.name) && self.is_introduced(&caller.name)
    }

    /// A member says that the node of this name leads. A node that was away may not know that one, and has to follow it to
    /// learn who the members are.
    pub(crate) fn introduce(&self, leader: &str) {
        let mut introduced = self
            .introduced
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        introduced.retain(|_, since| since.elapsed() < INTRODUCTION);
        introduced.insert(leader.to_owned(), Instant::now());
    }

    fn is_introduced(&self, name: &str) -> bool {
        let introduced = self
            .introduced
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let since = introduced.get(name);
        since.is_some_and(|since| since.elapsed() < INTRODUCTION)
    }

    /// Returns when the caller is no member any more.
    async fn removed(self, caller: PeerCaller) {
        let mut members = self.store.members();
        while self.admits(&caller) {
            if members.changed().await.is_err() {
                // The store has ended; who serves it ends its answers.
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Lets present members through, and whoever asks for a place. An answer ends when its caller is removed.
pub(crate) async fn guard(
    State(gate): State<PeerAuthorizer>,
    mut request: Request,
    next: Next,
) -> Response {
    let Some(caller) = caller(&request) else {
        return Status::unauthenticated("a certificate of the cluster is needed").into_http();
    };
    if !gate.admits(&caller) && request.uri().path() != ASK {
        tracing::debug!(node = ?caller.name, "a node that is no member was refused");
        return Status::permission_denied("the caller is no member of this cluster").into_http();
    }
    let asks = request.uri().path() == ASK;
    request.extensions_mut().insert(caller.clone());
    let answer = next.run(request).await;
    if asks {
        return answer;
    }
    answer.map(|body| {
        let frames = BodyStream::new(body).take_until(Box::pin(gate.removed(caller)));
        Body::new(StreamBody::new(frames))
    })
}

fn caller(request: &Request) -> Option<PeerCaller> {
    let peer = request.extensions().get::<PeerInfo>()?;
    let certificate = peer.client_certs.as_ref()?.first()?;
    let info = CertificateInfo::read(certificate).ok()?;
    Some(PeerCaller::from(&info))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_and_key_must_be_those_of_a_present_member() {
        let caller = |name: &str, key: &str| PeerCaller {
            name: name.to_owned(),
            key: key.to_owned(),
        };
        let members = || ["a", "b"].into_iter();
        for (caller, keys, present) in [
            (caller("a", "k1"), vec!["k1"], true),
            (caller("a", "k1"), vec!["k2", "k1"], true),
            (caller("a", "k0"), vec!["k2", "k1"], false),
            (caller("a", "k0"), vec![], true),
            (caller("c", "k1"), vec!["k1"], false),
            (caller("c", "k1"), vec![], false),
            (caller("", ""), vec![], false),
        ] {
            assert_eq!(
                is_present(&caller, members(), &keys),
                present,
                "{caller:?} with {keys:?}"
            );
        }
    }
}
