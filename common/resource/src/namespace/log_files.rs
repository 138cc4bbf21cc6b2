//! Finds the files that a policy makes proxies write. A tenant need not own the host of its proxies.

use prost::Message as _;
use torii_proto::kuma::mesh::v1alpha1::HealthCheck;

use crate::edge::ClientTrafficPolicy;
use crate::json_kind::JsonKind as _;
use crate::kinds::{MeshAccessLog, MeshHealthCheck};
use crate::meta::Resource;
use crate::validation::check_root;
use crate::violation::Violations;

const REASON: &str = "is a file on the proxy's host, which a tenant may not write: use /dev/stdout";

/// Returns the fields of a policy that name a log file. Only an administrator may write those. A spec
/// that cannot be decoded has none.
pub fn log_files(resource: &Resource) -> Violations {
    check_root(|checker| {
        for (field, path) in log_paths(resource).unwrap_or_default() {
            checker.reject_if(is_file(&path), &field, REASON);
        }
    })
}

/// Returns whether a log path is set to anything but the proxy's own output.
pub(super) fn is_file(path: &str) -> bool {
    !matches!(path, "" | "/dev/stdout" | "/dev/stderr")
}

/// Returns `(field, path)` for each log of a policy.
fn log_paths(resource: &Resource) -> Option<Vec<(String, String)>> {
    let spec: &[u8] = &resource.spec;
    let mut paths = Vec::new();
    match resource.key.kind.as_str() {
        "ClientTrafficPolicy" => {
            let log = ClientTrafficPolicy::decode(spec).ok()?.access_log?;
            paths.push(("spec.accessLog.path".to_owned(), log.path?));
        }
        "HealthCheck" => {
            let conf = HealthCheck::decode(spec).ok()?.conf?;
            paths.push(("conf.eventLogPath".to_owned(), conf.event_log_path));
        }
        "MeshAccessLog" => {
            let policy = MeshAccessLog::decode(spec).ok()?;
            for (field, backend) in policy.backends() {
                if let Some(file) = &backend.file {
                    paths.push((format!("{field}.file.path"), file.path.clone()));
                }
            }
        }
        "MeshHealthCheck" => {
            let policy = MeshHealthCheck::decode(spec).ok()?;
            for (index, item) in policy.to.into_iter().enumerate() {
                if let Some(path) = item.default.event_log_path {
                    paths.push((format!("spec.to[{index}].default.eventLogPath"), path));
                }
            }
        }
        _ => {}
    }
    Some(paths)
}
