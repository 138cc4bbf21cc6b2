//! Identity of the zone: its CA and certificate, its own signing key for users, and the operator's way in.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use rustls::ServerConfig;

use torii_api::resources::system_change::create_secret;
use torii_api::tokens::token_records::TokenRecord;
use torii_auth::KeyRing;
use torii_auth::keys::{KeyError, KeySecretRole, SigningKey, TokenFamily};
use torii_auth::local_ca::{self, LocalCaError};
use torii_auth::tls::{self, ClientAuth, TlsError, fingerprint, write_private};
use torii_auth::token::{IssueError, TEN_YEARS, UserClaims, issue, verify_user};
use torii_resource::kinds::GlobalSecret;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::{Change, Error as StoreError, KeyPrecondition, Proposal, Store, View};

use crate::config::ZoneConfig;
use crate::cross_zone::tunnel::TunnelIdentity;

/// Serial of the first signing key.
const FIRST: u64 = 1;
const ADMIN_TOKEN: &str = "admin-user-token";
const ADMIN_TOKEN_FILE: &str = "admin-token";

/// Access for an operator; the caller makes a CLI context of it.
#[derive(Clone)]
pub struct ZoneAdminCredentials {
    /// Name of the zone.
    pub zone: String,
    /// Address of the zone.
    pub address: std::net::IpAddr,
    /// REST port.
    pub port: u16,
    /// PEM of the zone's CA certificate.
    pub ca_pem: String,
    /// User token of the admin.
    pub token: String,
}

impl std::fmt::Debug for ZoneAdminCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "Operator({} at {}:{})",
            self.zone, self.address, self.port
        )
    }
}

