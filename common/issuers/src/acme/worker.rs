//! The task of one certificate. It waits until an order is due, orders until it succeeds, and stores
//! the result. The new Secret then starts the next task.

mod conditions;
mod order;

use std::sync::Arc;
use std::time::Duration;

use instant_acme::ExternalAccountKey;
use jiff::Timestamp;
use tokio::time::{sleep, timeout};
use torii_resource::ResourceKey;
use torii_resource::edge::{ACMEStatus, is_tenant};
use torii_resource::gateway_api::status::ObjectStatus;
use torii_resource::gateway_api::{NamespacedName, SourceMeta};
use torii_runtime::clock;
use torii_store::{Change, View};

use super::ca::{self, Ca, Failure, FailureKind};
use super::dns01::DnsSolver;
use super::job::{Job, References};
use super::renewal::{IssuedCertificate, LONGEST_BACKOFF, retry_delay};
use super::state::{self, StoredAccount};
use crate::context::{key_of, put_object, read, remove};
use crate::workers::GroupLimit;
use crate::{IssuerContext, TenantNetworks};
use conditions::{answers_challenges, is_accepted, is_accepted_as_stored, is_undecided};

const ACTOR: &str = "reconciler acme";
/// How long an order waits for the gateways to have the route of its challenges.
const GATEWAY_TIMEOUT: Duration = Duration::from_secs(30);
const GATEWAY_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Number and delay of the attempts that follow a [`FailureKind::Repeatable`] without a backoff.
const REPEATS: (u32, Duration) = (10, Duration::from_millis(200));
/// Time until the renewal information is read again if the CA did not give it.
const RECHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// Upper bound on a sleep, because the wall clock can jump.
const MAX_SLEEP: Duration = Duration::from_secs(60);

type StatusLookup = Box<dyn Fn(&NamespacedName) -> Option<Arc<ObjectStatus>> + Send + Sync>;

/// What the tasks of all certificates share. The limits are by account.
pub(super) struct Shared {
    pub(super) context: IssuerContext,
    pub(super) certificate_status: StatusLookup,
    pub(super) orders: GroupLimit,
    pub(super) registrations: GroupLimit,
}

struct Worker {
    shared: Arc<Shared>,
    job: Job,
    request_id: String,
    account_id: String,
    /// `None` for the certificate of an administrator.
    tenant: Option<TenantNetworks>,
    /// `None` for HTTP-01.
    dns: Option<DnsSolver>,
}

pub(super) async fn run(shared: Arc<Shared>, job: Job) {
    let tenant = is_tenant(&job.resource).then(|| shared.context.tenant_networks.clone());
    let references = job.references.as_ref().ok();
    let worker = Worker {
        dns: references
            .and_then(|references| DnsSolver::new(&job.spec, references, tenant.clone())),
        tenant,
        request_id: job.spec.request_id(),
        account_id: job.spec.account_id(&job.name.namespace),
        shared,
        job,
    };
    let mut failures = 0_u32;
    if let Some((count, failed_at)) = worker.stored_backoff() {
        failures = count;
        worker.back_off(failures, failed_at).await;
    }
    let mut repeats = 0;
    let mut has_waited = false;
    loop {
        let result = match &worker.job.references {
            Ok(references) => Box::pin(worker.attempt(references, &mut has_waited)).await,
            Err(cause) => worker.report_blocked(cause).await,
        };
        let Err(failure) = result else {
            return;
        };
        if failure.kind == FailureKind::Repeatable && repeats < REPEATS.0 {
            repeats += 1;
            sleep(REPEATS.1).await;
            continue;
        }
        repeats = 0;
        failures = failures.saturating_add(1);
        if failure.kind == FailureKind::RateLimited {
            failures = failures.max(LONGEST_BACKOFF);
        }
        let certificate = &worker.job.name;
        let failed_at = clock::now();
        tracing::warn!(%certificate, error = %failure, retry_in = ?retry_delay(failures), "failed to order certificate");
        if let Err(error) = worker.report_failure(&failure, failures).await {
            tracing::warn!(%certificate, %error, "failed to store ACME status");
        }
        worker.back_off(failures, failed_at).await;
    }
}

