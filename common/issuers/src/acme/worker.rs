//! The task of one certificate. It waits until an order is due, orders until it succeeds, and stores
//! the result. The new Secret then starts the next task.

use std::sync::Arc;
use std::time::Duration;

use instant_acme::ExternalAccountKey;
use jiff::{SignedDuration, Timestamp};
use rcgen::KeyPair;
use tokio::time::{sleep, timeout};
use torii_resource::ResourceKey;
use torii_resource::edge::{ACMEStatus, is_tenant};
use torii_resource::gateway_api::status::{
    ACCEPTED, ApiCondition, ApiConditionStatus, ISSUED, ObjectStatus, PROGRAMMED, find,
};
use torii_resource::gateway_api::{NamespacedName, SourceMeta, TLSSecret};
use torii_runtime::clock;
use torii_store::{Change, View};

use super::ca::{self, Ca, Failure, FailureKind};
use super::job::{Job, References};
use super::renewal::{IssuedCertificate, check_chain, retry_delay};
use super::state::{self, PendingOrder, StoredAccount};
use crate::IssuerContext;
use crate::context::{put_object, read, remove};
use crate::workers::GroupLimit;

const ACTOR: &str = "reconciler acme";
/// How long an order waits for the gateways to have the route of its challenges.
const GATEWAY_TIMEOUT: Duration = Duration::from_secs(30);
const GATEWAY_POLL_INTERVAL: Duration = Duration::from_millis(250);
const ORDER_TIMEOUT: Duration = Duration::from_secs(180);
/// Age at which a pending order is no longer continued.
const MAX_ORDER_AGE: SignedDuration = SignedDuration::from_hours(2);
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
}

pub(super) async fn run(shared: Arc<Shared>, job: Job) {
    let worker = Worker {
        request_id: job.spec.request_id(),
        account_id: job.spec.account_id(&job.name.namespace),
        shared,
        job,
    };
    let (mut failures, mut repeats) = (0, 0);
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
        (failures, repeats) = (failures + 1, 0);
        let (certificate, delay) = (&worker.job.name, retry_delay(failures));
        tracing::warn!(%certificate, error = %failure, retry_in = ?delay, "failed to order certificate");
        if let Err(error) = worker.report_failure(&failure).await {
            tracing::warn!(%certificate, %error, "failed to store ACME status");
        }
        sleep(delay).await;
    }
}

