//! The zone's CA, serving certificate, user token signing key and initial admin credentials.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use rustls::ServerConfig;

use torii_api::resources::system_change::create_secret;
use torii_api::tokens::token_records::TokenRecord;
use torii_auth::KeyRing;
use torii_auth::keys::{KeyError, KeySecretRole, SigningKey, TokenFamily};
use torii_auth::local_ca::{self, LocalCaError};
use torii_auth::tls::{
    self, CertificateFiles, ClientAuth, ReloadableCert, TlsError, TlsIdentity, write_private,
    write_public,
};
use torii_auth::token::{IssueError, TEN_YEARS, UserClaims, ZoneKey, issue, verify_user};
use torii_cluster::ClusterKind;
use torii_cluster::ca_state::{self, CA_KEY};
use torii_ir::SecretString;
use torii_resource::kinds::GlobalSecret;
use torii_resource::{Kind as _, Resource, ResourceKey};
use torii_store::{Change, Error as StoreError, KeyPrecondition, Proposal, Store, View};

use crate::config::ZoneConfig;
use crate::cross_zone::tunnel::TunnelIdentity;

/// Serial number of the initial signing key.
const INITIAL_KEY_SERIAL: u64 = 1;
const ADMIN_TOKEN: &str = "admin-user-token";
/// Name of the GlobalSecret with the hash of the first CA's key. Renewed proxy tokens depend on that,
/// and must outlast a rotation.
pub(crate) const TOKEN_SEED_SECRET: &str = "token-renewal-seed";
pub(crate) const ADMIN_TOKEN_FILE: &str = "admin-token";

/// Admin credentials from which the caller creates a CLI context.
#[derive(Clone)]
pub struct ZoneAdminCredentials {
    /// Zone name.
    pub zone: String,
    /// IP address of the zone control plane.
    pub address: std::net::IpAddr,
    /// REST port.
    pub port: u16,
    /// The zone's CA certificate as PEM.
    pub ca_pem: String,
    /// The admin user token.
    pub token: String,
}

impl std::fmt::Debug for ZoneAdminCredentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "ZoneAdminCredentials({} at {}:{})",
            self.zone, self.address, self.port
        )
    }
}

