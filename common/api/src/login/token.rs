//! Issues the token of a login, and revokes it on logout.

use axum::response::Response;
use http::StatusCode;
use jiff::Timestamp;
use torii_api_types::login::{Login, LogoutResponse};
use torii_audit::{EventKind, note};
use torii_auth::token::{self, LoginId};
use torii_auth::{TokenFamily, TokenKind, UserClaims};
use torii_runtime::clock;
use torii_store::{Change, Error as StoreError, KeyPrecondition, Op, Proposal};

use super::LoginError;
use super::config::ProviderConfig;
use crate::api::Api;
use crate::authn::request::AuthenticatedRequest;
use crate::server::json;
use crate::server::problem::Problem;
use crate::tokens::token_lifecycle::{MAX_CONFLICT_RETRIES, with_revocations};
use crate::tokens::token_records::{self, TokenRecord};

/// Maximum number of unexpired logins of one user. Further ones are refused, because evicting a record
/// would hide its token from `torii tokens revoke --name`.
const MAX_LOGINS_PER_USER: usize = 250;
/// Maximum number of unexpired logins of one provider, so that CI jobs cannot lock people out.
const MAX_LOGINS_PER_PROVIDER: usize = 2500;
/// The last logins of a provider go only to users who have fewer than [`MAX_SCARCE_LOGINS_PER_USER`].
const SCARCE_LOGINS: usize = 500;
const MAX_SCARCE_LOGINS_PER_USER: usize = 3;
/// Further logins of a provider that only admins get.
const ADMIN_RESERVE: usize = 250;

/// Issues a user token, and returns it after its record is committed.
///
/// `reusable` identifies a credential that can be presented again, as a job's ID token can. It gets
/// the same login until that expires, so a retry succeeds, and a replay neither uses up the quota nor
/// undoes a logout.
pub(super) async fn issue(
    api: &Api,
    provider: &ProviderConfig,
    user: UserClaims,
    reusable: Option<&str>,
) -> Result<Login, Problem> {
    let now = Timestamp::now();
    let keys = api.keys.load();
    let records = token_records::unexpired_tokens(&api.store.view(), &keys, now);
    let expires = now + provider.session_duration;
    let new = match reusable {
        Some(credential) => LoginId::for_credential(expires, credential),
        None => LoginId::generate(expires),
    };
    let id = match earlier_login(&records, new)? {
        Some(earlier) => earlier,
        None => {
            let is_admin = api.permissions(&user.clone().identity()).is_admin();
            check_quota(&records, &provider.rules.prefix, &user.name, is_admin)?;
            new
        }
    };
    let jwt = keys
        .issue_login(&user, id, now)
        .map_err(|error| Problem::unavailable(error.to_string()))?;
    let record = TokenRecord {
        id: id.to_string(),
        kind: TokenKind::User.to_string(),
        name: user.name.clone(),
        mesh: String::new(),
        permissions: user.groups.clone(),
        expires: id.expires(),
        no_renewal: false,
        key: token::serial(&jwt),
        by: format!("login at provider {}", provider.name),
        revoked: false,
    };
    token_records::commit(&api.store, &keys, &record, now).await?;
    note::caller(&user.clone().identity());
    note::issued_token(&jwt);
    note::kind(EventKind::Login);
    Ok(Login {
        token: jwt,
        name: user.name,
        groups: user.groups,
        expires: id.expires(),
    })
}

/// Returns the unexpired login with the same credential as `new`, or an error if it was revoked.
fn earlier_login(records: &[TokenRecord], new: LoginId) -> Result<Option<LoginId>, LoginError> {
    let mut earlier = None;
    // Concurrent requests can have started several.
    for record in records {
        let Some(id) = LoginId::parse(&record.id).filter(|id| id.has_same_credential(new)) else {
            continue;
        };
        if record.revoked {
            let reason = "the login with this ID token has ended; request a new ID token";
            return Err(LoginError::Rejected(reason.to_owned()));
        }
        earlier = Some(id);
    }
    Ok(earlier)
}

/// Revoked logins count too, because each stays on the revocation list until it has expired.
fn check_quota(
    records: &[TokenRecord],
    prefix: &str,
    user: &str,
    is_admin: bool,
) -> Result<(), Problem> {
    let of_provider = records
        .iter()
        .filter(|record| record.name.starts_with(prefix));
    let of_user = of_provider
        .clone()
        .filter(|record| record.name == user)
        .count();
    let provider_limit = if is_admin {
        MAX_LOGINS_PER_PROVIDER + ADMIN_RESERVE
    } else if of_user < MAX_SCARCE_LOGINS_PER_USER {
        MAX_LOGINS_PER_PROVIDER
    } else {
        MAX_LOGINS_PER_PROVIDER - SCARCE_LOGINS
    };
    let (owner, limit) = if of_user >= MAX_LOGINS_PER_USER {
        (user, MAX_LOGINS_PER_USER)
    } else if of_provider.count() >= provider_limit {
        ("the provider", provider_limit)
    } else {
        return Ok(());
    };
    let detail = format!(
        "{owner} has at least {limit} logins that have not expired; try again later, or shorten sessionDuration"
    );
    Err(Problem::new(
        StatusCode::TOO_MANY_REQUESTS,
        "Login failed",
        detail,
    ))
}

