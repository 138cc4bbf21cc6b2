//! The node directory: the node's certificate and key, the cluster CA certificate, the member list,
//! and the bootstrap secrets.
//!
//! `torii global init` writes one directory per node. A single-node cluster writes its own on first
//! start.

use std::fmt;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use torii_api_types::members::ClusterMember;
use torii_auth::local_ca::CA_CERTIFICATE;
use torii_auth::tls::{
    ReloadableCert, ReloadableTrustStore, TlsError, TlsIdentity, certificates_from_pem,
    write_private, write_public,
};
use torii_store::StoreKeys;

use crate::ClusterKind;

const CLUSTER_FILE: &str = "cluster.yaml";
const BOOTSTRAP_SECRETS_FILE: &str = "seed.yaml";
const CERTIFICATE_FILE: &str = "node.crt";
const KEY_FILE: &str = "node.key";
/// Holds the key of a renewed certificate until the certificate has been written.
const NEXT_KEY_FILE: &str = "node.key.next";
const STORE_KEYS_FILE: &str = "store.keys";

/// Contents of `cluster.yaml`: the member list and this node's identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ClusterFile {
    /// The control plane that the cluster runs. Earlier versions reject this key, and know only one kind.
    #[serde(default, skip_serializing_if = "ClusterKind::is_global")]
    pub kind: ClusterKind,
    /// The ID by which zones recognize their global control plane, or the name of the zone.
    pub cluster_id: String,
    /// Name of this node.
    pub name: String,
    /// The node's Raft ID, set once the node has become a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// All members, including this node.
    pub members: Vec<ClusterMember>,
}

/// Secrets that the first leader commits to the store. The `Debug` output is redacted.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct BootstrapSecrets {
    /// Signing key for user tokens (PEM).
    pub user_signing_key: String,
    /// The initial admin token.
    pub admin_token: String,
    /// Key of the cluster CA (PEM), needed to add nodes.
    pub ca_key: String,
}

impl BootstrapSecrets {
    /// Writes the secrets to a node directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, dir: &Path) -> Result<(), NodeDirError> {
        let text = to_yaml(self, dir)?;
        write_file(&dir.join(BOOTSTRAP_SECRETS_FILE), text.as_bytes(), true)
    }

    /// Deletes the secrets from a node directory, if present. Call this once the store holds an
    /// encrypted copy.
    ///
    /// # Errors
    /// Fails if the file cannot be deleted.
    pub fn delete(dir: &Path) -> Result<(), NodeDirError> {
        let path = dir.join(BOOTSTRAP_SECRETS_FILE);
        let deleted = match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            deleted => deleted.and_then(|()| fs::File::open(dir)?.sync_all()),
        };
        deleted.map_err(|source| NodeDirError::File {
            operation: "delete",
            path,
            source,
        })
    }
}

impl ClusterFile {
    /// Updates the member list and returns whether anything changed. Ignores a list that does not
    /// include this node.
    pub fn update_members(&mut self, members: Vec<ClusterMember>, number: u64) -> bool {
        let includes_self = members.iter().any(|member| member.name == self.name);
        if !includes_self || (self.members == members && self.number.is_some()) {
            return false;
        }
        self.members = members;
        self.number.get_or_insert(number);
        true
    }

    /// Writes `cluster.yaml` to a node directory.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, dir: &Path) -> Result<(), NodeDirError> {
        write_file(
            &dir.join(CLUSTER_FILE),
            to_yaml(self, dir)?.as_bytes(),
            false,
        )
    }
}

/// Returns whether `name` is a valid node name: 1 to 63 lowercase letters, digits or hyphens. Node
/// names appear in paths and certificates.
pub fn is_node_name(name: &str) -> bool {
    let is_valid_char = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    !name.is_empty() && name.len() <= 63 && name.chars().all(is_valid_char)
}

impl fmt::Debug for BootstrapSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BootstrapSecrets(…)")
    }
}

