//! Membership of the cluster: joining, leaving, leadership, and a node that comes back with nothing.
//!
//! `plan` decides; the leader does it (`lead`); any node takes the operator's word (`routes`) and passes it on
//! (`peer`). A node sees to its own place (`belong`).

pub mod api_types;
mod certificate;
pub(crate) mod credentials;
pub mod join;
mod join_token;
mod leader;
pub(crate) mod peer_authz;
mod plan;
mod routes;
mod rpc;
mod self_register;

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use tokio::sync::Mutex;

use torii_api::TokenKeys;
use torii_auth::tls::{CertificateInfo, ReloadableCert, TlsError, certificates_from_pem};
use torii_proto::torii::members::v1::member_peer_server::MemberPeerServer;
use torii_store::{Member, Membership, Node, Store};

use crate::ca_state::{self, CurrentTrust};
use crate::dial::Dialer;
use crate::node_dir::NodeDir;

use self::peer_authz::{PeerAuthorizer, PeerCaller};

pub(crate) use self::certificate::keep as keep_certificate;
pub(crate) use self::routes::routes;
pub(crate) use self::self_register::belong;

/// Means to speak with the other nodes about members. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Members {
    store: Store,
    dialer: Dialer,
    keys: TokenKeys,
    folder: Arc<NodeDir>,
    /// Certificate and key by which this node proves itself.
    shown: ReloadableCert,
    present: CurrentTrust,
    gate: PeerAuthorizer,
    /// Held from a look at the membership until what follows from it is done: of two changes at a time, the later would undo the
    /// earlier.
    changing: Arc<Mutex<()>>,
    /// By what else than its address clients reach this node.
    more: Arc<[String]>,
}

impl Members {
    /// Of this node, which starts from `folder`.
    pub(crate) fn new(
        store: Store,
        keys: TokenKeys,
        folder: &NodeDir,
        dialer: Dialer,
        shown: ReloadableCert,
        present: CurrentTrust,
    ) -> Self {
        Self {
            gate: PeerAuthorizer::new(store.clone(), folder),
            changing: Arc::default(),
            store,
            dialer,
            keys,
            folder: Arc::new(folder.clone()),
            shown,
            present,
            more: Arc::default(),
        }
    }

    /// With more names and addresses that clients reach this node by.
    pub(crate) fn reached_by(mut self, more: &[String]) -> Self {
        self.more = more.into();
        self
    }

    /// The replicated state.
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// Authorities that this node trusts.
    pub(crate) fn present(&self) -> &CurrentTrust {
        &self.present
    }

    /// Name of this node.
    pub(crate) fn name(&self) -> &str {
        &self.folder.cluster.name
    }

    /// Names of all nodes.
    pub(crate) fn names(&self) -> Vec<String> {
        let nodes = self.now().nodes.into_iter();
        nodes.map(|node| node.name).collect()
    }

    /// Name of the authority whose certificate this node shows.
    pub(crate) fn issuer(&self) -> String {
        self.shown.info().issuer.clone()
    }

    /// PEM of all authorities that are to be trusted as this cluster.
    pub(crate) fn certificates(&self) -> String {
        let succession = ca_state::of(&self.store.view());
        succession.map_or_else(
            || self.folder.ca_pem.clone(),
            |succession| succession.authorities.bundle(),
        )
    }

    /// Gate of this node's peer port, which knows who may call.
    pub(crate) fn gate(&self) -> &PeerAuthorizer {
        &self.gate
    }

    /// Address of this node.
    fn address(&self) -> IpAddr {
        let this = self.folder.this();
        this.map_or(IpAddr::V4(Ipv4Addr::LOCALHOST), |this| this.address)
    }

    fn reached(&self) -> certificate::NodeSans<'_> {
        certificate::NodeSans {
            address: self.address(),
            more: &self.more,
        }
    }

    /// Identity of this node, as others see it when it calls.
    fn caller(&self) -> PeerCaller {
        PeerCaller::from(&*self.shown.info())
    }

    /// Service for the peer port, which answers other nodes.
    pub(crate) fn service(&self) -> MemberPeerServer<Self> {
        MemberPeerServer::new(self.clone())
    }

    fn now(&self) -> Membership {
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

/// Fingerprint of the key that a certificate (PEM) is for.
fn key_of(certificate: &str) -> Result<String, TlsError> {
    let certificates = certificates_from_pem(certificate.as_bytes())?;
    let leaf = certificates.first().ok_or(TlsError::NoPem("certificate"))?;
    Ok(CertificateInfo::read(leaf)?.key_fingerprint())
}

fn member(node: &Node) -> Member {
    Member {
        id: node.id,
        name: node.name.clone(),
        address: node.address.clone(),
    }
}
