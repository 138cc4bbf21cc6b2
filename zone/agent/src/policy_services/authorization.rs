//! Answers Envoy's external authorization calls for basic authentication (RFC 7617). Each call brings
//! the users of its route, so the agent has no configuration.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tonic::{Code, Request, Response, Status};

use torii_ir::edge::Passwords;
use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::{HeaderValue, HeaderValueOption};
use torii_proto::envoy::google::rpc;
use torii_proto::envoy::service::auth::v3::authorization_server::Authorization;
use torii_proto::envoy::service::auth::v3::check_response::HttpResponse;
use torii_proto::envoy::service::auth::v3::{
    AttributeContext, CheckRequest, CheckResponse, DeniedHttpResponse, OkHttpResponse,
};
use torii_proto::envoy::r#type::v3::{HttpStatus, StatusCode};

use super::passwords::{Attempt, PasswordChecker, Verdict};

const AUTHORIZATION: &str = "authorization";

/// The authorization service.
pub(super) struct BasicAuthentication(pub(super) Arc<PasswordChecker>);

#[tonic::async_trait]
impl Authorization for BasicAuthentication {
    async fn check(
        &self,
        request: Request<CheckRequest>,
    ) -> Result<Response<CheckResponse>, Status> {
        let (metadata, _, request) = request.into_parts();
        let metadata = metadata.into_headers();
        let setting = |name: &str| {
            let value = metadata
                .get(name)
                .map(http::HeaderValue::as_bytes)
                .and_then(|value| str::from_utf8(value).ok());
            value.ok_or_else(|| Status::invalid_argument(format!("{name} is missing")))
        };
        let realm = setting(Passwords::REALM_METADATA)?;
        let user_header = setting(Passwords::USER_HEADER_METADATA)?;
        let users: Vec<_> = metadata
            .iter()
            .filter(|(name, _)| name.as_str().starts_with(Passwords::USERS_METADATA))
            .flat_map(|(_, list)| list.to_str().unwrap_or_default().split(' '))
            .filter_map(|entry| entry.split_once(':'))
            .collect();
        let attributes = request.attributes.unwrap_or_default();
        let Some((user, password)) = credentials(&attributes) else {
            return Ok(Response::new(challenge(realm)));
        };
        let attempt = Attempt {
            client: client_address(&attributes).unwrap_or_default(),
            user: &user,
            password: &password,
        };
        Ok(Response::new(match self.0.check(&users, attempt).await {
            Verdict::Valid => allow(header(user_header, &user)),
            Verdict::Invalid => challenge(realm),
            Verdict::Overloaded => deny(
                StatusCode::TooManyRequests,
                header("retry-after", "1"),
                "Too many passwords are waiting to be checked.\n",
            ),
        }))
    }
}

/// Returns the user and password of a request, if it has any in a valid form.
fn credentials(attributes: &AttributeContext) -> Option<(String, Vec<u8>)> {
    let headers = &attributes.request.as_ref()?.http.as_ref()?.headers;
    let (scheme, encoded) = headers.get(AUTHORIZATION)?.split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok()?;
    let mut parts = decoded.splitn(2, |byte| *byte == b':');
    let user = str::from_utf8(parts.next()?).ok()?;
    let password = parts.next()?;
    scheme
        .eq_ignore_ascii_case("basic")
        .then(|| (user.to_owned(), password.to_vec()))
}

/// Returns the address of the client's connection.
fn client_address(attributes: &AttributeContext) -> Option<&str> {
    match &attributes.source.as_ref()?.address.as_ref()?.address {
        Some(Address::SocketAddress(socket)) => Some(&socket.address),
        _ => None,
    }
}

fn header(name: &str, value: &str) -> HeaderValueOption {
    HeaderValueOption {
        header: Some(HeaderValue {
            key: name.to_owned(),
            value: value.to_owned(),
            ..HeaderValue::default()
        }),
        append_action: HeaderAppendAction::OverwriteIfExistsOrAdd.into(),
        ..HeaderValueOption::default()
    }
}

fn allow(user: HeaderValueOption) -> CheckResponse {
    let response = OkHttpResponse {
        headers: vec![user],
        headers_to_remove: vec![AUTHORIZATION.to_owned()],
        ..OkHttpResponse::default()
    };
    respond(Code::Ok, HttpResponse::OkResponse(response))
}

fn challenge(realm: &str) -> CheckResponse {
    let challenge = format!("Basic realm=\"{realm}\", charset=\"UTF-8\"");
    deny(
        StatusCode::Unauthorized,
        header("www-authenticate", &challenge),
        "A valid user name and password are required.\n",
    )
}

fn deny(status: StatusCode, header: HeaderValueOption, body: &str) -> CheckResponse {
    let response = DeniedHttpResponse {
        status: Some(HttpStatus {
            code: status.into(),
        }),
        headers: vec![header],
        body: body.to_owned(),
    };
    respond(
        Code::PermissionDenied,
        HttpResponse::DeniedResponse(response),
    )
}

fn respond(code: Code, response: HttpResponse) -> CheckResponse {
    CheckResponse {
        status: Some(rpc::Status {
            code: code.into(),
            ..rpc::Status::default()
        }),
        http_response: Some(response),
        ..CheckResponse::default()
    }
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::service::auth::v3::attribute_context;

    use super::*;

    fn parse(value: &str) -> Option<(String, Vec<u8>)> {
        let http = attribute_context::HttpRequest {
            headers: [(AUTHORIZATION.to_owned(), value.to_owned())].into(),
            ..attribute_context::HttpRequest::default()
        };
        credentials(&AttributeContext {
            request: Some(attribute_context::Request {
                http: Some(http),
                ..attribute_context::Request::default()
            }),
            ..AttributeContext::default()
        })
    }

    #[test]
    fn only_basic_scheme_with_user_and_password_is_read() {
        let valid = STANDARD.encode(b"ann:a:\xff");
        let expected = Some(("ann".to_owned(), b"a:\xff".to_vec()));
        assert_eq!(parse(&format!("bAsIc  {valid}")), expected);
        for invalid in [
            format!("Bearer {valid}"),
            format!("Basic {valid},Basic {valid}"),
            format!("Basic {}", STANDARD.encode("ann")),
            "Basic".to_owned(),
        ] {
            assert_eq!(parse(&invalid), None, "{invalid}");
        }
    }
}
