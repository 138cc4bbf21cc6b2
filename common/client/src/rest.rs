//! A call to a control plane of one or several nodes.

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

/// The largest answer that is read, in bytes.
const MAX_ANSWER: usize = 256 << 20;
/// Delay after which standard error says that a call still waits for its answer.
const SILENCE: Duration = Duration::from_secs(3);
/// Pause before all nodes are asked again.
pub(super) const PAUSE: Duration = Duration::from_millis(100);

/// A client of one control plane.
#[derive(Clone, Debug)]
pub struct RestClient {
    wire: HttpTransport,
    addresses: Vec<Uri>,
    token: Option<RedactedString>,
    patience: Duration,
    /// Read resources as they were at this revision.
    revision: Option<u64>,
    /// Take what one node has.
    stale: bool,
    /// Say on standard error what is waited for, when that takes long.
    telling: bool,
    authorities: Option<TrustBundleUpdater>,
}

/// An answer below 400, or one that the caller asked to see.
#[derive(Debug)]
pub(super) struct RestResponse {
    pub(super) address: String,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

struct OpenedAnswer {
    address: String,
    response: Response<Incoming>,
    /// An earlier attempt may have done it already.
    repeated: bool,
}

impl RestClient {
    /// A client of this control plane. Nothing is sent yet.
    ///
    /// # Errors
    /// When the CA cannot be used.
    pub fn new(target: &ControlPlaneTarget) -> Result<Self, ClientError> {
        Ok(Self {
            wire: HttpTransport::new(&target.ca)?,
            addresses: target.addresses.clone(),
            token: target.token.clone(),
            patience: Duration::from_secs(15),
            revision: None,
            stale: false,
            telling: false,
            authorities: target.origin.clone().map(TrustBundleUpdater::new),
        })
    }

    /// Sets the time for which a control plane without a leader is asked again and again; 15 s by default.
    #[must_use]
    pub fn with_patience(mut self, patience: Duration) -> Self {
        self.patience = patience;
        self
    }

    /// Says on standard error what it waits for, when an answer takes longer than people are patient.
    #[must_use]
    pub fn telling(mut self) -> Self {
        self.telling = true;
        self
    }

    /// The same control plane, asked with another token.
    #[must_use]
    pub fn with_token(&self, token: &RedactedString) -> Self {
        Self {
            token: Some(token.clone()),
            ..self.clone()
        }
    }

    /// The token that it is asked with.
    pub fn credential(&self) -> Option<&RedactedString> {
        self.token.as_ref()
    }

    /// Reads resources as they were at a revision, if one is given.
    #[must_use]
    pub fn at(mut self, revision: Option<u64>) -> Self {
        self.revision = revision;
        self
    }

    /// Reads what the node that is asked has, although it may be behind: needs no quorum.
    #[must_use]
    pub fn stale(mut self, stale: bool) -> Self {
        self.stale = stale;
        self
    }

    /// A path with the state to read in its query.
    pub(super) fn reading(&self, mut path: String) -> String {
        let revision = self.revision.map(|revision| format!("revision={revision}"));
        let stale = self.stale.then(|| "consistency=stale".to_owned());
        for parameter in revision.into_iter().chain(stale) {
            path.push(if path.contains('?') { '&' } else { '?' });
            path.push_str(&parameter);
        }
        path
    }

    /// Calls, reads the whole answer, and turns a refusal into an error. `place` says where a field of
    /// a document of the body stands.
    pub(super) async fn call_with(
        &self,
        call: &HttpRequest,
        place: impl Fn(usize, &str) -> String,
    ) -> Result<RestResponse, ClientError> {
        let OpenedAnswer {
            address,
            response,
            repeated,
        } = self.reach(call).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, MAX_ANSWER)
            .collect()
            .await
            .map_err(|error| {
                let reason = error.to_string();
                let address = address.clone();
                if call.idempotent {
                    ClientError::Strange { address, reason }
                } else {
                    ClientError::Unsure { address, reason }
                }
            })?
            .to_bytes();
        if head.status.as_u16() >= 400 {
            // A deletion that was repeated finds nothing: the first attempt has done it.
            let problem = ProblemDetails::parse(head.status.as_u16(), &body, place);
            if !(repeated && problem.status == 404 && call.method == http::Method::DELETE) {
                return Err(ClientError::Refused(Box::new(problem)));
            }
        }
        if let Some(learner) = &self.authorities {
            learner.look_at(self, &head.headers).await;
        }
        Ok(RestResponse {
            address,
            headers: head.headers,
            body,
        })
    }

