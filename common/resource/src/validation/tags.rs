//! Validators for tag maps and selector lists (resources §3.2).

use torii_proto::kuma::mesh::v1alpha1::Selector;

use super::FieldChecker;
use crate::tags::{ANY, PROTOCOL, SERVICE, Tags};

/// The protocols that a service may declare.
pub(crate) const PROTOCOLS: [&str; 5] = ["grpc", "http", "http2", "kafka", "tcp"];

/// Rules for a tag map.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TagRules<'a> {
    /// Whether the map is a selector, whose values may be `*` or contain slashes.
    pub(crate) is_selector: bool,
    /// The map must not be empty.
    pub(crate) require_non_empty: bool,
    /// `kuma.io/service` is required.
    pub(crate) require_service: bool,
    /// Keys that are not allowed.
    pub(crate) reserved_keys: &'a [&'a str],
    /// Only `kuma.io/service` is allowed.
    pub(crate) only_service: bool,
    /// Allowed values of `kuma.io/protocol`. If empty, the tag is not checked.
    pub(crate) allowed_protocols: &'a [&'a str],
}

impl TagRules<'static> {
    /// A selector that requires a service. Also used for backend destinations.
    pub(crate) const SERVICE_SELECTOR: Self = Self {
        is_selector: true,
        require_non_empty: true,
        require_service: true,
        reserved_keys: &[],
        only_service: false,
        allowed_protocols: &[],
    };
    /// A selector with only the service tag.
    pub(crate) const ONLY_SERVICE: Self = Self {
        only_service: true,
        ..Self::SERVICE_SELECTOR
    };
    /// A selector with any tags.
    pub(crate) const SELECTOR: Self = Self {
        require_service: false,
        ..Self::SERVICE_SELECTOR
    };
    /// The tags of a proxy.
    pub(crate) const SERVICE_TAGS: Self = Self {
        is_selector: false,
        ..Self::SERVICE_SELECTOR
    };
}

impl FieldChecker<'_> {
    /// Checks a tag map.
    pub(crate) fn tags(&mut self, field: &str, tags: &Tags, rules: TagRules<'_>) {
        let mut checker = self.at(field);
        check_whole_map(tags, rules, &mut checker);
        for (key, value) in tags {
            checker.reject_if(key.is_empty(), "", "tag name must be non-empty");
            check_tag(key, value, rules, &mut checker.at_key("", key));
        }
        if rules.require_service && !tags.contains_key(SERVICE) {
            checker.reject("", format_args!("mandatory tag {SERVICE:?} is missing"));
        }
    }

    /// Rejects an unknown `kuma.io/protocol` in a tag map, ignoring case. Another rule reports an
    /// empty value.
    pub(crate) fn protocol_tag(&mut self, field: &str, tags: &Tags) {
        if let Some(protocol) = tags.get(PROTOCOL)
            && !protocol.is_empty()
            && !PROTOCOLS
                .iter()
                .any(|known| known.eq_ignore_ascii_case(protocol))
        {
            let allowed = PROTOCOLS.join(", ");
            let reason = format!(
                "tag {PROTOCOL:?} has an invalid value {protocol:?}. Allowed values: {allowed}"
            );
            self.at_key(field, PROTOCOL).reject("", reason);
        }
    }

    /// Checks a list of selectors that must not be empty.
    pub(crate) fn selectors(&mut self, field: &str, selectors: &[Selector], rules: TagRules<'_>) {
        let reason = "must have at least one element";
        self.reject_if(selectors.is_empty(), field, reason);
        self.each_selector(field, selectors, rules);
    }

    /// Checks a list of selectors that may be empty.
    pub(crate) fn each_selector(
        &mut self,
        field: &str,
        selectors: &[Selector],
        rules: TagRules<'_>,
    ) {
        self.each(field, selectors, |selector, checker| {
            checker.tags("match", &selector.r#match, rules)
        });
    }

    /// Checks the selectors of most source/destination policies: sources need a service, and
    /// destinations may have only a service.
    pub(crate) fn connection(&mut self, sources: &[Selector], destinations: &[Selector]) {
        self.selectors("sources", sources, TagRules::SERVICE_SELECTOR);
        self.selectors("destinations", destinations, TagRules::ONLY_SERVICE);
    }

    /// Checks sources and destinations that may have any tags (policies §1.3).
    pub(crate) fn connection_any_tags(&mut self, sources: &[Selector], destinations: &[Selector]) {
        self.selectors("sources", sources, TagRules::SELECTOR);
        self.selectors("destinations", destinations, TagRules::SELECTOR);
    }
}

/// Applies the map-level rules that are reported before the per-key rules.
fn check_whole_map(tags: &Tags, rules: TagRules<'_>, checker: &mut FieldChecker<'_>) {
    if rules.require_non_empty && tags.is_empty() {
        checker.reject("", "must have at least one tag");
    }
    if rules.only_service && !(tags.len() == 1 && tags.contains_key(SERVICE)) {
        let reason = format!("must consist of exactly one tag {SERVICE:?}");
        checker.reject("", reason);
    }
    if rules.allowed_protocols.is_empty() {
        return;
    }
    match tags.get(PROTOCOL) {
        None => checker.reject("", "protocol must be specified"),
        Some(value) if !rules.allowed_protocols.contains(&value.as_str()) => {
            let allowed = rules.allowed_protocols.join(", ");
            let reason = format!("must be one of the [{allowed}]");
            checker.at_key("", PROTOCOL).reject("", reason);
        }
        Some(_) => {}
    }
}

fn check_tag(key: &str, value: &str, rules: TagRules<'_>, checker: &mut FieldChecker<'_>) {
    if !key.is_empty() && !is_tag_name(key) {
        let reason = "tag name must consist of alphanumeric characters, dots, dashes, slashes, colons and underscores";
        checker.reject("", reason);
    }
    if rules.reserved_keys.contains(&key) {
        checker.reject("", format_args!("tag name must not be {key:?}"));
    }
    if rules.only_service && key != SERVICE {
        checker.reject("", format_args!("tag {key:?} is not allowed"));
    }
    if value.is_empty() {
        checker.reject("", "tag value must be non-empty");
    } else if rules.is_selector {
        let reason = "tag value must consist of alphanumeric characters, dots, dashes, slashes, colons and underscores or be \"*\"";
        checker.reject_if(value != ANY && !is_tag_name(value), "", reason);
    } else {
        // A Gateway is named as `NAMESPACE/NAME`.
        let has_invalid_slash = value.contains('/') && key != crate::gateway_api::GATEWAY_TAG;
        let reason = "tag value must consist of alphanumeric characters, dots, dashes, colons and underscores";
        checker.reject_if(has_invalid_slash || !is_tag_name(value), "", reason);
    }
}

/// Returns whether `text` is a valid tag name.
pub(crate) fn is_tag_name(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b".-:_/".contains(&b))
}
