//! What page handlers take and return. `live` turns the result into a document or an event.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{FromRequestParts, Query};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use maud::{Html, html};
use torii_api_types::access::{AccessDecision, UserAccess};
use torii_api_types::problem::Parameter;
use torii_auth::AccessVerb;
use torii_resource::Mode;

use crate::document::ResourceAddress;
use crate::rest::LocalRestClient;
use crate::session::ConsoleSession;
use crate::view::widgets::{Tone, callout};
use crate::{WebConsole, links};

/// A request with a valid session.
#[derive(Clone)]
pub(crate) struct PageRequest {
    pub(crate) console: WebConsole,
    pub(crate) session: Arc<ConsoleSession>,
    pub(crate) rest: LocalRestClient,
    /// Selects the controls to show. The REST API decides what is allowed.
    pub(crate) access: Arc<UserAccess>,
    pub(crate) uri: Uri,
}

impl PageRequest {
    fn query(&self) -> Vec<(String, String)> {
        Query::try_from_uri(&self.uri).map_or_else(|_| Vec::new(), |Query(pairs)| pairs)
    }

    /// Returns a query parameter, or an empty string.
    pub(crate) fn parameter(&self, name: &str) -> String {
        let found = self.query().into_iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value).unwrap_or_default()
    }

    /// Returns a numeric query parameter, or 0.
    pub(crate) fn number(&self, name: &str) -> usize {
        self.parameter(name).parse::<u32>().unwrap_or(0) as usize
    }

    /// Returns the URL of this page with one parameter replaced. An empty value removes it.
    pub(crate) fn url_with(&self, name: &str, value: &str) -> String {
        let query = self.query();
        let kept = query
            .iter()
            .filter(|(key, _)| key != name)
            .map(|(key, value)| (key.as_str(), value.as_str()));
        links::with_query(
            self.uri.path(),
            &kept.chain([(name, value)]).collect::<Vec<_>>(),
        )
    }

    /// Returns whether the user may read at least some resources of a kind.
    pub(crate) fn can_read(&self, kind: &str) -> bool {
        self.access.readable_kinds.iter().any(|name| name == kind)
    }

    /// Returns whether the user may write at least some resources of a kind.
    pub(crate) fn can_write(&self, kind: &str) -> bool {
        self.access.writable_kinds.iter().any(|name| name == kind)
    }

    /// Asks whether the user may do `verb` to a stored resource.
    pub(crate) async fn check_access(
        &self,
        verb: AccessVerb,
        address: &ResourceAddress,
    ) -> Result<AccessDecision, ConsoleError> {
        let verb = verb.to_string();
        let query = [
            ("access", &*verb),
            ("kind", address.kind.name),
            ("mesh", &address.mesh),
            ("name", &address.name),
        ];
        self.rest
            .get(&links::with_query("/torii/access/check", &query))
            .await
    }

    /// Fails with 403 unless the user may do `verb` to a stored resource.
    pub(crate) async fn require_access(
        &self,
        verb: AccessVerb,
        address: &ResourceAddress,
    ) -> Result<(), ConsoleError> {
        let decision = self.check_access(verb, address).await?;
        decision
            .allowed
            .then_some(())
            .ok_or_else(|| ConsoleError::denied(decision.reason))
    }

    /// Fails with 403 unless the user may write something.
    pub(crate) fn require_writer(&self) -> Result<(), ConsoleError> {
        if self.access.writable_kinds.is_empty() {
            let user = &self.access.name;
            return Err(ConsoleError::denied(format!(
                "user {user} is not allowed to change resources: requires a rule that allows access CREATE or UPDATE or DELETE"
            )));
        }
        Ok(())
    }

    pub(crate) fn mode(&self) -> &Mode {
        &self.console.mode
    }

    pub(crate) fn is_zone(&self) -> bool {
        *self.mode() != Mode::Global
    }

    /// Returns the hidden field that every POST form needs.
    pub(crate) fn csrf_field(&self) -> Html {
        html! { input type="hidden" name="csrf" value=(self.session.csrf); }
    }
}

