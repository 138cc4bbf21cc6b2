//! Signs the tokens whose requests `tokens.rs` has checked, and notes who asked for them. Keys and signing are
//! `torii_auth`'s.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use http::StatusCode;
use jiff::Timestamp;
use torii_auth::keys::OF_ZONES;
use torii_auth::{
    Claims, DataplaneClaims, IssueError, SigningKey, TokenFamily, TokenKind, UserClaims,
    ZoneClaims, token,
};
use torii_resource::Mode;
use torii_store::{Error as StoreError, Proposal};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::require_mesh;
use crate::resources::system_change::create_secret;
use crate::server::problem::{Problem, title};
use crate::tokens::token_records::{self, TokenRecord};
use crate::tokens::{DataplaneRequest, UserRequest, ZoneRequest};

pub(crate) async fn dataplane(
    call: &AuthenticatedRequest,
    request: DataplaneRequest,
    valid: Duration,
) -> Result<String, Problem> {
    let tags: BTreeMap<String, BTreeSet<String>> = request
        .tags
        .unwrap_or_default()
        .into_iter()
        .map(|(tag, values)| (tag, values.into_iter().collect()))
        .collect();
    let claims = DataplaneClaims {
        name: request.name,
        mesh: request.mesh,
        tags,
        proxy_type: request.r#type,
        workload: request.workload,
    };
    if matches!(*call.api.mode, Mode::Zone(_)) {
        own_key(call, &claims.family()).await?;
    }
    let tags = claims.tags.iter();
    let rights = tags
        .map(|(tag, values)| {
            let values: Vec<&str> = values.iter().map(String::as_str).collect();
            format!("{tag}={}", values.join("|"))
        })
        .collect();
    issue(call, &claims, valid, (&claims.name, &claims.mesh, rights)).await
}

pub(crate) async fn zone(
    call: &AuthenticatedRequest,
    request: ZoneRequest,
    valid: Duration,
) -> Result<String, Problem> {
    let claims = ZoneClaims {
        zone: request.zone,
        scope: request.scope.unwrap_or_default(),
    };
    let rights = claims.scope.clone();
    issue(call, &claims, valid, (&claims.zone, "", rights)).await
}

pub(crate) async fn user(
    call: &AuthenticatedRequest,
    request: UserRequest,
    valid: Duration,
) -> Result<String, Problem> {
    let claims = UserClaims {
        name: request.name,
        groups: request.groups.unwrap_or_default(),
    };
    let rights = claims.groups.clone();
    issue(call, &claims, valid, (&claims.name, "", rights)).await
}

/// A token, once its record is committed: whoever has one is in the audit. `of` is name, mesh and rights.
async fn issue<C: Claims>(
    call: &AuthenticatedRequest,
    claims: &C,
    valid: Duration,
    of: (&str, &str, Vec<String>),
) -> Result<String, Problem> {
    let now = Timestamp::now();
    let made = call.api.keys.load().issue(claims, now, valid);
    let made = made.map_err(|error| refused(call, &claims.family(), &error))?;
    let (name, mesh, rights) = of;
    let record = TokenRecord {
        id: token::id(&made).unwrap_or_default(),
        kind: C::KIND.to_string(),
        name: name.to_owned(),
        mesh: mesh.to_owned(),
        rights,
        expires: now.saturating_add(valid).unwrap_or(Timestamp::MAX),
        key: token::serial(&made),
        by: call.identity.to_string(),
        revoked: false,
    };
    let mut changes = token_records::swept(&call.api.store.view(), now);
    changes.push(token_records::recorded(&record));
    let proposal = Proposal {
        changes,
        by: record.by,
        ..Proposal::default()
    };
    call.api.store.propose(proposal).await?;
    Ok(made)
}

fn refused(call: &AuthenticatedRequest, family: &TokenFamily, error: &IssueError) -> Problem {
    match error {
        IssueError::NoSigningKey(words) => {
            let detail = match (&*call.api.mode, family) {
                (Mode::Zone(_), TokenFamily::Zone) => {
                    format!("{words}; the global makes tokens of zones")
                }
                (_, TokenFamily::Dataplane { .. }) => words.to_string(),
                (_, TokenFamily::User | TokenFamily::Zone) => {
                    let kind = match family {
                        TokenFamily::User => TokenKind::User,
                        _ => TokenKind::Zone,
                    };
                    format!(
                        "there is no key to sign {kind} tokens with: `torii tokens rotate {kind}` makes one"
                    )
                }
            };
            Problem::new(StatusCode::NOT_FOUND, "Signing Key not found", detail)
        }
        IssueError::TooLong(_) => {
            Problem::invalid_field(title::REQUEST, "validFor", error.to_string())
        }
        IssueError::Key(_) => {
            tracing::error!(%error, "a token could not be signed");
            Problem::internal(title::REQUEST)
        }
    }
}

/// Sees to it that a zone can sign tokens of data planes: its global has sent public keys only, so it has a key of its own,
/// made when it is first needed. Other zones do not take such tokens.
async fn own_key(call: &AuthenticatedRequest, family: &TokenFamily) -> Result<(), Problem> {
    let TokenFamily::Dataplane { mesh } = family else {
        return Ok(());
    };
    if call.api.keys.load().signing_key(family).is_ok() {
        return Ok(());
    }
    require_mesh(&call.api.store.view(), mesh)?;
    add_key(call, family, OF_ZONES).await
}

/// Makes a key and stores it under this serial, unless there is one meanwhile.
pub(crate) async fn add_key(
    call: &AuthenticatedRequest,
    family: &TokenFamily,
    serial: u64,
) -> Result<(), Problem> {
    let made = tokio::task::spawn_blocking(|| SigningKey::generate()?.to_pem()).await;
    let pem = match made {
        Ok(Ok(pem)) => pem,
        Ok(Err(error)) => {
            tracing::error!(%error, "a signing key could not be made");
            return Err(Problem::internal(title::REQUEST));
        }
        Err(_) => return Err(Problem::internal(title::REQUEST)),
    };
    let proposal = Proposal {
        changes: vec![create_secret(family.signing_key(serial), &pem)],
        by: call.identity.to_string(),
        ..Proposal::default()
    };
    match call.api.store.propose(proposal).await {
        Ok(_) | Err(StoreError::Conflict { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
