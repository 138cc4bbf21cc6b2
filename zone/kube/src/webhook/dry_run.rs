//! Asks the control plane whether it would store an object. The writer's own request is sent as a
//! dry run, so the webhook needs no copy of the rules that depend on other resources.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use kube::core::Status;
use kube::core::admission::AdmissionResponse;
use kube::core::response::reason;
use tokio::sync::Semaphore;
use torii_client::ProblemDetails;
use torii_resource::gateway_api::label::ALLOW_UNPROTECTED;
use torii_resource::registry;

use super::routing::RoutingChange;
use crate::connections::ControlPlaneClients;
use crate::control_plane::ControlPlaneClient;

/// Time after which an object is admitted unchecked. It is well within the webhook's timeout, which
/// would also drop the warnings.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of concurrent dry runs, which any client in the cluster can cause.
const MAX_CONCURRENT: usize = 4;
/// The control plane may still lack the policy that the same `kubectl apply` has just written, so a refusal
/// must hold after each of these.
const RECHECK_DELAYS: [Duration; 2] = [Duration::from_millis(250), Duration::from_millis(750)];

/// An object that is valid by itself.
#[derive(Debug)]
pub(super) enum PendingWrite {
    /// One of Kuma's, with the name of its kind and what the writer would send, as JSON.
    Resource(&'static str, String),
    Routing(Box<RoutingChange>),
}

/// A client with the kinds that it gets.
type ClientAndKinds = (ControlPlaneClient, Vec<&'static str>);

/// Sends dry runs to the control planes that objects are written to. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct ControlPlaneChecker {
    targets: Arc<RwLock<Vec<ClientAndKinds>>>,
    permits: Arc<Semaphore>,
}

impl Default for ControlPlaneChecker {
    fn default() -> Self {
        Self {
            targets: Arc::default(),
            permits: Arc::new(Semaphore::new(MAX_CONCURRENT)),
        }
    }
}

impl ControlPlaneChecker {
    /// Replaces the clients.
    pub(crate) fn connect(&self, clients: &ControlPlaneClients) {
        let targets = clients.sync_targets().into_iter().map(|(target, kinds)| {
            let kinds = kinds.iter().map(|kind| kind.name);
            (target.client.clone(), kinds.collect())
        });
        *self.targets.write().unwrap_or_else(PoisonError::into_inner) = targets.collect();
    }

    /// Denies `response` if the control plane would reject the write. If it does not answer, the
    /// object is admitted, and a rejection appears in its status.
    pub(super) async fn check(&self, write: PendingWrite, response: &mut AdmissionResponse) {
        match write {
            PendingWrite::Resource(kind, document) => {
                self.check_resource(kind, document, response).await
            }
            PendingWrite::Routing(change) => self.check_routing(&change, response).await,
        }
    }

    /// Denies only a change that opens protected requests which a zone cannot close, or a match that Envoy
    /// could not serve.
    async fn check_routing(&self, change: &RoutingChange, response: &mut AdmissionResponse) {
        let review = async {
            let mut refusal = self.review(change).await?;
            for delay in RECHECK_DELAYS {
                tokio::time::sleep(delay).await;
                refusal = self.review(change).await?;
            }
            Some(refusal)
        };
        if let Ok(Some(message)) = tokio::time::timeout(TIMEOUT, review).await {
            response.allowed = false;
            response.result = Status::failure(&message, reason::FORBIDDEN).with_code(403);
        }
    }

    /// Returns the message of a refusal.
    async fn review(&self, change: &RoutingChange) -> Option<String> {
        let targets = self
            .targets
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let parent_kind = &registry::by_name(change.parent.kind.as_str())?.descriptor;
        let _permit = self.permits.acquire().await.ok()?;
        // A cluster can have a global control plane, and a zone that gets all other objects.
        let target = match &targets[..] {
            [(global, _), _] if global.has(parent_kind, &change.parent.name).await => global,
            all => &all.last()?.0,
        };
        if change.violations.is_some() && target.has(parent_kind, &change.parent.name).await {
            return change.violations.clone();
        }
        let client = target.reviewing(change.confirmations.clone());
        let result = match &change.document {
            Some(document) => Box::pin(client.dry_run(document.clone())).await,
            None => Box::pin(client.dry_run_delete(change.key.clone())).await,
        };
        let problem = result.err()?.rejection()?.clone();
        Some(format!(
            "{}. With kubectl, confirm it with the annotation {ALLOW_UNPROTECTED}={} on this object",
            problem.detail, problem.confirmation?
        ))
    }

    async fn check_resource(
        &self,
        kind: &'static str,
        document: String,
        response: &mut AdmissionResponse,
    ) {
        let dry_run = async {
            let client = self.client_for(kind)?;
            let _permit = self.permits.acquire().await.ok()?;
            let error = client.dry_run(document).await.err()?;
            error.rejection().cloned()
        };
        let Ok(Some(problem)) = tokio::time::timeout(TIMEOUT, dry_run).await else {
            return;
        };
        let message = problem.summary();
        if awaits_other_object(&problem) {
            let warning = format!("not in effect yet: {message}");
            return response.warnings.get_or_insert_default().push(warning);
        }
        let (code, reason) = match problem.status {
            405 | 409 => (403, reason::FORBIDDEN),
            _ => (422, reason::INVALID),
        };
        response.allowed = false;
        response.result = Status::failure(&message, reason).with_code(code);
    }

    fn client_for(&self, kind: &'static str) -> Option<ControlPlaneClient> {
        let targets = self.targets.read().unwrap_or_else(PoisonError::into_inner);
        let (client, _) = targets.iter().find(|(_, kinds)| kinds.contains(&kind))?;
        Some(client.clone())
    }
}

/// Returns whether an object lacks only its Mesh, or a Mesh the Secrets of its CA. The writer retries
/// these, so that the objects of one `kubectl apply` can be in any order.
fn awaits_other_object(problem: &ProblemDetails) -> bool {
    let mut fields = problem.parameters.iter().map(|invalid| &invalid.field);
    problem.status == 404 || fields.any(|field| field.contains("mtls.backends["))
}
