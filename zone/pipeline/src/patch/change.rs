//! The two ways to change a message: merging another message into it, and JSON Patch (RFC 6902).

mod secrets;

use json_patch::PatchOperation;
use json_patch::jsonptr::{Pointer, PointerBuf};
use serde_json::{Map, Value};

use torii_proto::descriptor;
use torii_resource::format::envoy;
use torii_resource::redact::mask_envoy_message;

/// Maximum nesting of what a JSON Patch writes, because messages are converted recursively.
const MAX_DEPTH: usize = 64;
/// Maximum size of a message after a `copy`. Each one can double it, so a short patch could otherwise
/// use up the zone's memory.
const MAX_BYTES_AFTER_COPY: usize = 256 << 10;

/// The text of a patch.
#[derive(Clone, Copy)]
pub(super) struct PatchText<'a> {
    pub(super) text: &'a str,
    /// Whether the text is a list of JSON Patch operations instead of an Envoy message.
    pub(super) is_json_patch: bool,
}

/// A parsed change to messages.
pub(super) enum MessageChange {
    Merge(Box<descriptor::Patch>),
    Json(Vec<PatchOperation>),
}

impl MessageChange {
    /// Parses the text. `merge` parses it if it is an Envoy message.
    pub(super) fn parse(
        value: PatchText<'_>,
        merge: impl FnOnce(&str) -> Result<descriptor::Patch, String>,
    ) -> Result<Self, String> {
        if value.is_json_patch {
            let operations = serde_json::from_str(value.text);
            operations
                .map(Self::Json)
                .map_err(|error| error.to_string())
        } else {
            merge(value.text).map(|patch| Self::Merge(Box::new(patch)))
        }
    }

    /// Changes an encoded message with this full name. Returns `None` if nothing changes.
    pub(super) fn apply(&self, message: &str, body: &[u8]) -> Result<Option<Vec<u8>>, String> {
        let operations = match self {
            Self::Merge(patch) => return patch.apply(body).map_err(|error| error.to_string()),
            Self::Json(operations) => operations,
        };
        let before = descriptor::to_json(message, body).map_err(|error| error.to_string())?;
        let patched = |mut json: Value| {
            let mut size = body.len();
            for (index, operation) in operations.iter().enumerate() {
                if let Err(reason) = apply_operation(&mut json, operation.clone(), &mut size) {
                    return Err(format!("operation {index} failed: {reason}"));
                }
            }
            Ok(json)
        };
        let masked = || {
            let mut json = before.clone();
            mask_envoy_message(message, &mut json);
            json
        };
        if operations.iter().any(secrets::can_relocate) {
            let original = masked();
            let allowed = secrets::masked_fields(&original);
            if !secrets::masked_fields(&patched(original)?).is_subset(&allowed) {
                return Err("must not put a secret into another field: copy or move only values that `torii inspect proxy` does not mask".to_owned());
            }
        }
        let json = patched(before.clone())?;
        if json == before {
            return Ok(None);
        }
        // The slower parser also accepts durations such as `5m`.
        let parse = |json: &Value| {
            descriptor::from_json(message, json)
                .or_else(|_| envoy::parse_message(message, &json.to_string()))
        };
        if let Ok(encoded) = parse(&json) {
            return Ok(Some(encoded));
        }
        // The parser quotes values, and viewers can read the problems of a patch.
        Err(match parse(&patched(masked())?) {
            Err(error) => without_values(&error),
            Ok(_) => format!("the result is not a valid {message}"),
        })
    }
}

/// Removes the long quoted texts from a parser's error, because a patch may contain a private key.
fn without_values(error: &str) -> String {
    const MAX_QUOTED_BYTES: usize = 40;
    match error.split_once('"') {
        Some((start, rest))
            if rest.len() > MAX_QUOTED_BYTES
                && rest.find('"').is_none_or(|end| end > MAX_QUOTED_BYTES) =>
        {
            let (_, end) = rest.rsplit_once('"').unwrap_or_default();
            format!("{start}\"...\"{end}")
        }
        _ if error.contains("PRIVATE KEY") => {
            "a field has a private key where an object is expected".to_owned()
        }
        _ => error.to_owned(),
    }
}

