//! `POST /tokens/…`: issues dataplane, zone and user tokens (control-plane-api §10.1).
//!
//! This module validates requests. Signing and keys are in `torii_auth`. Tokens are never logged.

pub mod grace_period;
pub mod hosts;
pub mod join;
pub(crate) mod key_usage;
pub(crate) mod keys;
pub(crate) mod sign;
pub mod token_lifecycle;
pub mod token_records;
pub mod zone_revocations;

use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use torii_api_types::tokens::{DataplaneTokenRequest, UserTokenRequest, ZoneTokenRequest};
use torii_auth::token::TEN_YEARS;
use torii_auth::{DataplaneRole, duration};
use torii_resource::Violations;

use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::login::NAME_PREFIX;
use crate::server::http_errors::{self, RequestRejection};
use crate::server::problem::{Problem, title};

const REASON_EMPTY: &str = "cannot be empty";
const REASON_UNPRINTABLE: &str =
    "must contain only letters, digits, punctuation and spaces, and be at most 253 characters long";
/// The tags of a Gateway's proxies contain its name, of up to 253 characters, and its namespace.
const MAX_TAG_VALUE_CHARS: usize = 512;

/// Issues a token for a data plane proxy.
#[utoipa::path(
    post, path = "/tokens/dataplane", operation_id = "issueDataplaneToken", tag = "Tokens",
    request_body = DataplaneTokenRequest,
    responses(
        (status = 200, description = "The token.", body = String, content_type = "text/plain"),
        (status = 409), (status = 415),
        (status = 400, description = "The request is invalid. Malformed JSON gets no body."),
        (status = 404, description = "The mesh or signing key does not exist."),
    ),
)]
pub(crate) async fn issue_dataplane_token(request: AuthenticatedRequest) -> Response {
    respond(&request, async {
        let Some(body) = parse_body::<DataplaneTokenRequest>(&request)? else {
            return Ok(None);
        };
        let lifetime = check_dataplane_request(&request, &body)?;
        sign::dataplane_token(&request, body, lifetime)
            .await
            .map(Some)
    })
    .await
}

/// Validates and authorizes a request, and returns the token's lifetime.
fn check_dataplane_request(
    request: &AuthenticatedRequest,
    body: &DataplaneTokenRequest,
) -> Result<Duration, Problem> {
    let mut violations = Violations::new();
    if body.mesh.is_empty() {
        violations.add("mesh", REASON_EMPTY);
    }
    let kuma_types = ["", "dataplane", "ingress", "egress"];
    if DataplaneRole::parse(&body.r#type).is_none() && !kuma_types.contains(&&*body.r#type) {
        violations.add(
                "type",
                r#"must be one of ["sidecar", "delegated-gateway", "builtin-gateway", "dataplane", "ingress", "egress"]"#,
            );
    }
    let mut names = vec![&body.name, &body.mesh, &body.workload];
    for (tag, values) in body.tags.iter().flatten() {
        names.push(tag);
        if !values
            .iter()
            .all(|value| is_printable_up_to(value, MAX_TAG_VALUE_CHARS))
        {
            let reason = format!(
                "each value must be at most {MAX_TAG_VALUE_CHARS} letters, digits, punctuation marks and spaces"
            );
            violations.add("tags", reason);
            break;
        }
    }
    check_printable("name", names, &mut violations);
    let lifetime = parse_lifetime(&body.valid_for, Some(TEN_YEARS), &mut violations);
    reject_violations(violations)?;
    authz::tokens::check_dataplane(&request.permissions(), &request.api.mode, body)?;
    Ok(lifetime)
}

/// Issues a token for a zone.
#[utoipa::path(
    post, path = "/tokens/zone", operation_id = "issueZoneToken", tag = "Tokens",
    request_body = ZoneTokenRequest,
    responses(
        (status = 200, description = "The token.", body = String, content_type = "text/plain"),
        (status = 409), (status = 415),
        (status = 400, description = "The request is invalid. Malformed JSON gets no body."),
        (status = 404, description = "The signing key does not exist."),
    ),
)]
pub(crate) async fn issue_zone_token(request: AuthenticatedRequest) -> Response {
    respond(&request, async {
        let Some(body) = parse_body::<ZoneTokenRequest>(&request)? else {
            return Ok(None);
        };
        let lifetime = check_zone_request(&request, &body)?;
        sign::zone_token(&request, body, lifetime).await.map(Some)
    })
    .await
}

/// Validates and authorizes a request, and returns the token's lifetime.
fn check_zone_request(
    request: &AuthenticatedRequest,
    body: &ZoneTokenRequest,
) -> Result<Duration, Problem> {
    let mut violations = Violations::new();
    if body.zone.is_empty() {
        violations.add("zone", REASON_EMPTY);
    }
    if body.scope.as_ref().is_none_or(Vec::is_empty) {
        violations.add("scope", REASON_EMPTY);
    }
    let scopes = body.scope.iter().flatten();
    check_printable("zone", scopes.chain([&body.zone]), &mut violations);
    let lifetime = parse_lifetime(&body.valid_for, Some(TEN_YEARS), &mut violations);
    reject_violations(violations)?;
    authz::tokens::check_zone(&request.permissions(), body)?;
    Ok(lifetime)
}

