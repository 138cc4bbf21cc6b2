//! Derives from node metadata the path of the named pipe from which a data plane agent reads
//! Envoy's access log (control-plane-api §11.2, §11.6, §11.7).

use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind;

/// Feature advertised by an agent that reads access logs from a named pipe.
const NAMED_PIPE_FEATURE: &str = "feature-tcp-accesslog-via-named-pipe";
/// Maximum path length without the `.sock` extension. `kuma-dp` truncates its paths to this length
/// to stay below the 108-byte limit for Unix socket paths.
const MAX_STEM_LEN: usize = 98;

/// Returns the path that `kuma-dp` uses for the access log pipe (formerly a socket) in `dir`, or in
/// `/tmp` if `dir` is empty.
pub fn access_log_path(dir: &str, name: &str, mesh: &str) -> String {
    let dir = if dir.is_empty() { "/tmp" } else { dir };
    let stem = format!("{dir}/kuma-al-{name}-{mesh}");
    let stem: String = stem.chars().take(MAX_STEM_LEN).collect();
    format!("{stem}.sock")
}

/// Returns the agent's access log pipe, if it reads one. Kuma 2.4 reports the path, and Kuma 2.13
/// reports the working directory.
pub(crate) fn from_metadata(node_id: &str, metadata: Option<&Struct>) -> Option<String> {
    let metadata = metadata?;
    let text = |key: &str| match metadata.fields.get(key)?.kind.as_ref()? {
        Kind::StringValue(text) => Some(text.as_str()).filter(|text| !text.is_empty()),
        _ => None,
    };
    let Some(Kind::ListValue(features)) = metadata.fields.get("features")?.kind.as_ref() else {
        return None;
    };
    let feature = Kind::StringValue(NAMED_PIPE_FEATURE.to_owned());
    if !features
        .values
        .iter()
        .any(|value| value.kind.as_ref() == Some(&feature))
    {
        return None;
    }
    let (mesh, name) = node_id.split_once('.')?;
    match text("accessLogSocketPath") {
        Some(path) => is_valid_pipe_path(path, name, mesh).then(|| path.to_owned()),
        None => {
            let path = access_log_path(text("workdir").unwrap_or_default(), name, mesh);
            is_valid_pipe_path(&path, name, mesh).then_some(path)
        }
    }
}

/// Returns whether `path` is a valid pipe path for this proxy. Envoy appends to any file that it is
/// configured with, so all other paths must be rejected.
fn is_valid_pipe_path(path: &str, name: &str, mesh: &str) -> bool {
    let Some((dir, file)) = path.rsplit_once('/') else {
        return false;
    };
    let Some(stem) = file.strip_suffix(".sock") else {
        return false;
    };
    let is_clean = !path.chars().any(char::is_control) && !dir.split('/').any(|part| part == "..");
    let full_stem = format!("kuma-al-{name}-{mesh}");
    let truncated = path.chars().count() >= MAX_STEM_LEN && stem.len() > "kuma-al-".len();
    path.starts_with('/')
        && is_clean
        && (stem == full_stem || truncated && full_stem.starts_with(stem))
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::google::protobuf::{ListValue, Value};

    use super::*;

    fn value(kind: Kind) -> Value {
        Value { kind: Some(kind) }
    }

    fn text(text: &str) -> Value {
        value(Kind::StringValue(text.to_owned()))
    }

    fn metadata(features: &[&str], extra: &[(&str, &str)]) -> Struct {
        let features = ListValue {
            values: features.iter().map(|name| text(name)).collect(),
        };
        let mut fields: std::collections::BTreeMap<_, _> = extra
            .iter()
            .map(|(key, value)| ((*key).to_owned(), text(value)))
            .collect();
        fields.insert("features".to_owned(), value(Kind::ListValue(features)));
        Struct { fields }
    }

    fn pipe(features: &[&str], extra: &[(&str, &str)]) -> Option<String> {
        from_metadata("default.gw.one", Some(&metadata(features, extra)))
    }

    #[test]
    fn path_is_reported_path_or_derived_from_workdir() {
        let reported = "/a/kuma-al-gw.one-default.sock";
        let both = [("accessLogSocketPath", reported), ("workdir", "/w")];
        assert_eq!(
            pipe(&[NAMED_PIPE_FEATURE], &both).as_deref(),
            Some(reported)
        );
        assert_eq!(
            pipe(&["feature-delta-grpc", NAMED_PIPE_FEATURE], &both[1..]).as_deref(),
            Some("/w/kuma-al-gw.one-default.sock")
        );
        assert_eq!(
            pipe(&[NAMED_PIPE_FEATURE], &[]).as_deref(),
            Some("/tmp/kuma-al-gw.one-default.sock")
        );
    }

    #[test]
    fn unexpected_paths_are_rejected() {
        for path in [
            "/tmp/harmless/out-of-place.log",
            "/etc/cron.d/x.sock",
            "/a/kuma-al-other-default.sock",
            "/a/../etc/kuma-al-gw.one-default.sock",
            "kuma-al-gw.one-default.sock",
            "/a\n/kuma-al-gw.one-default.sock",
            "/a/kuma-al-gw.sock",
        ] {
            assert_eq!(
                pipe(&[NAMED_PIPE_FEATURE], &[("accessLogSocketPath", path)]),
                None,
                "{path}"
            );
        }
        let long = access_log_path(&format!("/{}", "w".repeat(80)), "gw.one", "default");
        let reported = pipe(&[NAMED_PIPE_FEATURE], &[("accessLogSocketPath", &long)]);
        assert_eq!(
            reported,
            Some(long),
            "a path truncated by the agent must be accepted"
        );
    }

    #[test]
    fn no_pipe_without_advertised_feature() {
        assert_eq!(pipe(&[], &[("accessLogSocketPath", "/a/b.sock")]), None);
        assert_eq!(from_metadata("default.gw", Some(&Struct::default())), None);
        assert_eq!(from_metadata("default.gw", None), None);
        assert_eq!(
            from_metadata("no-mesh", Some(&metadata(&[NAMED_PIPE_FEATURE], &[]))),
            None
        );
    }

    #[test]
    fn long_paths_are_truncated_before_extension() {
        let path = access_log_path("/w", &"n".repeat(200), "default");
        assert_eq!(path.len(), 98 + ".sock".len());
        assert!(path.ends_with("n.sock"));
    }
}
