//! Tags of a sidecar's statistics, the same as with Kuma (control-plane-api §11.5).

use serde_json::{Value, json};

/// Name of each tag, and its regex: the first group is taken out of the statistic's name, the last one is the tag's value.
///
/// Envoy tries all of them, with `std::regex`, on every statistic that it makes, and a cluster has more than a hundred. As Kuma
/// writes them, they take 20 ms of Envoy's main thread for each cluster, and so long does a new service wait. These find the same
/// for next to nothing: one that begins with a whole word up to a dot is tried only on names that begin so. Envoy takes a name of a tag
/// more than once since 1.24.
///
/// Statistics of permissions have no such word. A search that finds nothing is begun anew at every letter, `^` or not, which doubles what a
/// cluster costs; so the last regex always finds something. Other statistics get `listener=""` by it, which to Prometheus is no label.
const TAGS: [(&str, &str); 9] = [
    ("name", r"^grpc\.((.+)\.)"),
    ("status", r"^grpc\..*streams_closed(_([0-9]+))"),
    ("kafka_name", r"^kafka\.((\S*[0-9])\.)"),
    ("kafka_type", r"^kafka\..*\.(.*?(?=_duration|$))"),
    ("worker", r"^listener\..*?(worker_([0-9]+)\.)"),
    ("worker", r"^listener_manager\.(worker_([0-9]+)\.)"),
    ("worker", r"^server\.(worker_([0-9]+)\.)"),
    (
        "worker",
        r"^thread_local_cluster_manager\.(worker_([0-9]+)\.)",
    ),
    ("listener", r"^(?:(?!cluster\.)((.+?)\.)rbac\.)?"),
];

/// Returns the tags as a bootstrap has them.
pub(super) fn all() -> Value {
    written(&TAGS)
}

fn written(tags: &[(&str, &str)]) -> Value {
    let tags = tags.iter();
    tags.map(|(name, regex)| json!({ "tagName": name, "regex": regex }))
        .collect()
}

#[cfg(test)]
mod tests;