/// The contents of a node directory.
#[derive(Clone, Debug)]
pub struct NodeDir {
    /// The member list and this node's identity.
    pub cluster: ClusterFile,
    /// Secrets for the first leader. `None` after bootstrap, and on a node that joined an existing
    /// cluster.
    pub bootstrap_secrets: Option<BootstrapSecrets>,
    /// Cluster CA certificate (PEM). Contains two certificates during a CA rotation.
    pub ca_pem: String,
    /// The node's certificate (PEM).
    pub certificate_pem: String,
    /// The node's private key (PEM).
    pub key_pem: KeyPem,
    /// Keys for encryption at rest, shared by all nodes.
    pub store_keys: StoreKeys,
}

/// A PEM private key with redacted `Debug` output.
#[derive(Clone)]
pub struct KeyPem(pub String);

impl fmt::Debug for KeyPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyPem(…)")
    }
}

/// An error accessing a node directory.
#[derive(Debug, thiserror::Error)]
pub enum NodeDirError {
    /// A file operation failed.
    #[error("failed to {operation} {path}: {source}")]
    File {
        /// The operation, such as `read` or `write`.
        operation: &'static str,
        /// Path of the file.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A file has invalid contents.
    #[error(
        "invalid {path}: {reason}. If a newer version of Torii wrote it, run that version. Otherwise recreate the node directory with `torii global init`"
    )]
    Content {
        /// Path of the file.
        path: PathBuf,
        /// The parse error.
        reason: String,
    },
}

impl NodeDir {
    /// Returns whether `path` contains a node directory.
    pub fn exists(path: &Path) -> bool {
        path.join(CLUSTER_FILE).exists()
    }

    /// Reads a node directory.
    ///
    /// # Errors
    /// Fails if a file is missing or invalid.
    pub fn read(path: &Path) -> Result<Self, NodeDirError> {
        let cluster: ClusterFile = read_yaml(&path.join(CLUSTER_FILE))?;
        if !cluster
            .members
            .iter()
            .any(|member| member.name == cluster.name)
        {
            return Err(NodeDirError::Content {
                path: path.join(CLUSTER_FILE),
                reason: format!("`members` does not include this node ({})", cluster.name),
            });
        }
        Ok(Self {
            cluster,
            bootstrap_secrets: path
                .join(BOOTSTRAP_SECRETS_FILE)
                .exists()
                .then(|| read_yaml(&path.join(BOOTSTRAP_SECRETS_FILE)))
                .transpose()?,
            ca_pem: read_text(&path.join(CA_CERTIFICATE))?,
            certificate_pem: read_text(&path.join(CERTIFICATE_FILE))?,
            key_pem: read_node_key(path)?,
            store_keys: read_store_keys(&path.join(STORE_KEYS_FILE))?,
        })
    }

    /// Writes a node directory. The member list is written last, so a directory that
    /// [exists](Self::exists) is complete.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), NodeDirError> {
        fs::create_dir_all(path).map_err(|source| NodeDirError::File {
            operation: "create",
            path: path.to_owned(),
            source,
        })?;
        write_file(&path.join(CA_CERTIFICATE), self.ca_pem.as_bytes(), false)?;
        self.write_certificate(path)?;
        let keys = path.join(STORE_KEYS_FILE);
        self.store_keys
            .save(&keys)
            .map_err(|source| NodeDirError::File {
                operation: "write",
                path: keys,
                source,
            })?;
        if let Some(bootstrap_secrets) = &self.bootstrap_secrets {
            bootstrap_secrets.write(path)?;
        }
        self.cluster.write(path)
    }

    /// Writes only the node's key and certificate.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn write_certificate(&self, path: &Path) -> Result<(), NodeDirError> {
        write_file(&path.join(KEY_FILE), self.key_pem.0.as_bytes(), true)?;
        write_file(
            &path.join(CERTIFICATE_FILE),
            self.certificate_pem.as_bytes(),
            false,
        )
    }

    /// Replaces the node's certificate and key (PEM). The directory holds a matching pair even
    /// after a crash.
    ///
    /// # Errors
    /// Fails if a file cannot be written.
    pub fn replace_certificate(
        path: &Path,
        certificate: &str,
        key: &str,
    ) -> Result<(), NodeDirError> {
        write_file(&path.join(NEXT_KEY_FILE), key.as_bytes(), true)?;
        write_file(&path.join(CERTIFICATE_FILE), certificate.as_bytes(), false)?;
        rename(path, NEXT_KEY_FILE, KEY_FILE)
    }

    /// Returns the certificate and key that the node presents.
    ///
    /// # Errors
    /// Fails if the certificate or key is invalid, or if they do not match.
    pub fn certificate(&self) -> Result<ReloadableCert, TlsError> {
        let certificate = self.certificate_pem.as_bytes();
        ReloadableCert::new(TlsIdentity::from_pem(
            certificate,
            self.key_pem.0.as_bytes(),
        )?)
    }

    /// Returns the trust store for verifying other nodes of the cluster.
    ///
    /// # Errors
    /// Fails if a CA certificate is invalid.
    pub fn trust_store(&self) -> Result<ReloadableTrustStore, TlsError> {
        ReloadableTrustStore::new(&certificates_from_pem(self.ca_pem.as_bytes())?)
    }

    /// Sets this node's address in the member list.
    pub fn set_address(&mut self, address: IpAddr) {
        let name = &self.cluster.name;
        for member in &mut self.cluster.members {
            if member.name == *name {
                member.address = address;
            }
        }
    }

    /// Returns this node's entry in the member list.
    pub fn local_member(&self) -> Option<&ClusterMember> {
        self.cluster
            .members
            .iter()
            .find(|member| member.name == self.cluster.name)
    }
}

