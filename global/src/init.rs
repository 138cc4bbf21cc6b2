//! `torii global init`: the folders of a new cluster, and the operator's way in.
//!
//! Pure but for the files it writes at the end: randomness comes from key generation only.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;

use torii_auth::keys::{KeyError, SigningKey};
use torii_auth::local_ca;
use torii_auth::tls::{Ca, CertificateRequest, IssuedCertificate, TlsError};
use torii_auth::token::{IssueError, TEN_YEARS, UserClaims, issue};
use torii_store::StoreKeys;

use crate::node_dir::{
    BootstrapSecrets, ClusterFile, ClusterMember, KeyPem, NodeDir, NodeDirError, write_file,
};

/// Validity of a node's certificate. The node renews it long before its end ([`crate::members`]).
pub(crate) const CERTIFICATE_VALIDITY: Duration = Duration::from_secs(30 * 24 * 3600);
/// Name of the cluster's CA certificate.
pub(crate) const CA_NAME: &str = "Torii cluster CA";
/// The serial of the first signing keys.
pub(crate) const FIRST: u64 = 1;

/// Access for an operator; the caller makes a CLI context of it.
#[derive(Clone)]
pub struct GlobalAdminCredentials {
    /// Address of every node.
    pub addresses: Vec<IpAddr>,
    /// PEM of the CA certificate.
    pub ca_pem: String,
    /// User token of the admin.
    pub token: String,
}

impl std::fmt::Debug for GlobalAdminCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GlobalOperator")
            .field("addresses", &self.addresses)
            .finish_non_exhaustive()
    }
}

