//! The folder of a node: its certificate, the cluster's CA certificate, the member list, and the seed of first start.
//!
//! `torii global init` writes one per node; a cluster of one writes its own at first start.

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

const CLUSTER: &str = "cluster.yaml";
const SEED: &str = "seed.yaml";
const CERTIFICATE: &str = "node.crt";
const KEY: &str = "node.key";
/// The key of a renewed certificate, until that one is in its place.
const NEXT_KEY: &str = "node.key.next";
const STORE_KEYS: &str = "store.keys";

/// Members of the cluster, and which of them this folder is for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ClusterFile {
    /// Id of the cluster: zones remember it.
    pub cluster_id: String,
    /// Name of this node.
    pub name: String,
    /// Number of this node in the cluster, once it has been a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// Every node.
    pub members: Vec<ClusterMember>,
}

/// Secrets that the first leader puts into the store. Shows nothing of itself.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct BootstrapSecrets {
    /// PEM of the key that user tokens are signed with.
    pub user_signing_key: String,
    /// The operator's token.
    pub admin_token: String,
    /// PEM of the key of the cluster's CA, so that nodes can be added.
    pub ca_key: String,
}

impl BootstrapSecrets {
    /// Writes it into a node's folder.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub(crate) fn write(&self, folder: &Path) -> Result<(), NodeDirError> {
        let text = to_yaml(self, folder)?;
        write_file(&folder.join(SEED), text.as_bytes(), true)
    }

    /// Deletes it from a node's folder, if it is there: it is in the store, encrypted.
    ///
    /// # Errors
    /// When the file cannot be deleted.
    pub(crate) fn delete(folder: &Path) -> Result<(), NodeDirError> {
        let path = folder.join(SEED);
        let deleted = match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            deleted => deleted.and_then(|()| fs::File::open(folder)?.sync_all()),
        };
        deleted.map_err(|source| NodeDirError::File {
            what: "delete",
            path,
            source,
        })
    }
}

impl ClusterFile {
    /// Takes over who the members are; whether that is news. A list without the node itself is none for its folder.
    pub(crate) fn learn(&mut self, members: Vec<ClusterMember>, number: u64) -> bool {
        let own = members.iter().any(|member| member.name == self.name);
        if !own || (self.members == members && self.number.is_some()) {
            return false;
        }
        self.members = members;
        self.number.get_or_insert(number);
        true
    }

    /// Writes the list into a node's folder.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub(crate) fn write(&self, folder: &Path) -> Result<(), NodeDirError> {
        write_file(
            &folder.join(CLUSTER),
            to_yaml(self, folder)?.as_bytes(),
            false,
        )
    }
}

/// Whether a node can have this name: it is part of paths and certificates.
pub fn is_node_name(name: &str) -> bool {
    let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    !name.is_empty() && name.len() <= 63 && name.chars().all(fits)
}

impl fmt::Debug for BootstrapSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Seed(…)")
    }
}

/// Everything in a node's folder.
#[derive(Clone, Debug)]
pub struct NodeDir {
    /// Members of the cluster, and which of them this node is.
    pub cluster: ClusterFile,
    /// For the first leader; `None` once the first start is done, and on a node that has joined.
    pub seed: Option<BootstrapSecrets>,
    /// PEM of the cluster's CA certificate; of two while one succeeds the other.
    pub ca_pem: String,
    /// PEM of the node's certificate.
    pub certificate_pem: String,
    /// PEM of the node's key.
    pub key_pem: KeyPem,
    /// Keys with which the store encrypts its data; the same on every node.
    pub store_keys: StoreKeys,
}

/// A private key that does not show itself.
#[derive(Clone)]
pub struct KeyPem(pub String);

impl fmt::Debug for KeyPem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyPem(…)")
    }
}

/// A folder that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum NodeDirError {
    /// A file cannot be read or written.
    #[error("cannot {what} {path}: {source}")]
    File {
        /// `read` or `write`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// A file is not what it should be.
    #[error("{path} is not valid: {reason}; make the folder again with `torii global init`")]
    Content {
        /// The file.
        path: PathBuf,
        /// The parser's words.
        reason: String,
    },
}

impl NodeDir {
    /// Whether there is a node's folder at this path.
    pub fn exists(path: &Path) -> bool {
        path.join(CLUSTER).exists()
    }

    /// Reads a folder.
    ///
    /// # Errors
    /// When a file is missing or not valid.
    pub fn read(path: &Path) -> Result<Self, NodeDirError> {
        let cluster: ClusterFile = read_yaml(&path.join(CLUSTER))?;
        if !cluster
            .members
            .iter()
            .any(|member| member.name == cluster.name)
        {
            return Err(NodeDirError::Content {
                path: path.join(CLUSTER),
                reason: format!("`members` does not name the node itself, {}", cluster.name),
            });
        }
        Ok(Self {
            cluster,
            seed: path
                .join(SEED)
                .exists()
                .then(|| read_yaml(&path.join(SEED)))
                .transpose()?,
            ca_pem: read_text(&path.join(CA_CERTIFICATE))?,
            certificate_pem: read_text(&path.join(CERTIFICATE))?,
            key_pem: read_key(path)?,
            store_keys: read_keys(&path.join(STORE_KEYS))?,
        })
    }

