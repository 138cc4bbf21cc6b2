//! Workload that a pod belongs to: the name of its service when no Service leads to it (kubernetes §2.4).

use jiff::Timestamp;

use super::observed::{SlimMeta, SlimOwner};

/// The Deployment, CronJob or other owner of a pod; without one the pod itself.
///
/// Whoever owns the owner is told by its name, which the controllers of Kubernetes make: nobody has to be asked.
pub(super) fn workload(pod: &SlimMeta) -> &str {
    let Some(SlimOwner { kind, name }) = pod.owner_references.first() else {
        return &pod.name;
    };
    let of_owner = match kind.as_str() {
        "ReplicaSet" => pod
            .labels
            .get("pod-template-hash")
            .and_then(|hash| name.strip_suffix(hash.as_str())?.strip_suffix('-')),
        "Job" => of_cron_job(name, pod.creation_timestamp.as_deref()),
        _ => None,
    };
    of_owner.unwrap_or(name)
}

/// A CronJob names its Jobs after the minute for which they were planned: a day before the pod at most.
fn of_cron_job<'a>(job: &'a str, created: Option<&str>) -> Option<&'a str> {
    const DAY: i64 = 24 * 60;
    let (name, minute) = job.rsplit_once('-')?;
    let minute: i64 = minute.parse().ok()?;
    let created: Timestamp = created?.parse().ok()?;
    let age = created.as_second() / 60 - minute;
    (0..=DAY).contains(&age).then_some(name)
}
