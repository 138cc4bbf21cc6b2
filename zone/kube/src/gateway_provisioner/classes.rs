//! Checks the parameters of each GatewayClass for its status, whether or not it has Gateways.

use tokio::sync::Notify;

use super::references::read_for_class;
use crate::gateway_api::{ClassVerdict, ClassVerdicts, ProvisionerLink};
use crate::gateway_instance::{InstanceContext, failure_backoff};

/// Publishes the verdicts whenever the references change or `parameters_changed` is notified. Never
/// returns.
pub(super) async fn publish_verdicts(
    context: &InstanceContext,
    link: &ProvisionerLink,
    parameters_changed: &Notify,
) {
    let mut references = link.class_references.subscribe();
    let mut backoff = failure_backoff();
    loop {
        let classes = references.borrow_and_update().clone();
        let previous = link.class_verdicts.borrow().clone();
        let mut verdicts = ClassVerdicts::new();
        let mut has_failed = false;
        for (class, reference) in classes {
            let verdict = match Box::pin(read_for_class(context, &reference)).await {
                Ok(parameters) => Some(ClassVerdict {
                    reference,
                    problem: parameters.err(),
                }),
                Err(error) => {
                    tracing::warn!(class, %error, "failed to read the parameters of a GatewayClass; retrying");
                    has_failed = true;
                    previous.get(&class).cloned()
                }
            };
            verdicts.extend(verdict.map(|verdict| (class, verdict)));
        }
        if verdicts != previous {
            link.class_verdicts.send_replace(verdicts);
        }
        if !has_failed {
            backoff = failure_backoff();
        }
        tokio::select! {
            _ = references.changed() => {}
            () = parameters_changed.notified() => {}
            () = backoff.wait(), if has_failed => {}
        }
    }
}