/// Replaces a file atomically. Only its owner can read a `private` one.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn write_file(path: &Path, content: &[u8], private: bool) -> Result<(), NodeDirError> {
    let written = if private {
        write_private(path, content)
    } else {
        write_public(path, content)
    };
    written.map_err(|source| NodeDirError::File {
        operation: "write",
        path: path.to_owned(),
        source,
    })
}

fn read_text(path: &Path) -> Result<String, NodeDirError> {
    fs::read_to_string(path).map_err(|source| NodeDirError::File {
        operation: "read",
        path: path.to_owned(),
        source,
    })
}

/// Reads the key that matches the stored certificate, and completes an interrupted replacement if
/// necessary.
fn read_node_key(path: &Path) -> Result<KeyPem, NodeDirError> {
    let next = path.join(NEXT_KEY_FILE);
    if next.exists() {
        let certificate = read_text(&path.join(CERTIFICATE_FILE))?;
        let key = read_text(&next)?;
        let pair = TlsIdentity::from_pem(certificate.as_bytes(), key.as_bytes())
            .and_then(ReloadableCert::new);
        if pair.is_ok() {
            rename(path, NEXT_KEY_FILE, KEY_FILE)?;
        }
    }
    Ok(KeyPem(read_text(&path.join(KEY_FILE))?))
}

fn rename(dir: &Path, from: &str, to: &str) -> Result<(), NodeDirError> {
    let renamed =
        fs::rename(dir.join(from), dir.join(to)).and_then(|()| fs::File::open(dir)?.sync_all());
    renamed.map_err(|source| NodeDirError::File {
        operation: "write",
        path: dir.join(to),
        source,
    })
}

fn read_store_keys(path: &Path) -> Result<StoreKeys, NodeDirError> {
    StoreKeys::read(path).map_err(|error| NodeDirError::Content {
        path: path.to_owned(),
        reason: error.to_string(),
    })
}

fn read_yaml<T: DeserializeOwned>(path: &Path) -> Result<T, NodeDirError> {
    let text = read_text(path)?;
    // Omit the source snippet from errors, because the bootstrap secrets file contains private
    // keys.
    let options = serde_saphyr::options! { with_snippet: false };
    serde_saphyr::from_str_with_options(&text, options).map_err(|error| NodeDirError::Content {
        path: path.to_owned(),
        reason: error.to_string(),
    })
}

fn to_yaml<T: Serialize>(value: &T, path: &Path) -> Result<String, NodeDirError> {
    serde_saphyr::to_string(value).map_err(|error| NodeDirError::Content {
        path: path.to_owned(),
        reason: error.to_string(),
    })
}
