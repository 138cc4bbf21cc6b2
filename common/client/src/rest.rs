//! Sends requests to a control plane, with retries and failover between its nodes.

use std::io::Write as _;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use http::{HeaderValue, Method, StatusCode};
use serde::de::DeserializeOwned;
use torii_api_types::rollout::EMERGENCY_HEADER;
use torii_resource::edge::{Confirmations, OnUnprotected};

use crate::context::{ControlPlaneTarget, RedactedString};
use crate::sanitize;

use super::nodes::{CHECK_GRACE, NodeSet};
use super::retry::Attempt;
use super::trust_bundle::TrustBundleUpdater;
use super::{
    ClientError, ConnectVia, HttpRequest, HttpResponse, HttpTransport, ProblemDetails,
    ProxyVariables, TransportError,
};

/// Delay before reporting on standard error that a request is still pending.
const SLOW_REQUEST_THRESHOLD: Duration = Duration::from_secs(3);
/// Delay between rounds of attempts on all nodes.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A client for the REST API of one control plane. Clones share their connections and remember the
/// node that answered last.
#[derive(Clone, Debug)]
pub struct RestClient {
    pub(super) nodes: Arc<NodeSet>,
    token: Option<RedactedString>,
    retry_timeout: Duration,
    /// Revision at which to read resources.
    revision: Option<u64>,
    /// Read from one node's local state, which may be behind.
    stale: bool,
    /// Report slow requests on standard error.
    report_slow: bool,
    /// Why writes skip a required rollout.
    emergency: Option<HeaderValue>,
    on_unprotected: OnUnprotected,
    confirmations: Confirmations,
    trust_bundle_updater: Option<TrustBundleUpdater>,
}

/// The final response to a request.
#[derive(Debug)]
pub(super) struct RestResponse {
    /// Index and URL of the node that responded.
    pub(super) node: usize,
    pub(super) address: String,
    pub(super) http: HttpResponse,
    /// Whether an earlier attempt may already have been applied.
    may_have_applied: bool,
}

impl RestResponse {
    /// Decodes the JSON body.
    pub(super) fn decode<T: DeserializeOwned>(&self) -> Result<T, ClientError> {
        serde_json::from_slice(&self.http.body).map_err(|error| self.invalid(error))
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.http.headers.get(name)?.to_str().ok()
    }

    /// Returns the store revision that the response reflects.
    pub(super) fn revision(&self) -> Result<u64, ClientError> {
        let revision = self
            .header("x-torii-revision")
            .and_then(|revision| revision.parse().ok());
        revision.ok_or_else(|| self.invalid("the response has no revision header"))
    }

    pub(super) fn invalid(&self, reason: impl std::fmt::Display) -> ClientError {
        ClientError::InvalidResponse {
            address: self.address.clone(),
            reason: reason.to_string(),
        }
    }
}

impl RestClient {
    /// Creates a client that honors `HTTPS_PROXY` and `NO_PROXY`, without connecting.
    ///
    /// # Errors
    /// Fails if the CA certificate or the proxy URL is invalid.
    pub fn new(target: &ControlPlaneTarget) -> Result<Self, ClientError> {
        Self::via(target, &ConnectVia::Proxy(ProxyVariables::from_env()))
    }

    /// Creates a client that connects as specified by `via`.
    ///
    /// # Errors
    /// Fails if the CA certificate or the proxy URL is invalid.
    pub fn via(target: &ControlPlaneTarget, via: &ConnectVia) -> Result<Self, ClientError> {
        Ok(Self {
            nodes: Arc::new(NodeSet::new(target, via)?),
            token: target.token.clone(),
            retry_timeout: Duration::from_secs(15),
            revision: None,
            stale: false,
            report_slow: false,
            emergency: None,
            on_unprotected: OnUnprotected::Refuse,
            confirmations: Confirmations::default(),
            trust_bundle_updater: target.origin.clone().map(TrustBundleUpdater::new),
        })
    }

    /// Sets how long to retry while the control plane has no leader. The default is 15 s.
    #[must_use]
    pub fn with_retry_timeout(mut self, retry_timeout: Duration) -> Self {
        self.retry_timeout = retry_timeout;
        self
    }

    /// Reports slow requests on standard error.
    #[must_use]
    pub fn with_progress(mut self) -> Self {
        self.report_slow = true;
        self
    }

    /// Remembers the node that answered in a file in `dir`, so that later processes try it first.
    /// The directory may be missing or unwritable.
    #[must_use]
    pub fn with_node_cache(self, dir: &Path) -> Self {
        self.nodes.cache_in(dir);
        self
    }

