//! `POST /tokens/…`: tokens for data planes, zones and users (control-plane-api §10.1).
//!
//! Checks the request; signing and keys are `torii_auth`'s. Never logs a token.

pub(crate) mod keys;
pub(crate) mod sign;
pub mod token_lifecycle;
pub mod token_records;

use std::collections::BTreeMap;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, Method, StatusCode, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use torii_auth::token::TEN_YEARS;
use torii_auth::{Action, duration};
use torii_resource::Violations;

use crate::authn::authz;
use crate::authn::request::AuthenticatedRequest;
use crate::server::http_errors::{self, RequestRejection};
use crate::server::problem::{Problem, title};

const EMPTY: &str = "cannot be empty";
const UNPRINTABLE: &str = "must have letters, digits, signs and blanks only, at most 253 of them";

/// Body of `POST /tokens/dataplane`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DataplaneRequest {
    pub(crate) name: String,
    pub(crate) mesh: String,
    pub(crate) tags: Option<BTreeMap<String, Vec<String>>>,
    pub(crate) r#type: String,
    pub(crate) workload: String,
    valid_for: String,
}

/// Body of `POST /tokens/zone`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ZoneRequest {
    pub(crate) zone: String,
    pub(crate) scope: Option<Vec<String>>,
    valid_for: String,
}

/// Body of `POST /tokens/user`.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct UserRequest {
    pub(crate) name: String,
    pub(crate) groups: Option<Vec<String>>,
    valid_for: String,
}

pub(crate) async fn dataplane(call: AuthenticatedRequest) -> Response {
    answer(&call, async {
        authz::check(&call.identity, Action::GenerateDataplaneToken)?;
        let Some(request) = parsed::<DataplaneRequest>(&call) else {
            return Ok(None);
        };
        let mut violations = Violations::new();
        if request.mesh.is_empty() {
            violations.add("mesh", EMPTY);
        }
        if !matches!(
            request.r#type.as_str(),
            "" | "dataplane" | "ingress" | "egress"
        ) {
            violations.add(
                "type",
                "must be one of [\"dataplane\", \"ingress\", \"egress\"]",
            );
        }
        let tags = request.tags.iter().flatten();
        let tags = tags.flat_map(|(tag, values)| values.iter().chain([tag]));
        let names = [&request.name, &request.mesh, &request.workload];
        printable("name", names.into_iter().chain(tags), &mut violations);
        let valid = validity(&request.valid_for, Some(TEN_YEARS), &mut violations);
        refuse(violations)?;
        sign::dataplane(&call, request, valid).await.map(Some)
    })
    .await
}

pub(crate) async fn zone(call: AuthenticatedRequest) -> Response {
    answer(&call, async {
        authz::check(&call.identity, Action::GenerateZoneToken)?;
        let Some(request) = parsed::<ZoneRequest>(&call) else {
            return Ok(None);
        };
        let mut violations = Violations::new();
        if request.zone.is_empty() {
            violations.add("zone", EMPTY);
        }
        if request.scope.as_ref().is_none_or(Vec::is_empty) {
            violations.add("scope", EMPTY);
        }
        let scopes = request.scope.iter().flatten();
        printable("zone", scopes.chain([&request.zone]), &mut violations);
        let valid = validity(&request.valid_for, Some(TEN_YEARS), &mut violations);
        refuse(violations)?;
        sign::zone(&call, request, valid).await.map(Some)
    })
    .await
}

pub(crate) async fn user(call: AuthenticatedRequest) -> Response {
    answer(&call, async {
        authz::check(&call.identity, Action::GenerateUserToken)?;
        let Some(request) = parsed::<UserRequest>(&call) else {
            return Ok(None);
        };
        let mut violations = Violations::new();
        if request.name.is_empty() {
            violations.add("name", EMPTY);
        }
        printable("name", [&request.name], &mut violations);
        printable("groups", request.groups.iter().flatten(), &mut violations);
        let valid = validity(&request.valid_for, None, &mut violations);
        refuse(violations)?;
        sign::user(&call, request, valid).await.map(Some)
    })
    .await
}

/// `None` from `issue` is a body that is not JSON: 400 without a body, as recorded.
async fn answer(
    call: &AuthenticatedRequest,
    issue: impl Future<Output = Result<Option<String>, Problem>>,
) -> Response {
    if call.method != Method::POST {
        return http_errors::no_method("POST");
    }
    let issued = match http_errors::require_json(&call.headers) {
        Ok(()) => issue.await.map_err(RequestRejection::from),
        Err(refused) => Err(refused),
    };
    match issued {
        Ok(Some(token)) => {
            let mut response = token.into_response();
            let text = HeaderValue::from_static("text/plain");
            response.headers_mut().insert(header::CONTENT_TYPE, text);
            response
        }
        Ok(None) => StatusCode::BAD_REQUEST.into_response(),
        Err(refused) => refused.into_response(),
    }
}

fn parsed<T: DeserializeOwned>(call: &AuthenticatedRequest) -> Option<T> {
    serde_json::from_slice(&call.body).ok()
}

fn refuse(violations: Violations) -> Result<(), Problem> {
    if violations.is_empty() {
        Ok(())
    } else {
        Err(Problem::invalid(title::REQUEST, violations))
    }
}

/// Names are shown on terminals and in the audit: one with control characters could hide what stands beside it.
fn printable<'a>(
    field: &str,
    texts: impl IntoIterator<Item = &'a String>,
    violations: &mut Violations,
) {
    let plain = |text: &String| text.chars().count() <= 253 && text.chars().all(is_printable);
    if !texts.into_iter().all(plain) {
        violations.add(field, UNPRINTABLE);
    }
}

fn is_printable(letter: char) -> bool {
    letter.is_alphanumeric() || letter.is_ascii_graphic() || letter == ' '
}

/// The validity asked for; `absent` stands for none, and without it none is a violation, as zero is.
fn validity(text: &str, absent: Option<Duration>, violations: &mut Violations) -> Duration {
    match (text, absent) {
        ("", Some(absent)) => return absent,
        ("", None) => violations.add("validFor", EMPTY),
        _ => match duration::parse(text) {
            Ok(duration) if duration > TEN_YEARS => {
                violations.add("validFor", "must be at most 87600h, ten years");
            }
            Ok(duration) if !duration.is_zero() => return duration,
            Ok(_) => violations.add("validFor", EMPTY),
            Err(error) => violations.add("validFor", error.to_string()),
        },
    }
    Duration::ZERO
}
