//! Unix socket in the data directory that issues admin tokens. It restores admin access even if all
//! tokens and signing keys are lost.
//!
//! Clients are authenticated by their peer credentials. Only root and the owner of the data
//! directory are accepted, and both can already read everything in it.

use std::fs::{self, File, Permissions};
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;
use torii_audit::{AuditEvent, AuditLog, AuditedResource, Caller, EventKind, Via};
use torii_auth::keys::KeySecretRole;
use torii_auth::token::TEN_YEARS;
use torii_auth::{SigningKey, TokenFamily, UserClaims, duration};
use torii_resource::kinds::GlobalSecret;
use torii_resource::{Kind as _, Revision};
use torii_store::{Outcome, Proposal, Store};

use crate::resources::system_change::create_secret;
use crate::tokens::keys::TokenKeys;
use crate::tokens::token_records::TokenRecord;

/// File name of the socket in the data directory.
const SOCKET_NAME: &str = "admin.sock";
/// Maximum socket path length in bytes that all platforms accept.
const MAX_SOCKET_PATH_BYTES: usize = 100;
/// Timeout for serving one client.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for cluster bootstrap, which another node may be leading.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum request size in bytes.
const MAX_REQUEST_BYTES: u64 = 64;

/// Response of the admin socket: one line of JSON.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AdminTokenResponse {
    /// The admin token.
    pub token: String,
    /// Address of the REST API.
    pub address: Option<SocketAddr>,
    /// PEM certificates that verify the REST API.
    pub ca_pem: String,
    /// A warning that did not prevent issuing the token.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub warning: String,
    /// Why no token was issued.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
}

/// How clients reach the control plane's REST API, so that they can recreate a lost context.
#[derive(Clone, Debug)]
pub struct RestEndpoint {
    /// Advertised address and port.
    pub address: SocketAddr,
    /// File with the CA certificates. It is read for each request, because a rotation changes it.
    pub ca_file: PathBuf,
}

impl std::fmt::Debug for AdminTokenResponse {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AdminTokenResponse")
            .field("warning", &self.warning)
            .field("error", &self.error)
            .finish_non_exhaustive()
    }
}

/// Returns the socket path. A path that is too long goes through `/proc/self/fd`, and the returned
/// directory handle must stay open while it is used.
fn socket_path(dir: &Path) -> io::Result<(PathBuf, Option<File>)> {
    let path = dir.join(SOCKET_NAME);
    if path.as_os_str().len() <= MAX_SOCKET_PATH_BYTES {
        return Ok((path, None));
    }
    let handle = File::open(dir)?;
    let short_path = format!("/proc/self/fd/{}/{SOCKET_NAME}", handle.as_raw_fd());
    Ok((short_path.into(), Some(handle)))
}

/// Requests an admin token with lifetime `valid_for` from the control plane whose data directory is
/// `dir`.
///
/// # Errors
/// Fails if the control plane is not running or the caller lacks permission.
pub async fn request_token(dir: &Path, valid_for: &str) -> io::Result<AdminTokenResponse> {
    let (path, _handle) = socket_path(dir)?;
    let mut stream = UnixStream::connect(path).await?;
    stream
        .write_all(format!("{valid_for}\n").as_bytes())
        .await?;
    let mut line = String::new();
    stream.read_to_string(&mut line).await?;
    Ok(serde_json::from_str(&line)?)
}

/// Serves the admin socket in `dir`, one client at a time. `name` identifies the control plane in
/// the audit log.
///
/// # Errors
/// Fails if the socket cannot be created.
pub async fn serve(
    dir: PathBuf,
    name: String,
    endpoint: RestEndpoint,
    store: Store,
    keys: TokenKeys,
    audit_log: AuditLog,
) -> io::Result<()> {
    let (path, _handle) = socket_path(&dir)?;
    // An existing socket is stale, because the store's lock allows only one process.
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(&path)?;
    fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    let owner = fs::metadata(&dir)?.uid();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                // Usually file descriptor exhaustion, which is transient.
                tracing::warn!(%error, "failed to accept admin socket connection");
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            }
        };
        let caller = stream.peer_cred().map(|caller| caller.uid());
        let Ok(uid) = caller else { continue };
        let actor = format!("uid {uid} on the host of {name}");
        if uid != 0 && uid != owner {
            audit_log.submit_limited(audit_event(EventKind::Denied, &actor));
            continue;
        }
        if timeout(
            REQUEST_TIMEOUT,
            handle_client(stream, &actor, &endpoint, &store, &keys, &audit_log),
        )
        .await
        .is_err()
        {
            tracing::warn!(actor, "admin socket request timed out");
        }
    }
}

fn audit_event(kind: EventKind, actor: &str) -> AuditEvent {
    AuditEvent {
        caller: Caller {
            actor: Some(actor.to_owned()),
            ..Caller::default()
        },
        via: Some(Via::AdminSocket),
        ..AuditEvent::new(kind)
    }
}