    /// Sets what writes do if requests would lose a restriction as a side effect.
    #[must_use]
    pub fn with_unprotected(mut self, choice: OnUnprotected) -> Self {
        self.on_unprotected = choice;
        self
    }

    /// Sets the losses of restrictions that writes accept.
    #[must_use]
    pub fn with_confirmations(mut self, confirmations: Confirmations) -> Self {
        self.confirmations = confirmations;
        self
    }

    /// Makes writes skip the rollout that a RolloutStrategy requires, if `reason` is given. The audit log
    /// records the reason.
    #[must_use]
    pub fn with_emergency(mut self, reason: Option<HeaderValue>) -> Self {
        self.emergency = reason;
        self
    }

    /// Returns a copy of this client that authenticates with `token`.
    #[must_use]
    pub fn with_token(&self, token: &RedactedString) -> Self {
        Self {
            token: Some(token.clone()),
            ..self.clone()
        }
    }

    /// Returns the token that this client authenticates with.
    pub fn token(&self) -> Option<&RedactedString> {
        self.token.as_ref()
    }

    /// Reads resources as of `revision`, if given.
    #[must_use]
    pub fn at_revision(mut self, revision: Option<u64>) -> Self {
        self.revision = revision;
        self
    }

    /// Reads from the contacted node's local state, which may be behind but needs no quorum.
    #[must_use]
    pub fn stale(mut self, stale: bool) -> Self {
        self.stale = stale;
        self
    }

    /// Appends the revision and consistency parameters to `path`.
    pub(super) fn with_read_options(&self, mut path: String) -> String {
        let revision = self.revision.map(|revision| format!("revision={revision}"));
        let stale = self.stale.then(|| "consistency=stale".to_owned());
        for parameter in revision.into_iter().chain(stale) {
            push_parameter(&mut path, &parameter);
        }
        path
    }

