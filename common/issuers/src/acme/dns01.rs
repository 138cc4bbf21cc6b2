//! Publishes and removes the TXT records of one certificate's DNS-01 challenges.

use std::time::Duration;

use hickory_proto::op::update_message;
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::rdata::tsig::TsigAlgorithm as Algorithm;
use hickory_proto::rr::{Name, RData, Record, RecordSet, TSigner};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Request};
use serde_json::json;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use torii_resource::edge::{ACMECertificate, Dns01, DnsWebhook, Rfc2136, TsigAlgorithm, values};

use super::ca::{Failure, FailureKind};
use super::dns::{DnsError, DnsServer};
use super::job::References;
use crate::{HttpClient, TenantNetworks};

/// In seconds. Short, so that the CA's resolver does not answer a later order with an old value.
const RECORD_TTL: u32 = 10;
/// The permitted clock difference in seconds, as RFC 8945 §10 recommends.
const TSIG_FUDGE: u16 = 300;
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(60);
const DEFAULT_PROPAGATION_TIMEOUT: Duration = Duration::from_secs(60);
const PROPAGATION_POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, PartialEq)]
struct ChallengeRecord {
    name: Name,
    value: String,
    data: RData,
}

#[derive(Clone, Copy)]
enum Action {
    Present,
    Cleanup,
}

pub(super) struct DnsSolver {
    spec: Dns01,
    names: Vec<String>,
    references: References,
    tenant: Option<TenantNetworks>,
    published: Mutex<Vec<ChallengeRecord>>,
}

impl DnsSolver {
    /// Returns `None` for a certificate that uses HTTP-01.
    pub(super) fn new(
        spec: &ACMECertificate,
        references: &References,
        tenant: Option<TenantNetworks>,
    ) -> Option<Self> {
        Some(Self {
            spec: spec.dns01.clone()?,
            names: spec.dns_names.clone(),
            references: references.clone(),
            tenant,
            published: Mutex::default(),
        })
    }

    pub(super) fn propagation_timeout(&self) -> Duration {
        self.spec
            .propagation_timeout
            .and_then(|timeout| timeout.to_std())
            .unwrap_or(DEFAULT_PROPAGATION_TIMEOUT)
    }

    async fn resolver(&self) -> Result<DnsServer, DnsError> {
        match &self.spec.resolver {
            Some(server) => DnsServer::named(server, self.tenant.as_ref()).await,
            None => DnsServer::system().await,
        }
    }

    /// Adds the record that proves `hostname`. Other values stay: a wildcard shares the name with its domain.
    pub(super) async fn present(&self, hostname: &str, value: String) -> Result<(), Failure> {
        let domain = hostname.trim_start_matches("*.");
        // The CA must not choose which names the credential proves.
        if !self
            .names
            .iter()
            .any(|name| name.trim_start_matches("*.") == domain)
        {
            return Err(
                FailureKind::Rejected.because("the CA asks for a name that was not ordered")
            );
        }
        let failed = |error: DnsError| {
            Failure::of_field(
                "dns01.resolver",
                format!("failed to look up _acme-challenge.{domain}: {error}"),
            )
        };
        let resolver = self.resolver().await.map_err(failed)?;
        let name = resolver.challenge_name(domain).await.map_err(failed)?;
        let data = TXT::try_from(value.clone())
            .map(RData::TXT)
            .map_err(|error| Failure::of_field("dns01", format!("invalid TXT record: {error}")))?;
        let record = ChallengeRecord { name, value, data };
        let mut published = self.published.lock().await;
        if !published.contains(&record) {
            self.change(Action::Present, &record).await?;
            published.push(record);
        }
        Ok(())
    }

    /// Asks the authoritative servers, because a resolver would cache the absence of a record. The CA may
    /// reach servers that this host cannot, so the timeout is no failure.
    pub(super) async fn wait_for_propagation(&self) {
        let records = self.published.lock().await.clone();
        let poll = async {
            for record in &records {
                while !self.has_propagated(record).await.unwrap_or(false) {
                    sleep(PROPAGATION_POLL_INTERVAL).await;
                }
            }
        };
        if timeout(self.propagation_timeout(), Box::pin(poll))
            .await
            .is_err()
        {
            tracing::info!(names = ?self.names, "validating although not all name servers have confirmed the records");
        }
    }