/// A failure to load or create the zone's identity.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The CA could not be loaded or created.
    #[error(transparent)]
    Ca(#[from] LocalCaError),
    /// A certificate could not be issued or loaded.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The certificate of the Kuma zone could not be loaded.
    #[error("invalid --kuma-cert-file or --kuma-key-file: {0}")]
    KumaCertificate(TlsError),
    /// A signing key could not be generated or encoded.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The admin token could not be issued.
    #[error(transparent)]
    Token(#[from] IssueError),
    /// The initial signing key could not be stored.
    #[error("failed to store the initial signing key: {0}")]
    Store(#[from] StoreError),
    /// A file could not be written.
    #[error("failed to write {path}: {source}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// The zone's certificates.
#[derive(Clone, Debug)]
pub(crate) struct ZoneIdentity {
    /// The certificate (PEM) of the CA at the start. Clients need [`trust_bundle`].
    pub(crate) ca_pem: String,
    /// The zone's own certificate.
    certificate: ReloadableCert,
    /// TLS configuration of the REST port.
    pub(crate) tls: Arc<ServerConfig>,
    /// SANs of the zone's own certificate.
    pub(crate) sans: Vec<String>,
    /// TLS configuration of the data plane port.
    pub(crate) dataplane_tls: Arc<ServerConfig>,
    /// The certificate of a replaced Kuma zone. Its running Envoys trust no other, so the data plane
    /// port presents it.
    pub(crate) kuma_certificate: Option<Arc<CertificateFiles>>,
    /// Identity that this zone's ingresses use for reverse tunnels.
    pub(crate) tunnel: TunnelIdentity,
    /// Renews the tokens of proxies. All nodes of the zone must have the same.
    pub(crate) token_key: ZoneKey,
    /// The secret from which `token_key` derives. See [`TOKEN_SEED_SECRET`].
    pub(crate) token_seed: SecretString,
}

impl ZoneIdentity {
    /// Brings the CA's files and the zone's certificate up to date with a rotation in `view`.
    pub(crate) fn follow_rotation(
        &self,
        config: &ZoneConfig,
        view: &View,
        now: Timestamp,
    ) -> Result<(), IdentityError> {
        save_rotated_ca(config, view)?;
        let ca = load_ca(config, now)?;
        let identity = issue_certificate(config, &ca, &self.sans, now)?;
        Ok(self.certificate.replace(identity)?)
    }
}

/// Returns the CA certificates (PEM) that clients must trust. `initial` is [`ZoneIdentity::ca_pem`].
pub(crate) fn trust_bundle(view: &View, initial: &str) -> String {
    ca_state::trust_bundle_pem(view, ClusterKind::Zone, initial)
}

/// Writes the CA's files as the rotation in `view` has them, if there is one.
fn save_rotated_ca(config: &ZoneConfig, view: &View) -> Result<(), IdentityError> {
    let Some(rotation) = ca_state::load(view, ClusterKind::Zone) else {
        return Ok(());
    };
    let save = |path: PathBuf, content: String, write: fn(&Path, &[u8]) -> io::Result<()>| {
        // A start on a full or read-only disk has nothing to write.
        if fs::read_to_string(&path).is_ok_and(|saved| saved == content) {
            return Ok(());
        }
        write(&path, content.as_bytes()).map_err(|source| IdentityError::File { path, source })
    };
    // The store has no key until the second phase of the first rotation.
    if let Some(key) = ca_state::secret_text(view, CA_KEY) {
        save(local_ca::key_file(&config.data_dir), key, write_private)?;
    }
    let certificate = config.data_dir.join(local_ca::CA_CERTIFICATE);
    save(certificate, rotation.trust_bundle.bundle(), write_public)
}

fn issue_certificate(
    config: &ZoneConfig,
    ca: &tls::Ca,
    sans: &[String],
    now: Timestamp,
) -> Result<TlsIdentity, TlsError> {
    let common_name = format!("Torii zone {}", config.name);
    let sans = sans.iter().map(String::as_str);
    let issued = ca.issue(&common_name, sans, tls::PERMANENT, now)?;
    TlsIdentity::from_pem(issued.certificate_pem.as_bytes(), issued.key_pem.as_bytes())
}

/// Loads the CA from the data directory, creating it on first start.
pub(crate) fn load_ca(config: &ZoneConfig, now: Timestamp) -> Result<tls::Ca, LocalCaError> {
    let name = format!("Torii zone {} CA", config.name);
    local_ca::load_or_create(&config.data_dir, &name, now)
}

/// Loads the CA, and issues a serving certificate for the configured SANs.
pub(crate) fn load_identity(
    config: &ZoneConfig,
    view: &View,
    now: Timestamp,
) -> Result<ZoneIdentity, IdentityError> {
    save_rotated_ca(config, view)?;
    let ca = load_ca(config, now)?;
    let mut sans = vec![config.address.to_string(), "localhost".to_owned()];
    sans.extend(config.san.iter().cloned());
    let certificate = ReloadableCert::new(issue_certificate(config, &ca, &sans, now)?)?;
    let tunnel = TunnelIdentity::load_or_create(&config.data_dir, &config.name, &ca, now)?;
    let tls = tls::reloadable_server_config(certificate.clone(), ClientAuth::None)?;
    let token_seed = ca_state::secret_text(view, TOKEN_SEED_SECRET)
        .unwrap_or_else(|| blake3::hash(ca.key_pem().as_bytes()).to_hex().to_string());
    let ca_pem = ca.certificate_pem().to_owned();
    let kuma_certificate = config
        .kuma_certificate
        .as_ref()
        .map(|(cert_file, key_file)| CertificateFiles::load_for_all_names(cert_file, key_file))
        .transpose()
        .map_err(IdentityError::KumaCertificate)?;
    let dataplane_tls = match &kuma_certificate {
        // In a cluster, Kuma's proxies and Torii's connect to different Services.
        Some(files) if config.kuma_token_socket.is_some() => files.add_to(&tls),
        Some(files) => files.server_config()?,
        None => Arc::clone(&tls),
    };
    Ok(ZoneIdentity {
        ca_pem,
        certificate,
        tls,
        sans,
        dataplane_tls,
        kuma_certificate: kuma_certificate.map(Arc::new),
        tunnel,
        token_key: ZoneKey::new(&config.name, &token_seed),
        token_seed: SecretString::new(token_seed),
    })
}

/// Returns the initial admin credentials, creating the user signing key and the admin token on
/// first start. Returns `None` if the token file was removed or the keys were rotated, in which
/// case the operator has a newer token.
pub(crate) async fn admin_credentials(
    config: &ZoneConfig,
    ca_pem: &str,
    store: &Store,
    now: Timestamp,
) -> Result<Option<ZoneAdminCredentials>, IdentityError> {
    let path = config.data_dir.join(ADMIN_TOKEN_FILE);
    if user_signing_keys(&store.view()).next().is_none() {
        let signing = SigningKey::generate_ed25519()?;
        let token = issue(
            &UserClaims::admin(),
            &signing,
            INITIAL_KEY_SERIAL,
            now,
            TEN_YEARS,
        )?;
        // Write the file first. If the key then fails to be stored, the next start creates both
        // again.
        write_private(&path, token.as_bytes()).map_err(|source| IdentityError::File {
            path: path.clone(),
            source,
        })?;
        let admin_token = ResourceKey::of::<GlobalSecret>("", ADMIN_TOKEN);
        let mut changes = vec![
            create_secret(
                TokenFamily::User.signing_key(INITIAL_KEY_SERIAL),
                &signing.to_pem()?,
            ),
            // Overwrite any existing token, because its signing key no longer exists.
            Change {
                expect: KeyPrecondition::Any,
                ..create_secret(admin_token, &token)
            },
        ];
        changes.extend(
            TokenRecord::for_admin_token(&token, "")
                .map(|token| torii_api::tokens::token_records::to_change(&token)),
        );
        let proposal = Proposal {
            changes,
            by: "zone bootstrap".to_owned(),
            ..Proposal::default()
        };
        store.propose(proposal).await?;
    }
    let view = store.view();
    let token = fs::read_to_string(&path)
        .ok()
        .filter(|token| is_current_token(&view, token.trim(), now));
    Ok(token.map(|token| ZoneAdminCredentials {
        zone: config.name.clone(),
        address: config.address,
        port: config.api_port,
        ca_pem: trust_bundle(&view, ca_pem),
        token: token.trim().to_owned(),
    }))
}

/// Returns the user token signing keys.
fn user_signing_keys(view: &View) -> impl Iterator<Item = &Resource> {
    let secrets = view
        .list(GlobalSecret::DESCRIPTOR.name)
        .map(|secret| &**secret);
    secrets.filter(|secret| {
        let family = TokenFamily::from_resource_key(&secret.key);
        matches!(family, Some((TokenFamily::User, KeySecretRole::Signing(_))))
    })
}

/// Returns whether the initial admin token is valid and was signed by the newest key.
fn is_current_token(view: &View, token: &str, now: Timestamp) -> bool {
    let secrets = view.list(GlobalSecret::DESCRIPTOR.name);
    let keys = KeyRing::from_resources(secrets.map(|secret| &**secret));
    let newest = keys.signing_key(&TokenFamily::User);
    newest.is_ok_and(|(serial, _)| serial == INITIAL_KEY_SERIAL)
        && verify_user(token, &keys, now).is_ok()
}

#[cfg(test)]
mod tests {
    use torii_api::resources::system_change::remove;
    use torii_runtime::clock;
    use torii_store::StoreConfig;

    use super::*;
    use crate::config::ZoneFlags;

    /// Rotates the key by the procedure of `torii tokens rotate user`.
    #[tokio::test(flavor = "multi_thread")]
    async fn restart_after_key_rotation_does_not_recreate_admin_token() {
        let dir = tempfile::tempdir().unwrap();
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some(dir.path().to_owned()),
            ..ZoneFlags::default()
        };
        let config = flags.resolve().unwrap();
        let store = StoreConfig::single("east", dir.path().join("store"));
        let store = Store::open(store, None).await.unwrap();
        let start = async || admin_credentials(&config, "", &store, clock::now()).await;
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
        assert!(
            start().await.unwrap().is_none(),
            "the initial token is superseded"
        );
        let old = store
            .view()
            .get(&TokenFamily::User.signing_key(INITIAL_KEY_SERIAL))
            .cloned();
        commit(remove(&old.unwrap())).await;
        assert!(start().await.unwrap().is_none());
        let view = store.view();
        assert_eq!(
            user_signing_keys(&view).count(),
            1,
            "the initial key must not be recreated"
        );
        drop(view);
        store.shutdown().await;
    }

    #[tokio::test]
    async fn renewed_kuma_certificate_is_served_and_its_key_is_not_published() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("kuma.pem");
        let issue = || {
            let now = clock::now();
            let ca = tls::Ca::generate("kuma", now).unwrap();
            let issued = ca.issue("cp", ["10.0.0.1"], TEN_YEARS, now).unwrap();
            fs::write(&file, issued.key_pem + &issued.certificate_pem).unwrap();
            tls::certificates_from_pem(issued.certificate_pem.as_bytes()).unwrap()
        };
        issue();
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some(dir.path().to_owned()),
            kuma_cert_file: Some(file.clone()),
            kuma_key_file: Some(file.clone()),
            ..ZoneFlags::default()
        };
        let identity =
            load_identity(&flags.resolve().unwrap(), &View::default(), clock::now()).unwrap();
        let files = identity.kuma_certificate.unwrap();
        let renewed = issue();
        assert!(files.reload().unwrap());
        let chain = files.chain_pem();
        assert!(!chain.contains("KEY"), "{chain}");
        assert_eq!(
            tls::certificates_from_pem(chain.as_bytes()).unwrap(),
            renewed
        );
        let client = Arc::new(tls::pinned_client_config(&renewed, &[]).unwrap());
        let (near, far) = tokio::io::duplex(1 << 16);
        let name = "10.0.0.1".try_into().unwrap();
        let connect = tokio_rustls::TlsConnector::from(client).connect(name, near);
        let accept = tokio_rustls::TlsAcceptor::from(identity.dataplane_tls).accept(far);
        tokio::try_join!(connect, accept).unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn serving_certificate_is_accepted_after_start_with_fast_clock() {
        let dir = tempfile::tempdir().unwrap();
        let flags = ZoneFlags {
            name: Some("east".to_owned()),
            data_dir: Some(dir.path().to_owned()),
            ..ZoneFlags::default()
        };
        let config = flags.resolve().unwrap();
        load_identity(&config, &View::default(), clock::now()).unwrap();
        let ahead = clock::now() + jiff::SignedDuration::from_hours(1000 * 24);
        let identity = load_identity(&config, &View::default(), ahead).unwrap();
        let roots = tls::certificates_from_pem(identity.ca_pem.as_bytes()).unwrap();
        let client = Arc::new(tls::client_config(&roots, None, &[]).unwrap());
        let (near, far) = tokio::io::duplex(1 << 16);
        let name = "localhost".try_into().unwrap();
        let connect = tokio_rustls::TlsConnector::from(client).connect(name, near);
        let accept = tokio_rustls::TlsAcceptor::from(identity.tls).accept(far);
        tokio::try_join!(connect, accept).unwrap();
    }
}