    /// Writes a folder; the member list comes last, so that a folder is whole when it [exists](Self::exists).
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), NodeDirError> {
        fs::create_dir_all(path).map_err(|source| NodeDirError::File {
            what: "create",
            path: path.to_owned(),
            source,
        })?;
        write_file(&path.join(CA_CERTIFICATE), self.ca_pem.as_bytes(), false)?;
        self.write_certificate(path)?;
        let keys = path.join(STORE_KEYS);
        self.store_keys
            .save(&keys)
            .map_err(|source| NodeDirError::File {
                what: "write",
                path: keys,
                source,
            })?;
        if let Some(seed) = &self.seed {
            seed.write(path)?;
        }
        self.cluster.write(path)
    }

    /// Writes the node's key and certificate only.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn write_certificate(&self, path: &Path) -> Result<(), NodeDirError> {
        write_file(&path.join(KEY), self.key_pem.0.as_bytes(), true)?;
        write_file(
            &path.join(CERTIFICATE),
            self.certificate_pem.as_bytes(),
            false,
        )
    }

    /// Puts a renewed certificate (PEM) with its key into a node's folder: at every moment there is a pair that fits.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub(crate) fn replace_certificate(
        path: &Path,
        certificate: &str,
        key: &str,
    ) -> Result<(), NodeDirError> {
        write_file(&path.join(NEXT_KEY), key.as_bytes(), true)?;
        write_file(&path.join(CERTIFICATE), certificate.as_bytes(), false)?;
        rename(path, NEXT_KEY, KEY)
    }

    /// Returns the certificate and the key by which the node proves itself.
    ///
    /// # Errors
    /// When key and certificate are none, or do not belong together.
    pub(crate) fn shown(&self) -> Result<ReloadableCert, TlsError> {
        let certificate = self.certificate_pem.as_bytes();
        ReloadableCert::new(TlsIdentity::from_pem(
            certificate,
            self.key_pem.0.as_bytes(),
        )?)
    }

    /// Returns the CAs by whose certificates the node trusts others as members of its cluster.
    ///
    /// # Errors
    /// When the certificate of the CA cannot be used.
    pub(crate) fn trusted(&self) -> Result<ReloadableTrustStore, TlsError> {
        ReloadableTrustStore::new(&certificates_from_pem(self.ca_pem.as_bytes())?)
    }

    /// Says where the node is now.
    pub(crate) fn place(&mut self, address: IpAddr) {
        let name = &self.cluster.name;
        for member in &mut self.cluster.members {
            if member.name == *name {
                member.address = address;
            }
        }
    }

    /// The member that the folder is for.
    pub fn this(&self) -> Option<&ClusterMember> {
        self.cluster
            .members
            .iter()
            .find(|member| member.name == self.cluster.name)
    }
}

pub(crate) fn write_file(path: &Path, content: &[u8], private: bool) -> Result<(), NodeDirError> {
    let written = if private {
        write_private(path, content)
    } else {
        write_public(path, content)
    };
    written.map_err(|source| NodeDirError::File {
        what: "write",
        path: path.to_owned(),
        source,
    })
}

fn read_text(path: &Path) -> Result<String, NodeDirError> {
    fs::read_to_string(path).map_err(|source| NodeDirError::File {
        what: "read",
        path: path.to_owned(),
        source,
    })
}

/// The key of the certificate that is there; finishes a replacement that was cut off.
fn read_key(path: &Path) -> Result<KeyPem, NodeDirError> {
    let next = path.join(NEXT_KEY);
    if next.exists() {
        let (certificate, key) = (read_text(&path.join(CERTIFICATE))?, read_text(&next)?);
        let fits = TlsIdentity::from_pem(certificate.as_bytes(), key.as_bytes())
            .and_then(ReloadableCert::new);
        if fits.is_ok() {
            rename(path, NEXT_KEY, KEY)?;
        }
    }
    Ok(KeyPem(read_text(&path.join(KEY))?))
}

fn rename(folder: &Path, from: &str, to: &str) -> Result<(), NodeDirError> {
    let renamed = fs::rename(folder.join(from), folder.join(to));
    let renamed = renamed.and_then(|()| fs::File::open(folder)?.sync_all());
    renamed.map_err(|source| NodeDirError::File {
        what: "write",
        path: folder.join(to),
        source,
    })
}

fn read_keys(path: &Path) -> Result<StoreKeys, NodeDirError> {
    StoreKeys::read(path).map_err(|error| NodeDirError::Content {
        path: path.to_owned(),
        reason: error.to_string(),
    })
}

fn read_yaml<T: DeserializeOwned>(path: &Path) -> Result<T, NodeDirError> {
    let text = read_text(path)?;
    // Without a snippet: the seed has private keys.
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
