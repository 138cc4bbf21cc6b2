//! Implements `torii global init`, which creates the node directories and admin credentials of a
//! new cluster.
//!
//! The only side effects are writing files and generating random keys and IDs.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;

use torii_auth::keys::{KeyError, SigningKey};
use torii_auth::local_ca;
use torii_auth::tls::{Ca, CertificateRequest, IssuedCertificate, TlsError};
use torii_auth::token::{IssueError, TEN_YEARS, UserClaims, issue};
use torii_store::StoreKeys;

use crate::ClusterKind;
use crate::node_dir::{
    BootstrapSecrets, ClusterFile, ClusterMember, KeyPem, NodeDir, NodeDirError, write_file,
};

/// Lifetime of a node certificate. Nodes renew it long before it expires ([`crate::members`]).
pub const CERTIFICATE_VALIDITY: Duration = Duration::from_secs(30 * 24 * 3600);
/// Subject name of the cluster CA certificate.
pub const CA_NAME: &str = "Torii cluster CA";
/// Serial number of the initial signing keys.
pub const INITIAL_KEY_SERIAL: u64 = 1;

/// Initial admin credentials, from which the caller builds a CLI context.
#[derive(Clone)]
pub struct GlobalAdminCredentials {
    /// Addresses of all nodes.
    pub addresses: Vec<IpAddr>,
    /// Cluster CA certificate (PEM).
    pub ca_pem: String,
    /// The admin's user token.
    pub token: String,
}

impl std::fmt::Debug for GlobalAdminCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GlobalAdminCredentials")
            .field("addresses", &self.addresses)
            .finish_non_exhaustive()
    }
}

