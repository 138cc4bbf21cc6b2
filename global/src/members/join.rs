//! The way of an invited machine into the cluster, up to its folder. The call over the network is the caller's.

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
use crate::node_dir::{ClusterFile, KeyPem, NodeDir, NodeDirError};

/// Why a machine cannot join.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// Not a token of a node.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// No key could be made.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The folder cannot be written.
    #[error(transparent)]
    Folder(#[from] NodeDirError),
    /// The data folder cannot be made.
    #[error("cannot make the folder {0}: {1}")]
    Data(PathBuf, io::Error),
    /// The cluster's answer.
    #[error("the store keys that the cluster sent cannot be used: {0}")]
    Keys(String),
}

/// A machine with an invitation, and a key that never leaves it.
pub struct JoiningNode {
    claims: NodeClaims,
    request: CertificateRequest,
}

impl JoiningNode {
    /// With the token that `torii global members add` made.
    ///
    /// # Errors
    /// When it is no such token, or there is no randomness for a key.
    pub fn new(token: &str) -> Result<Self, JoinError> {
        Ok(Self {
            claims: token::read_node(token)?,
            request: CertificateRequest::generate()?,
        })
    }

    /// The address that the node is invited for.
    pub fn address(&self) -> IpAddr {
        self.claims.address
    }

    /// PEM of the CA that the cluster proved itself with when it invited.
    pub fn ca(&self) -> &str {
        &self.claims.ca
    }

    /// Returns the body to send, with the token, to `POST /torii/members/join`.
    pub fn application(&self) -> JoinRequest {
        JoinRequest {
            certificate_request: self.request.request_pem.clone(),
        }
    }

    /// Writes the node's folder, from which it starts then, and an empty folder for its store: a member that finds none
    /// has lost its data.
    ///
    /// # Errors
    /// When the answer makes no sense or a file cannot be written.
    pub fn settle(
        self,
        admission: JoinResponse,
        folder: &Path,
        store: &Path,
    ) -> Result<(), JoinError> {
        let keys = StoreKeys::parse(&admission.store_keys);
        let store_keys = keys.map_err(|error| JoinError::Keys(error.to_string()))?;
        let name = self.claims.node;
        // Never the number of another who had this name: that one may have voted, and this one would not know it.
        let number = node_id(&format!("{name} {}", uuid::Uuid::new_v4()));
        let new = NodeDir {
            cluster: ClusterFile {
                cluster_id: admission.cluster_id,
                name,
                number: Some(number),
                members: admission.members,
            },
            seed: None,
            ca_pem: admission.authorities,
            certificate_pem: admission.certificate,
            key_pem: KeyPem(self.request.key_pem),
            store_keys,
        };
        fs::create_dir_all(store).map_err(|error| JoinError::Data(store.to_owned(), error))?;
        Ok(new.write(folder)?)
    }
}

/// Returns the address at which a node that has this folder is invited to be from now on: that of a token that is for its name
/// and good still. A machine that has joined is often started with the same flags again, long after.
pub fn moved(token: &str, folder: &Path, now: Timestamp) -> Option<IpAddr> {
    let claims = token::read_node(token).ok()?;
    let known = NodeDir::read(folder).ok()?;
    let good = token::expiry(token)? > now;
    (good && known.cluster.name == claims.node).then_some(claims.address)
}

impl fmt::Debug for JoiningNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Newcomer")
            .field("name", &self.claims.node)
            .field("address", &self.claims.address)
            .finish_non_exhaustive()
    }
}
