//! One attempt to get a certificate. A CA fails an order as a whole, so the attempt orders again without
//! the names that failed.

use std::collections::BTreeMap;
use std::time::Duration;

use instant_acme::{Account, Order};
use jiff::SignedDuration;
use rcgen::KeyPair;
use tokio::time::timeout;
use torii_resource::gateway_api::TLSSecret;
use torii_runtime::clock;

use super::{Worker, delete, expiry};
use crate::acme::ca::{self, Failure, FailureKind};
use crate::acme::dns01::DnsSolver;
use crate::acme::job::References;
use crate::acme::renewal::check_chain;
use crate::acme::state::{self, PendingOrder};

/// Without the time that DNS records may take to propagate.
const ORDER_TIMEOUT: Duration = Duration::from_secs(180);
/// Age at which a pending order is no longer continued.
const MAX_ORDER_AGE: SignedDuration = SignedDuration::from_hours(2);

/// The names that failed, each with the cause.
type LeftOut = BTreeMap<String, String>;

impl Worker {
    pub(super) fn pending_order(&self, thumbprint: &str) -> Option<PendingOrder> {
        let view = self.shared.context.store.view();
        let stored = view.get(&state::order_key(&self.job.name))?;
        let is_recent = clock::now().duration_since(stored.modified.time) < MAX_ORDER_AGE;
        state::decode(stored).filter(|order: &PendingOrder| {
            is_recent && order.request_id == self.request_id && order.thumbprint == thumbprint
        })
    }

    /// Continues the pending order or starts one, and stores its certificate.
    pub(super) async fn order(
        &self,
        references: &References,
        thumbprint: &str,
    ) -> Result<(), Failure> {
        let Some(credentials) = self
            .stored_account()
            .filter(|account| account.thumbprint == thumbprint)
        else {
            return Err(FailureKind::Repeatable.because("the account was replaced"));
        };
        let account = self.ca(references)?.connect(credentials).await?;
        let stored = self.job.stored_certificate();
        let is_current = self.job.current_certificate().is_some();
        let mut pending = self.pending_order(thumbprint);
        let mut left_out = pending
            .as_ref()
            .map(|order| order.left_out.clone())
            .unwrap_or_default();
        loop {
            let names = self.names_without(&left_out);
            let ordered = Box::pin(self.order_once(&account, pending.take(), &left_out));
            let Err(mut failure) = ordered.await else {
                return Ok(());
            };
            if matches!(
                failure.kind,
                FailureKind::Repeatable | FailureKind::UnknownAccount
            ) {
                return Err(failure);
            }
            if failure.names.is_empty() {
                // A limit or a CAA record of a new name must not stop the renewal of the others.
                for name in self.new_names(&names) {
                    left_out.insert(name, failure.message.clone());
                }
            } else {
                left_out.append(&mut failure.names);
                failure.message = Failure::of_names(left_out.clone()).message;
            }
            let working = self.names_without(&left_out);
            let is_better = stored.as_ref().is_none_or(|stored| {
                stored.yields_to(&working, &self.job.spec.dns_names, is_current, clock::now())
            });
            if working.is_empty() || working == names || !is_better {
                return Err(failure);
            }
        }
    }

    fn names_without(&self, left_out: &LeftOut) -> Vec<String> {
        let mut names = self.job.spec.dns_names.clone();
        names.retain(|name| !left_out.contains_key(name));
        names.sort();
        names.dedup();
        names
    }

    /// Returns those of `names` that are not in the Secret.
    fn new_names(&self, names: &[String]) -> Vec<String> {
        match self.job.stored_certificate() {
            Some(stored) => stored.missing(names),
            None => names.to_vec(),
        }
    }

    async fn order_once(
        &self,
        account: &Account,
        pending: Option<PendingOrder>,
        left_out: &LeftOut,
    ) -> Result<(), Failure> {
        let (mut order, key) = if let Some(pending) = pending {
            tracing::info!(certificate = %self.job.name, "continuing certificate order");
            (
                account.order(pending.url).await?,
                KeyPair::from_pem(&pending.key_pem)?,
            )
        } else {
            Box::pin(self.start_order(account, left_out)).await?
        };
        let names = self.names_without(left_out);
        let dns = self.dns.as_ref();
        let limit = ORDER_TIMEOUT + dns.map_or(Duration::ZERO, DnsSolver::propagation_timeout);
        let chain = timeout(limit, Box::pin(ca::complete(&mut order, &names, &key, dns)))
            .await
            .unwrap_or_else(|_| {
                Err(FailureKind::Temporary
                    .because(format!("the order was not completed in {limit:?}")))
            });
        // The CA may still be reading the records of an order that is continued at once.
        let continues = matches!(&chain, Err(failure) if failure.kind == FailureKind::Repeatable);
        if !continues && let Some(dns) = dns {
            dns.clean_up().await;
        }
        self.store_certificate(chain?, &key, left_out).await
    }

    async fn start_order(
        &self,
        account: &Account,
        left_out: &LeftOut,
    ) -> Result<(Order, KeyPair), Failure> {
        tracing::info!(certificate = %self.job.name, "ordering certificate");
        let spec = &self.job.spec;
        let names = self.names_without(left_out);
        let replaces = self
            .job
            .current_certificate()
            .and_then(|current| current.id);
        let order = match ca::new_order(account, spec, &names, replaces).await {
            Ok(order) => order,
            Err(mut failure) => {
                if failure.kind == FailureKind::Rejected && names.len() > 1 {
                    // Each name that is tried counts toward the CA's limit on orders.
                    let new = self.new_names(&names);
                    let suspects = if new.is_empty() { &names } else { &new };
                    failure.names = ca::refused_names(account, spec, suspects).await;
                }
                return Err(failure);
            }
        };
        let key = torii_auth::tls::generate_key()?;
        let pending = PendingOrder {
            request_id: self.request_id.clone(),
            thumbprint: account.key_thumbprint().to_owned(),
            url: order.url().to_owned(),
            key_pem: key.serialize_pem(),
            left_out: left_out.clone(),
        };
        let order_key = state::order_key(&self.job.name);
        let mode = &self.shared.context.mode;
        self.write(|view| {
            state::save(view, mode, &order_key, &pending)
                .into_iter()
                .collect()
        })
        .await?;
        Ok((order, key))
    }

    async fn store_certificate(
        &self,
        chain: String,
        key: &KeyPair,
        left_out: &LeftOut,
    ) -> Result<(), Failure> {
        let issued = check_chain(&chain, key, &self.names_without(left_out), clock::now())
            .map_err(|cause| {
                FailureKind::Rejected.because(format!("the certificate from the CA {cause}"))
            })?;
        let secret = TLSSecret {
            certificate: chain,
            key: key.serialize_pem(),
        };
        // The write ends this task, so it is logged before.
        tracing::info!(certificate = %self.job.name, not_after = expiry(&issued), "received certificate");
        self.write(|view| {
            let status = self.put_status(view, |status| {
                self.describe(Some(&issued), status);
                if left_out.is_empty() {
                    status.error = None;
                    status.failures = None;
                } else {
                    status.error = Some(Failure::of_names(left_out.clone()).message);
                    status.failures = Some(status.failures.unwrap_or(0).saturating_add(1));
                }
            });
            let changes = [
                self.job
                    .put_secret(view, &self.shared.context.mode, &secret),
                status,
                delete(view, &state::order_key(&self.job.name)),
            ];
            changes.into_iter().flatten().collect()
        })
        .await
    }
}
