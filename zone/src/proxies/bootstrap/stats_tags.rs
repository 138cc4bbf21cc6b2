//! Envoy stats tags for sidecars. They produce the same tags as Kuma's (control-plane-api §11.5).

use serde_json::{Value, json};

/// Tag names and regexes. The first capture group is removed from the stat name, and the last one
/// is the tag value.
///
/// Envoy runs every regex with `std::regex` on every stat that it creates, and a cluster has more
/// than 100 stats. Kuma's regexes cost 20 ms of main thread time per cluster, which delays new
/// services. These are equivalent but nearly free, because Envoy runs a regex that starts with a
/// literal word and a dot only on names with that prefix. Envoy accepts duplicate tag names since
/// 1.24.
///
/// RBAC stats have no such prefix. A failed search restarts at every character even with `^`, which
/// doubles the cost per cluster, so the last regex always matches. Other stats get `listener=""`,
/// which Prometheus treats as no label.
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

/// Returns the tags in bootstrap format.
pub(super) fn all() -> Value {
    to_json(&TAGS)
}

fn to_json(tags: &[(&str, &str)]) -> Value {
    tags.iter()
        .map(|(name, regex)| json!({ "tagName": name, "regex": regex }))
        .collect()
}

#[cfg(test)]
mod tests;
