//! Issues tokens for requests that `tokens.rs` has validated, and records who requested them.
//! Signing itself is in `torii_auth`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use http::StatusCode;
use jiff::Timestamp;
use torii_api_types::tokens::{DataplaneTokenRequest, UserTokenRequest, ZoneTokenRequest};
use torii_audit::note;
use torii_auth::keys::FIRST_ZONE_SERIAL;
use torii_auth::{
    Claims, DataplaneClaims, IssueError, SigningKey, TokenFamily, TokenKind, UserClaims,
    ZoneClaims, ZoneScope, token,
};
use torii_resource::Mode;
use torii_store::{Error as StoreError, Proposal};

use crate::authn::request::AuthenticatedRequest;
use crate::resources::plan::require_mesh;
use crate::resources::system_change::create_secret;
use crate::server::problem::{Problem, title};
use crate::tokens::token_records::{self, TokenRecord};

pub(crate) async fn dataplane_token(
    request: &AuthenticatedRequest,
    body: DataplaneTokenRequest,
    lifetime: Duration,
) -> Result<String, Problem> {
    let tags: BTreeMap<String, BTreeSet<String>> = body
        .tags
        .unwrap_or_default()
        .into_iter()
        .map(|(tag, values)| (tag, values.into_iter().collect()))
        .collect();
    let claims = DataplaneClaims {
        name: body.name,
        mesh: body.mesh,
        tags,
        proxy_type: body.r#type,
        workload: body.workload,
    };
    if matches!(*request.api.mode, Mode::Zone(_)) {
        ensure_zone_key(request, &claims.family()).await?;
    }
    let tags = claims.tags.iter().map(|(tag, values)| {
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        format!("{tag}={}", values.join("|"))
    });
    let proxy_type = (!claims.is_untyped()).then(|| claims.proxy_type.clone());
    let permissions = proxy_type.into_iter().chain(tags).collect();
    issue(
        request,
        &claims,
        lifetime,
        body.no_renewal,
        (&claims.name, &claims.mesh, permissions),
    )
    .await
}

pub(crate) async fn zone_token(
    request: &AuthenticatedRequest,
    body: ZoneTokenRequest,
    lifetime: Duration,
) -> Result<String, Problem> {
    let claims = ZoneClaims {
        zone: body.zone,
        scope: body.scope.unwrap_or_default(),
    };
    let permissions = claims.scope.clone();
    let subject = (claims.zone.as_str(), "", permissions);
    let jwt = issue(request, &claims, lifetime, body.no_renewal, subject).await?;
    // The zone in a pod without a volume needs its token before anything can be saved.
    if claims.scope != [ZoneScope::ControlPlane.as_str()] {
        crate::ephemeral::wait_until_saved(&request.api, &request.principal).await?;
    }
    Ok(jwt)
}

pub(crate) async fn user_token(
    request: &AuthenticatedRequest,
    body: UserTokenRequest,
    lifetime: Duration,
) -> Result<String, Problem> {
    let claims = UserClaims {
        name: body.name,
        groups: body.groups.unwrap_or_default(),
    };
    let permissions = claims.groups.clone();
    let subject = (claims.name.as_str(), "", permissions);
    issue(request, &claims, lifetime, false, subject).await
}

/// Signs a token and returns it only after its record is committed, so that every issued token is
/// in the audit log. `subject` is the name, mesh and permissions.
pub(super) async fn issue<C: Claims>(
    request: &AuthenticatedRequest,
    claims: &C,
    lifetime: Duration,
    no_renewal: bool,
    subject: (&str, &str, Vec<String>),
) -> Result<String, Problem> {
    let now = Timestamp::now();
    let keys = request.api.keys.load();
    let jwt = if no_renewal {
        keys.issue_without_renewal(claims, now, lifetime)
    } else {
        keys.issue(claims, now, lifetime)
    };
    let jwt = jwt.map_err(|error| issue_problem(request, &claims.family(), &error))?;
    let (name, mesh, permissions) = subject;
    let record = TokenRecord {
        id: token::id(&jwt).unwrap_or_default(),
        kind: C::KIND.to_string(),
        name: name.to_owned(),
        mesh: mesh.to_owned(),
        permissions,
        expires: now.saturating_add(lifetime).unwrap_or(Timestamp::MAX),
        no_renewal,
        key: token::serial(&jwt),
        by: request.identity.to_string(),
        revoked: false,
    };
    token_records::commit(&request.api.store, &keys, &record, now).await?;
    note::issued_token(&jwt);
    Ok(jwt)
}

fn issue_problem(
    request: &AuthenticatedRequest,
    family: &TokenFamily,
    error: &IssueError,
) -> Problem {
    match error {
        IssueError::NoSigningKey(message) => {
            let detail = match (&*request.api.mode, family) {
                (Mode::Zone(_), TokenFamily::Zone) => {
                    format!("{message}; zone tokens are issued by the global control plane")
                }
                (_, TokenFamily::Dataplane { .. }) => message.to_string(),
                (_, TokenFamily::User | TokenFamily::GlobalUser | TokenFamily::Zone) => {
                    let kind = match family {
                        TokenFamily::User => TokenKind::User,
                        _ => TokenKind::Zone,
                    };
                    format!(
                        "no {kind} token signing key exists; create one with `torii tokens rotate {kind}`"
                    )
                }
            };
            Problem::new(StatusCode::NOT_FOUND, "Signing Key not found", detail)
        }
        IssueError::TooLong(_) => {
            Problem::invalid_field(title::REQUEST, "validFor", error.to_string())
        }
        IssueError::Key(_) => {
            tracing::error!(%error, "failed to sign token");
            Problem::internal(title::REQUEST)
        }
    }
}

/// Ensures that a zone can sign dataplane tokens. The global control plane syncs only public keys,
/// so the zone generates its own key on first use. Other zones do not accept tokens signed with it.
async fn ensure_zone_key(
    request: &AuthenticatedRequest,
    family: &TokenFamily,
) -> Result<(), Problem> {
    let TokenFamily::Dataplane { mesh } = family else {
        return Ok(());
    };
    if request.api.keys.load().signing_key(family).is_ok() {
        return Ok(());
    }
    require_mesh(&request.api.store.view(), mesh)?;
    add_key(request, family, FIRST_ZONE_SERIAL).await
}

/// Generates a signing key and stores it under `serial`, unless that key was created concurrently.
pub(crate) async fn add_key(
    request: &AuthenticatedRequest,
    family: &TokenFamily,
    serial: u64,
) -> Result<(), Problem> {
    // Kuma zones receive the global's keys for zones and proxies, and can only read RSA.
    let needs_rsa = matches!(*request.api.mode, Mode::Global) && *family != TokenFamily::User;
    let generate = if needs_rsa {
        SigningKey::generate
    } else {
        SigningKey::generate_ed25519
    };
    let generated = tokio::task::spawn_blocking(move || generate()?.to_pem()).await;
    let pem = match generated {
        Ok(Ok(pem)) => pem,
        Ok(Err(error)) => {
            tracing::error!(%error, "failed to generate signing key");
            return Err(Problem::internal(title::REQUEST));
        }
        Err(_) => return Err(Problem::internal(title::REQUEST)),
    };
    let proposal = Proposal {
        changes: vec![create_secret(family.signing_key(serial), &pem)],
        by: request.identity.to_string(),
        ..Proposal::default()
    };
    match request.api.store.propose(proposal).await {
        Ok(_) | Err(StoreError::Conflict { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
