//! Kuma's validation rules for a ProxyTemplate (policies §4.5): names, operations, and that values
//! parse as documents. Values are checked against Envoy's API only in `validate_strict`, because
//! that API keeps growing.

use torii_proto::kuma::mesh::v1alpha1::ProxyTemplate as Spec;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::modifications::Type;
use torii_proto::kuma::mesh::v1alpha1::proxy_template::{Conf, Modifications};

use crate::format::envoy;
use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, TagRules};

/// Profiles that a template may import.
const PROFILES: [&str; 4] = [
    "default-proxy",
    "egress-proxy",
    "gateway-proxy",
    "ingress-proxy",
];
const RESOURCE_OPERATIONS: &[&str] = &["add", "remove", "patch"];
const FILTER_OPERATIONS: &[&str] = &[
    "addFirst",
    "addLast",
    "addBefore",
    "addAfter",
    "remove",
    "patch",
];
pub(super) const HTTP_FILTER: &str =
    "envoy.extensions.filters.network.http_connection_manager.v3.HttpFilter";

/// A uniform view of any type of modification.
pub(super) struct ModificationView<'a> {
    /// JSON name of the oneof member.
    pub(super) member: &'static str,
    /// Full name of the Envoy message in `value`.
    pub(super) message: &'static str,
    pub(super) operation: &'a str,
    pub(super) value: &'a str,
    has_match: bool,
    match_name: &'a str,
    is_filter: bool,
}

impl<'a> ModificationView<'a> {
    pub(super) fn from_modification(modification: &'a Modifications) -> Option<Self> {
        macro_rules! change {
            ($entry:expr, $member:expr, $message:expr, $filter:expr) => {
                Self {
                    member: $member,
                    message: $message,
                    operation: &$entry.operation,
                    value: &$entry.value,
                    has_match: $entry.r#match.is_some(),
                    match_name: $entry
                        .r#match
                        .as_ref()
                        .map_or("", |found| found.name.as_str()),
                    is_filter: $filter,
                }
            };
        }
        Some(match modification.r#type.as_ref()? {
            Type::Cluster(entry) => {
                change!(entry, "cluster", "envoy.config.cluster.v3.Cluster", false)
            }
            Type::Listener(entry) => {
                change!(
                    entry,
                    "listener",
                    "envoy.config.listener.v3.Listener",
                    false
                )
            }
            Type::NetworkFilter(entry) => {
                change!(
                    entry,
                    "networkFilter",
                    "envoy.config.listener.v3.Filter",
                    true
                )
            }
            Type::HttpFilter(entry) => change!(entry, "httpFilter", HTTP_FILTER, true),
            Type::VirtualHost(entry) => {
                change!(
                    entry,
                    "virtualHost",
                    "envoy.config.route.v3.VirtualHost",
                    false
                )
            }
        })
    }

    /// Returns whether the operation uses `value`.
    pub(super) fn has_value(&self) -> bool {
        self.operations().contains(&self.operation) && self.operation != "remove"
    }

    fn operations(&self) -> &'static [&'static str] {
        if self.is_filter {
            FILTER_OPERATIONS
        } else {
            RESOURCE_OPERATIONS
        }
    }
}

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    checker.each_selector("selectors", &spec.selectors, TagRules::SERVICE_SELECTOR);
    checker.optional("conf", spec.conf.as_ref(), check_conf);
}

fn check_conf(conf: &Conf, checker: &mut FieldChecker<'_>) {
    checker.each("imports", &conf.imports, |import, checker| {
        if import.is_empty() {
            checker.reject("", CANNOT_BE_EMPTY);
        } else if !PROFILES.contains(&import.as_str()) {
            let available = PROFILES.join(",");
            let reason = format!("profile not found. Available profiles: {available}");
            checker.reject("", reason);
        }
    });
    checker.each("resources", &conf.resources, |resource, checker| {
        checker.non_empty("name", &resource.name);
        checker.non_empty("version", &resource.version);
        check_document(&resource.resource, &mut checker.at("resource"));
    });
    checker.each("modifications", &conf.modifications, |entry, checker| {
        // Only strict validation rejects a modification without a member.
        if let Some(view) = ModificationView::from_modification(entry) {
            check_modification(&view, &mut checker.at(view.member));
        }
    });
}

fn check_modification(view: &ModificationView<'_>, checker: &mut FieldChecker<'_>) {
    match view.operation {
        "add" if view.member == "virtualHost" && !view.match_name.is_empty() => {
            checker.reject("match.name", "cannot be defined");
        }
        "add" if !view.is_filter && view.member != "virtualHost" && view.has_match => {
            checker.reject("match", "cannot be defined");
        }
        "addBefore" | "addAfter" | "patch" if view.is_filter && view.match_name.is_empty() => {
            checker.reject("match.name", "cannot be empty. You need to pick a filter");
        }
        operation if !view.operations().contains(&operation) => {
            let available = view.operations().join(r#"", ""#);
            let reason = format!(r#"invalid operation. Available operations: "{available}""#);
            checker.reject("operation", reason);
        }
        _ => {}
    }
    if view.has_value() {
        check_document(view.value, &mut checker.at("value"));
    }
}

fn check_document(text: &str, checker: &mut FieldChecker<'_>) {
    if text.trim().is_empty() {
        checker.reject("", CANNOT_BE_EMPTY);
    } else if let Err(cause) = envoy::parse_document(text) {
        let reason = format!("native Envoy resource is not valid: {cause}");
        checker.reject("", reason);
    }
}
