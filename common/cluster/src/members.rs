//! Cluster membership: joining, removal, leadership transfer, and recovery of a node that lost its
//! data.
//!
//! `plan` computes membership changes and `leader` executes them. Any node accepts operator
//! requests (`routes`) and forwards them to the leader (`rpc`). Each node requests its own
//! membership (`self_register`).

pub mod api_types;
mod certificate;
mod credentials;
pub mod join;
mod join_token;
mod leader;
pub(crate) mod peer_authz;
mod plan;
mod routes;
mod rpc;
mod self_register;
mod version;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use tokio::sync::Mutex;

use torii_api::TokenKeys;
use torii_auth::tls::{CertificateInfo, ReloadableCert, TlsError, certificates_from_pem};
use torii_proto::torii::members::v1::MemberRequest;
use torii_proto::torii::members::v1::member_peer_client::MemberPeerClient;
use torii_proto::torii::members::v1::member_peer_server::MemberPeerServer;
use torii_store::{Member, Membership, Node, Store};

use crate::ClusterKind;
use crate::ca_state::{self, CurrentTrust};
use crate::dial::Dialer;
use crate::node_dir::NodeDir;

use self::peer_authz::{PeerAuthorizer, PeerCaller};

pub use self::certificate::renew_periodically as renew_certificate;
pub use self::routes::routes;
pub use self::self_register::{NotAMember, maintain_membership};

/// Handle for membership operations and RPCs. Cheap to clone.
#[derive(Clone)]
pub struct Members {
    store: Store,
    dialer: Dialer,
    keys: TokenKeys,
    node_dir: Arc<NodeDir>,
    /// The certificate and key that this node presents.
    certificate: ReloadableCert,
    trust: CurrentTrust,
    authorizer: PeerAuthorizer,
    /// Held from reading the membership until the resulting change completes. Otherwise, the later
    /// of two concurrent changes would undo the earlier one.
    change_lock: Arc<Mutex<()>>,
    /// Additional SANs for this node's certificate.
    extra_sans: Arc<[String]>,
}

impl Members {
    /// Creates the handle for the node that `node_dir` describes.
    pub fn new(
        store: Store,
        keys: TokenKeys,
        node_dir: &NodeDir,
        dialer: Dialer,
        certificate: ReloadableCert,
        trust: CurrentTrust,
    ) -> Self {
        Self {
            authorizer: PeerAuthorizer::new(store.clone(), node_dir),
            change_lock: Arc::default(),
            store,
            dialer,
            keys,
            node_dir: Arc::new(node_dir.clone()),
            certificate,
            trust,
            extra_sans: Arc::default(),
        }
    }

    /// Adds DNS names and IP addresses to the SANs of this node's certificate.
    pub fn with_extra_sans(mut self, extra_sans: &[String]) -> Self {
        self.extra_sans = extra_sans.into();
        self
    }

    /// Returns the replicated store.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the CAs that this node trusts.
    pub fn trust(&self) -> &CurrentTrust {
        &self.trust
    }

    /// Returns the name of this node.
    pub fn name(&self) -> &str {
        &self.node_dir.cluster.name
    }

    /// Returns the names of all members.
    pub fn names(&self) -> Vec<String> {
        self.membership()
            .nodes
            .into_iter()
            .map(|node| node.name)
            .collect()
    }

    /// Asks the leader to hand over to this node.
    ///
    /// # Errors
    /// Fails if there is no leader, or this node cannot lead.
    pub async fn take_leadership(&self) -> Result<(), impl std::error::Error + use<>> {
        let request = rpc::MemberRequest::TransferLeader {
            name: self.name().to_owned(),
            by: Some(format!("node {}", self.name())),
        };
        self.send_to_leader(request).await.map(drop)
    }

    /// Returns the addresses of the nodes that have called this one with a certificate from the cluster's CA,
    /// but were not members.
    pub fn strangers(&self) -> Vec<IpAddr> {
        self.authorizer.strangers()
    }

    /// Makes the node `name` at `address`, if there is one, list this node among its [`Self::strangers`].
    pub async fn introduce_to(&self, name: &str, address: IpAddr) {
        let member = Member {
            id: 0,
            name: name.to_owned(),
            address: self.kind().peer_address(address),
        };
        if let Ok(channel) = self.dialer.channel(&member) {
            // The node rejects the empty request.
            let _ = MemberPeerClient::new(channel)
                .call(MemberRequest::default())
                .await;
        }
    }

    /// Returns the name of the CA that issued this node's certificate.
    pub fn issuer(&self) -> String {
        self.certificate.info().issuer.clone()
    }

    /// Returns the cluster's trust bundle (PEM).
    pub fn trust_bundle_pem(&self) -> String {
        ca_state::trust_bundle_pem(&self.store.view(), self.kind(), self.initial_ca_pem())
    }

    /// Returns the CA certificates (PEM) that this node started with.
    pub(crate) fn initial_ca_pem(&self) -> &str {
        &self.node_dir.ca_pem
    }

    pub(crate) fn kind(&self) -> ClusterKind {
        self.node_dir.cluster.kind
    }

    /// Returns the authorizer of this node's peer port.
    pub(crate) fn authorizer(&self) -> &PeerAuthorizer {
        &self.authorizer
    }

    /// Returns the address of this node.
    fn address(&self) -> IpAddr {
        let local = self.node_dir.local_member();
        local.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |local| local.address)
    }

    fn sans(&self) -> certificate::NodeSans<'_> {
        certificate::NodeSans {
            address: self.address(),
            extra: &self.extra_sans,
        }
    }

    /// Returns this node's identity as its peers see it.
    fn caller(&self) -> PeerCaller {
        PeerCaller::from(&*self.certificate.info())
    }

    /// Returns the membership gRPC service for the peer port.
    pub(crate) fn service(&self) -> MemberPeerServer<Self> {
        MemberPeerServer::new(self.clone())
    }

    fn membership(&self) -> Membership {
        self.store.members().borrow().clone()
    }
}

impl fmt::Debug for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Members")
            .field("store", &self.store)
            .finish_non_exhaustive()
    }
}

/// Returns the fingerprint of the public key in a PEM certificate.
fn key_fingerprint(certificate: &str) -> Result<String, TlsError> {
    let certificates = certificates_from_pem(certificate.as_bytes())?;
    let leaf = certificates.first().ok_or(TlsError::NoPem("certificate"))?;
    Ok(CertificateInfo::parse(leaf)?.key_fingerprint())
}

fn to_member(node: &Node) -> Member {
    Member {
        id: node.id,
        name: node.name.clone(),
        address: node.address.clone(),
    }
}