/// Applies an operation with Kuma's extensions to RFC 6902: a negative index counts from the end of
/// a list, `add` creates missing parents, and `remove` ignores a missing path. Default values are
/// missing in the JSON of a message, so patches depend on these.
///
/// `size` is that of the message in bytes, with what has been copied into it.
fn apply_operation(
    json: &mut Value,
    mut operation: PatchOperation,
    size: &mut usize,
) -> Result<(), String> {
    let is_copy = matches!(operation, PatchOperation::Copy(_));
    check_depth(operation.path(), &Value::Null)?;
    match &mut operation {
        PatchOperation::Add(add) => {
            check_depth(&add.path, &add.value)?;
            add.path = resolve_indexes(json, &add.path, true);
            create_parents(json, &add.path);
        }
        PatchOperation::Remove(remove) => {
            remove.path = resolve_indexes(json, &remove.path, false);
            if json.pointer(remove.path.as_str()).is_none() {
                return Ok(());
            }
        }
        PatchOperation::Replace(replace) => {
            check_depth(&replace.path, &replace.value)?;
            replace.path = resolve_indexes(json, &replace.path, false);
        }
        PatchOperation::Move(json_patch::MoveOperation { from, path })
        | PatchOperation::Copy(json_patch::CopyOperation { from, path }) => {
            *from = resolve_indexes(json, from, false);
            *path = resolve_indexes(json, path, true);
            let value = json.pointer(from.as_str()).unwrap_or(&Value::Null);
            check_depth(path, value)?;
            if is_copy {
                *size += value.to_string().len();
                if *size > MAX_BYTES_AFTER_COPY {
                    return Err(format!(
                        "a copy cannot make a message larger than {MAX_BYTES_AFTER_COPY} bytes: use add with a value"
                    ));
                }
            }
        }
        PatchOperation::Test(_) => {}
    }
    let result = json_patch::patch(json, std::slice::from_ref(&operation));
    result.map_err(|error| format!("'{}': {}", error.path, error.kind))
}

/// Checks that `value` is not nested too deeply if it is at `path`.
fn check_depth(path: &Pointer, value: &Value) -> Result<(), String> {
    (path.count() + depth(value) <= MAX_DEPTH)
        .then_some(())
        .ok_or_else(|| format!("the path and its value are more than {MAX_DEPTH} levels deep"))
}

fn depth(value: &Value) -> usize {
    let deepest = match value {
        Value::Array(items) => items.iter().map(depth).max(),
        Value::Object(fields) => fields.values().map(depth).max(),
        _ => None,
    };
    deepest.map_or(0, |below| below + 1)
}

/// Replaces negative list indexes. If the path is where a value `is_inserted`, a final `-1` appends.
fn resolve_indexes(json: &Value, path: &Pointer, is_inserted: bool) -> PointerBuf {
    let mut resolved = PointerBuf::new();
    for (position, token) in path.tokens().enumerate() {
        let inserts = is_inserted && position + 1 == path.count();
        let from_end = token.encoded().strip_prefix('-');
        let index = from_end.and_then(|digits| {
            let items = json.pointer(resolved.as_str())?.as_array()?;
            (items.len() + usize::from(inserts)).checked_sub(digits.parse().ok()?)
        });
        match index {
            Some(index) => resolved.push_back(index),
            None => resolved.push_back(token),
        }
    }
    resolved
}

