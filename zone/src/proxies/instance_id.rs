//! Processes that run proxies: two that were started with the same file differ in nothing else. PURE.

use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_runtime::rejection_log::words;

/// Characters that are remembered of what a process is called.
const LONGEST: usize = 200;

/// The process of a proxy, as its node tells.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProxyInstanceId {
    /// Name of the process, in words; empty when the node does not tell.
    name: String,
    /// Time at which it was started to take the place of another one, in milliseconds since 1970; 0: it was not.
    pub(crate) replaces: u64,
}

impl ProxyInstanceId {
    /// From the metadata of a node.
    pub(crate) fn of(metadata: Option<&Struct>) -> Self {
        let said = |key| text(dynamic(metadata?)?, key);
        // Each of Kuma's data planes has a folder of its own.
        let folder = || {
            Some(format!(
                "the one with the folder {}",
                text(metadata?, "workdir")?
            ))
        };
        let name = said("torii.process").map(str::to_owned).or_else(folder);
        let name = name.map(|name| name.chars().take(LONGEST).collect());
        let replaces = said("torii.replace").and_then(|at| at.parse().ok());
        Self {
            name: name.unwrap_or_default(),
            replaces: replaces.unwrap_or_default(),
        }
    }

    /// Whether these are two for certain.
    pub(crate) fn is_other(&self, than: &Self) -> bool {
        !self.name.is_empty() && !than.name.is_empty() && self.name != than.name
    }

    /// Whether this one has a name that `newcomer` wants, and keeps it.
    pub(crate) fn stays(&self, newcomer: &Self) -> bool {
        self.is_other(newcomer) && newcomer.replaces <= self.replaces
    }

    /// Why another one is not served while this one is.
    pub(crate) fn refusal(&self, newcomer: &Self) -> String {
        format!(
            "a proxy of this name runs already: {}. This one is {}: give it another name, stop the other one, or start this \
             one with --replace to take its place",
            words(&self.name),
            words(&newcomer.name)
        )
    }
}

fn dynamic(metadata: &Struct) -> Option<&Struct> {
    match metadata.fields.get("dynamicMetadata")?.kind.as_ref()? {
        Kind::StructValue(dynamic) => Some(dynamic),
        _ => None,
    }
}

fn text<'a>(fields: &'a Struct, key: &str) -> Option<&'a str> {
    match fields.fields.get(key)?.kind.as_ref()? {
        Kind::StringValue(text) if !text.is_empty() => Some(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(name: &str, replaces: u64) -> ProxyInstanceId {
        ProxyInstanceId {
            name: name.to_owned(),
            replaces,
        }
    }

    #[test]
    fn the_first_of_two_processes_stays_unless_the_second_was_started_to_replace_it() {
        let rows = [
            (("a", 0), ("b", 0), true),
            (("a", 0), ("b", 5), false),
            (("b", 5), ("a", 0), true),
            (("b", 5), ("a", 5), true),
            // The same one, on another stream; and those that do not tell.
            (("a", 0), ("a", 0), false),
            (("", 0), ("b", 0), false),
            (("a", 0), ("", 0), false),
        ];
        for ((first, its), (second, wish), stays) in rows {
            let (first, second) = (process(first, its), process(second, wish));
            assert_eq!(first.stays(&second), stays, "{first:?} {second:?}");
        }
    }
}