/// Why a cluster's folders could not be made.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// No node.
    #[error("a cluster needs at least one node: say --node NAME=ADDRESS")]
    NoNodes,
    /// Two nodes with one name or address.
    #[error("the {what} {value} is given twice: every node needs its own")]
    Twice {
        /// `name` or `address`.
        what: &'static str,
        /// The value.
        value: String,
    },
    /// The target is not empty.
    #[error("{0} exists already: a cluster's keys are never overwritten; choose another --out")]
    Exists(PathBuf),
    /// Files.
    #[error(transparent)]
    Folder(#[from] NodeDirError),
    /// CA files.
    #[error(transparent)]
    Authority(#[from] local_ca::LocalCaError),
    /// Certificates.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// Keys.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The admin token.
    #[error(transparent)]
    Token(#[from] IssueError),
}

/// Writes `OUT/NODE/` for every node and `OUT/ca/` for the operator to keep; gives the operator's way in.
///
/// Makes an RSA key: not on an async worker.
///
/// # Errors
/// When the members are not distinct, the target exists, or keys or files cannot be made.
pub fn init(
    out: &Path,
    members: &[ClusterMember],
    now: Timestamp,
) -> Result<GlobalAdminCredentials, InitError> {
    distinct(members)?;
    if let Some(taken) = members
        .iter()
        .map(|member| out.join(&member.name))
        .find(|path| path.exists())
    {
        return Err(InitError::Exists(taken));
    }
    let ca = local_ca::load_or_create(&out.join("ca"), CA_NAME, now)?;
    let cluster_id = uuid::Uuid::new_v4().to_string();
    let seed = seed(&ca, now)?;
    let keys = StoreKeys::generate();
    for member in members {
        let names = certified_names(&member.name, member.address);
        let cluster = ClusterFile {
            cluster_id: cluster_id.clone(),
            name: member.name.clone(),
            number: None,
            members: members.to_vec(),
        };
        let folder = folder(&ca, cluster, &seed, &keys, &names, now)?;
        folder.write(&out.join(&member.name))?;
    }
    write_file(
        &out.join(local_ca::CA_CERTIFICATE),
        ca.certificate_pem().as_bytes(),
        false,
    )?;
    Ok(operator(&ca, members, &seed))
}

/// The folder of a cluster of one: read, or made at first start. Its CA stays with it, so its certificate is issued
/// anew at every start for the names it has then; its key stays, because other nodes may know it by now.
///
/// The second value is the operator's way in, until the first start is done. `begun`: whether the node has data; one that
/// has lost them has nobody to get them from, and so another first start.
///
/// # Errors
/// When keys or files cannot be made or read.
pub fn single(
    path: &Path,
    address: IpAddr,
    more: &[String],
    now: Timestamp,
    begun: bool,
) -> Result<(NodeDir, Option<GlobalAdminCredentials>), InitError> {
    let ca = local_ca::load_or_create(path, CA_NAME, now)?;
    let member = ClusterMember {
        name: "global-1".to_owned(),
        address,
    };
    let mut names = certified_names(&member.name, address);
    names.push("localhost".to_owned());
    names.extend(more.iter().cloned());
    if NodeDir::exists(path) {
        let mut known = NodeDir::read(path)?;
        let request = CertificateRequest::for_key(&known.key_pem.0)?.request_pem;
        let names = names.iter().map(String::as_str);
        known.certificate_pem =
            ca.certify(&request, &member.name, names, CERTIFICATE_VALIDITY, now)?;
        known.write_certificate(path)?;
        if known.seed.is_none() && !begun && known.cluster.members.len() == 1 {
            let seed = seed(&ca, now)?;
            seed.write(path)?;
            known.seed = Some(seed);
        }
        let seed = known.seed.as_ref();
        let operator = seed.map(|seed| operator(&ca, &[member], seed));
        return Ok((known, operator));
    }
    let seed = seed(&ca, now)?;
    let cluster_id = uuid::Uuid::new_v4().to_string();
    let members = [member];
    let [member] = &members;
    let cluster = ClusterFile {
        cluster_id,
        name: member.name.clone(),
        number: None,
        members: members.to_vec(),
    };
    folder(&ca, cluster, &seed, &StoreKeys::generate(), &names, now)?.write(path)?;
    // As it is on the disk: keys that were read from a file are kept there when they change.
    Ok((NodeDir::read(path)?, Some(operator(&ca, &members, &seed))))
}

fn distinct(members: &[ClusterMember]) -> Result<(), InitError> {
    if members.is_empty() {
        return Err(InitError::NoNodes);
    }
    for (i, member) in members.iter().enumerate() {
        for other in members.iter().skip(i + 1) {
            let (what, value) = if member.name == other.name {
                ("name", member.name.clone())
            } else if member.address == other.address {
                ("address", member.address.to_string())
            } else {
                continue;
            };
            return Err(InitError::Twice { what, value });
        }
    }
    Ok(())
}

/// Returns the names and addresses that a node's certificate is valid for.
pub(crate) fn certified_names(name: &str, address: IpAddr) -> Vec<String> {
    vec![name.to_owned(), address.to_string()]
}

fn seed(ca: &Ca, now: Timestamp) -> Result<BootstrapSecrets, InitError> {
    let key = SigningKey::generate()?;
    Ok(BootstrapSecrets {
        admin_token: issue(&UserClaims::admin(), &key, FIRST, now, TEN_YEARS)?,
        user_signing_key: key.to_pem()?,
        ca_key: ca.key_pem(),
    })
}

fn certificate(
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

fn folder(
    ca: &Ca,
    cluster: ClusterFile,
    seed: &BootstrapSecrets,
    keys: &StoreKeys,
    names: &[String],
    now: Timestamp,
) -> Result<NodeDir, InitError> {
    let issued = certificate(ca, &cluster.name, names, now)?;
    Ok(NodeDir {
        cluster,
        seed: Some(seed.clone()),
        ca_pem: ca.certificate_pem().to_owned(),
        certificate_pem: issued.certificate_pem,
        key_pem: KeyPem(issued.key_pem),
        store_keys: keys.clone(),
    })
}

fn operator(ca: &Ca, members: &[ClusterMember], seed: &BootstrapSecrets) -> GlobalAdminCredentials {
    GlobalAdminCredentials {
        addresses: members.iter().map(|member| member.address).collect(),
        ca_pem: ca.certificate_pem().to_owned(),
        token: seed.admin_token.clone(),
    }
}

#[cfg(test)]
mod tests {
    use torii_store::{Store, StoreConfig};

    use super::*;

    fn member(name: &str, last: u8) -> ClusterMember {
        ClusterMember {
            name: name.to_owned(),
            address: IpAddr::from([127, 0, 0, last]),
        }
    }

    fn now() -> Timestamp {
        Timestamp::from_second(1_800_000_000).unwrap()
    }

    #[test]
    fn every_node_gets_a_folder_of_the_same_cluster() {
        let out = tempfile::tempdir().unwrap();
        let members = [member("n1", 11), member("n2", 12), member("n3", 13)];
        let operator = init(out.path(), &members, now()).unwrap();
        let folders: Vec<_> = members
            .iter()
            .map(|member| NodeDir::read(&out.path().join(&member.name)).unwrap())
            .collect();
        assert!(
            folders
                .iter()
                .all(|folder| folder.cluster.members == members)
        );
        assert!(
            folders
                .iter()
                .all(|folder| folder.cluster.cluster_id == folders[0].cluster.cluster_id)
        );
        assert!(
            folders
                .iter()
                .filter_map(|folder| folder.seed.as_ref())
                .all(|seed| seed.admin_token == operator.token)
        );
        assert!(matches!(
            init(out.path(), &members, now()),
            Err(InitError::Exists(_))
        ));
    }

    #[test]
    fn two_nodes_of_one_address_are_refused() {
        let out = tempfile::tempdir().unwrap();
        let error = init(out.path(), &[member("n1", 11), member("n2", 11)], now()).unwrap_err();
        assert!(error.to_string().contains("127.0.0.11"), "{error}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_new_store_key_outlives_the_first_process_too() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("node");
        let address = IpAddr::from([127, 0, 0, 1]);
        let (folder, _) = single(&path, address, &[], now(), false).unwrap();
        let mut config = StoreConfig::single("one", place.path().join("store"));
        config.keys = Some(folder.store_keys.clone());
        let store = Store::open(config, None).await.unwrap();
        let key = store.rotate_keys().await.unwrap();
        store.shutdown().await;
        let kept = NodeDir::read(&path).unwrap().store_keys;
        assert_eq!(kept.numbers().first(), Some(&key));
    }

    #[test]
    fn a_cluster_of_one_keeps_its_identity_and_gives_its_operator_a_way_in_at_first_start() {
        let data = tempfile::tempdir().unwrap();
        let address = IpAddr::from([127, 0, 0, 1]);
        let start = |begun| single(data.path(), address, &[], now(), begun).unwrap();
        let token =
            |operator: Option<GlobalAdminCredentials>| operator.map(|operator| operator.token);
        let (first, operator) = start(false);
        let given = token(operator);
        assert!(given.is_some());
        assert_eq!(token(start(true).1), given, "it is not done yet");

        BootstrapSecrets::delete(data.path()).unwrap();
        let (later, operator) = start(true);
        assert!(operator.is_none());
        assert_eq!((first.cluster, first.ca_pem), (later.cluster, later.ca_pem));

        let (lost, operator) = start(false);
        let anew = token(operator);
        assert!(anew.is_some() && anew != given, "its keys are lost too");
        assert_eq!(lost.seed.map(|seed| seed.admin_token), anew);
    }
}
