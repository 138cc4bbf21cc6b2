//! Restricts the peer port to current members.
//!
//! A certificate from the cluster CA is not sufficient, because a removed node still holds one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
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

/// The only RPC that a non-member may call, in order to request membership.
const MEMBERSHIP_RPC_PATH: &str = "/torii.members.v1.MemberPeer/Call";
/// How long to accept a leader that a known member has referred to but that the local data does not
/// include yet.
const REFERRAL_TTL: Duration = Duration::from_secs(60);

/// Number of addresses of non-members that are remembered.
const MAX_STRANGERS: usize = 8;

/// Identity of a peer, taken from its client certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerCaller {
    /// Node name.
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

/// Returns whether the caller's name is in `members` and its key is in `keys`.
///
/// If `keys` is empty, the name alone is sufficient. A member's key is recorded the first time it
/// requests membership.
pub(crate) fn is_member<'a>(
    caller: &PeerCaller,
    mut members: impl Iterator<Item = &'a str>,
    keys: &[&str],
) -> bool {
    members.any(|name| name == caller.name) && (keys.is_empty() || keys.contains(&&*caller.key))
}

/// Checks callers of the peer port against the current membership. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct PeerAuthorizer {
    store: Store,
    /// Member names from the node directory, used until the store lists this node.
    initial_members: Arc<BTreeSet<String>>,
    referrals: Arc<Mutex<BTreeMap<String, Instant>>>,
    /// The addresses of the non-members that have last called, newest first.
    strangers: Arc<Mutex<Vec<IpAddr>>>,
}

impl PeerAuthorizer {
    /// Creates the authorizer for the node that `node_dir` describes.
    pub(crate) fn new(store: Store, node_dir: &NodeDir) -> Self {
        let members = node_dir.cluster.members.iter();
        Self {
            store,
            initial_members: Arc::new(members.map(|member| member.name.clone()).collect()),
            referrals: Arc::default(),
            strangers: Arc::default(),
        }
    }

    /// Returns whether the caller is a current member or a referred leader.
    pub(crate) fn is_authorized(&self, caller: &PeerCaller) -> bool {
        let view = self.store.view();
        let keys: Vec<&str> = credentials::node_keys(&view, &caller.name).collect();
        let members = self.store.members();
        let members = members.borrow();
        // Ignore referrals while this node knows of a different leader.
        let may_be_leader = |name: &str| {
            members
                .leader_node()
                .is_none_or(|leader| leader.name == name)
        };
        // A new node replays the log from its start. Until it reaches its own entry, its store has
        // the members and keys of the past, which may not include the leader's.
        let is_joining = members.nodes.iter().all(|node| node.id != members.local_id);
        if is_joining && self.initial_members.contains(&caller.name) {
            return true;
        }
        let is_current = is_member(caller, members.nodes.iter().map(|node| &*node.name), &keys);
        is_current || may_be_leader(&caller.name) && self.has_referral(&caller.name)
    }

    /// Temporarily accepts the node that a member has reported as the leader. A node that was
    /// offline may not know that leader, and must accept its log entries to learn the membership.
    pub(crate) fn add_referral(&self, leader: &str) {
        let mut referrals = self
            .referrals
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        referrals.retain(|_, since| since.elapsed() < REFERRAL_TTL);
        referrals.insert(leader.to_owned(), Instant::now());
    }

    /// Returns the addresses in the certificates of the non-members that have called since the start.
    pub(crate) fn strangers(&self) -> Vec<IpAddr> {
        let strangers = self.strangers.lock();
        strangers.unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn record_stranger(&self, certificate: &CertificateInfo) {
        let strangers = self.strangers.lock();
        let mut strangers = strangers.unwrap_or_else(PoisonError::into_inner);
        for address in &certificate.ip_addresses {
            if !address.is_loopback() && !strangers.contains(address) {
                strangers.insert(0, *address);
            }
        }
        strangers.truncate(MAX_STRANGERS);
    }

    fn has_referral(&self, name: &str) -> bool {
        let referrals = self
            .referrals
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let since = referrals.get(name);
        since.is_some_and(|since| since.elapsed() < REFERRAL_TTL)
    }

    /// Completes when the caller is no longer a member.
    async fn wait_until_removed(self, caller: PeerCaller) {
        let mut members = self.store.members();
        while self.is_authorized(&caller) {
            if members.changed().await.is_err() {
                // The store has stopped, and the server ends the open responses.
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Middleware that allows current members, and membership requests from any node. Ends a response
/// stream when its caller is removed.
pub(crate) async fn authorize(
    State(authorizer): State<PeerAuthorizer>,
    mut request: Request,
    next: Next,
) -> Response {
    let Some(certificate) = client_certificate(&request) else {
        return Status::unauthenticated("a client certificate from the cluster CA is required")
            .into_http();
    };
    let caller = PeerCaller::from(&certificate);
    let is_membership_rpc = request.uri().path() == MEMBERSHIP_RPC_PATH;
    if !authorizer.is_authorized(&caller) {
        authorizer.record_stranger(&certificate);
        if !is_membership_rpc {
            tracing::debug!(node = ?caller.name, "rejected peer request from non-member");
            return Status::permission_denied("the caller is not a member of this cluster")
                .into_http();
        }
    }
    request.extensions_mut().insert(caller.clone());
    let response = next.run(request).await;
    if is_membership_rpc {
        return response;
    }
    response.map(|body| {
        let frames =
            BodyStream::new(body).take_until(Box::pin(authorizer.wait_until_removed(caller)));
        Body::new(StreamBody::new(frames))
    })
}

fn client_certificate(request: &Request) -> Option<CertificateInfo> {
    let peer = request.extensions().get::<PeerInfo>()?;
    let certificate = peer.client_certs.as_ref()?.first()?;
    CertificateInfo::parse(certificate).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caller_needs_name_and_key_of_current_member() {
        let caller = |name: &str, key: &str| PeerCaller {
            name: name.to_owned(),
            key: key.to_owned(),
        };
        let members = || ["a", "b"].into_iter();
        for (caller, keys, is_current) in [
            (caller("a", "k1"), vec!["k1"], true),
            (caller("a", "k1"), vec!["k2", "k1"], true),
            (caller("a", "k0"), vec!["k2", "k1"], false),
            (caller("a", "k0"), vec![], true),
            (caller("c", "k1"), vec!["k1"], false),
            (caller("c", "k1"), vec![], false),
            (caller("", ""), vec![], false),
        ] {
            assert_eq!(
                is_member(&caller, members(), &keys),
                is_current,
                "{caller:?} with {keys:?}"
            );
        }
    }
}