    /// The call of [`call_with`](Self::call_with) for one document.
    pub(super) async fn call(&self, call: &HttpRequest) -> Result<RestResponse, ClientError> {
        self.call_with(call, |_, _| String::new()).await
    }

    /// Calls, and hands the body out as it comes.
    pub(super) async fn open(
        &self,
        call: &HttpRequest,
    ) -> Result<(String, Response<Incoming>), ClientError> {
        let reached = self.reach(call).await?;
        let status = reached.response.status().as_u16();
        if status < 400 {
            return Ok((reached.address, reached.response));
        }
        let body = Limited::new(reached.response.into_body(), MAX_ANSWER)
            .collect()
            .await;
        let body = body.map(|body| body.to_bytes()).unwrap_or_default();
        Err(ClientError::Refused(Box::new(ProblemDetails::parse(
            status,
            &body,
            |_, _| String::new(),
        ))))
    }

    async fn reach(&self, call: &HttpRequest) -> Result<OpenedAnswer, ClientError> {
        if !self.telling {
            return self.first(call, |_| {}).await;
        }
        let waits = Mutex::new(None);
        let mut answer = pin!(self.first(call, |why| *lock(&waits) = Some(why)));
        tokio::select! {
            answer = &mut answer => return answer,
            () = tokio::time::sleep(SILENCE) => {}
        }
        let why = lock(&waits).take();
        let why = why.map_or_else(String::new, |why| format!(" ({why})"));
        let nodes: Vec<String> = self.addresses.iter().map(display).collect();
        let notice = format!("waiting for {}{why} …", nodes.join(", "));
        let _ = writeln!(std::io::stderr().lock(), "{}", sanitize::lines(&notice));
        answer.await
    }

    /// The first answer that is not a call to try again. `failed` is told why an attempt brought none.
    async fn first(
        &self,
        call: &HttpRequest,
        failed: impl Fn(String),
    ) -> Result<OpenedAnswer, ClientError> {
        let deadline = Instant::now() + self.patience;
        let mut repeated = false;
        loop {
            let mut tried = Vec::new();
            let mut hope = false;
            let mut unsettled = None;
            for base in &self.addresses {
                let address = display(base);
                let outcome = self.wire.send(base, call, self.token.as_ref()).await;
                let attempt = match &outcome {
                    Ok(response) => Attempt::of_status(response.status().as_u16()),
                    Err(broken) => Attempt::of_broken(broken),
                };
                if !attempt.may_repeat(call.idempotent) {
                    return finish(address, outcome, repeated);
                }
                repeated |= attempt.may_be_done();
                hope |= attempt.gives_hope();
                match outcome {
                    Ok(response) => {
                        failed(format!("{address} says {}", response.status()));
                        unsettled = Some((address, response));
                    }
                    Err(broken) => {
                        failed(format!("{address}: {}", broken.reason()));
                        tried.push(format!("{address}: {}", broken.reason()));
                    }
                }
            }
            if hope && Instant::now() < deadline {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            return match unsettled {
                Some((address, response)) => Ok(OpenedAnswer {
                    address,
                    response,
                    repeated,
                }),
                None => Err(ClientError::Unreachable(tried)),
            };
        }
    }
}

fn finish(
    address: String,
    outcome: Result<Response<Incoming>, TransportError>,
    repeated: bool,
) -> Result<OpenedAnswer, ClientError> {
    match outcome {
        Ok(response) => Ok(OpenedAnswer {
            address,
            response,
            repeated,
        }),
        Err(broken) => Err(ClientError::Unsure {
            address,
            reason: broken.reason().to_owned(),
        }),
    }
}

fn lock(waits: &Mutex<Option<String>>) -> MutexGuard<'_, Option<String>> {
    waits.lock().unwrap_or_else(PoisonError::into_inner)
}

fn display(base: &Uri) -> String {
    base.to_string().trim_end_matches('/').to_owned()
}