impl<S: Sync> FromRequestParts<S> for PageRequest {
    type Rejection = StatusCode;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, StatusCode> {
        parts
            .extensions
            .get()
            .cloned()
            .ok_or(StatusCode::UNAUTHORIZED)
    }
}

/// Limits the time of a query to a zone, so that one that hangs does not hold up the whole page.
pub(crate) async fn query_zone<T>(
    query: impl Future<Output = Result<T, ConsoleError>>,
) -> Result<T, ConsoleError> {
    const TIMEOUT: Duration = Duration::from_secs(5);
    tokio::time::timeout(TIMEOUT, query).await.map_err(|_| {
        ConsoleError::new(
            StatusCode::GATEWAY_TIMEOUT,
            "Zone unreachable",
            "the zone did not respond in time",
        )
    })?
}

/// The result of a page handler.
pub(crate) type PageResult = Result<ConsolePage, ConsoleError>;

/// The content of a page, without the navigation.
#[derive(Clone, Default)]
pub(crate) struct ConsolePage {
    pub(crate) title: String,
    /// Labels and URLs of the pages above this one.
    pub(crate) parents: Vec<(String, String)>,
    /// Shown next to the title.
    pub(crate) summary: Html,
    pub(crate) actions: Html,
    pub(crate) body: Html,
    /// The CLI command that gives the same information.
    pub(crate) command: String,
    /// Whether the page stays as it was loaded, because it is a form or is costly to render.
    pub(crate) is_static: bool,
    pub(crate) status: StatusCode,
}

impl ConsolePage {
    pub(crate) fn new(title: impl Into<String>, command: impl Into<String>, body: Html) -> Self {
        Self {
            title: title.into(),
            command: command.into(),
            body,
            ..Self::default()
        }
    }

    pub(crate) fn below(mut self, label: impl Into<String>, url: impl Into<String>) -> Self {
        self.parents.push((label.into(), url.into()));
        self
    }
}

impl IntoResponse for ConsolePage {
    fn into_response(self) -> Response {
        (self.status, Extension(self)).into_response()
    }
}

/// A failure to show to the user, usually an error of the REST API.
#[derive(Debug)]
pub(crate) struct ConsoleError {
    pub(crate) status: StatusCode,
    pub(crate) title: String,
    pub(crate) detail: String,
    pub(crate) fields: Vec<Parameter>,
}

impl ConsoleError {
    pub(crate) fn new(
        status: StatusCode,
        title: impl Into<String>,
        detail: impl Into<String>,
    ) -> Self {
        Self {
            status,
            title: title.into(),
            detail: detail.into(),
            fields: Vec::new(),
        }
    }

    pub(crate) fn not_found(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, "Not found", detail)
    }

    fn denied(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "Access denied", detail)
    }

    pub(crate) fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "Invalid request", detail)
    }

    pub(crate) fn internal(cause: impl Display) -> Self {
        Self::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            "Internal error",
            cause.to_string(),
        )
    }

    pub(crate) fn markup(&self) -> Html {
        let content = html! {
            p { (self.detail) }
            @for field in &self.fields {
                p {
                    @if let Some(resource) = &field.resource { strong { (resource) } " " }
                    @if !field.field.is_empty() { code { (field.field) } " " }
                    (field.reason)
                }
            }
        };
        callout(Tone::Bad, &self.title, &content)
    }
}

impl IntoResponse for ConsoleError {
    fn into_response(self) -> Response {
        let title = self.status.canonical_reason().unwrap_or("Error");
        let page = ConsolePage {
            status: self.status,
            actions: html! { a.button href="/gui" { "Go to Overview" } },
            ..ConsolePage::new(title, "", self.markup())
        };
        page.into_response()
    }
}
