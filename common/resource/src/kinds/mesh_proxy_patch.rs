//! MeshProxyPatch: changes to the Envoy resources of proxies (targetref §4.12).

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::format::envoy;
use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::tags::Tags;
use crate::targetref::validate::TargetRules;
use crate::targetref::{TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, MUST_NOT_BE_EMPTY, check_spec};
use crate::violation::Violations;

/// The MeshProxyPatch kind.
#[derive(Debug)]
pub struct MeshProxyPatch;

/// Changes to the Envoy resources of proxies.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ProxyPatchSpec {
    /// The proxies to change. Defaults to all.
    pub target_ref: Option<TargetRef>,
    /// The configuration.
    pub default: ProxyPatchConf,
}

/// The changes to a proxy.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ProxyPatchConf {
    /// Applied in order, after those of broader policies.
    pub append_modifications: Vec<ProxyModification>,
}

/// One change. Exactly one field must be set.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyModification {
    /// A change to clusters.
    pub cluster: Option<ProxyChange<ProxyClusterMatch>>,
    /// A change to listeners.
    pub listener: Option<ProxyChange<ProxyListenerMatch>>,
    /// A change to the network filters of listeners.
    pub network_filter: Option<ProxyChange<ProxyFilterMatch>>,
    /// A change to the HTTP filters of listeners.
    pub http_filter: Option<ProxyChange<ProxyFilterMatch>>,
    /// A change to virtual hosts.
    pub virtual_host: Option<ProxyChange<ProxyVirtualHostMatch>>,
}

/// A change to the Envoy messages that match.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
pub struct ProxyChange<M> {
    /// The messages to change. Defaults to all.
    #[serde(rename = "match")]
    pub matches: Option<M>,
    /// The change.
    #[serde(flatten)]
    pub edit: ProxyEdit,
}

/// An operation and its operand.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProxyEdit {
    /// What to do.
    pub operation: ProxyOperation,
    /// The Envoy message to add or merge, in YAML.
    pub value: Option<String>,
    /// For `Patch`, operations on the JSON of the message, instead of a value.
    #[serde(default)]
    pub json_patches: Vec<JsonPatchStep>,
}

/// What a change does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum ProxyOperation {
    /// Adds a cluster, listener or virtual host.
    Add,
    /// Removes the matches.
    Remove,
    /// Changes the matches.
    Patch,
    /// Adds a filter at the start.
    AddFirst,
    /// Adds a filter at the end.
    AddLast,
    /// Adds a filter before the one that matches.
    AddBefore,
    /// Adds a filter after the one that matches.
    AddAfter,
}

/// Selects clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ProxyClusterMatch {
    /// What generated the cluster, such as `gateway`, `inbound` or `outbound`.
    pub origin: String,
    /// The name of the cluster.
    pub name: String,
}

/// Selects listeners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ProxyListenerMatch {
    /// What generated the listener, such as `gateway`, `inbound` or `outbound`.
    pub origin: String,
    /// The name of the listener.
    pub name: String,
    /// Tags of a sidecar's inbound or outbound.
    pub tags: Tags,
}

/// Selects filters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ProxyFilterMatch {
    /// What generated the listener, such as `gateway`, `inbound` or `outbound`.
    pub origin: String,
    /// The name of the filter.
    pub name: String,
    /// The name of the listener.
    pub listener_name: String,
    /// Tags of a sidecar's inbound or outbound.
    pub listener_tags: Tags,
}

/// Selects virtual hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ProxyVirtualHostMatch {
    /// What generated the route configuration, such as `gateway`, `inbound` or `outbound`.
    pub origin: String,
    /// The name of the virtual host.
    pub name: String,
    /// The name of the route configuration.
    pub route_configuration_name: String,
}

/// An operation of JSON Patch (RFC 6902).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct JsonPatchStep {
    /// The operation.
    pub op: JsonPatchVerb,
    /// A JSON pointer, with field names in lowerCamelCase.
    pub path: String,
    /// The operand of `add` and `replace`.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    pub value: Option<Value>,
    /// The source of `move` and `copy`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

/// Distinguishes `null` from a missing field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// The supported operations of JSON Patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum JsonPatchVerb {
    /// Sets a field or inserts into a list.
    Add,
    /// Removes a value if it exists.
    Remove,
    /// Replaces a value that exists.
    Replace,
    /// Moves a value.
    Move,
    /// Copies a value.
    Copy,
}

/// What all types of change have in common.
#[derive(Clone, Copy, Debug)]
pub struct ProxyChangeView<'a> {
    /// The field of the modification, such as `httpFilter`.
    pub member: &'static str,
    /// The change.
    pub edit: &'a ProxyEdit,
    /// The full name of the Envoy message.
    message: &'static str,
    /// `match.name`, or `None` without `match`.
    name: Option<&'a str>,
}