async fn handle_client(
    stream: UnixStream,
    actor: &str,
    endpoint: &RestEndpoint,
    store: &Store,
    keys: &TokenKeys,
    audit_log: &AuditLog,
) {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    if (&mut stream)
        .take(MAX_REQUEST_BYTES)
        .read_line(&mut request)
        .await
        .is_err()
    {
        return;
    }
    let mut response = issue_token(request.trim(), actor, store, keys, audit_log)
        .await
        .unwrap_or_else(|error| AdminTokenResponse {
            error,
            ..AdminTokenResponse::default()
        });
    // The token is useful even without these.
    if let Ok(ca_pem) = fs::read_to_string(&endpoint.ca_file) {
        (response.address, response.ca_pem) = (Some(endpoint.address), ca_pem);
    }
    // Serializing strings cannot fail. Write errors are ignored because the client may have
    // disconnected.
    let line = serde_json::to_vec(&response).unwrap_or_default();
    let _ = stream.write_all(&line).await;
    let _ = stream.shutdown().await;
}

/// Issues an admin token, creating a signing key first if there is none.
async fn issue_token(
    valid_for: &str,
    actor: &str,
    store: &Store,
    keys: &TokenKeys,
    audit_log: &AuditLog,
) -> Result<AdminTokenResponse, String> {
    let lifetime = duration::parse(valid_for).map_err(|error| error.to_string())?;
    if lifetime.is_zero() || lifetime > TEN_YEARS {
        return Err("invalid token lifetime: must be positive and at most 10 years".to_owned());
    }
    wait_for_bootstrap(store).await?;
    if keys.load().signing_key(&TokenFamily::User).is_err() {
        create_signing_key(actor, store).await?;
    }
    let now = Timestamp::now();
    let token = keys.load().issue(&UserClaims::admin(), now, lifetime);
    let token = token.map_err(|error| error.to_string())?;
    let record = TokenRecord::for_admin_token(&token, actor);
    let proposal = Proposal {
        changes: record
            .iter()
            .map(crate::tokens::token_records::to_change)
            .collect(),
        by: actor.to_owned(),
        ..Proposal::default()
    };
    let resources = proposal.changes.iter();
    let event = AuditEvent {
        issued_token_id: record.map(|record| record.id),
        resources: resources
            .map(|change| AuditedResource::new(&change.key, Some(Outcome::Created)))
            .collect(),
        ..audit_event(EventKind::TokenIssued, actor)
    };
    // Return the token even if a write fails: it is needed most when quorum is lost or the disk is
    // full, and the caller can read the signing key from the disk anyway.
    let (stored, logged) = tokio::join!(store.propose(proposal), audit_log.record(event.clone()));
    if logged.is_err() {
        audit_log.submit(event);
    }
    let error = stored.err().map(|error| error.to_string());
    let warning = error.or_else(|| audit_log.warning()).map(|error| {
        tracing::warn!(actor, %error, "failed to record admin token in the audit log");
        format!("the token is valid, but was not recorded in the audit log: {error}")
    });
    tracing::warn!(actor, "issued admin token through the admin socket");
    Ok(AdminTokenResponse {
        token,
        warning: warning.unwrap_or_default(),
        ..AdminTokenResponse::default()
    })
}

/// Waits for cluster bootstrap, which creates the first keys and requires that none exist.
async fn wait_for_bootstrap(store: &Store) -> Result<(), String> {
    if store.view().revision() > Revision::ZERO {
        return Ok(());
    }
    let mut watch = store.watch(Revision::ZERO);
    match timeout(BOOTSTRAP_TIMEOUT, watch.next()).await {
        Ok(Some(_)) => Ok(()),
        _ => Err(
            "cluster bootstrap has not completed; retry when a majority of the nodes is running"
                .to_owned(),
        ),
    }
}

/// Creates a user token signing key. Its serial number is above that of every existing key secret,
/// valid or not.
async fn create_signing_key(actor: &str, store: &Store) -> Result<(), String> {
    let view = store.view();
    let secrets = view.list(GlobalSecret::DESCRIPTOR.name);
    let serials = secrets.filter_map(
        |secret| match TokenFamily::from_resource_key(&secret.key)? {
            (TokenFamily::User, KeySecretRole::Signing(serial)) => Some(serial),
            _ => None,
        },
    );
    let next_serial = serials.max().unwrap_or_default().saturating_add(1);
    let pem = SigningKey::generate_ed25519()
        .and_then(|key| key.to_pem())
        .map_err(|error| error.to_string())?;
    let proposal = Proposal {
        changes: vec![create_secret(
            TokenFamily::User.signing_key(next_serial),
            &pem,
        )],
        by: actor.to_owned(),
        ..Proposal::default()
    };
    let added = store.propose(proposal).await;
    added.map(drop).map_err(|error| {
        format!("no user token signing key exists, and storing a new one failed: {error}")
    })
}
