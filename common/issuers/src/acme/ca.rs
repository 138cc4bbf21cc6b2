//! The requests to an ACME CA (RFC 8555), and what their failures mean.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::RETRY_AFTER;
use http::{HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt as _, Full};
use instant_acme::{
    Account, AccountBuilder, AuthorizationStatus, BodyWrapper, BytesResponse,
    CertificateIdentifier, ChallengeStatus, ChallengeType, Error, ExternalAccountKey, Identifier,
    NewAccount, NewOrder, Order, OrderStatus, Problem,
};
use jiff::Timestamp;
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use serde_json::Value;
use torii_resource::edge::{ACMECertificate, values};
use torii_runtime::rejection_log::untrusted_message;

use super::dns01::DnsSolver;
use super::state::StoredAccount;
use crate::{HttpClient, HttpError, TenantNetworks};

/// First and longest delay between two reads of an order.
const POLL_DELAY: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(3));
/// Shortest and longest time until the renewal information is read again, in seconds.
const RECHECK_SECONDS: (u64, u64) = (60, 6 * 3600);

/// A failed step of an order. The message quotes no more of a response than a problem's type and detail.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(super) struct Failure {
    pub(super) kind: FailureKind,
    pub(super) message: String,
    /// The cause for each name that is to blame. Empty if the order failed as a whole.
    pub(super) names: BTreeMap<String, String>,
}

impl Failure {
    /// Blames a field below `spec`, or the server that it names.
    pub(super) fn of_field(field: &str, cause: impl Display) -> Self {
        FailureKind::Temporary.because(format!("spec.{field}: {cause}"))
    }

