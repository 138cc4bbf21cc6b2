//! Sends requests to a control plane, with retries and failover between its nodes.

use std::io::Write as _;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, Response, Uri};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;

use crate::context::{ControlPlaneTarget, RedactedString};
use crate::sanitize;

use super::retry::Attempt;
use super::trust_bundle::TrustBundleUpdater;
use super::{ClientError, HttpRequest, HttpTransport, ProblemDetails, TransportError};

/// Maximum response size, in bytes.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// Delay before reporting on standard error that a request is still pending.
const SLOW_REQUEST_THRESHOLD: Duration = Duration::from_secs(3);
/// Delay between rounds of attempts on all nodes.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A client for the REST API of one control plane.
#[derive(Clone, Debug)]
pub struct RestClient {
    transport: HttpTransport,
    addresses: Vec<Uri>,
    token: Option<RedactedString>,
    retry_timeout: Duration,
    /// Revision at which to read resources.
    revision: Option<u64>,
    /// Read from one node's local state, which may be behind.
    stale: bool,
    /// Report slow requests on standard error.
    report_slow: bool,
    trust_bundle_updater: Option<TrustBundleUpdater>,
}

/// A response with status below 400, or an error status that counts as success.
#[derive(Debug)]
pub(super) struct RestResponse {
    pub(super) address: String,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

struct StreamingResponse {
    address: String,
    response: Response<Incoming>,
    /// Whether an earlier attempt may already have been applied.
    may_have_applied: bool,
}

impl RestClient {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// Fails if the CA certificate is invalid.
    pub fn new(target: &ControlPlaneTarget) -> Result<Self, ClientError> {
        Ok(Self {
            transport: HttpTransport::new(&target.ca)?,
            addresses: target.addresses.clone(),
            token: target.token.clone(),
            retry_timeout: Duration::from_secs(15),
            revision: None,
            stale: false,
            report_slow: false,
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
            path.push(if path.contains('?') { '&' } else { '?' });
            path.push_str(&parameter);
        }
        path
    }

    /// Sends a request and reads the whole response, converting error statuses to errors. `locate`
    /// maps a field of a document in the body to its source location.
    pub(super) async fn request_with_locations(
        &self,
        request: &HttpRequest,
        locate: impl Fn(usize, &str) -> String,
    ) -> Result<RestResponse, ClientError> {
        let StreamingResponse {
            address,
            response,
            may_have_applied,
        } = self.send_with_progress(request).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES)
            .collect()
            .await
            .map_err(|error| {
                let reason = error.to_string();
                let address = address.clone();
                if request.idempotent {
                    ClientError::InvalidResponse { address, reason }
                } else {
                    ClientError::OutcomeUnknown { address, reason }
                }
            })?
            .to_bytes();
        if head.status.as_u16() >= 400 {
            // A 404 on a retried DELETE means that the first attempt succeeded.
            let problem = ProblemDetails::parse(head.status.as_u16(), &body, locate);
            if !(may_have_applied
                && problem.status == 404
                && request.method == http::Method::DELETE)
            {
                return Err(ClientError::Rejected(Box::new(problem)));
            }
        }
        if let Some(updater) = &self.trust_bundle_updater {
            updater.on_response(self, &head.headers).await;
        }
        Ok(RestResponse {
            address,
            headers: head.headers,
            body,
        })
    }

    /// Like [`request_with_locations`](Self::request_with_locations), without source locations.
    pub(super) async fn request(&self, request: &HttpRequest) -> Result<RestResponse, ClientError> {
        self.request_with_locations(request, |_, _| String::new())
            .await
    }

    /// Sends a request and returns the node's address and the streaming response.
    pub(super) async fn open_stream(
        &self,
        request: &HttpRequest,
    ) -> Result<(String, Response<Incoming>), ClientError> {
        let streaming = self.send_with_progress(request).await?;
        let status = streaming.response.status().as_u16();
        if status < 400 {
            return Ok((streaming.address, streaming.response));
        }
        let body = Limited::new(streaming.response.into_body(), MAX_RESPONSE_BYTES)
            .collect()
            .await;
        let body = body.map(|body| body.to_bytes()).unwrap_or_default();
        Err(ClientError::Rejected(Box::new(ProblemDetails::parse(
            status,
            &body,
            |_, _| String::new(),
        ))))
    }

    async fn send_with_progress(
        &self,
        request: &HttpRequest,
    ) -> Result<StreamingResponse, ClientError> {
        if !self.report_slow {
            return self.send_with_retries(request, |_| {}).await;
        }
        let last_failure = Mutex::new(None);
        let mut response =
            pin!(self.send_with_retries(request, |reason| *lock(&last_failure) = Some(reason)));
        tokio::select! {
            response = &mut response => return response,
            () = tokio::time::sleep(SLOW_REQUEST_THRESHOLD) => {}
        }
        let reason = lock(&last_failure).take();
        let reason = reason.map_or_else(String::new, |reason| format!(" ({reason})"));
        let nodes: Vec<String> = self.addresses.iter().map(format_address).collect();
        let notice = format!("waiting for {}{reason} …", nodes.join(", "));
        let _ = writeln!(std::io::stderr().lock(), "{}", sanitize::lines(&notice));
        response.await
    }

    /// Tries each node until it gets a response that is not retryable. `on_failure` receives the
    /// reason for each failed attempt.
    async fn send_with_retries(
        &self,
        request: &HttpRequest,
        on_failure: impl Fn(String),
    ) -> Result<StreamingResponse, ClientError> {
        let deadline = Instant::now() + self.retry_timeout;
        let mut may_have_applied = false;
        loop {
            let mut errors = Vec::new();
            let mut retry = false;
            let mut last_response = None;
            for base in &self.addresses {
                let address = format_address(base);
                let outcome = self
                    .transport
                    .send(base, request, self.token.as_ref())
                    .await;
                let attempt = match &outcome {
                    Ok(response) => Attempt::from_status(response.status().as_u16()),
                    Err(error) => Attempt::from_error(error),
                };
                if !attempt.can_retry(request.idempotent) {
                    return into_final_response(address, outcome, may_have_applied);
                }
                may_have_applied |= attempt.may_have_applied();
                retry |= attempt.is_transient();
                match outcome {
                    Ok(response) => {
                        on_failure(format!("{address} returned {}", response.status()));
                        last_response = Some((address, response));
                    }
                    Err(error) => {
                        on_failure(format!("{address}: {}", error.reason()));
                        errors.push(format!("{address}: {}", error.reason()));
                    }
                }
            }
            if retry && Instant::now() < deadline {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            return match last_response {
                Some((address, response)) => Ok(StreamingResponse {
                    address,
                    response,
                    may_have_applied,
                }),
                None => Err(ClientError::Unreachable(errors)),
            };
        }
    }
}

fn into_final_response(
    address: String,
    outcome: Result<Response<Incoming>, TransportError>,
    may_have_applied: bool,
) -> Result<StreamingResponse, ClientError> {
    match outcome {
        Ok(response) => Ok(StreamingResponse {
            address,
            response,
            may_have_applied,
        }),
        Err(error) => Err(ClientError::OutcomeUnknown {
            address,
            reason: error.reason().to_owned(),
        }),
    }
}

fn lock(last_failure: &Mutex<Option<String>>) -> MutexGuard<'_, Option<String>> {
    last_failure.lock().unwrap_or_else(PoisonError::into_inner)
}

fn format_address(base: &Uri) -> String {
    base.to_string().trim_end_matches('/').to_owned()
}