impl Worker {
    async fn attempt(&self, references: &References, has_waited: &mut bool) -> Result<(), Failure> {
        let Job { resource, spec, .. } = &self.job;
        let tenant = is_tenant(resource).then(|| self.shared.context.tenant_networks.clone());
        let ca = Ca::new(spec, references.ca_pem.as_deref(), tenant)?;
        let current = self.job.current_certificate();
        let thumbprint = self.register(&ca, references).await?.thumbprint;
        let is_new_thumbprint = self.publish_thumbprint(&thumbprint).await?;
        if self.pending_order(&thumbprint).is_none() {
            if let Some(current) = &current {
                self.wait_for_renewal(&ca, current).await?;
            }
            if is_new_thumbprint || current.is_none() && !*has_waited {
                self.wait_for_gateways().await;
                *has_waited = true;
            }
        }
        let _permit = self.shared.orders.enter(&self.account_id).await;
        let ordered = timeout(ORDER_TIMEOUT, self.order(&ca, &thumbprint, current)).await;
        ordered.unwrap_or_else(|_| {
            Err(FailureKind::Temporary.because("the CA has not completed the order in 3 minutes"))
        })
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
    async fn register(&self, ca: &Ca, references: &References) -> Result<StoredAccount, Failure> {
        let _permit = self.shared.registrations.enter(&self.account_id).await;
        if let Some(account) = self.stored_account() {
            return Ok(account);
        }
        let external = self
            .job
            .spec
            .external_account
            .as_ref()
            .zip(references.mac_key.as_ref());
        let external =
            external.map(|(account, key)| ExternalAccountKey::new(account.key_id.clone(), key));
        let account = ca.register(external).await?;
        let key = state::account_key(&self.account_id);
        self.write(|view| {
            Vec::from_iter(state::save(view, &self.shared.context.mode, &key, &account))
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

    async fn wait_for_renewal(&self, ca: &Ca, current: &IssuedCertificate) -> Result<(), Failure> {
        let mut window = None;
        loop {
            let suggestion = async {
                let account = ca.connect(self.stored_account()?).await.ok()?;
                ca::renewal_window(&account, current.id.as_ref()?).await
            };
            let mut recheck = RECHECK_INTERVAL;
            if let Some((suggested, delay)) = suggestion.await {
                (window, recheck) = (Some(suggested), delay);
            }
            let (time, now) = (current.renewal_time(window.as_ref()), clock::now());
            if time <= now {
                return Ok(());
            }
            self.update_status(|status| status.error = None).await?;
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
        let generation = SourceMeta::of(&self.job.resource).generation;
        let poll = async {
            loop {
                sleep(GATEWAY_POLL_INTERVAL).await;
                let status = (self.shared.certificate_status)(&self.job.name);
                if status.is_some_and(|status| answers_challenges(&status, generation)) {
                    return;
                }
            }
        };
        if timeout(GATEWAY_TIMEOUT, poll).await.is_err() {
            tracing::info!(certificate = %self.job.name, "ordering although not all gateways have the challenge route");
        }
    }

    fn pending_order(&self, thumbprint: &str) -> Option<PendingOrder> {
        let view = self.shared.context.store.view();
        let stored = view.get(&state::order_key(&self.job.name))?;
        let is_recent = clock::now().duration_since(stored.modified.time) < MAX_ORDER_AGE;
        state::decode(stored).filter(|order: &PendingOrder| {
            is_recent && order.request_id == self.request_id && order.thumbprint == thumbprint
        })
    }

    /// Continues the pending order or starts one, and stores its certificate.
    async fn order(
        &self,
        ca: &Ca,
        thumbprint: &str,
        current: Option<IssuedCertificate>,
    ) -> Result<(), Failure> {
        let (Job { name, spec, .. }, mode) = (&self.job, &self.shared.context.mode);
        let account = self
            .stored_account()
            .filter(|account| account.thumbprint == thumbprint);
        let account =
            account.ok_or_else(|| FailureKind::Repeatable.because("the account was replaced"))?;
        let account = ca.connect(account).await?;
        let order_key = state::order_key(name);
        let (mut order, key) = if let Some(pending) = self.pending_order(thumbprint) {
            tracing::info!(certificate = %name, "continuing certificate order");
            (
                account.order(pending.url).await?,
                KeyPair::from_pem(&pending.key_pem)?,
            )
        } else {
            tracing::info!(certificate = %name, "ordering certificate");
            let order =
                ca::new_order(&account, spec, current.and_then(|current| current.id)).await?;
            let key = KeyPair::generate()?;
            let pending = PendingOrder {
                request_id: self.request_id.clone(),
                thumbprint: thumbprint.to_owned(),
                url: order.url().to_owned(),
                key_pem: key.serialize_pem(),
            };
            self.write(|view| Vec::from_iter(state::save(view, mode, &order_key, &pending)))
                .await?;
            (order, key)
        };
        let chain = ca::complete(&mut order, &spec.dns_names, &key).await?;
        let issued = check_chain(&chain, &key, &spec.dns_names, clock::now()).map_err(|cause| {
            FailureKind::Rejected.because(format!("the certificate from the CA {cause}"))
        })?;
        let secret = TLSSecret {
            certificate: chain,
            key: key.serialize_pem(),
        };
        let not_after = expiry(&issued);
        // The write ends this task, so it is logged before.
        tracing::info!(certificate = %name, not_after, "received certificate");
        self.write(|view| {
            let status = self.put_status(view, |status| {
                (status.not_after, status.error) = (Some(not_after.clone()), None)
            });
            let changes = [
                self.job.put_secret(view, mode, &secret),
                status,
                delete(view, &order_key),
            ];
            changes.into_iter().flatten().collect()
        })
        .await
    }

    async fn report_blocked(&self, cause: &str) -> Result<(), Failure> {
        self.update_status(|status| {
            (status.thumbprint, status.error) = (None, Some(cause.to_owned()))
        })
        .await
    }

    /// Stores the cause, and deletes what cannot be used again.
    async fn report_failure(&self, failure: &Failure) -> Result<(), Failure> {
        self.write(|view| {
            let status =
                self.put_status(view, |status| status.error = Some(failure.message.clone()));
            let lost = match failure.kind {
                FailureKind::Repeatable | FailureKind::Temporary => None,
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
        ACMEStatus {
            request_id: self.request_id.clone(),
            not_after: self.job.stored_certificate().as_ref().map(expiry),
            ..stored
                .filter(|stored| stored.request_id == self.request_id)
                .unwrap_or_default()
        }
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
        self.write(|view| Vec::from_iter(self.put_status(view, &edit)))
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

/// Returns whether every gateway of a certificate has the route of its challenges. Until a zone knows
/// the thumbprint, the certificate is not accepted, or still has the failure from before.
fn answers_challenges(status: &ObjectStatus, generation: i64) -> bool {
    let is_ready = |conditions: &[ApiCondition]| {
        let holds = |r#type| find(conditions, r#type).is_some_and(ApiCondition::holds);
        let has_failed = find(conditions, ISSUED)
            .is_some_and(|issued| issued.status == ApiConditionStatus::False);
        holds(ACCEPTED) && holds(PROGRAMMED) && !has_failed
    };
    status.observed_generation == generation
        && !status.parents.is_empty()
        && status
            .parents
            .iter()
            .all(|parent| is_ready(&parent.conditions))
}

#[cfg(test)]
mod tests {
    use torii_resource::gateway_api::ParentRef;
    use torii_resource::gateway_api::status::ParentStatus;

    use super::*;

    #[test]
    fn order_waits_for_every_gateway() {
        let answers = |generation, parents: &[&[(&str, bool)]]| {
            let parents = parents.iter().map(|conditions| ParentStatus {
                parent_ref: ParentRef::default(),
                gateway: String::new(),
                conditions: conditions
                    .iter()
                    .map(|(r#type, holds)| ApiCondition::new(r#type, *holds, "", ""))
                    .collect(),
            });
            let status = ObjectStatus {
                observed_generation: generation,
                parents: parents.collect(),
                ..ObjectStatus::default()
            };
            answers_challenges(&status, 2)
        };
        let ready: &[_] = &[(ACCEPTED, true), (PROGRAMMED, true)];
        assert!(answers(2, &[ready, ready]));
        assert!(!answers(1, &[ready]));
        assert!(!answers(2, &[]));
        assert!(!answers(2, &[ready, &[(ACCEPTED, true)]]));
        assert!(!answers(2, &[&[(ACCEPTED, false), (PROGRAMMED, true)]]));
        assert!(!answers(
            2,
            &[&[(ACCEPTED, true), (PROGRAMMED, true), (ISSUED, false)]]
        ));
    }
}