impl Worker {
    async fn attempt(&self, references: &References, has_waited: &mut bool) -> Result<(), Failure> {
        let current = self.job.current_certificate();
        let thumbprint = Box::pin(self.register(references)).await?.thumbprint;
        let is_new_thumbprint = self.publish_thumbprint(&thumbprint).await?;
        Box::pin(self.update_contact(references)).await?;
        if self.pending_order(&thumbprint).is_none() {
            if let Some(current) = &current
                && current.missing(&self.job.spec.dns_names).is_empty()
            {
                self.wait_for_renewal(references, current).await?;
            }
            if self.dns.is_none() && (is_new_thumbprint || current.is_none() && !*has_waited) {
                self.wait_for_gateways().await;
                *has_waited = true;
            }
        }
        if self.dns.is_some() && self.tenant.is_some() {
            self.wait_for_permission(current.as_ref()).await?;
        }
        let _permit = self.shared.orders.enter(&self.account_id).await;
        Box::pin(self.order(references, &thumbprint)).await
    }

    /// A client holds the system's CAs and a connection, so a task that waits has none.
    fn ca(&self, references: &References) -> Result<Ca, Failure> {
        Ca::new(
            &self.job.spec,
            references.ca_pem.as_deref(),
            self.tenant.clone(),
        )
    }

    /// Gives an existing account the certificate's contact. A new account would need a new external key.
    async fn update_contact(&self, references: &References) -> Result<(), Failure> {
        let Some(contact) = &self.job.spec.contact else {
            return Ok(());
        };
        let _permit = self.shared.registrations.enter(&self.account_id).await;
        let Some(stored) = self
            .stored_account()
            .filter(|stored| stored.contact.as_ref() != Some(contact))
        else {
            return Ok(());
        };
        let account = self.ca(references)?.connect(stored).await?;
        account
            .update_contacts(&[ca::mailto(contact).as_str()])
            .await?;
        let key = state::account_key(&self.account_id);
        self.write(|view| {
            let Some(mut stored) = view
                .get(&key)
                .and_then(|stored| state::decode::<StoredAccount>(stored))
            else {
                return Vec::new();
            };
            stored.contact = Some(contact.clone());
            state::save(view, &self.shared.context.mode, &key, &stored)
                .into_iter()
                .collect()
        })
        .await
    }

    fn stored_account(&self) -> Option<StoredAccount> {
        state::decode(
            self.shared
                .context
                .store
                .view()
                .get(&state::account_key(&self.account_id))?,
        )
    }

    /// Returns the account, and creates it if there is none.
    async fn register(&self, references: &References) -> Result<StoredAccount, Failure> {
        let _permit = self.shared.registrations.enter(&self.account_id).await;
        if let Some(account) = self.stored_account() {
            return Ok(account);
        }
        let external = self
            .job
            .spec
            .external_account
            .as_ref()
            .zip(references.mac_key.as_ref())
            .map(|(account, key)| ExternalAccountKey::new(account.key_id.clone(), key));
        let account = self
            .ca(references)?
            .register(external, self.job.spec.contact.as_deref())
            .await?;
        let key = state::account_key(&self.account_id);
        self.write(|view| {
            state::save(view, &self.shared.context.mode, &key, &account)
                .into_iter()
                .collect::<Vec<_>>()
        })
        .await?;
        Ok(account)
    }

    /// Lets the gateways answer challenges. Returns whether the thumbprint is new to them.
    async fn publish_thumbprint(&self, thumbprint: &str) -> Result<bool, Failure> {
        let is_new = self
            .status(&self.shared.context.store.view())
            .thumbprint
            .as_deref()
            != Some(thumbprint);
        self.update_status(|status| {
            if is_new {
                (status.thumbprint, status.error) = (Some(thumbprint.to_owned()), None);
            }
        })
        .await?;
        Ok(is_new)
    }