    /// Blames some names. The message has only the first cause, which the others often repeat.
    pub(super) fn of_names(names: BTreeMap<String, String>) -> Self {
        let mut parts = Vec::new();
        for (name, cause) in &names {
            parts.push(if parts.is_empty() {
                format!("{name}: {cause}")
            } else {
                format!("{name} failed too")
            });
        }
        Self {
            kind: FailureKind::Rejected,
            message: parts.join("; "),
            names,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// The same step is expected to succeed at once.
    Repeatable,
    /// The order can be continued later.
    Temporary,
    /// The order can be continued when a limit of the CA allows it.
    RateLimited,
    /// The order is lost.
    Rejected,
    /// The CA no longer has the account.
    UnknownAccount,
}

impl FailureKind {
    pub(super) fn because(self, message: impl Into<String>) -> Failure {
        Failure {
            kind: self,
            message: message.into(),
            names: BTreeMap::new(),
        }
    }
}

impl From<&Problem> for Failure {
    fn from(problem: &Problem) -> Self {
        let r#type = problem.r#type.as_deref().unwrap_or("an error");
        let r#type = r#type
            .strip_prefix("urn:ietf:params:acme:error:")
            .unwrap_or(r#type);
        let kind = match r#type {
            // The previous leader may have finalized the order.
            "badNonce" | "orderNotReady" => FailureKind::Repeatable,
            "rateLimited" => FailureKind::RateLimited,
            "serverInternal" => FailureKind::Temporary,
            "accountDoesNotExist" => FailureKind::UnknownAccount,
            _ => FailureKind::Rejected,
        };
        let detail = untrusted_message(problem.detail.as_deref().unwrap_or_default());
        kind.because(format!(
            "the CA reports {}: {detail}",
            untrusted_message(r#type)
        ))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        const INVALID: &str = "the CA sent an invalid response";
        match error {
            Error::Api(problem) => Self::from(&problem),
            Error::Other(error) if error.is::<HttpError>() => {
                FailureKind::Temporary.because(error.to_string())
            }
            // A proxy in front of the CA answers with HTML while the CA is down.
            Error::Json(_) => {
                FailureKind::Temporary.because(format!("{INVALID}: not the expected JSON document"))
            }
            Error::Str(cause) => FailureKind::Rejected.because(format!("{INVALID}: {cause}")),
            Error::Unsupported(_) | Error::Crypto | Error::KeyRejected => {
                FailureKind::Rejected.because(error.to_string())
            }
            _ => FailureKind::Rejected.because(INVALID),
        }
    }
}

impl From<rcgen::Error> for Failure {
    fn from(error: rcgen::Error) -> Self {
        FailureKind::Rejected.because(format!("failed to create the certificate request: {error}"))
    }
}

/// One CA, as one certificate reaches it.
#[derive(Clone)]
pub(super) struct Ca {
    client: HttpClient,
    directory: Uri,
}

impl Ca {
    pub(super) fn new(
        spec: &ACMECertificate,
        ca_pem: Option<&str>,
        tenant: Option<TenantNetworks>,
    ) -> Result<Self, Failure> {
        let url = values::secure_url(spec.directory_url())
            .map_err(|cause| Failure::of_field("directory", cause))?;
        let client = HttpClient::new(&url, ca_pem.map(str::as_bytes), tenant);
        let directory = spec.directory_url().parse::<Uri>();
        Ok(Self {
            client: client.map_err(|cause| Failure::of_field("caRef", cause))?,
            directory: directory.map_err(|error| Failure::of_field("directory", error))?,
        })
    }

    fn builder(&self) -> AccountBuilder {
        Account::builder_with_http(Box::new(self.clone()))
    }

    pub(super) async fn register(
        &self,
        external: Option<ExternalAccountKey>,
        contact: Option<&str>,
    ) -> Result<StoredAccount, Failure> {
        let url = contact.map(mailto);
        let urls: Vec<_> = url.iter().map(String::as_str).collect();
        let new = NewAccount {
            contact: &urls,
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let created = self
            .builder()
            .create(&new, self.directory.to_string(), external.as_ref());
        let (account, credentials) = created.await?;
        Ok(StoredAccount {
            thumbprint: account.key_thumbprint().to_owned(),
            credentials,
            contact: contact.map(str::to_owned),
        })
    }

    /// Reads the directory, which every other request needs.
    pub(super) async fn connect(&self, account: StoredAccount) -> Result<Account, Failure> {
        Ok(self.builder().from_credentials(account.credentials).await?)
    }

    async fn exchange(self, request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, HttpError> {
        let is_directory = *request.uri() == self.directory;
        let mut response = self.client.send(request).await?;
        // The library takes the directory and Retry-After as they are, so they are validated here.
        if is_directory {
            let document: Value = serde_json::from_slice(response.body()).unwrap_or_default();
            if document["newNonce"]
                .as_str()
                .is_none_or(|url| url.parse::<Uri>().is_err())
            {
                let cause = format!(
                    "the response ({}) is not an ACME directory",
                    response.status()
                );
                return Err(HttpError::with_message(&self.directory, &cause));
            }
        }
        let headers = response.headers_mut();
        let seconds = headers
            .get(RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        let (min, max) = RECHECK_SECONDS;
        headers.insert(
            RETRY_AFTER,
            HeaderValue::from(seconds.unwrap_or(max).clamp(min, max)),
        );
        Ok(response)
    }
}

impl instant_acme::HttpClient for Ca {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let ca = self.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let Ok(body) = body.collect().await;
            let response = ca
                .exchange(Request::from_parts(head, body.to_bytes().to_vec()))
                .await
                .map_err(|error| Error::Other(Box::new(error)))?;
            Ok(response.map(Full::<Bytes>::from).into())
        })
    }
}

pub(super) fn mailto(address: &str) -> String {
    format!("mailto:{address}")
}

/// Returns the window in which the CA suggests to renew (RFC 9773), and when to ask again.
pub(super) async fn renewal_window(
    account: &Account,
    id: &CertificateIdentifier<'_>,
) -> Option<(Range<Timestamp>, Duration)> {
    let (info, recheck) = account.renewal_info(id).await.ok()?;
    let window = info.suggested_window;
    let [start, end] =
        [window.start, window.end].map(|time| Timestamp::from_second(time.unix_timestamp()));
    Some((start.ok()?..end.ok()?, recheck))
}

pub(super) async fn new_order(
    account: &Account,
    spec: &ACMECertificate,
    names: &[String],
    replaces: Option<CertificateIdentifier<'static>>,
) -> Result<Order, Failure> {
    let names: Vec<_> = names.iter().cloned().map(Identifier::Dns).collect();
    let request = || match &spec.profile {
        Some(profile) => NewOrder::new(&names).profile(profile),
        None => NewOrder::new(&names),
    };
    if let Some(id) = replaces {
        let failure = match account.new_order(&request().replaces(id)).await {
            Ok(order) => return Ok(order),
            Err(error) => Failure::from(error),
        };
        // The CA may lack the extension, may not know the predecessor, or may have replaced it already.
        if matches!(
            failure.kind,
            FailureKind::Repeatable | FailureKind::RateLimited
        ) {
            return Err(failure);
        }
    }
    Ok(account.new_order(&request()).await?)
}

/// Finds the names because of which the CA refuses an order. Its answer may have them only as prose.
pub(super) async fn refused_names(
    account: &Account,
    spec: &ACMECertificate,
    names: &[String],
) -> BTreeMap<String, String> {
    let mut refused = BTreeMap::new();
    for name in names {
        match new_order(account, spec, std::slice::from_ref(name), None).await {
            Ok(_) => {}
            Err(failure) if failure.kind == FailureKind::Rejected => {
                refused.insert(name.clone(), failure.message);
            }
            Err(_) => break,
        }
    }
    refused
}

/// Takes an order from any state to its chain in PEM format. The caller bounds the time.
pub(super) async fn complete(
    order: &mut Order,
    names: &[String],
    key: &KeyPair,
    dns: Option<&DnsSolver>,
) -> Result<String, Failure> {
    if order.state().status == OrderStatus::Pending {
        if let Some(dns) = dns {
            publish_records(order, dns).await?;
        }
        start_challenges(order, dns.is_some()).await?;
    }
    let mut delay = POLL_DELAY.0;
    loop {
        let status = order.state().status;
        match status {
            OrderStatus::Pending | OrderStatus::Processing => {}
            OrderStatus::Ready => {
                let mut request = CertificateParams::new(names)?;
                request.distinguished_name = DistinguishedName::new();
                let request = request.serialize_request(key)?;
                order.finalize_csr(request.der()).await?;
                delay = POLL_DELAY.0;
            }
            OrderStatus::Valid => return Ok(order.certificate().await?.unwrap_or_default()),
            OrderStatus::Invalid => {
                return Err(invalid_cause(order, dns.is_some()).await);
            }
        }
        tokio::time::sleep(delay).await;
        delay = (delay * 2).min(POLL_DELAY.1);
        order.refresh().await?;
    }
}

/// Publishes the records of all names before any is validated, so that they propagate together.
async fn publish_records(order: &mut Order, dns: &DnsSolver) -> Result<(), Failure> {
    let mut failed = BTreeMap::new();
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status != AuthorizationStatus::Pending {
            continue;
        }
        let name = authorization.identifier().to_string();
        if let Some(challenge) = authorization.challenge(ChallengeType::Dns01)
            && let Err(failure) = dns
                .present(&name, challenge.key_authorization().dns_value())
                .await
        {
            failed.insert(untrusted_message(&name).to_string(), failure.message);
        }
    }
    if !failed.is_empty() {
        // Nothing was validated, so the CA's order is still good.
        return Err(Failure {
            kind: FailureKind::Temporary,
            ..Failure::of_names(failed)
        });
    }
    dns.wait_for_propagation().await;
    Ok(())
}

async fn start_challenges(order: &mut Order, uses_dns: bool) -> Result<(), Failure> {
    let (challenge_type, title) = if uses_dns {
        (ChallengeType::Dns01, "DNS-01")
    } else {
        (ChallengeType::Http01, "HTTP-01")
    };
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status != AuthorizationStatus::Pending {
            continue;
        }
        let name = authorization.identifier().to_string();
        let Some(mut challenge) = authorization.challenge(challenge_type.clone()) else {
            return Err(FailureKind::Rejected
                .because(format!("the CA does not offer the {title} challenge")));
        };
        if challenge.status == ChallengeStatus::Pending
            && let Err(error) = challenge.set_ready().await
        {
            let mut failure = Failure::from(error);
            if failure.kind == FailureKind::Rejected {
                failure.names.insert(name, failure.message.clone());
            }
            return Err(failure);
        }
    }
    Ok(())
}

/// The problem of a challenge says what the CA saw. That of the order often does not.
async fn invalid_cause(order: &mut Order, uses_dns: bool) -> Failure {
    let advice = if uses_dns {
        "Check that the CA sees the zone that gets the record, or raise spec.dns01.propagationTimeout"
    } else {
        "Check that the name resolves to the gateway, and that port 80 is open"
    };
    let of_order = order.state().error.as_ref().map(Failure::from);
    let mut failed = BTreeMap::new();
    let mut authorizations = order.authorizations();
    while let Some(Ok(mut authorization)) = authorizations.next().await {
        if let Ok(state) = authorization.refresh().await
            && let Some(problem) = state
                .challenges
                .iter()
                .find_map(|challenge| challenge.error.as_ref())
        {
            let name = untrusted_message(&state.identifier().to_string()).to_string();
            failed.insert(name, format!("{}. {advice}", Failure::from(problem)));
        }
    }
    match of_order {
        _ if !failed.is_empty() => Failure::of_names(failed),
        Some(failure) => FailureKind::Rejected.because(failure.message),
        None => FailureKind::Rejected.because("the CA reports that the order is invalid"),
    }
}
