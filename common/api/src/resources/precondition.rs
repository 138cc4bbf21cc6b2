//! Conditional and idempotent writes: the `If-Match`, `If-None-Match` and `Idempotency-Key`
//! headers.

use http::{HeaderMap, HeaderName, HeaderValue, header};
use torii_resource::{Resource, ResourceKey, Revision};
use torii_store::IdempotencyKey;

use crate::authn::request::AuthenticatedRequest;
use crate::server::problem::Problem;

/// Response header with the store revision that the request read or created.
pub(crate) const REVISION_HEADER: HeaderName = HeaderName::from_static("x-torii-revision");

/// Condition that the stored resource must meet for a write to apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Precondition {
    /// Unconditional. The write is retried if it loses a race.
    #[default]
    None,
    /// The resource must exist (`If-Match: *`).
    Exists,
    /// The resource must have been last modified at this revision (`If-Match: "17"`).
    Modified(Revision),
    /// The resource must not exist (`If-None-Match: *`).
    Absent,
}

impl Precondition {
    /// Parses the precondition headers.
    ///
    /// # Errors
    /// Returns 400 if a value is neither `*` nor an ETag of this API.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Result<Self, Problem> {
        if let Some(value) = headers.get(header::IF_NONE_MATCH) {
            return match value.as_bytes() {
                b"*" => Ok(Self::Absent),
                _ => Err(Problem::bad_request(
                    "invalid If-None-Match header: writes support only *",
                )),
            };
        }
        let Some(value) = headers.get(header::IF_MATCH) else {
            return Ok(Self::None);
        };
        match value.to_str() {
            Ok("*") => Ok(Self::Exists),
            Ok(text) => {
                let digits = text
                    .strip_prefix('"')
                    .and_then(|rest| rest.strip_suffix('"'));
                let revision = digits.unwrap_or(text).parse();
                revision
                    .map(|revision| Self::Modified(Revision(revision)))
                    .map_err(|_| invalid_if_match())
            }
            Err(_) => Err(invalid_if_match()),
        }
    }

    /// Returns 412 if the stored resource does not meet the precondition.
    pub(crate) fn check(self, key: &ResourceKey, stored: Option<&Resource>) -> Result<(), Problem> {
        let stored_revision = stored.map(|resource| resource.modified.revision);
        let is_met = match self {
            Self::None => true,
            Self::Exists => stored_revision.is_some(),
            Self::Modified(expected) => stored_revision == Some(expected),
            Self::Absent => stored_revision.is_none(),
        };
        if is_met {
            Ok(())
        } else {
            Err(Problem::stale(
                key,
                stored_revision.map(|revision| revision.0),
            ))
        }
    }
}

fn invalid_if_match() -> Problem {
    Problem::bad_request(
        "invalid If-Match header: must be * or a single ETag from a GET of the resource, such as \"17\"",
    )
}

/// Header that makes a write safe to retry. The client chooses a unique value for each request.
const IDEMPOTENCY_KEY_HEADER: HeaderName = HeaderName::from_static("idempotency-key");

/// Returns the request's idempotency key, if it has one.
///
/// # Errors
/// Returns 400 if the key is too long or not ASCII text.
pub(crate) fn idempotency_key(
    request: &AuthenticatedRequest,
) -> Result<Option<IdempotencyKey>, Problem> {
    let Some(key) = request.headers.get(IDEMPOTENCY_KEY_HEADER) else {
        return Ok(None);
    };
    let key = key
        .to_str()
        .map_err(|_| Problem::bad_request("Idempotency-Key must be plain text"))?;
    let condition = |name: HeaderName| {
        request
            .headers
            .get(name)
            .map_or(&[][..], HeaderValue::as_bytes)
    };
    let identity = request.identity.to_string();
    let target = request
        .uri
        .path_and_query()
        .map_or("", |target| target.as_str());
    let parts = [
        identity.as_bytes(),
        request.method.as_str().as_bytes(),
        target.as_bytes(),
        condition(header::IF_MATCH),
        condition(header::IF_NONE_MATCH),
        &request.body,
    ];
    Ok(Some(IdempotencyKey::new(key, &parts)?))
}

/// Returns the ETag of a resource that was last modified at `revision`.
pub(crate) fn etag(revision: Revision) -> HeaderValue {
    // Digits and quotes are always a valid header value, so the fallback is unreachable.
    HeaderValue::try_from(format!("\"{revision}\""))
        .unwrap_or_else(|_| HeaderValue::from_static("\"0\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(name: HeaderName, value: &'static str) -> Result<Precondition, Problem> {
        Precondition::from_headers(&HeaderMap::from_iter([(
            name,
            HeaderValue::from_static(value),
        )]))
    }

    #[test]
    fn headers_parse_into_preconditions() {
        assert_eq!(
            Precondition::from_headers(&HeaderMap::new()),
            Ok(Precondition::None)
        );
        assert_eq!(parse(header::IF_MATCH, "*"), Ok(Precondition::Exists));
        assert_eq!(
            parse(header::IF_MATCH, "\"17\""),
            Ok(Precondition::Modified(Revision(17)))
        );
        assert_eq!(parse(header::IF_NONE_MATCH, "*"), Ok(Precondition::Absent));
        for value in ["W/\"17\"", "\"x\"", "\"1\", \"2\"", ""] {
            assert_eq!(
                parse(header::IF_MATCH, value).unwrap_err().status,
                400,
                "{value}"
            );
        }
    }

    #[test]
    fn failed_precondition_returns_412() {
        let key = ResourceKey::new("Mesh", "", "default");
        assert_eq!(Precondition::None.check(&key, None), Ok(()));
        assert_eq!(Precondition::Absent.check(&key, None), Ok(()));
        for precondition in [Precondition::Exists, Precondition::Modified(Revision(3))] {
            assert_eq!(precondition.check(&key, None).unwrap_err().status, 412);
        }
    }
}
