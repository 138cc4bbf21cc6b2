//! Identifies a proxy process, to distinguish two processes that were started with the same
//! Dataplane file.

use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_runtime::rejection_log::untrusted_message;

/// Maximum length of a process name, in characters.
const MAX_NAME_CHARS: usize = 200;

/// The identity of a proxy process, from its node metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxyInstanceId {
    /// Human-readable process name. Empty if unknown.
    name: String,
    /// Unix time in milliseconds at which it was started with `--replace`, or 0.
    pub(crate) replace_unix_ms: u64,
}

impl ProxyInstanceId {
    /// Reads the identity from node metadata.
    pub(crate) fn from_metadata(metadata: Option<&Struct>) -> Self {
        let field = |key| string_field(dynamic_metadata(metadata?)?, key);
        // Each `kuma-dp` process has its own working directory.
        let from_workdir = || {
            Some(format!(
                "process with workdir {}",
                string_field(metadata?, "workdir")?
            ))
        };
        let name = field("torii.process")
            .map(str::to_owned)
            .or_else(from_workdir)
            .map(|name| name.chars().take(MAX_NAME_CHARS).collect());
        let replace_unix_ms = field("torii.replace").and_then(|value| value.parse().ok());
        Self {
            name: name.unwrap_or_default(),
            replace_unix_ms: replace_unix_ms.unwrap_or_default(),
        }
    }

    /// Returns whether the two are known to be different processes.
    pub(crate) fn is_different(&self, other: &Self) -> bool {
        !self.name.is_empty() && !other.name.is_empty() && self.name != other.name
    }

    /// Returns whether this process keeps the proxy name when `other` claims it.
    pub(crate) fn wins_over(&self, other: &Self) -> bool {
        self.is_different(other) && other.replace_unix_ms <= self.replace_unix_ms
    }

    /// Returns the error message for `other`, which is rejected while this process is connected.
    pub(crate) fn conflict_message(&self, other: &Self) -> String {
        format!(
            "a proxy with this name is already running ({}). Rename this proxy ({}), stop the other one, or start this one with --replace",
            untrusted_message(&self.name),
            untrusted_message(&other.name)
        )
    }
}

fn dynamic_metadata(metadata: &Struct) -> Option<&Struct> {
    match metadata.fields.get("dynamicMetadata")?.kind.as_ref()? {
        Kind::StructValue(dynamic) => Some(dynamic),
        _ => None,
    }
}

fn string_field<'a>(fields: &'a Struct, key: &str) -> Option<&'a str> {
    match fields.fields.get(key)?.kind.as_ref()? {
        Kind::StringValue(text) if !text.is_empty() => Some(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(name: &str, replace_unix_ms: u64) -> ProxyInstanceId {
        ProxyInstanceId {
            name: name.to_owned(),
            replace_unix_ms,
        }
    }

    #[test]
    fn first_process_keeps_name_unless_replaced() {
        let rows = [
            (("a", 0), ("b", 0), true),
            (("a", 0), ("b", 5), false),
            (("b", 5), ("a", 0), true),
            (("b", 5), ("a", 5), true),
            // The same process on another stream, and processes without a name.
            (("a", 0), ("a", 0), false),
            (("", 0), ("b", 0), false),
            (("a", 0), ("", 0), false),
        ];
        for ((first, first_replaces), (second, second_replaces), expected) in rows {
            let first = process(first, first_replaces);
            let second = process(second, second_replaces);
            assert_eq!(first.wins_over(&second), expected, "{first:?} {second:?}");
        }
    }
}
