//! Kuma's validation of references, inbound matches and the lists `to`, `from` and `rules`
//! (targetref §2.1, §2.2), which all targetRef policies share.

use super::{InboundMatch, RuleItem, TargetItem, TargetKind, TargetRef};
use crate::name;
use crate::validation::FieldChecker;

/// The name that Kuma's Gateway API controller gives a backend that does not exist.
const UNRESOLVED_BACKEND: &str = "kuma.io/unresolved-backend";

/// The reason for a field of `rules` that applies before the client's identity is known.
pub(crate) const NOT_BY_SPIFFE_ID: &str = "can't be specified when matches contain spiffeID because this field cannot be conditioned on source identity";

/// The kinds in `from` of a policy that distinguishes clients.
pub(crate) const CLIENT_TARGETS: &[TargetKind] = &[
    TargetKind::Mesh,
    TargetKind::MeshSubset,
    TargetKind::MeshService,
    TargetKind::MeshServiceSubset,
];

/// The kinds in `to` of a policy that configures clusters.
pub(crate) const CLUSTER_TARGETS: &[TargetKind] = &[
    TargetKind::Mesh,
    TargetKind::MeshService,
    TargetKind::Service,
    TargetKind::MeshExternalService,
    TargetKind::MeshMultiZoneService,
];

/// Returns the kinds in `to` of a policy that configures routes, given its top-level kind.
pub(crate) fn route_targets(top: TargetKind) -> &'static [TargetKind] {
    match top {
        TargetKind::MeshGateway | TargetKind::MeshHTTPRoute => &[
            TargetKind::Mesh,
            TargetKind::Service,
            TargetKind::MeshExternalService,
        ],
        _ => &[
            TargetKind::Mesh,
            TargetKind::MeshService,
            TargetKind::Service,
            TargetKind::MeshExternalService,
            TargetKind::MeshMultiZoneService,
            TargetKind::MeshHTTPRoute,
        ],
    }
}

/// What a reference may contain at one place in a policy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TargetRules {
    /// The allowed kinds.
    kinds: &'static [TargetKind],
    /// Whether a MeshGateway reference may have listener tags.
    listener_tags: bool,
    /// Whether a Dataplane reference may have a `sectionName`.
    inbound: bool,
}

impl TargetRules {
    /// A top-level reference to sidecars or gateways, without listener tags.
    pub(crate) const PROXIES: Self = Self::kinds(&[
        TargetKind::Mesh,
        TargetKind::MeshSubset,
        TargetKind::Dataplane,
        TargetKind::MeshGateway,
        TargetKind::Gateway,
        TargetKind::MeshService,
        TargetKind::Service,
        TargetKind::MeshServiceSubset,
    ]);
    /// A top-level reference to sidecars, gateways or some of a gateway's listeners.
    pub(crate) const LISTENERS: Self = Self {
        listener_tags: true,
        ..Self::PROXIES
    };
    /// Like [`Self::LISTENERS`], but the reference may also be a route.
    pub(crate) const LISTENERS_OR_ROUTES: Self = Self {
        kinds: &[
            TargetKind::Mesh,
            TargetKind::MeshSubset,
            TargetKind::Dataplane,
            TargetKind::MeshGateway,
            TargetKind::Gateway,
            TargetKind::MeshService,
            TargetKind::Service,
            TargetKind::MeshServiceSubset,
            TargetKind::MeshHTTPRoute,
            TargetKind::HTTPRoute,
            TargetKind::GRPCRoute,
        ],
        ..Self::LISTENERS
    };
    /// A top-level reference that names neither a gateway nor a service.
    pub(crate) const DATAPLANES: Self = Self::kinds(&[
        TargetKind::Mesh,
        TargetKind::MeshSubset,
        TargetKind::Dataplane,
    ]);

    /// Allows these kinds, without listener tags and inbound sections.
    pub(crate) const fn kinds(kinds: &'static [TargetKind]) -> Self {
        Self {
            kinds,
            listener_tags: false,
            inbound: false,
        }
    }