    async fn has_propagated(&self, record: &ChallengeRecord) -> Result<bool, DnsError> {
        let resolver = self.resolver().await?;
        for server in resolver
            .name_servers(&record.name, self.tenant.as_ref())
            .await?
        {
            if !server.has(&record.name, &record.data).await {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Removes the published records. One that stays proves nothing for a later order.
    pub(super) async fn clean_up(&self) {
        let records = std::mem::take(&mut *self.published.lock().await);
        for record in &records {
            if let Err(error) = self.change(Action::Cleanup, record).await {
                tracing::warn!(record = %record.name, %error, "failed to remove challenge record");
            }
        }
    }

    async fn change(&self, action: Action, record: &ChallengeRecord) -> Result<(), Failure> {
        if let Some(update) = &self.spec.rfc2136 {
            Box::pin(self.send_update(update, action, record)).await?;
        }
        if let Some(webhook) = &self.spec.webhook {
            Box::pin(self.call_webhook(webhook, action, record)).await?;
        }
        Ok(())
    }

    async fn send_update(
        &self,
        spec: &Rfc2136,
        action: Action,
        record: &ChallengeRecord,
    ) -> Result<(), Failure> {
        const FIELD: &str = "dns01.rfc2136";
        let algorithm = match spec.algorithm {
            None | Some(TsigAlgorithm::Sha256) => Algorithm::HmacSha256,
            Some(TsigAlgorithm::Sha384) => Algorithm::HmacSha384,
            Some(TsigAlgorithm::Sha512) => Algorithm::HmacSha512,
        };
        let key_name = Name::from_ascii(spec.key_name.to_ascii_lowercase())
            .map_err(|error| Failure::of_field(FIELD, error))?;
        let key = self.references.dns_credential.clone();
        let signer = TSigner::new(key, algorithm, key_name, TSIG_FUDGE)
            .map_err(|error| Failure::of_field(FIELD, error))?;
        let failed = |error: DnsError| {
            let name = record.name.to_ascii();
            Failure::of_field(
                FIELD,
                format!("failed to update {name} at {}: {error}", spec.server),
            )
        };
        let server = DnsServer::named(&spec.server, self.tenant.as_ref())
            .await
            .map_err(failed)?;
        let zone = server.zone(&record.name).await.map_err(failed)?;
        let records = RecordSet::from(Record::from_rdata(
            record.name.clone(),
            RECORD_TTL,
            record.data.clone(),
        ));
        let request = match action {
            Action::Present => update_message::append(records, zone, false, false),
            Action::Cleanup => update_message::delete_by_rdata(records, zone, false),
        };
        server.update(request, &signer).await.map_err(failed)
    }

    async fn call_webhook(
        &self,
        spec: &DnsWebhook,
        action: Action,
        record: &ChallengeRecord,
    ) -> Result<(), Failure> {
        const FIELD: &str = "dns01.webhook";
        let path = match action {
            Action::Present => "present",
            Action::Cleanup => "cleanup",
        };
        let url = values::secure_url(&format!("{}/{path}", spec.url.trim_end_matches('/')))
            .map_err(|cause| Failure::of_field(FIELD, cause))?;
        // The owner of a domain chooses the target of its CNAME, which a webhook may pass to a program.
        let fqdn = record.name.to_ascii();
        if fqdn.starts_with('-')
            || !fqdn
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        {
            return Err(Failure::of_field(
                FIELD,
                "the target of the CNAME is not a hostname",
            ));
        }
        let ca_pem = self.references.webhook_ca_pem.as_deref().map(str::as_bytes);
        let client = HttpClient::new(&url, ca_pem, self.tenant.clone())
            .map_err(|cause| Failure::of_field(FIELD, cause))?;
        let mut credential = HeaderValue::from_bytes(&self.references.dns_credential)
            .map_err(|_| Failure::of_field(FIELD, "the Secret must have one line"))?;
        credential.set_sensitive(true);
        let body = json!({"fqdn": fqdn, "value": record.value}).to_string();
        let request = Request::post(url.as_str())
            .header(AUTHORIZATION, credential)
            .header(CONTENT_TYPE, "application/json")
            .body(body.into_bytes())
            .map_err(|error| Failure::of_field(FIELD, error))?;
        let response = client
            .send_within(request, WEBHOOK_TIMEOUT)
            .await
            .map_err(|error| Failure::of_field(FIELD, error))?;
        let status = response.status();
        if !status.is_success() {
            return Err(Failure::of_field(
                FIELD,
                format!("{url} answers {status} for {fqdn}: see its log"),
            ));
        }
        Ok(())
    }
}