    async fn wait_for_renewal(
        &self,
        references: &References,
        current: &IssuedCertificate,
    ) -> Result<(), Failure> {
        let mut window = None;
        loop {
            let suggestion = async {
                let _permit = self.shared.orders.enter(&self.account_id).await;
                let account = self
                    .ca(references)
                    .ok()?
                    .connect(self.stored_account()?)
                    .await
                    .ok()?;
                ca::renewal_window(&account, current.id.as_ref()?).await
            };
            let mut recheck = RECHECK_INTERVAL;
            if let Some((suggested, delay)) = Box::pin(suggestion).await {
                (window, recheck) = (Some(suggested), delay);
            }
            let time = current.renewal_time(window.as_ref());
            let now = clock::now();
            if time <= now {
                return Ok(());
            }
            self.update_status(|status| {
                status.error = None;
                status.failures = None;
            })
            .await?;
            let next_check = now.checked_add(recheck).unwrap_or(time);
            sleep_until(time.min(next_check)).await;
            if time <= next_check {
                return Ok(());
            }
        }
    }

    /// One failed validation ends an order. A gateway that does not answer must not stop it for good,
    /// because DNS may point to another.
    async fn wait_for_gateways(&self) {
        if !self.wait_for_status(answers_challenges).await {
            tracing::info!(certificate = %self.job.name, "ordering although not all gateways have the challenge route");
        }
    }

    /// A tenant's DNS credential may reach further than its listeners, so a Gateway must confirm that it
    /// serves all names with the Secret. With HTTP-01, the gateways enforce this by not answering.
    async fn wait_for_permission(
        &self,
        current: Option<&IssuedCertificate>,
    ) -> Result<(), Failure> {
        if self.wait_for_status(is_accepted).await {
            return Ok(());
        }
        // One disconnected zone must not let the certificate expire in the others, which have had time to refuse.
        let is_renewal =
            current.is_some_and(|issued| issued.missing(&self.job.spec.dns_names).is_empty());
        let status = (self.shared.certificate_status)(&self.job.name);
        if is_renewal
            && status.is_some_and(|status| is_undecided(&status))
            && is_accepted_as_stored(&self.shared.context.store.view(), &self.job.resource)
        {
            return Ok(());
        }
        Err(Failure::of_field(
            "dnsNames",
            "no Gateway confirms that it serves all names with this Secret: add a listener for each name",
        ))
    }

    /// Returns whether the status meets a condition before the timeout.
    async fn wait_for_status(&self, condition: fn(&ObjectStatus, i64) -> bool) -> bool {
        let generation = SourceMeta::of(&self.job.resource).generation;
        let poll = async {
            loop {
                sleep(GATEWAY_POLL_INTERVAL).await;
                let status = (self.shared.certificate_status)(&self.job.name);
                if status.is_some_and(|status| condition(&status, generation)) {
                    return;
                }
            }
        };
        timeout(GATEWAY_TIMEOUT, poll).await.is_ok()
    }

    /// Reports why nothing can be ordered, and again when that becomes urgent.
    async fn report_blocked(&self, cause: &Failure) -> Result<(), Failure> {
        let block = |status: &mut ACMEStatus| {
            status.thumbprint = None;
            status.error = Some(cause.message.clone());
            status.failures = None;
        };
        self.update_status(block).await?;
        if let Some(stored) = self.job.stored_certificate() {
            sleep_until(stored.alarm_time()).await;
            self.update_status(block).await?;
        }
        Ok(())
    }

    /// Returns the failures since the job's input changed, so that a restart does not end their backoff.
    fn stored_backoff(&self) -> Option<(u32, Timestamp)> {
        let view = self.shared.context.store.view();
        let stored = view.get(&key_of::<ACMEStatus>(&self.job.name))?;
        if self.job.references.is_err() || stored.modified.revision < self.job.changed {
            return None;
        }
        Some((
            self.status(&view).failures?,
            stored.modified.time.min(clock::now()),
        ))
    }