    /// Sends a request and decodes its JSON response.
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        request: HttpRequest,
    ) -> Result<T, ClientError> {
        self.request(&request).await?.decode()
    }

    /// Like [`request_with_locations`](Self::request_with_locations), without source locations.
    pub(super) async fn request(&self, request: &HttpRequest) -> Result<RestResponse, ClientError> {
        self.request_with_locations(request, |_, _| String::new())
            .await
    }

    /// Sends a request and converts an unsuccessful status to an error. `locate` maps a field of a
    /// document in the body to its source location.
    pub(super) async fn request_with_locations(
        &self,
        request: &HttpRequest,
        locate: impl Fn(usize, &str) -> String,
    ) -> Result<RestResponse, ClientError> {
        request.check_path()?;
        let response = self.send_with_progress(&self.with_headers(request)).await?;
        let status = response.http.status;
        if status.is_redirection() {
            return Err(response.invalid(format!("{status}, and redirects are not followed")));
        }
        // A 404 on a retried DELETE means that the first attempt succeeded.
        let is_deleted = response.may_have_applied
            && status == StatusCode::NOT_FOUND
            && request.method == Method::DELETE;
        if !status.is_success() && !is_deleted {
            let problem = ProblemDetails::parse(status.as_u16(), &response.http.body, locate);
            return Err(ClientError::Rejected(Box::new(problem)));
        }
        if let Some(updater) = &self.trust_bundle_updater {
            updater.on_response(self, &response.http.headers).await;
        }
        Ok(response)
    }

    /// Returns `request` with the headers that must be the same in every attempt.
    fn with_headers(&self, request: &HttpRequest) -> HttpRequest {
        let mut request = request.clone();
        // The store retains a limited number of keys, so do not use one up without a retry.
        let may_retry = self.nodes.transports.len() > 1 || !self.retry_timeout.is_zero();
        if may_retry
            && request.takes_idempotency_key()
            && let Ok(key) = HeaderValue::try_from(uuid::Uuid::new_v4().to_string())
        {
            request.headers.insert("idempotency-key", key);
        }
        if self.on_unprotected != OnUnprotected::Refuse {
            let choice = HeaderValue::from_static(self.on_unprotected.as_str());
            request.headers.insert(OnUnprotected::HEADER, choice);
        }
        if !self.confirmations.is_empty()
            && let Ok(value) = HeaderValue::try_from(self.confirmations.to_string())
        {
            request.headers.insert(Confirmations::HEADER, value);
        }
        if let Some(reason) = &self.emergency {
            request.headers.insert(EMERGENCY_HEADER, reason.clone());
        }
        request
    }

    async fn send_with_progress(&self, request: &HttpRequest) -> Result<RestResponse, ClientError> {
        let last_failure = Mutex::new(None);
        let on_failure = |reason: &str| *lock(&last_failure) = Some(format!(" ({reason})"));
        // Boxed to keep the futures of all callers small.
        let mut response = Box::pin(self.send_with_retries(request, on_failure));
        tokio::select! {
            response = &mut response => return response,
            () = tokio::time::sleep(SLOW_REQUEST_THRESHOLD), if self.report_slow => {}
        }
        let reason = lock(&last_failure).take().unwrap_or_default();
        let nodes: Vec<_> = self
            .nodes
            .transports
            .iter()
            .map(HttpTransport::address)
            .collect();
        let notice = format!("waiting for {}{reason} …", nodes.join(", "));
        let _ = writeln!(std::io::stderr().lock(), "{}", sanitize::lines(&notice));
        response.await
    }

    /// Tries each node until it gets a response that is not retryable. `on_failure` receives the
    /// reason for each failed attempt.
    async fn send_with_retries(
        &self,
        request: &HttpRequest,
        on_failure: impl Fn(&str),
    ) -> Result<RestResponse, ClientError> {
        let deadline = Instant::now() + self.retry_timeout;
        let mut grace = CHECK_GRACE;
        let mut may_have_applied = false;
        // The error to return if a write was interrupted and no later attempt got a final response.
        let mut unknown_outcome = None;
        loop {
            let mut tried = Vec::new();
            let mut errors = Vec::new();
            let mut retry = false;
            let mut last_response = None;
            while let Some(node) = self.nodes.next_untried(&tried) {
                tried.push(node);
                let address = self.nodes.transports[node].address().to_owned();
                let outcome = self.attempt(node, request, &mut grace).await;
                let attempt = match &outcome {
                    Ok(http) => Attempt::from_status(http.status.as_u16()),
                    Err(error) => Attempt::from_error(error),
                };
                let is_final = !attempt.can_retry(request.idempotent);
                match outcome {
                    Ok(http) => {
                        let response = RestResponse {
                            node,
                            address,
                            http,
                            may_have_applied,
                        };
                        if is_final {
                            self.nodes.prefer(node);
                            return Ok(response);
                        }
                        on_failure(&format!(
                            "{} returned {}",
                            response.address, response.http.status
                        ));
                        last_response = Some(response);
                    }
                    Err(error @ TransportError::TooLarge(_)) => {
                        let reason = error.to_string();
                        return Err(ClientError::InvalidResponse { address, reason });
                    }
                    Err(error) => {
                        let failure = format!("{address}: {error}");
                        on_failure(&failure);
                        errors.push(failure);
                        let reason = error.to_string();
                        let unknown = ClientError::OutcomeUnknown { address, reason };
                        if is_final {
                            return Err(unknown);
                        }
                        if attempt.may_have_applied() && request.takes_idempotency_key() {
                            unknown_outcome = Some(unknown);
                        }
                    }
                }
                may_have_applied |= attempt.may_have_applied();
                retry |= attempt.is_transient();
            }
            if !retry || Instant::now() >= deadline {
                return match (last_response, unknown_outcome) {
                    (_, Some(unknown)) => Err(unknown),
                    (Some(response), None) => Ok(response),
                    (None, None) => Err(ClientError::Unreachable(errors)),
                };
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Sends a request to one node, and gives up early if the node hangs. `grace` is how long the
    /// node has to answer a health check.
    async fn attempt(
        &self,
        node: usize,
        request: &HttpRequest,
        grace: &mut Duration,
    ) -> Result<HttpResponse, TransportError> {
        // Once sent to a hung node, a POST could not be resent, or would be applied late, and a
        // DELETE could no longer report a missing resource.
        if matches!(request.method, Method::POST | Method::DELETE) {
            self.nodes.check_before_sending(node, *grace).await?;
        }
        tokio::select! {
            biased;
            outcome = self.nodes.transports[node].send(request, self.token.as_ref()) => outcome,
            reason = self.nodes.wait_until_hung(node, *grace), if request.idempotent => {
                // If the request itself stalls each node that gets it, it must still finish.
                *grace = grace.saturating_mul(2);
                Err(TransportError::Interrupted(reason))
            }
        }
    }
}

/// Appends an encoded `NAME=VALUE` to the query of `path`.
pub(super) fn push_parameter(path: &mut String, parameter: &str) {
    path.push(if path.contains('?') { '&' } else { '?' });
    path.push_str(parameter);
}

fn lock(last_failure: &Mutex<Option<String>>) -> MutexGuard<'_, Option<String>> {
    last_failure.lock().unwrap_or_else(PoisonError::into_inner)
}