/// Revokes the caller's token if it is from a login.
///
/// A zone revokes a token of the global control plane only for itself.
#[utoipa::path(
    post, path = "/torii/logout", operation_id = "logOut", tag = "Tokens",
    responses(
        (status = 200, description = "Whether the token was revoked.", body = LogoutResponse),
        (status = 409),
    ),
)]
pub(crate) async fn log_out(request: AuthenticatedRequest) -> Result<Response, Problem> {
    let id = request
        .principal
        .token_id()
        .filter(|id| LoginId::parse(id).is_some());
    if let Some(id) = id {
        note::kind(EventKind::Logout);
        let mut retries = 0..MAX_CONFLICT_RETRIES;
        loop {
            match revoke(&request, id).await {
                Err(StoreError::Conflict { .. }) if retries.next().is_some() => {}
                result => break result?,
            }
        }
        crate::ephemeral::wait_until_saved(&request.api, &request.principal).await?;
    }
    let revoked = id.is_some();
    Ok(json::response(StatusCode::OK, &LogoutResponse { revoked }))
}

/// Bypasses the write path, because the caller need not be allowed to write the revocation list.
async fn revoke(request: &AuthenticatedRequest, id: &str) -> Result<(), StoreError> {
    let key = TokenFamily::User.revocations_for_mode(&request.api.mode);
    let view = request.api.store.linearizable().await?;
    let stored = view.get(&key).map(|stored| &**stored);
    let rollout_tokens = token_records::rollout_tokens(&view);
    let Some(spec) = with_revocations(stored, &[id], &rollout_tokens, clock::earliest()) else {
        return Ok(());
    };
    let change = Change {
        expect: stored.map_or(KeyPrecondition::Absent, |stored| {
            KeyPrecondition::Modified(stored.modified.revision)
        }),
        op: Op::Put {
            labels: stored
                .map(|stored| stored.labels.clone())
                .unwrap_or_default(),
            spec,
            created: None,
        },
        key,
    };
    let proposal = Proposal {
        changes: vec![change],
        by: request.identity.to_string(),
        ..Proposal::default()
    };
    request.api.store.propose(proposal).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(names: impl Iterator<Item = String>) -> Vec<TokenRecord> {
        let record = |name| TokenRecord {
            id: String::new(),
            kind: TokenKind::User.to_string(),
            name,
            expires: Timestamp::MAX,
            ..TokenRecord::default()
        };
        names.map(record).collect()
    }

    #[test]
    fn full_quota_affects_only_its_user_or_provider() {
        let of_user = records((0..MAX_LOGINS_PER_USER).map(|_| "oidc:ci:a".to_owned()));
        assert!(check_quota(&of_user, "oidc:ci:", "oidc:ci:a", false).is_err());
        assert!(check_quota(&of_user, "oidc:ci:", "oidc:ci:b", false).is_ok());
        let jobs = records((0..MAX_LOGINS_PER_PROVIDER).map(|job| format!("oidc:ci:{job}")));
        assert!(check_quota(&jobs, "oidc:ci:", "oidc:ci:a", false).is_err());
        assert!(check_quota(&jobs, "oidc:corp:", "oidc:corp:a", false).is_ok());
    }

    #[test]
    fn busy_users_leave_logins_for_others_and_admins() {
        let jobs = |count: usize| records((0..count).map(|job| format!("oidc:ci:{}", job % 20)));
        let scarce = jobs(MAX_LOGINS_PER_PROVIDER - SCARCE_LOGINS);
        assert!(check_quota(&scarce, "oidc:ci:", "oidc:ci:0", false).is_err());
        assert!(check_quota(&scarce, "oidc:ci:", "oidc:ci:a", false).is_ok());
        let full = jobs(MAX_LOGINS_PER_PROVIDER);
        assert!(check_quota(&full, "oidc:ci:", "oidc:ci:a", true).is_ok());
    }

    #[test]
    fn revocation_list_drops_only_logins_that_expired_long_ago() {
        let now = Timestamp::now();
        let hours = |hours| now + jiff::SignedDuration::from_hours(hours);
        let [old, of_rollout, just_expired, valid] =
            [-2, -2, 0, 1].map(|offset| LoginId::generate(hours(offset)).to_string());
        let list = |spec| torii_resource::Resource {
            key: TokenFamily::User.revocations(),
            labels: [].into(),
            spec,
            created: torii_resource::Stamp::default(),
            modified: torii_resource::Stamp::default(),
        };
        let kept = [TokenRecord {
            id: of_rollout.clone(),
            ..TokenRecord::default()
        }];
        let first = with_revocations(
            None,
            &[&old, &of_rollout, &just_expired, "other"],
            &[],
            hours(-3),
        );
        let second = with_revocations(Some(&list(first.unwrap())), &[&valid], &kept, now);
        let keys = torii_auth::KeyRing::from_resources([&list(second.unwrap())]);
        let is_revoked = |id: &str| keys.is_revoked(&TokenFamily::User, id);
        assert!(is_revoked(&valid) && is_revoked(&just_expired) && is_revoked("other"));
        assert!(!is_revoked(&old) && is_revoked(&of_rollout));
    }
}