    /// Allows a Dataplane's `sectionName` if `inbound`: the policy has `from` or `rules`.
    pub(crate) const fn inbound(self, inbound: bool) -> Self {
        Self { inbound, ..self }
    }
}

/// An entry of `to`, `from` or `rules`.
pub(crate) trait ConfItem {
    type Conf;

    /// Returns the entry's `default`.
    fn conf(&self) -> &Self::Conf;
}

impl<C> ConfItem for TargetItem<C> {
    type Conf = C;

    fn conf(&self) -> &C {
        &self.default
    }
}

impl<C> ConfItem for RuleItem<C> {
    type Conf = C;

    fn conf(&self) -> &C {
        &self.default
    }
}

impl<C> RuleItem<C> {
    /// Returns whether the rule selects any client by its SPIFFE ID.
    pub(crate) fn matches_spiffe_id(&self) -> bool {
        self.matches.iter().any(|entry| entry.spiffe_id.is_some())
    }
}

impl FieldChecker<'_> {
    /// Checks the top-level `targetRef` and returns its kind. That is MeshGateway for the kinds of
    /// Gateway API, because the same rules apply to the rest of the policy.
    pub(crate) fn top_level(
        &mut self,
        target: Option<&TargetRef>,
        rules: TargetRules,
    ) -> TargetKind {
        let Some(target) = target else {
            return TargetKind::Mesh;
        };
        check_target(target, rules, &mut self.at("targetRef"));
        match target.kind {
            TargetKind::Gateway | TargetKind::HTTPRoute | TargetKind::GRPCRoute => {
                TargetKind::MeshGateway
            }
            kind => kind,
        }
    }

    /// Checks the reference of an item or a backend, which may be of these kinds.
    pub(crate) fn target(&mut self, field: &str, target: &TargetRef, kinds: &'static [TargetKind]) {
        check_target(target, TargetRules::kinds(kinds), &mut self.at(field));
    }

    /// Checks the items of `to` or `from`: their references, and with `check` their `default`.
    pub(crate) fn items<C>(
        &mut self,
        field: &str,
        items: &[TargetItem<C>],
        kinds: &'static [TargetKind],
        check: impl Fn(&C, &mut FieldChecker<'_>),
    ) {
        self.each(field, items, |item, checker| {
            checker.target("targetRef", &item.target_ref, kinds);
            check(&item.default, &mut checker.at("default"));
        });
    }

    /// Checks the items of a policy that has `to` for gateways and `from` for sidecars. `from` may
    /// refer to `client_kinds`.
    pub(crate) fn directed_items<C>(
        &mut self,
        top: Option<&TargetRef>,
        to: &[TargetItem<C>],
        from: &[TargetItem<C>],
        client_kinds: &'static [TargetKind],
        check: impl Fn(&C, &mut FieldChecker<'_>),
    ) {
        if top.is_none_or(TargetRef::includes_gateways) {
            let reason = "must not be defined when the scope includes a Gateway, select only proxyType Sidecar or select only gateways and use spec.to";
            self.reject_if(!from.is_empty(), "from", reason);
            self.items("to", to, &[TargetKind::Mesh], check);
        } else {
            self.reject_if(!to.is_empty(), "to", "must not be defined");
            self.items("from", from, client_kinds, check);
        }
    }

    /// Checks the items of `rules`: their matches, and with `check` their `default`.
    pub(crate) fn rules<C>(
        &mut self,
        rules: &[RuleItem<C>],
        check: impl Fn(&RuleItem<C>, &mut FieldChecker<'_>),
    ) {
        self.each("rules", rules, |rule, checker| {
            checker.inbound_matches("matches", &rule.matches);
            check(rule, &mut checker.at("default"));
        });
    }

    /// Runs `check` on the `default` of each item, and checks nothing else.
    pub(crate) fn defaults<I: ConfItem>(
        &mut self,
        field: &str,
        items: &[I],
        check: impl Fn(&I::Conf, &mut FieldChecker<'_>),
    ) {
        self.each(field, items, |item, checker| {
            check(item.conf(), &mut checker.at("default"))
        });
    }

    /// Checks a list of matches, each of which must have a condition.
    pub(crate) fn inbound_matches(&mut self, field: &str, matches: &[InboundMatch]) {
        self.each(field, matches, |conditions, checker| {
            checker.inbound_match(conditions);
            let reason = "must specify at least one of 'spiffeID' or 'sni'";
            checker.reject_if(*conditions == InboundMatch::default(), "", reason);
        });
    }

    /// Checks the conditions that a match has.
    pub(crate) fn inbound_match(&mut self, conditions: &InboundMatch) {
        if let Some(id) = &conditions.spiffe_id {
            let reason =
                "must be a valid Spiffe ID: spiffe://TRUST-DOMAIN/PATH, without a trailing slash";
            self.reject_if(!is_spiffe_id(&id.value), "spiffeID", reason);
        }
        if let Some(sni) = &conditions.sni {
            let reason = "must be a lowercase DNS name";
            self.reject_if(!name::is_subdomain(&sni.value), "sni.value", reason);
        }
    }

    /// Checks that a policy has either `rules`, or any of `to` and `from`.
    pub(crate) fn directions(&mut self, has_rules: bool, has_to_or_from: bool) {
        self.rules_exclude_to_and_from(has_rules, has_to_or_from);
        let reason = "at least one of 'from', 'to' or 'rules' has to be defined";
        self.reject_if(!has_rules && !has_to_or_from, "", reason);
    }

    /// Rejects `rules` together with `to` or `from`.
    pub(crate) fn rules_exclude_to_and_from(&mut self, has_rules: bool, has_to_or_from: bool) {
        let reason = "fields 'to' and 'from' must be empty when 'rules' is defined";
        self.reject_if(has_rules && has_to_or_from, "", reason);
    }

    /// Rejects `rules` together with `from`.
    pub(crate) fn rules_exclude_from(&mut self, has_rules: bool, has_from: bool) {
        let reason = "field 'from' must be empty when 'rules' is defined";
        self.reject_if(has_rules && has_from, "", reason);
    }

    /// Adds Kuma's usual warning for a policy that has `from`.
    pub(crate) fn deprecated_from(&mut self, has_from: bool) {
        let reason = "'from' field is deprecated, use 'rules' instead";
        self.reject_if(has_from, "from", reason);
    }

    /// Adds Kuma's warning for a top-level reference of a deprecated kind (targetref §2.10).
    /// Kuma also deprecates MeshHTTPRoute, whose replacement works for neither gateways nor service tags.
    pub(crate) fn deprecated_target(&mut self, target: Option<&TargetRef>) {
        let Some(TargetRef { kind, labels, .. }) = target else {
            return;
        };
        if *kind == TargetKind::MeshService && !labels.is_empty() {
            let reason = "selects no proxy with kind MeshService: use kind Dataplane";
            self.reject("targetRef.labels", reason);
        }
        if matches!(
            kind,
            TargetKind::MeshSubset | TargetKind::MeshService | TargetKind::MeshServiceSubset
        ) {
            let reason = format!(
                "{kind} value for 'targetRef.kind' is deprecated, use Dataplane with labels instead. That applies only to sidecars: Dataplane selects no builtin gateway or ExternalService"
            );
            self.reject("targetRef.kind", reason);
        }
    }
}

fn check_target(target: &TargetRef, rules: TargetRules, checker: &mut FieldChecker<'_>) {
    let kind = target.kind;
    if !rules.kinds.contains(&kind) {
        let fix = if kind.is_api_route() {
            ": only the top-level targetRef of a MeshTimeout, MeshRetry or MeshRateLimit can name a route"
        } else {
            ""
        };
        return checker.reject("kind", format_args!("value '{kind}' is not supported{fix}"));
    }
    let allowed: &[&str] = match kind {
        TargetKind::Mesh => &["name", "proxyTypes"],
        TargetKind::MeshSubset => &["tags", "proxyTypes"],
        TargetKind::Dataplane | TargetKind::MeshService | TargetKind::MeshMultiZoneService => {
            &["name", "namespace", "labels", "sectionName"]
        }
        TargetKind::MeshExternalService | TargetKind::MeshHTTPRoute => {
            &["name", "namespace", "labels"]
        }
        TargetKind::Gateway
        | TargetKind::Service
        | TargetKind::HTTPRoute
        | TargetKind::GRPCRoute => &["name", "namespace", "sectionName"],
        TargetKind::MeshGateway if !rules.listener_tags => &["name"],
        TargetKind::MeshGateway | TargetKind::MeshServiceSubset => &["name", "tags"],
    };
    let proxy_types = target.proxy_types.as_deref();
    let has_name = !target.name.is_empty();
    let has_labels = !target.labels.is_empty();
    let present = [
        ("name", has_name),
        ("mesh", !target.mesh.is_empty()),
        ("tags", !target.tags.is_empty()),
        ("labels", has_labels),
        ("namespace", !target.namespace.is_empty()),
        ("sectionName", !target.section_name.is_empty()),
        ("proxyTypes", proxy_types.is_some_and(|all| !all.is_empty())),
    ];
    for (field, is_set) in present {
        if is_set && !allowed.contains(&field) {
            checker.reject(field, format_args!("must not be set with kind {kind}"));
        }
    }
    match kind {
        TargetKind::Mesh | TargetKind::MeshSubset => {
            if has_name && kind == TargetKind::Mesh {
                checker.reject("name", "using name with kind Mesh is not yet supported");
            }
            if proxy_types.is_some_and(<[_]>::is_empty) {
                checker.reject(
                    "proxyTypes",
                    "must be undefined or have at least one element",
                );
            }
        }
        TargetKind::Dataplane if !rules.inbound && !target.section_name.is_empty() => {
            checker.reject("sectionName", "can only be used with inbound policies");
        }
        TargetKind::Dataplane => {}
        _ if kind.is_kubernetes() => check_object_name(target, checker),
        TargetKind::MeshGateway | TargetKind::MeshServiceSubset if !has_name => {
            checker.reject("name", format_args!("must be set when kind is {kind}"));
        }
        _ if !has_name && !has_labels => {
            checker.reject(
                "",
                format_args!("name or labels must be set when kind is {kind}"),
            );
        }
        _ if !is_valid_name(&target.name) => {
            let reason = "invalid characters: must consist of lower case alphanumeric characters, '-', '.' and '_'.";
            checker.reject("name", reason);
        }
        _ => {}
    }
    if allowed.contains(&"labels") && has_labels && (has_name || !target.namespace.is_empty()) {
        checker.reject(
            "labels",
            "either labels or name and namespace must be specified",
        );
    }
    for (key, value) in &target.tags {
        if key.is_empty() {
            checker.reject("tags", "tag name must be non-empty");
        } else if value.is_empty() {
            checker
                .at_key("tags", key)
                .reject("", "tag value must be non-empty");
        }
    }
}

fn check_object_name(target: &TargetRef, checker: &mut FieldChecker<'_>) {
    let kind = target.kind;
    let section = &target.section_name;
    let reason = format_args!("must be the metadata.name of a {kind}, without its namespace");
    checker.reject_if(!name::is_subdomain(&target.name), "name", reason);
    let is_port = section.is_empty() || section.parse::<u16>().is_ok();
    let reason = "must be the number of a port of the Service, such as \"80\"";
    checker.reject_if(
        kind == TargetKind::Service && !is_port,
        "sectionName",
        reason,
    );
}

fn is_valid_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-._".contains(c);
    name == UNRESOLVED_BACKEND || name.chars().all(is_allowed)
}

/// Applies sections 2.1 and 2.2 of the SPIFFE ID standard.
fn is_spiffe_id(text: &str) -> bool {
    let is_valid = |part: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        !matches!(part, "" | "." | "..") && part.chars().all(is_allowed)
    };
    text.strip_prefix("spiffe://").is_some_and(|rest| {
        let domain = rest.split('/').next().unwrap_or_default();
        rest.split('/').all(is_valid) && !domain.contains(|c: char| c.is_ascii_uppercase())
    })
}