/// An error creating the node directories of a cluster.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// No nodes were specified.
    #[error("a cluster needs at least one node: set --node NAME=ADDRESS")]
    NoNodes,
    /// Two nodes have the same name or address.
    #[error("duplicate node {field} {value}: names and addresses must be unique")]
    Duplicate {
        /// `name` or `address`.
        field: &'static str,
        /// The duplicated value.
        value: String,
    },
    /// A node directory already exists.
    #[error("{0} already exists, and cluster keys are never overwritten. Choose a different --out")]
    Exists(PathBuf),
    /// A node directory cannot be read or written.
    #[error(transparent)]
    NodeDir(#[from] NodeDirError),
    /// The CA cannot be loaded or created.
    #[error(transparent)]
    Ca(#[from] local_ca::LocalCaError),
    /// A certificate cannot be issued.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A signing key cannot be generated.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The admin token cannot be issued.
    #[error(transparent)]
    Token(#[from] IssueError),
}

/// Writes `OUT/NODE/` for every node and `OUT/ca/` for the operator to keep, and returns the admin
/// credentials.
///
/// Blocks while it generates an RSA key, so do not call it on an async worker.
///
/// # Errors
/// Fails if names or addresses are not unique, a node directory exists, or keys or files cannot be
/// created.
pub fn init(
    out: &Path,
    members: &[ClusterMember],
    now: Timestamp,
) -> Result<GlobalAdminCredentials, InitError> {
    check_unique(members)?;
    if let Some(existing) = members
        .iter()
        .map(|member| out.join(&member.name))
        .find(|path| path.exists())
    {
        return Err(InitError::Exists(existing));
    }
    let ca = local_ca::load_or_create(&out.join("ca"), CA_NAME, now)?;
    let cluster_id = uuid::Uuid::new_v4().to_string();
    let secrets = generate_secrets(&ca, now)?;
    let keys = StoreKeys::generate();
    for member in members {
        let names = node_sans(&member.name, member.address);
        let cluster = ClusterFile {
            kind: ClusterKind::Global,
            cluster_id: cluster_id.clone(),
            name: member.name.clone(),
            number: None,
            members: members.to_vec(),
        };
        let node_dir = build_node_dir(&ca, cluster, &secrets, &keys, &names, now)?;
        node_dir.write(&out.join(&member.name))?;
    }
    write_file(
        &out.join(local_ca::CA_CERTIFICATE),
        ca.certificate_pem().as_bytes(),
        false,
    )?;
    Ok(admin_credentials(&ca, members, &secrets))
}

/// Reads the node directory of a single-node cluster, or creates it on first start. A new node is called
/// `name`, by default `global-1`.
///
/// The directory holds the CA, so the certificate is reissued on every start with the current SANs.
/// The node key is reused, because nodes that joined later may have pinned it.
///
/// Also returns the admin credentials until bootstrap has finished. `has_data` says whether the
/// node's store has data. A single node that lost its data has no peer to recover from, so it
/// bootstraps again.
///
/// # Errors
/// Fails if keys or files cannot be created or read.
pub fn init_single_node(
    path: &Path,
    name: Option<&str>,
    address: IpAddr,
    extra_sans: &[String],
    now: Timestamp,
    has_data: bool,
) -> Result<(NodeDir, Option<GlobalAdminCredentials>), InitError> {
    let ca = local_ca::load_or_create(path, CA_NAME, now)?;
    let existing = NodeDir::exists(path)
        .then(|| NodeDir::read(path))
        .transpose()?;
    let name = match &existing {
        Some(existing) => &existing.cluster.name,
        None => name.unwrap_or("global-1"),
    };
    let member = ClusterMember {
        name: name.to_owned(),
        address,
    };
    let mut names = node_sans(&member.name, address);
    names.push("localhost".to_owned());
    names.extend(extra_sans.iter().cloned());
    if let Some(mut existing) = existing {
        let request = CertificateRequest::for_key(&existing.key_pem.0)?.request_pem;
        let names = names.iter().map(String::as_str);
        existing.certificate_pem =
            ca.sign_request(&request, &member.name, names, CERTIFICATE_VALIDITY, now)?;
        existing.write_certificate(path)?;
        if existing.bootstrap_secrets.is_none() && !has_data && existing.cluster.members.len() == 1
        {
            let secrets = generate_secrets(&ca, now)?;
            secrets.write(path)?;
            existing.bootstrap_secrets = Some(secrets);
        }
        let secrets = existing.bootstrap_secrets.as_ref();
        let admin = secrets.map(|secrets| admin_credentials(&ca, &[member], secrets));
        return Ok((existing, admin));
    }
    let secrets = generate_secrets(&ca, now)?;
    let cluster_id = uuid::Uuid::new_v4().to_string();
    let members = [member];
    let [member] = &members;
    let cluster = ClusterFile {
        kind: ClusterKind::Global,
        cluster_id,
        name: member.name.clone(),
        number: None,
        members: members.to_vec(),
    };
    build_node_dir(&ca, cluster, &secrets, &StoreKeys::generate(), &names, now)?.write(path)?;
    // Read the directory back, because only store keys loaded from a file are saved to that file
    // when they rotate.
    Ok((
        NodeDir::read(path)?,
        Some(admin_credentials(&ca, &members, &secrets)),
    ))
}

/// Writes the node directory of a zone's first node.
///
/// # Errors
/// Fails if the certificate or the files cannot be created.
pub fn init_zone_node(
    path: &Path,
    zone: &str,
    member: ClusterMember,
    ca: &Ca,
    store_keys: StoreKeys,
    now: Timestamp,
) -> Result<(), InitError> {
    let names = node_sans(&member.name, member.address);
    let issued = issue_certificate(ca, &member.name, &names, now)?;
    let node_dir = NodeDir {
        cluster: ClusterFile {
            kind: ClusterKind::Zone,
            cluster_id: zone.to_owned(),
            name: member.name.clone(),
            number: None,
            members: vec![member],
        },
        bootstrap_secrets: None,
        ca_pem: ca.certificate_pem().to_owned(),
        certificate_pem: issued.certificate_pem,
        key_pem: KeyPem(issued.key_pem),
        store_keys,
    };
    Ok(node_dir.write(path)?)
}

fn check_unique(members: &[ClusterMember]) -> Result<(), InitError> {
    if members.is_empty() {
        return Err(InitError::NoNodes);
    }
    for (i, member) in members.iter().enumerate() {
        for other in members.iter().skip(i + 1) {
            let (field, value) = if member.name == other.name {
                ("name", member.name.clone())
            } else if member.address == other.address {
                ("address", member.address.to_string())
            } else {
                continue;
            };
            return Err(InitError::Duplicate { field, value });
        }
    }
    Ok(())
}

/// Returns the default SANs of a node certificate.
pub fn node_sans(name: &str, address: IpAddr) -> Vec<String> {
    vec![name.to_owned(), address.to_string()]
}

fn generate_secrets(ca: &Ca, now: Timestamp) -> Result<BootstrapSecrets, InitError> {
    let key = SigningKey::generate_ed25519()?;
    Ok(BootstrapSecrets {
        admin_token: issue(
            &UserClaims::admin(),
            &key,
            INITIAL_KEY_SERIAL,
            now,
            TEN_YEARS,
        )?,
        user_signing_key: key.to_pem()?,
        ca_key: ca.key_pem(),
    })
}

fn issue_certificate(
    ca: &Ca,
    name: &str,
    names: &[String],
    now: Timestamp,
) -> Result<IssuedCertificate, TlsError> {
    ca.issue(
        name,
        names.iter().map(String::as_str),
        CERTIFICATE_VALIDITY,
        now,
    )
}

fn build_node_dir(
    ca: &Ca,
    cluster: ClusterFile,
    secrets: &BootstrapSecrets,
    keys: &StoreKeys,
    names: &[String],
    now: Timestamp,
) -> Result<NodeDir, InitError> {
    let issued = issue_certificate(ca, &cluster.name, names, now)?;
    Ok(NodeDir {
        cluster,
        bootstrap_secrets: Some(secrets.clone()),
        ca_pem: ca.certificate_pem().to_owned(),
        certificate_pem: issued.certificate_pem,
        key_pem: KeyPem(issued.key_pem),
        store_keys: keys.clone(),
    })
}

fn admin_credentials(
    ca: &Ca,
    members: &[ClusterMember],
    secrets: &BootstrapSecrets,
) -> GlobalAdminCredentials {
    GlobalAdminCredentials {
        addresses: members.iter().map(|member| member.address).collect(),
        ca_pem: ca.certificate_pem().to_owned(),
        token: secrets.admin_token.clone(),
    }
}

#[cfg(test)]
mod tests {
    use torii_store::{Store, StoreConfig};

    use super::*;

    fn member(name: &str, last_octet: u8) -> ClusterMember {
        ClusterMember {
            name: name.to_owned(),
            address: IpAddr::from([127, 0, 0, last_octet]),
        }
    }

    fn now() -> Timestamp {
        Timestamp::from_second(1_800_000_000).unwrap()
    }

    #[test]
    fn init_writes_one_directory_per_node_with_same_cluster_id() {
        let out = tempfile::tempdir().unwrap();
        let members = [member("n1", 11), member("n2", 12), member("n3", 13)];
        let admin = init(out.path(), &members, now()).unwrap();
        let node_dirs: Vec<_> = members
            .iter()
            .map(|member| NodeDir::read(&out.path().join(&member.name)).unwrap())
            .collect();
        assert!(
            node_dirs
                .iter()
                .all(|node_dir| node_dir.cluster.members == members)
        );
        assert!(
            node_dirs
                .iter()
                .all(|node_dir| node_dir.cluster.cluster_id == node_dirs[0].cluster.cluster_id)
        );
        assert!(
            node_dirs
                .iter()
                .filter_map(|node_dir| node_dir.bootstrap_secrets.as_ref())
                .all(|secrets| secrets.admin_token == admin.token)
        );
        assert!(matches!(
            init(out.path(), &members, now()),
            Err(InitError::Exists(_))
        ));
    }

    #[test]
    fn duplicate_node_address_is_rejected() {
        let out = tempfile::tempdir().unwrap();
        let error = init(out.path(), &[member("n1", 11), member("n2", 11)], now()).unwrap_err();
        assert!(error.to_string().contains("127.0.0.11"), "{error}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn store_key_rotated_on_first_run_is_persisted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node");
        let address = IpAddr::from([127, 0, 0, 1]);
        let (node_dir, _) = init_single_node(&path, None, address, &[], now(), false).unwrap();
        let mut config = StoreConfig::single("one", dir.path().join("store"));
        config.keys = Some(node_dir.store_keys.clone());
        let store = Store::open(config, None).await.unwrap();
        let key = store.rotate_keys().await.unwrap();
        store.shutdown().await;
        let saved = NodeDir::read(&path).unwrap().store_keys;
        assert_eq!(saved.ids().first(), Some(&key));
    }

    #[test]
    fn single_node_keeps_identity_and_returns_admin_credentials_until_bootstrapped() {
        let data = tempfile::tempdir().unwrap();
        let address = IpAddr::from([127, 0, 0, 1]);
        let start =
            |has_data| init_single_node(data.path(), None, address, &[], now(), has_data).unwrap();
        let token = |admin: Option<GlobalAdminCredentials>| admin.map(|admin| admin.token);
        let (first, admin) = start(false);
        let first_token = token(admin);
        assert!(first_token.is_some());
        assert_eq!(
            token(start(true).1),
            first_token,
            "bootstrap has not finished"
        );

        BootstrapSecrets::delete(data.path()).unwrap();
        let (later, admin) = start(true);
        assert!(admin.is_none());
        assert_eq!((first.cluster, first.ca_pem), (later.cluster, later.ca_pem));

        let (after_data_loss, admin) = start(false);
        let new_token = token(admin);
        assert!(
            new_token.is_some() && new_token != first_token,
            "losing the data must produce a new admin token"
        );
        assert_eq!(
            after_data_loss
                .bootstrap_secrets
                .map(|secrets| secrets.admin_token),
            new_token
        );
    }
}
