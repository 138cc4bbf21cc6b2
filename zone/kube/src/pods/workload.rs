//! Finds the workload of a pod, which names its service if no Service selects it (kubernetes §2.4).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{OwnerReference, Time};
use kube::ResourceExt as _;

use super::observed::SlimPod;

/// Returns the name of the pod's Deployment, CronJob or other owner, or the pod's own name if it
/// has no owner.
///
/// The owner's owner is derived from the names that Kubernetes controllers generate, so no API
/// request is needed.
pub(super) fn workload_name(pod: &SlimPod) -> &str {
    let Some(OwnerReference { kind, name, .. }) = pod.owner_references().first() else {
        return pod.metadata.name.as_deref().unwrap_or_default();
    };
    let parent = match kind.as_str() {
        "ReplicaSet" => pod
            .labels()
            .get("pod-template-hash")
            .and_then(|hash| name.strip_suffix(hash.as_str())?.strip_suffix('-')),
        "Job" => cron_job_name(name, pod.creation_timestamp()),
        _ => None,
    };
    parent.unwrap_or(name)
}

/// Returns the name of a Job's CronJob. Such a Job's name ends in its scheduled minute, which must
/// be at most a day before the pod's creation.
fn cron_job_name(job: &str, created: Option<Time>) -> Option<&str> {
    const MINUTES_PER_DAY: i64 = 24 * 60;
    let (name, minute) = job.rsplit_once('-')?;
    let minute: i64 = minute.parse().ok()?;
    let age = created?.0.as_second() / 60 - minute;
    (0..=MINUTES_PER_DAY).contains(&age).then_some(name)
}