/// Why a zone has no identity.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The CA's folder.
    #[error(transparent)]
    Authority(#[from] LocalCaError),
    /// Certificates.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// Keys.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The admin token.
    #[error(transparent)]
    Token(#[from] IssueError),
    /// The store did not take the first key.
    #[error("cannot store the zone's first signing key: {0}")]
    Store(#[from] StoreError),
    /// A file.
    #[error("cannot write {path}: {source}")]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
}

/// The zone's certificates.
#[derive(Debug)]
pub(crate) struct ZoneIdentity {
    /// PEM of the CA certificate: what proxies and clients are given.
    pub(crate) ca_pem: String,
    /// Fingerprint of that certificate: it is the same as long as the zone keeps its folder.
    pub(crate) fingerprint: String,
    /// TLS of every port.
    pub(crate) tls: Arc<ServerConfig>,
    /// Host names and addresses in the certificate.
    pub(crate) names: Vec<String>,
    /// Of its ingresses, towards those of other zones.
    pub(crate) tunnel: TunnelIdentity,
}

/// The CA of the data folder, made at first start, and a certificate issued for the names of this start.
pub(crate) fn certificates(
    config: &ZoneConfig,
    now: Timestamp,
) -> Result<ZoneIdentity, IdentityError> {
    let ca = local_ca::load_or_create(
        &config.data_dir,
        &format!("Torii zone {} CA", config.name),
        now,
    )?;
    let mut names = vec![config.address.to_string(), "localhost".to_owned()];
    names.extend(config.san.iter().cloned());
    let common_name = format!("Torii zone {}", config.name);
    let issued = ca.issue(
        &common_name,
        names.iter().map(String::as_str),
        TEN_YEARS,
        now,
    )?;
    let tunnel = TunnelIdentity::load_or_create(&config.data_dir, &config.name, &ca, now)?;
    let identity =
        tls::TlsIdentity::from_pem(issued.certificate_pem.as_bytes(), issued.key_pem.as_bytes())?;
    Ok(ZoneIdentity {
        ca_pem: ca.certificate_pem().to_owned(),
        fingerprint: fingerprint(ca.certificate()),
        tls: tls::server_config(identity, ClientAuth::None)?,
        names,
        tunnel,
    })
}

/// The operator's way in: at first start the zone's own user signing key and an admin token are made; later the token
/// is the one of then. `None`: the operator has taken the token's file away, or changed the keys, and has a newer token.
pub(crate) async fn operator(
    config: &ZoneConfig,
    ca_pem: &str,
    store: &Store,
    now: Timestamp,
) -> Result<Option<ZoneAdminCredentials>, IdentityError> {
    let path = config.data_dir.join(ADMIN_TOKEN_FILE);
    if users_keys(&store.view()).next().is_none() {
        let signing = tokio::task::block_in_place(SigningKey::generate)?;
        let token = issue(&UserClaims::admin(), &signing, FIRST, now, TEN_YEARS)?;
        // The file first: without the key in the store, the next start makes both again.
        write_private(&path, token.as_bytes()).map_err(|source| IdentityError::File {
            path: path.clone(),
            source,
        })?;
        let admin_token = ResourceKey::of::<GlobalSecret>("", ADMIN_TOKEN);
        let mut changes = vec![
            create_secret(TokenFamily::User.signing_key(FIRST), &signing.to_pem()?),
            // One that is there is of a key that is not.
            Change {
                expect: KeyPrecondition::Any,
                ..create_secret(admin_token, &token)
            },
        ];
        changes.extend(
            TokenRecord::of_admin(&token, "")
                .map(|token| torii_api::tokens::token_records::recorded(&token)),
        );
        let proposal = Proposal {
            changes,
            by: "the first start".to_owned(),
            ..Proposal::default()
        };
        store.propose(proposal).await?;
    }
    let view = store.view();
    let token = fs::read_to_string(&path).ok();
    let token = token.filter(|token| is_newest(&view, token.trim(), now));
    Ok(token.map(|token| ZoneAdminCredentials {
        zone: config.name.clone(),
        address: config.address,
        port: config.api_port,
        ca_pem: ca_pem.to_owned(),
        token: token.trim().to_owned(),
    }))
}

/// Keys that sign tokens of users.
fn users_keys(view: &View) -> impl Iterator<Item = &Resource> {
    let secrets = view.list(GlobalSecret::DESCRIPTOR.name).map(|one| &**one);
    secrets.filter(|secret| {
        let of = TokenFamily::of_resource(&secret.key);
        matches!(of, Some((TokenFamily::User, KeySecretRole::Signing(_))))
    })
}

/// Whether the token of the first start is good, and nobody can have a newer one because of another key.
fn is_newest(view: &View, token: &str, now: Timestamp) -> bool {
    let secrets = view.list(GlobalSecret::DESCRIPTOR.name);
    let keys = KeyRing::from_resources(secrets.map(|one| &**one));
    let newest = keys.signing_key(&TokenFamily::User);
    newest.is_ok_and(|(serial, _)| serial == FIRST) && verify_user(token, &keys, now).is_ok()
}

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change::remove;
    use torii_runtime::clock;
    use torii_store::StoreConfig;

    use super::*;
    use crate::config::ZoneFlags;

    /// The key is changed as `torii tokens rotate user` does it and advises.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_zone_whose_users_have_another_key_starts_and_leaves_their_tokens_alone() {
        let folder = tempfile::tempdir().unwrap();
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some(folder.path().to_owned()),
            ..ZoneFlags::default()
        };
        let config = flags.resolve().unwrap();
        let store = StoreConfig::single("east", folder.path().join("store"));
        let store = Store::open(store, None).await.unwrap();
        let start = async || operator(&config, "", &store, clock::now()).await;
        let first = start().await.unwrap().unwrap();
        assert_eq!(start().await.unwrap().unwrap().token, first.token);

        let commit = async |change| {
            let proposal = Proposal {
                changes: vec![change],
                ..Proposal::default()
            };
            store.propose(proposal).await.unwrap();
        };
        let second = SigningKey::generate().unwrap().to_pem().unwrap();
        commit(create_secret(TokenFamily::User.signing_key(2), &second)).await;
        assert!(start().await.unwrap().is_none(), "there is a newer token");
        let old = store
            .view()
            .get(&TokenFamily::User.signing_key(FIRST))
            .cloned();
        commit(remove(&old.unwrap())).await;
        assert!(start().await.unwrap().is_none());
        let view = store.view();
        assert_eq!(
            users_keys(&view).count(),
            1,
            "the old key is not made again"
        );
        drop(view);
        store.shutdown().await;
    }
}