/// Creates the missing objects and lists that contain `path`.
fn create_parents(json: &mut Value, path: &Pointer) {
    let mut parent = json;
    for (token, next) in path.tokens().zip(path.tokens().skip(1)) {
        let empty = if next.to_index().is_ok() {
            Value::Array(Vec::new())
        } else {
            Value::Object(Map::new())
        };
        parent = match (parent, token.encoded().parse::<usize>()) {
            (Value::Object(fields), _) => fields.entry(token.decoded()).or_insert(empty),
            (Value::Array(items), Ok(index)) if index <= items.len() => {
                if index == items.len() {
                    items.push(empty);
                }
                &mut items[index]
            }
            // The operation reports the invalid path.
            _ => return,
        };
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn patched(mut json: Value, operation: Value) -> Result<Value, String> {
        let operation = serde_json::from_value(operation).unwrap();
        apply_operation(&mut json, operation, &mut 0).map(|()| json)
    }

    #[test]
    fn nesting_is_limited_for_every_operation() {
        let path = "/a".repeat(MAX_DEPTH);
        let add = json!({ "op": "add", "path": path, "value": 1 });
        let deepest = patched(json!({ "b": [1] }), add).unwrap();
        for operation in [
            json!({ "op": "add", "path": format!("{path}/a"), "value": 1 }),
            json!({ "op": "add", "path": path, "value": [1] }),
            json!({ "op": "replace", "path": path, "value": [1] }),
            json!({ "op": "copy", "path": path, "from": "/b" }),
            json!({ "op": "move", "path": "/b/0", "from": "/a" }),
        ] {
            let error = patched(deepest.clone(), operation).unwrap_err();
            assert!(error.contains("levels deep"), "{error}");
        }
    }

    #[test]
    fn copies_are_limited_within_and_across_patches() {
        const CLUSTER: &str = "envoy.config.cluster.v3.Cluster";
        const LIST: &str = "/metadata/filterMetadata/a/list";
        let cluster =
            json!({ "metadata": { "filterMetadata": { "a": { "list": ["a".repeat(1024)] } } } });
        let body = descriptor::from_json(CLUSTER, &cluster).unwrap();
        let copy = json!({ "op": "copy", "from": LIST, "path": format!("{LIST}/-") });
        let copy: PatchOperation = serde_json::from_value(copy).unwrap();
        let doubled = |patches: usize, copies: usize| {
            let change = MessageChange::Json(vec![copy.clone(); copies]);
            (0..patches).try_fold(body.clone(), |body, _| {
                change.apply(CLUSTER, &body).map(Option::unwrap)
            })
        };
        assert!(doubled(2, 3).unwrap().len() > 64 << 10);
        for (patches, copies) in [(1, 9), (9, 1)] {
            let error = doubled(patches, copies).map(drop).unwrap_err();
            assert!(error.contains("a copy cannot"), "{error}");
        }
    }

    #[test]
    fn add_creates_missing_objects_and_lists() {
        let add = |path| patched(json!({}), json!({ "op": "add", "path": path, "value": 1 }));
        assert_eq!(add("/a/b"), Ok(json!({ "a": { "b": 1 } })));
        assert_eq!(add("/a/-"), Ok(json!({ "a": [1] })));
        assert_eq!(add("/a/0/b"), Ok(json!({ "a": [{ "b": 1 }] })));
        assert!(add("/a/5/b").is_err());
    }

    #[test]
    fn negative_index_counts_from_end() {
        let list = |op, path| patched(json!([1, 2]), json!({ "op": op, "path": path, "value": 3 }));
        assert_eq!(list("add", "/-1"), Ok(json!([1, 2, 3])));
        assert_eq!(list("replace", "/-1"), Ok(json!([1, 3])));
        assert_eq!(list("remove", "/-2"), Ok(json!([2])));
    }

    #[test]
    fn missing_path_is_ignored_only_by_remove() {
        let missing = |op| patched(json!({}), json!({ "op": op, "path": "/a", "value": 1 }));
        assert_eq!(missing("remove"), Ok(json!({})));
        assert!(missing("replace").unwrap_err().contains("'/a'"));
    }

    #[test]
    fn secret_cannot_leave_its_field() {
        const HOST: &str = "envoy.config.route.v3.VirtualHost";
        const FILTER: &str = "/routes/0/typedPerFilterConfig/keys";
        let keys = json!({
            "@type": "type.googleapis.com/envoy.extensions.filters.http.api_key_auth.v3.ApiKeyAuth",
            "credentials": [{ "key": "marker" }],
        });
        let host = json!({ "routes": [{ "typedPerFilterConfig": { "keys": keys } }] });
        let body = descriptor::from_json(HOST, &host).unwrap();
        let apply = |operation: Value| {
            MessageChange::Json(vec![serde_json::from_value(operation).unwrap()]).apply(HOST, &body)
        };
        let key = format!("{FILTER}/credentials/0/key");
        for operation in [
            json!({ "op": "copy", "from": key, "path": "/requireTls" }),
            json!({ "op": "copy", "from": key, "path": "/name" }),
            json!({ "op": "move", "from": key, "path": "/name" }),
            json!({ "op": "copy", "from": FILTER, "path": "/metadata" }),
            json!({ "op": "replace", "path": format!("{FILTER}/@type"), "value": "other" }),
        ] {
            let error = apply(operation).unwrap_err();
            assert!(error.starts_with("must not put a secret"), "{error}");
        }
        let duplicate = json!({ "op": "copy", "from": "/routes/0", "path": "/routes/1" });
        let json = descriptor::to_json(HOST, &apply(duplicate).unwrap().unwrap()).unwrap();
        assert_eq!(json.to_string().matches("marker").count(), 2);
    }

    #[test]
    fn error_omits_a_misplaced_key() {
        let key = "k".repeat(100);
        let add = serde_json::json!({"op": "add", "path": "/commonLbConfig", "value": key});
        let change = MessageChange::Json(vec![serde_json::from_value(add).unwrap()]);
        let error = change
            .apply("envoy.config.cluster.v3.Cluster", &[])
            .unwrap_err();
        assert!(!error.contains("kkkk"), "{error}");
    }
}
