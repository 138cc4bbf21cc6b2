//! Finds the workload of a pod, which names its service if no Service selects it (kubernetes §2.4).

use jiff::Timestamp;

use super::observed::{SlimMeta, SlimOwner};

/// Returns the name of the pod's Deployment, CronJob or other owner, or the pod's own name if it
/// has no owner.
///
/// The owner's owner is derived from the names that Kubernetes controllers generate, so no API
/// request is needed.
pub(super) fn workload_name(pod: &SlimMeta) -> &str {
    let Some(SlimOwner { kind, name }) = pod.owner_references.first() else {
        return &pod.name;
    };
    let parent = match kind.as_str() {
        "ReplicaSet" => pod
            .labels
            .get("pod-template-hash")
            .and_then(|hash| name.strip_suffix(hash.as_str())?.strip_suffix('-')),
        "Job" => cron_job_name(name, pod.creation_timestamp.as_deref()),
        _ => None,
    };
    parent.unwrap_or(name)
}

/// Returns the name of a Job's CronJob. Such a Job's name ends in its scheduled minute, which must
/// be at most a day before the pod's creation.
fn cron_job_name<'a>(job: &'a str, created: Option<&str>) -> Option<&'a str> {
    const MINUTES_PER_DAY: i64 = 24 * 60;
    let (name, minute) = job.rsplit_once('-')?;
    let minute: i64 = minute.parse().ok()?;
    let created: Timestamp = created?.parse().ok()?;
    let age = created.as_second() / 60 - minute;
    (0..=MINUTES_PER_DAY).contains(&age).then_some(name)
}