/// Issues a token for a user.
#[utoipa::path(
    post, path = "/tokens/user", operation_id = "issueUserToken", tag = "Tokens",
    request_body = UserTokenRequest,
    responses(
        (status = 200, description = "The token.", body = String, content_type = "text/plain"),
        (status = 409), (status = 415),
        (status = 400, description = "The request is invalid. Malformed JSON gets no body."),
        (status = 404, description = "The signing key does not exist."),
    ),
)]
pub(crate) async fn issue_user_token(request: AuthenticatedRequest) -> Response {
    respond(&request, async {
        let Some(body) = parse_body::<UserTokenRequest>(&request)? else {
            return Ok(None);
        };
        let mut violations = Violations::new();
        if body.name.is_empty() {
            violations.add("name", REASON_EMPTY);
        }
        if body.name.starts_with(NAME_PREFIX) {
            let reason = format!("cannot start with {NAME_PREFIX:?}, which is reserved for logins");
            violations.add("name", reason);
        }
        check_printable("name", [&body.name], &mut violations);
        check_printable("groups", body.groups.iter().flatten(), &mut violations);
        let lifetime = parse_lifetime(&body.valid_for, None, &mut violations);
        reject_violations(violations)?;
        let policy = request.api.access.at(&request.api.store.view());
        let expires = Timestamp::now()
            .saturating_add(lifetime)
            .unwrap_or(Timestamp::MAX);
        authz::tokens::check_user(&policy, &request.principal, &body, expires)?;
        sign::user_token(&request, body, lifetime).await.map(Some)
    })
    .await
}

/// Builds the response. `None` from `issue` means that the body is not JSON, which gets an empty
/// 400 as in Kuma.
async fn respond(
    request: &AuthenticatedRequest,
    issue: impl Future<Output = Result<Option<String>, Problem>>,
) -> Response {
    let issued = match http_errors::require_json(&request.headers) {
        Ok(()) => issue.await.map_err(RequestRejection::from),
        Err(rejection) => Err(rejection),
    };
    match issued {
        Ok(Some(token)) => {
            let mut response = token.into_response();
            let content_type = HeaderValue::from_static("text/plain");
            response
                .headers_mut()
                .insert(header::CONTENT_TYPE, content_type);
            response
        }
        Ok(None) => StatusCode::BAD_REQUEST.into_response(),
        Err(rejection) => rejection.into_response(),
    }
}

/// Returns `None` if the body is not JSON, and an error if it is JSON of another structure.
fn parse_body<T: DeserializeOwned>(request: &AuthenticatedRequest) -> Result<Option<T>, Problem> {
    match serde_json::from_slice(&request.body) {
        Err(error) if error.is_data() => Err(Problem::bad_request(error.to_string())),
        result => Ok(result.ok()),
    }
}

fn reject_violations(violations: Violations) -> Result<(), Problem> {
    if violations.is_empty() {
        Ok(())
    } else {
        Err(Problem::invalid(title::REQUEST, violations))
    }
}

/// Adds a violation if any text is too long or not printable. Names appear in terminals and in the
/// audit log, where control characters could hide adjacent text.
fn check_printable<'a>(
    field: &str,
    texts: impl IntoIterator<Item = &'a String>,
    violations: &mut Violations,
) {
    if !texts.into_iter().all(|text| is_valid_name(text)) {
        violations.add(field, REASON_UNPRINTABLE);
    }
}

/// Returns whether a token can have `text` as a name or a group.
pub(crate) fn is_valid_name(text: &str) -> bool {
    is_printable_up_to(text, 253)
}

fn is_printable_up_to(text: &str, max_chars: usize) -> bool {
    text.chars().count() <= max_chars && text.chars().all(is_printable)
}

fn is_printable(c: char) -> bool {
    c.is_alphanumeric() || c.is_ascii_graphic() || c == ' '
}

/// Parses `validFor`. An empty value yields `default`, or a violation if there is no default. Zero
/// is always a violation.
fn parse_lifetime(text: &str, default: Option<Duration>, violations: &mut Violations) -> Duration {
    match (text, default) {
        ("", Some(default)) => return default,
        ("", None) => violations.add("validFor", REASON_EMPTY),
        _ => match duration::parse(text) {
            Ok(duration) if duration > TEN_YEARS => {
                violations.add("validFor", "must be at most 87600h (10 years)");
            }
            Ok(duration) if !duration.is_zero() => return duration,
            Ok(_) => violations.add("validFor", REASON_EMPTY),
            Err(error) => violations.add("validFor", error.to_string()),
        },
    }
    Duration::ZERO
}
