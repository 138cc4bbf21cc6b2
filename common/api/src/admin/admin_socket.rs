//! The way in for whoever owns the machine that a control plane runs on: a socket in its data folder gives him a new token of
//! the operator, also when every other token and every key is gone.
//!
//! Who connects is told by the kernel: root, or the owner of the folder. He could read everything there anyway.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;
use torii_auth::keys::KeySecretRole;
use torii_auth::token::TEN_YEARS;
use torii_auth::{SigningKey, TokenFamily, UserClaims, duration};
use torii_resource::kinds::GlobalSecret;
use torii_resource::{Kind as _, Revision};
use torii_store::{Proposal, Store};

use crate::resources::system_change::create_secret;
use crate::tokens::keys::TokenKeys;
use crate::tokens::token_records::TokenRecord;

/// Name of the socket in the data folder.
const SOCKET: &str = "admin.sock";
/// Longest path of a socket that every system takes, in bytes.
const LONGEST: usize = 100;
/// For one caller.
const PATIENCE: Duration = Duration::from_secs(30);
/// For the first start of a control plane, which another node may lead.
const FIRST_START: Duration = Duration::from_secs(20);
/// Longest question, in bytes.
const QUESTION: u64 = 64;

/// Answer of the socket: one line of JSON.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct AdminTokenResponse {
    /// A token of the operator.
    pub token: String,
    /// Warning although there is a token.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub warning: String,
    /// Why there is none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
}

impl std::fmt::Debug for AdminTokenResponse {
    /// Without the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AdminTokenAnswer")
            .field("warning", &self.warning)
            .field("error", &self.error)
            .finish_non_exhaustive()
    }
}

/// A socket's path. Long ones go by way of the open folder, which must stay open meanwhile.
fn path(folder: &Path) -> io::Result<(PathBuf, Option<File>)> {
    let path = folder.join(SOCKET);
    if path.as_os_str().len() <= LONGEST {
        return Ok((path, None));
    }
    let open = File::open(folder)?;
    let short = format!("/proc/self/fd/{}/{SOCKET}", open.as_raw_fd());
    Ok((short.into(), Some(open)))
}

/// Asks the control plane whose data are in `folder` for a token that is good for so long.
///
/// # Errors
/// When it does not run, or the caller may not.
pub async fn ask(folder: &Path, valid_for: &str) -> io::Result<AdminTokenResponse> {
    let (path, _open) = path(folder)?;
    let mut stream = UnixStream::connect(path).await?;
    stream
        .write_all(format!("{valid_for}\n").as_bytes())
        .await?;
    let mut line = String::new();
    stream.read_to_string(&mut line).await?;
    Ok(serde_json::from_str(&line)?)
}

/// Answers at the socket in `folder`, one caller after the other. `name` is that of the control plane, for the audit.
///
/// # Errors
/// When there can be no socket.
pub async fn serve(folder: PathBuf, name: String, store: Store, keys: TokenKeys) -> io::Result<()> {
    let (path, _open) = path(&folder)?;
    // One that a process left which is no more: the store's lock lets only one run.
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(&path)?;
    fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    let owner = fs::metadata(&folder)?.uid();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                // Out of descriptors, say: others will be closed.
                tracing::warn!(%error, "nobody can be let in at the socket of this machine");
                tokio::time::sleep(Duration::from_secs(1)).await;
                continue;
            }
        };
        let caller = stream.peer_cred().map(|caller| caller.uid());
        let Some(uid) = caller.ok().filter(|uid| *uid == 0 || *uid == owner) else {
            continue;
        };
        let by = format!("uid {uid} on the machine of {name}");
        if timeout(PATIENCE, answer(stream, &by, &store, &keys))
            .await
            .is_err()
        {
            tracing::warn!(by, "nobody waits for an answer at the socket");
        }
    }
}

async fn answer(stream: UnixStream, by: &str, store: &Store, keys: &TokenKeys) {
    let mut stream = BufReader::new(stream);
    let mut question = String::new();
    if (&mut stream)
        .take(QUESTION)
        .read_line(&mut question)
        .await
        .is_err()
    {
        return;
    }
    let answer = made(question.trim(), by, store, keys).await;
    let answer = answer.unwrap_or_else(|error| AdminTokenResponse {
        error,
        ..AdminTokenResponse::default()
    });
    // Texts only: cannot fail. The caller may be gone.
    let line = serde_json::to_vec(&answer).unwrap_or_default();
    let _ = stream.write_all(&line).await;
    let _ = stream.shutdown().await;
}

/// A token of the operator, signed with a new key if there is none.
async fn made(
    valid_for: &str,
    by: &str,
    store: &Store,
    keys: &TokenKeys,
) -> Result<AdminTokenResponse, String> {
    let valid = duration::parse(valid_for).map_err(|error| error.to_string())?;
    if valid.is_zero() || valid > TEN_YEARS {
        return Err("a token can be good for ten years at most".to_owned());
    }
    founded(store).await?;
    if keys.load().signing_key(&TokenFamily::User).is_err() {
        add_key(by, store).await?;
    }
    let now = Timestamp::now();
    let token = keys.load().issue(&UserClaims::admin(), now, valid);
    let token = token.map_err(|error| error.to_string())?;
    let record = TokenRecord::of_admin(&token, by);
    let proposal = Proposal {
        changes: record
            .iter()
            .map(crate::tokens::token_records::recorded)
            .collect(),
        by: by.to_owned(),
        ..Proposal::default()
    };
    // Without a majority of the nodes this is the time when it is needed.
    let noted = store.propose(proposal).await;
    let warning = noted.err().map(|error| {
        tracing::warn!(by, %error, "a token of the operator was made that is not in the audit");
        format!("the token is good, but not in the audit: {error}")
    });
    tracing::warn!(by, "a token of the operator was made at the socket");
    Ok(AdminTokenResponse {
        token,
        warning: warning.unwrap_or_default(),
        error: String::new(),
    })
}

/// Waits for the first start, which makes the first keys and expects that there are none.
async fn founded(store: &Store) -> Result<(), String> {
    if store.view().revision() > Revision::ZERO {
        return Ok(());
    }
    let mut feed = store.watch(Revision::ZERO);
    match timeout(FIRST_START, feed.next()).await {
        Ok(Some(_)) => Ok(()),
        _ => Err(
            "the first start is not done: ask again when a majority of the nodes runs".to_owned(),
        ),
    }
}

/// A key with a number that no secret has, whatever is in it.
async fn add_key(by: &str, store: &Store) -> Result<(), String> {
    let view = store.view();
    let secrets = view.list(GlobalSecret::DESCRIPTOR.name);
    let serials = secrets.filter_map(|secret| match TokenFamily::of_resource(&secret.key)? {
        (TokenFamily::User, KeySecretRole::Signing(serial)) => Some(serial),
        _ => None,
    });
    let next = serials.max().unwrap_or_default().saturating_add(1);
    let made = tokio::task::spawn_blocking(|| SigningKey::generate()?.to_pem()).await;
    let pem = made
        .map_err(|error| error.to_string())?
        .map_err(|error| error.to_string())?;
    let proposal = Proposal {
        changes: vec![create_secret(TokenFamily::User.signing_key(next), &pem)],
        by: by.to_owned(),
        ..Proposal::default()
    };
    let added = store.propose(proposal).await;
    added.map(drop).map_err(|error| {
        format!(
            "there is no key to sign users' tokens with, and a new one cannot be stored: {error}"
        )
    })
}
