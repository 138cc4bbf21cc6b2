//! The joining node's side of the join flow, up to writing its node directory. The caller sends the
//! HTTP request.

use std::fmt;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use torii_auth::tls::{CertificateRequest, TlsError};
use torii_auth::{NodeClaims, TokenError, token};
use torii_store::{StoreKeys, node_id};

use super::api_types::{JoinRequest, JoinResponse};
use crate::ClusterKind;
use crate::node_dir::{ClusterFile, KeyPem, NodeDir, NodeDirError};

/// An error joining a cluster.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The token is not a join token.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// Key generation failed.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The node directory cannot be written.
    #[error(transparent)]
    NodeDir(#[from] NodeDirError),
    /// The store directory cannot be created.
    #[error("failed to create directory {0}: {1}")]
    StoreDir(PathBuf, io::Error),
    /// The response contains invalid store keys.
    #[error("invalid store keys in the join response: {0}")]
    Keys(String),
}

/// A node that holds a join token and a private key that never leaves the host.
pub struct JoiningNode {
    kind: ClusterKind,
    claims: NodeClaims,
    request: CertificateRequest,
}

impl JoiningNode {
    /// Generates a key for the join token that a cluster of this kind issued.
    ///
    /// # Errors
    /// Fails if `token` is not a join token or key generation fails.
    pub fn new(kind: ClusterKind, token: &str) -> Result<Self, JoinError> {
        Ok(Self {
            kind,
            claims: token::read_node(token)?,
            request: CertificateRequest::generate()?,
        })
    }

    /// Returns the node address that the token was issued for.
    pub fn address(&self) -> IpAddr {
        self.claims.address
    }

    /// Returns the cluster's trust bundle (PEM) as of the time the token was issued.
    pub fn ca(&self) -> &str {
        &self.claims.ca
    }

    /// Returns the request body to send, with the token, to `POST /torii/members/join`.
    pub fn join_request(&self) -> JoinRequest {
        JoinRequest {
            certificate_request: self.request.request_pem.clone(),
        }
    }

    /// Writes the node directory and creates an empty store directory. A member that starts without
    /// a store directory is treated as having lost its data.
    ///
    /// # Errors
    /// Fails if the response is invalid or a file cannot be written.
    pub fn write_node_dir(
        self,
        response: JoinResponse,
        dir: &Path,
        store_dir: &Path,
    ) -> Result<(), JoinError> {
        let keys = StoreKeys::parse(&response.store_keys);
        let store_keys = keys.map_err(|error| JoinError::Keys(error.to_string()))?;
        let name = self.claims.node;
        // Never reuse the Raft ID of an earlier node with this name, because this node does not
        // know which votes that one cast.
        let number = node_id(&format!("{name} {}", uuid::Uuid::new_v4()));
        let node_dir = NodeDir {
            cluster: ClusterFile {
                kind: self.kind,
                cluster_id: response.cluster_id,
                name,
                number: Some(number),
                members: response.members,
            },
            bootstrap_secrets: None,
            ca_pem: response.trust_bundle,
            certificate_pem: response.certificate,
            key_pem: KeyPem(self.request.key_pem),
            store_keys,
        };
        fs::create_dir_all(store_dir)
            .map_err(|error| JoinError::StoreDir(store_dir.to_owned(), error))?;
        Ok(node_dir.write(dir)?)
    }
}

/// Returns the address in `token` if the token has not expired and names the node in `dir`.
///
/// Expired tokens are ignored because a node is often restarted with its original join flags long
/// after it joined.
pub fn relocation_address(token: &str, dir: &Path, now: Timestamp) -> Option<IpAddr> {
    let claims = token::read_node(token).ok()?;
    let existing = NodeDir::read(dir).ok()?;
    let is_valid = token::expiry(token)? > now;
    (is_valid && existing.cluster.name == claims.node).then_some(claims.address)
}

impl fmt::Debug for JoiningNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoiningNode")
            .field("name", &self.claims.node)
            .field("address", &self.claims.address)
            .finish_non_exhaustive()
    }
}