    /// Waits after `failures` attempts in a row, the last of which failed at `failed_at`.
    async fn back_off(&self, failures: u32, failed_at: Timestamp) {
        let mut time = failed_at
            .checked_add(retry_delay(failures))
            .unwrap_or(failed_at);
        if let Some(stored) = self.job.stored_certificate()
            && let Some(deadline) = stored.next_deadline(failed_at)
        {
            time = time.min(deadline);
        }
        sleep_until(time).await;
    }

    /// Stores the cause, and deletes what cannot be used again.
    async fn report_failure(&self, failure: &Failure, failures: u32) -> Result<(), Failure> {
        self.write(|view| {
            let status = self.put_status(view, |status| {
                status.error = Some(failure.message.clone());
                status.failures = Some(failures);
            });
            let lost = match failure.kind {
                FailureKind::Repeatable | FailureKind::Temporary | FailureKind::RateLimited => None,
                FailureKind::Rejected => delete(view, &state::order_key(&self.job.name)),
                // Another certificate may have replaced the account already.
                FailureKind::UnknownAccount => {
                    let account = view.get(&state::account_key(&self.account_id));
                    let is_used = |account: StoredAccount| {
                        Some(account.thumbprint) == self.status(view).thumbprint
                    };
                    account
                        .filter(|account| state::decode(account).is_some_and(is_used))
                        .map(|account| remove(account))
                }
            };
            status.into_iter().chain(lost).collect()
        })
        .await
    }

    /// Returns the stored status if it is about this request, and otherwise an empty one.
    fn status(&self, view: &View) -> ACMEStatus {
        let stored = read::<ACMEStatus>(view, &self.job.name, false);
        let mut status = stored
            .filter(|stored| stored.request_id == self.request_id)
            .unwrap_or_default();
        status.request_id.clone_from(&self.request_id);
        self.describe(self.job.stored_certificate().as_ref(), &mut status);
        status
    }

    /// Sets the fields that are about the certificate in the Secret.
    fn describe(&self, certificate: Option<&IssuedCertificate>, status: &mut ACMEStatus) {
        status.not_after = certificate.map(expiry);
        status.expires_soon = certificate.is_some_and(|stored| stored.alarm_time() <= clock::now());
        status.missing_names = certificate
            .map(|stored| stored.missing(&self.job.spec.dns_names))
            .unwrap_or_default();
    }

    fn put_status(&self, view: &View, edit: impl FnOnce(&mut ACMEStatus)) -> Option<Change> {
        let mut status = self.status(view);
        edit(&mut status);
        put_object::<ACMEStatus>(
            view,
            &self.shared.context.mode,
            &self.job.name,
            [].into(),
            &status,
        )
    }

    async fn update_status(&self, edit: impl Fn(&mut ACMEStatus)) -> Result<(), Failure> {
        self.write(|view| self.put_status(view, &edit).into_iter().collect::<Vec<_>>())
            .await
    }

    /// Commits changes, unless the job is out of date. This task is then about to be ended.
    async fn write(&self, plan: impl Fn(&View) -> Vec<Change>) -> Result<(), Failure> {
        let written = self.shared.context.update(ACTOR, |view| {
            let is_current = self.job.is_current(view);
            (if is_current { plan(view) } else { Vec::new() }, is_current)
        });
        match written.await {
            Ok(true) => Ok(()),
            Ok(false) => {
                Err(FailureKind::Temporary.because("the certificate or its Secret has changed"))
            }
            Err(error) => {
                Err(FailureKind::Repeatable.because(format!("failed to store the order: {error}")))
            }
        }
    }
}

fn delete(view: &View, key: &ResourceKey) -> Option<Change> {
    view.get(key).map(|stored| remove(stored))
}

fn expiry(certificate: &IssuedCertificate) -> String {
    format!("{:.0}", certificate.validity.until)
}

async fn sleep_until(time: Timestamp) {
    while let Ok(remaining) = Duration::try_from(time.duration_since(clock::now()))
        && !remaining.is_zero()
    {
        sleep(remaining.min(MAX_SLEEP)).await;
    }
}
