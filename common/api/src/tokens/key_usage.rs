//! Reports who loses access when a token signing key is deleted or replaced.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use jiff::Timestamp;
use torii_auth::keys::{KeySecretRole, REPLACED_SUFFIX};
use torii_auth::{AccessVerb, Target, TokenFamily};
use torii_resource::text::short_list;
use torii_resource::{ParsedResource, ResourceKey};

use crate::api::Api;
use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::server::problem::{Problem, title};
use crate::tokens::token_records;

/// Maximum number of names in a message.
const MAX_NAMES: usize = 20;

/// Finds the proxies and zones that are connected with a token that one key signed.
pub trait SigningKeyUsers: Send + Sync {
    /// Returns the users of the key in the secret `key`.
    fn find<'a>(&'a self, key: &'a ResourceKey) -> BoxFuture<'a, SigningKeyUsage>;
}

/// The holders of tokens that one key signed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SigningKeyUsage {
    /// Names, such as `default/edge-1 in zone east`.
    pub users: Vec<String>,
    /// Zones that could not be asked.
    pub unknown_zones: Vec<String>,
}

/// Checks the deletion of a resource, and returns a warning if it is a signing key that is in use.
///
/// # Errors
/// Refuses to delete the newest key while it is in use, because the tokens cannot have been
/// replaced yet. An older key can always be deleted, because it may be compromised.
pub(crate) async fn check_delete(
    request: &AuthenticatedRequest,
    key: &ResourceKey,
) -> Result<Option<String>, Problem> {
    let api = &request.api;
    // Only admins may delete a signing key, or learn who uses it.
    if TokenFamily::from_resource_key(key).is_some() {
        request.permissions().require(
            AccessVerb::Delete,
            &Target::key(key),
            &format!("delete {key}"),
        )?;
    }
    let Some((family, serial, usage)) = find_usage(api, key).await else {
        return Ok(None);
    };
    let newest = api
        .keys
        .load()
        .signing_key(&family)
        .map(|(serial, _)| serial);
    let kind = match &family {
        TokenFamily::Dataplane { mesh } => format!("dataplane --mesh {mesh}"),
        TokenFamily::Zone => "zone".to_owned(),
        // The lockout check protects these keys.
        TokenFamily::User | TokenFamily::GlobalUser => return Ok(usage.warning()),
    };
    if usage.users.is_empty() || newest != Ok(serial) {
        return Ok(usage.warning());
    }
    let reason = format!(
        "{key} signed the tokens of {}, which would be disconnected. Add a newer key with `torii tokens rotate {kind}`, replace their tokens, and then delete this key",
        list(&usage.users)
    );
    Err(Problem::invalid_field(title::DELETE, "name", reason))
}

/// Returns a warning if `written` replaces a signing key that is in use, unless its batch keeps that
/// key under another name, as an import does.
pub(crate) async fn replacement_warning(
    api: &Api,
    written: &ParsedResource,
    batch: &[WriteIntent],
) -> Option<String> {
    TokenFamily::from_resource_key(&written.key)?;
    let stored = api.store.view().get(&written.key)?.spec.clone();
    let kept_name = format!("{}{REPLACED_SUFFIX}", written.key.name);
    let is_kept = |intent: &WriteIntent| match &intent.op {
        WriteOp::Put(other) => other.key.name.starts_with(&kept_name) && other.spec == stored,
        WriteOp::Delete(_) => false,
    };
    if stored == written.spec || batch.iter().any(is_kept) {
        return None;
    }
    find_usage(api, &written.key).await?.2.warning()
}

/// Returns the family, serial and users of a stored signing key, or `None` for any other resource.
async fn find_usage(api: &Api, key: &ResourceKey) -> Option<(TokenFamily, u64, SigningKeyUsage)> {
    let (family, KeySecretRole::Signing(serial)) = TokenFamily::from_resource_key(key)? else {
        return None;
    };
    let view = api.store.view();
    view.get(key)?;
    let usage = if family.is_user() {
        let tokens = token_records::unexpired_tokens(&view, &api.keys.load(), Timestamp::now());
        let tokens = tokens
            .iter()
            .filter(|token| !token.revoked)
            .filter(|token| token.family() == family && token.key == Some(serial));
        let users: BTreeSet<_> = tokens.map(|token| format!("user {}", token.name)).collect();
        SigningKeyUsage {
            users: users.into_iter().collect(),
            unknown_zones: Vec::new(),
        }
    } else {
        api.key_users.as_ref()?.find(key).await
    };
    Some((family, serial, usage))
}

impl SigningKeyUsage {
    fn warning(&self) -> Option<String> {
        let users = list(&self.users);
        let zones = list(&self.unknown_zones);
        let holders = match (users.is_empty(), zones.is_empty()) {
            (true, true) => return None,
            (false, true) => users,
            (true, false) => {
                format!("any proxies that use it in {zones}, which could not be asked")
            }
            (false, false) => {
                format!(
                    "{users}, and of any proxies that use it in {zones}, which could not be asked"
                )
            }
        };
        Some(format!(
            "removing this signing key invalidates the tokens of {holders}. Replace those tokens with new ones from `torii generate`"
        ))
    }
}

fn list(names: &[String]) -> String {
    short_list(names, ", ", MAX_NAMES)
}
