//! The named pipe from which a data plane reads its Envoy's access log, as the node's metadata tells
//! (control-plane-api §11.2, §11.6, §11.7).

use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind;

/// Said by a data plane that reads such a pipe.
const FEATURE: &str = "feature-tcp-accesslog-via-named-pipe";
/// Longest path before its ending: that of a socket must stay below 108.
const STEM_MAX: usize = 98;

/// Path at which Kuma's data planes have the pipe, or before it a socket, in a folder; in `/tmp` when there is none.
pub fn access_log_path(folder: &str, name: &str, mesh: &str) -> String {
    let folder = if folder.is_empty() { "/tmp" } else { folder };
    let stem = format!("{folder}/kuma-al-{name}-{mesh}");
    let stem: String = stem.chars().take(STEM_MAX).collect();
    format!("{stem}.sock")
}

/// The pipe of the data plane with this node, if it reads one: 2.4 says its path, 2.13 the folder.
pub(crate) fn of(node_id: &str, metadata: Option<&Struct>) -> Option<String> {
    let metadata = metadata?;
    let text = |key: &str| match metadata.fields.get(key)?.kind.as_ref()? {
        Kind::StringValue(text) => Some(text.as_str()).filter(|text| !text.is_empty()),
        _ => None,
    };
    let Some(Kind::ListValue(features)) = metadata.fields.get("features")?.kind.as_ref() else {
        return None;
    };
    let feature = Kind::StringValue(FEATURE.to_owned());
    if !features
        .values
        .iter()
        .any(|value| value.kind.as_ref() == Some(&feature))
    {
        return None;
    }
    let (mesh, name) = node_id.split_once('.')?;
    match text("accessLogSocketPath") {
        Some(path) => is_pipe_of(path, name, mesh).then(|| path.to_owned()),
        None => {
            let path = access_log_path(text("workdir").unwrap_or_default(), name, mesh);
            is_pipe_of(&path, name, mesh).then_some(path)
        }
    }
}

/// Whether a data plane can have made this path for its pipe. Envoy appends to whatever file it is told, so no other name
/// than that of the proxy's own pipe is passed on.
fn is_pipe_of(path: &str, name: &str, mesh: &str) -> bool {
    let Some((folder, file)) = path.rsplit_once('/') else {
        return false;
    };
    let Some(stem) = file.strip_suffix(".sock") else {
        return false;
    };
    let plain = !path.chars().any(char::is_control) && !folder.split('/').any(|part| part == "..");
    let whole = format!("kuma-al-{name}-{mesh}");
    let cut = path.chars().count() >= STEM_MAX && stem.len() > "kuma-al-".len();
    path.starts_with('/') && plain && (stem == whole || cut && whole.starts_with(stem))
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

    fn metadata(features: &[&str], more: &[(&str, &str)]) -> Struct {
        let features = ListValue {
            values: features.iter().map(|name| text(name)).collect(),
        };
        let mut fields: std::collections::BTreeMap<_, _> = more
            .iter()
            .map(|(key, value)| ((*key).to_owned(), text(value)))
            .collect();
        fields.insert("features".to_owned(), value(Kind::ListValue(features)));
        Struct { fields }
    }

    fn pipe(features: &[&str], more: &[(&str, &str)]) -> Option<String> {
        of("default.gw.one", Some(&metadata(features, more)))
    }

    #[test]
    fn the_path_is_the_one_said_or_that_of_the_working_folder() {
        let said = "/a/kuma-al-gw.one-default.sock";
        let both = [("accessLogSocketPath", said), ("workdir", "/w")];
        assert_eq!(pipe(&[FEATURE], &both).as_deref(), Some(said));
        assert_eq!(
            pipe(&["feature-delta-grpc", FEATURE], &both[1..]).as_deref(),
            Some("/w/kuma-al-gw.one-default.sock")
        );
        assert_eq!(
            pipe(&[FEATURE], &[]).as_deref(),
            Some("/tmp/kuma-al-gw.one-default.sock")
        );
    }

    #[test]
    fn a_path_that_no_data_plane_makes_is_not_passed_on() {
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
                pipe(&[FEATURE], &[("accessLogSocketPath", path)]),
                None,
                "{path}"
            );
        }
        let long = access_log_path(&format!("/{}", "w".repeat(80)), "gw.one", "default");
        let said = pipe(&[FEATURE], &[("accessLogSocketPath", &long)]);
        assert_eq!(said, Some(long), "cut as data planes cut it");
    }

    #[test]
    fn a_data_plane_that_does_not_say_that_it_reads_has_none() {
        assert_eq!(pipe(&[], &[("accessLogSocketPath", "/a/b.sock")]), None);
        assert_eq!(of("default.gw", Some(&Struct::default())), None);
        assert_eq!(of("default.gw", None), None);
        assert_eq!(of("no-mesh", Some(&metadata(&[FEATURE], &[]))), None);
    }

    #[test]
    fn long_paths_are_cut_before_their_ending() {
        let path = access_log_path("/w", &"n".repeat(200), "default");
        assert_eq!(path.len(), 98 + ".sock".len());
        assert!(path.ends_with("n.sock"));
    }
}