impl ProxyModification {
    /// Returns the only change.
    ///
    /// # Errors
    /// Returns the reason if there is not exactly one.
    pub fn change(&self) -> Result<ProxyChangeView<'_>, String> {
        fn view<'a, M>(
            (member, message): (&'static str, &'static str),
            change: Option<&'a ProxyChange<M>>,
            name: impl Fn(&M) -> &str,
        ) -> Option<ProxyChangeView<'a>> {
            change.map(|change| ProxyChangeView {
                member,
                edit: &change.edit,
                message,
                name: change.matches.as_ref().map(name),
            })
        }
        let [cluster, listener, network, http, host] = envoy::MODIFICATION_TYPES;
        let all = [
            view(cluster, self.cluster.as_ref(), |found| &found.name),
            view(listener, self.listener.as_ref(), |found| &found.name),
            view(network, self.network_filter.as_ref(), |found| &found.name),
            view(http, self.http_filter.as_ref(), |found| &found.name),
            view(host, self.virtual_host.as_ref(), |found| &found.name),
        ];
        match all.into_iter().flatten().collect::<Vec<_>>()[..] {
            [change] => Ok(change),
            ref changes => Err(format!(
                "exactly one modification can be defined at a time. Currently, {} modifications are defined",
                changes.len()
            )),
        }
    }
}

impl TargetRefKind for MeshProxyPatch {
    type Conf = ProxyPatchConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
}

impl JsonKind for MeshProxyPatch {
    type Spec = ProxyPatchSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshProxyPatch",
        "meshproxypatches",
        &["mpp"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &ProxyPatchSpec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            checker.top_level(spec.target_ref.as_ref(), TargetRules::PROXIES);
            let modifications = &spec.default.append_modifications;
            let mut checker = checker.at("default.appendModifications");
            checker.reject_if(modifications.is_empty(), "", MUST_NOT_BE_EMPTY);
            checker.each(
                "",
                modifications,
                |modification, checker| match modification.change() {
                    Ok(change) => check_change(change, &mut checker.at(change.member)),
                    Err(reason) => checker.reject("", reason),
                },
            );
        })
    }

    fn warnings(spec: &ProxyPatchSpec) -> Violations {
        check_spec(|checker| checker.deprecated_target(spec.target_ref.as_ref()))
    }
}

fn check_change(change: ProxyChangeView<'_>, checker: &mut FieldChecker<'_>) {
    use ProxyOperation::{Add, AddAfter, AddBefore, AddFirst, AddLast, Patch, Remove};
    let ProxyChangeView { member, edit, .. } = change;
    let has_name = change.name.is_some_and(|name| !name.is_empty());
    match (edit.operation, member.ends_with("Filter")) {
        (Add, true) => {
            let reason = r#"invalid operation. Available operations: "AddFirst", "AddLast", "AddBefore", "AddAfter", "Patch", "Remove""#;
            return checker.reject("operation", reason);
        }
        (AddFirst | AddLast | AddBefore | AddAfter, false) => {
            let reason = r#"invalid operation. Available operations: "Add", "Patch", "Remove""#;
            return checker.reject("operation", reason);
        }
        (Add, _) if member == "virtualHost" && has_name => {
            checker.reject("match.name", "must not be defined")
        }
        (Add, _) if member != "virtualHost" && change.name.is_some() => {
            checker.reject("match", "must not be defined");
        }
        (AddBefore, _) if !has_name => checker.reject(
            "match.name",
            "must be defined. You need to pick a filter before which this one will be added",
        ),
        (AddAfter, _) if !has_name => checker.reject(
            "match.name",
            "must be defined. You need to pick a filter after which this one will be added",
        ),
        (Patch, true) if !has_name => checker.reject("match.name", "must be defined"),
        _ => {}
    }
    match (edit.operation, &edit.value, edit.json_patches.is_empty()) {
        (Remove, Some(_), _) => checker.reject("value", "must not be defined"),
        (Remove, None, _) => {}
        (Patch, Some(_), false) => checker.reject(
            "",
            format_args!("{member} must have only one type defined: value, jsonPatches"),
        ),
        (Patch, None, true) => checker.reject(
            "",
            format_args!("{member} must have exactly one defined: value, jsonPatches"),
        ),
        (Patch, None, false) => checker.each("jsonPatches", &edit.json_patches, check_step),
        (_, None, _) => checker.reject("value", "must be defined"),
        (_, Some(value), _) => {
            if let Err(reason) = envoy::parse_message(change.message, value) {
                checker.reject(
                    "value",
                    format_args!("native Envoy resource is not valid: {reason}"),
                );
            }
        }
    }
}

fn check_step(step: &JsonPatchStep, checker: &mut FieldChecker<'_>) {
    use JsonPatchVerb::{Add, Copy, Move, Remove, Replace};
    let operands = [
        (
            "from",
            step.from.is_some(),
            [Move, Copy],
            r#"["move", "copy"]"#,
        ),
        (
            "value",
            step.value.is_some(),
            [Add, Replace],
            r#"["add", "replace"]"#,
        ),
    ];
    for (field, is_set, operations, names) in operands {
        let problem = match (is_set, operations.contains(&step.op)) {
            (true, false) => "is allowed only",
            (false, true) => "must not be empty",
            _ => continue,
        };
        checker.reject(
            field,
            format_args!(r#""{field}" {problem} when "op" is one of {names}"#),
        );
    }
    if step.op == Remove && matches!(&*step.path, "" | "/") {
        checker.reject("path", "root path cannot be removed");
    }
    for (field, pointer) in [("path", Some(&step.path)), ("from", step.from.as_ref())] {
        if pointer.is_some_and(|pointer| !pointer.is_empty() && !pointer.starts_with('/')) {
            checker.reject(field, "must be a JSON pointer, which starts with /");
        }
    }
}
