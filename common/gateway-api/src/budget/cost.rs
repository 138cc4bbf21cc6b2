//! Estimates what routes, listeners and policies cost in Envoy's memory.
//!
//! The constants are measurements of Envoy 1.40, rounded up. An invalid part counts as if it were served.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use torii_resource::edge::{self, Exemptions, FieldRole, PolicyFields, PolicySpec};
use torii_resource::gateway_api::budget::GatewayCost;
use torii_resource::gateway_api::matches::{self, ResolvedMatch};
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta, UnknownFields};
use torii_resource::http_match::{PathMatch, ValueMatch, literal_prefix};
use torii_resource::{JsonKind as _, Resource, ResourceKey, re2};

use super::ACME_CERTIFICATE;
use super::account::Age;
use crate::edge::BackendTraffic;
use crate::objects::ApiObject;
use crate::route::{RouteSpec, RuleSpecs};

/// A virtual host with a route table of its own.
pub(super) const HOST: GatewayCost = config(18 << 10);
/// A cluster, without its endpoints.
pub(super) const BACKEND: GatewayCost = config(40 << 10);
pub(super) const MATCH: GatewayCost = config(2_560);
/// A filter or policy of one match, without its values.
const FILTER: GatewayCost = config(3 << 10);
/// A Lua filter of an AuthenticationPolicy, without the VM that all share.
const SCRIPT: GatewayCost = config(24 << 10);
/// One encoding of a CompressionPolicy, mostly for the expressions of the default content types.
const COMPRESSOR: GatewayCost = config(32 << 10);
/// What a route that keeps a session with one backend adds to its match, mostly for two cookie expressions.
const SESSION_ROUTE: GatewayCost = config(6 << 10);
const LIST_ITEM: GatewayCost = config(576);
/// The most that a route lists to remove the spellings of one header with `_` (decision 052).
const HEADER_ALIASES: GatewayCost = config(8 << 10);
/// One segment of a path in the expression that refuses its other readings (decision 052).
const GUARDED_SEGMENT: GatewayCost = config(5 << 10);
/// One character of such a path that has an escaped form too.
const GUARDED_SYMBOL: GatewayCost = config(512);
/// One byte of a string.
pub(super) const TEXT: GatewayCost = config(3);
/// One byte of a list of keys, which Envoy also indexes.
const KEY_TEXT: GatewayCost = config(8);
pub(super) const LISTENER: GatewayCost = GatewayCost {
    listeners: 1,
    ..config(128 << 10)
};
pub(super) const CERTIFICATE: GatewayCost = GatewayCost {
    certificates: 1,
    ..config(128 << 10)
};
/// The largest program that a closed match keeps, in bytes.
const MAX_CLOSED_REGEX_BYTES: u64 = 256 << 10;

pub(super) const fn config(config_bytes: u64) -> GatewayCost {
    GatewayCost {
        config_bytes,
        regex_bytes: 0,
        listeners: 0,
        certificates: 0,
    }
}

pub(super) const fn regex(regex_bytes: u64) -> GatewayCost {
    GatewayCost {
        regex_bytes,
        ..config(0)
    }
}

/// Returns the cost of an expression without counted repetitions that is `length` bytes long.
const fn simple_regex(length: usize) -> GatewayCost {
    regex(2_048 + 128 * length as u64)
}

/// Returns whether a match that only answers 500 must replace this expression with a simple, wider one.
pub(crate) fn is_too_large_to_close(pattern: &str) -> bool {
    re2::program_bytes(pattern).is_some_and(|bytes| bytes > MAX_CLOSED_REGEX_BYTES)
}

/// Returns the cost of one copy of a part of a spec.
fn of_value(value: &Value) -> GatewayCost {
    match value {
        Value::String(text) => TEXT.times(text.len()),
        Value::Array(items) => items
            .iter()
            .map(of_value)
            .fold(LIST_ITEM.times(items.len()), GatewayCost::plus),
        Value::Object(fields) => fields
            .values()
            .map(of_value)
            .fold(config(0), GatewayCost::plus),
        _ => config(0),
    }
}

/// Returns the cost of refusing the other readings of a path. Other routes decide whether a match needs that.
fn of_guard(path: &PathMatch) -> GatewayCost {
    let literal = match path {
        PathMatch::Exact(text) | PathMatch::Prefix(text) => text.clone(),
        PathMatch::Regex(pattern) => literal_prefix(pattern),
    };
    let symbols = literal.matches(|c: char| !c.is_ascii_alphanumeric() && !"/-._~".contains(c));
    GUARDED_SEGMENT
        .times(literal.matches('/').count())
        .plus(GUARDED_SYMBOL.times(symbols.count()))
}

/// A CORS origin with a wildcard becomes an expression.
fn of_origins(origins: &[String]) -> GatewayCost {
    let wildcards = origins.iter().filter(|origin| origin.contains('*'));
    wildcards
        .map(|origin| simple_regex(origin.len()))
        .fold(config(0), GatewayCost::plus)
}

/// Returns the key of the object with this name that was written in the same place as `other`.
pub(super) fn stored_key(kind: &str, name: &str, other: &SourceMeta) -> ResourceKey {
    let name = NamespacedName::new(&other.name.namespace, name).resource_name();
    if other.is_global {
        ResourceKey::new(kind, "", &api::copy_name(&name))
    } else {
        ResourceKey::new(kind, "", &name)
    }
}

/// Returns a name that is equal for the references that share a cluster.
fn backend_name(backend: &api::BackendRef) -> String {
    json!([backend.kind, backend.namespace, backend.name, backend.port]).to_string()
}

/// The cost of a route, without its policies.
#[derive(Debug, Default)]
pub(super) struct RouteCost {
    /// For each virtual host that has the route.
    pub(super) served: GatewayCost,
    /// The same, if its matches only answer 500.
    pub(super) closed: GatewayCost,
    pub(super) backends: BTreeSet<String>,
    /// The name of each rule, and its number of matches.
    pub(super) rules: Vec<(Option<String>, usize)>,
    /// The policies that filters name, each with the number of matches of the rule.
    pub(super) filters: Vec<(ResourceKey, usize)>,
    /// How many routes session persistence adds: two for each backend of a split, for each of its matches.
    pub(super) session_routes: usize,
    /// What they cost on each virtual host, without their policies.
    pub(super) sessions: GatewayCost,
    /// Whether a filter or an unknown field may refuse requests.
    pub(super) may_refuse: bool,
}

impl RouteCost {
    pub(super) fn new(route: &ApiObject<RouteSpec>) -> Self {
        let mut cost = Self {
            may_refuse: route.unknown != UnknownFields::default(),
            ..Self::default()
        };
        match &route.spec.rules {
            RuleSpecs::Http(rules) => {
                for rule in rules {
                    let before = cost.served;
                    let count = cost.add_matches(&rule.matches, |spec| {
                        (json!(spec), matches::http(0, spec).ok())
                    });
                    cost.served = cost.served.plus(of_value(&json!(rule.retry)).times(count));
                    cost.add_action(&rule.filters, &rule.backend_refs, count, &route.meta);
                    cost.add_sessions(before, &rule.backend_refs, count);
                    cost.rules.push((rule.name.clone(), count));
                }
            }
            RuleSpecs::Grpc(rules) => {
                for rule in rules {
                    let before = cost.served;
                    let count = cost.add_matches(&rule.matches, |spec| {
                        (json!(spec), matches::grpc(0, spec).ok())
                    });
                    cost.add_action(&rule.filters, &rule.backend_refs, count, &route.meta);
                    cost.add_sessions(before, &rule.backend_refs, count);
                    cost.rules.push((rule.name.clone(), count));
                }
            }
            RuleSpecs::Stream(rules) => cost.add_streams(rules),
        }
        cost
    }

    /// Adds the matches of a rule, and returns their number. No matches means one that every request meets.
    fn add_matches<T: Default>(
        &mut self,
        specs: &[T],
        read: impl Fn(&T) -> (Value, Option<ResolvedMatch>),
    ) -> usize {
        let any = [T::default()];
        let specs = if specs.is_empty() { &any } else { specs };
        for spec in specs {
            let (written, resolved) = read(spec);
            self.add_match(&written, resolved);
        }
        specs.len()
    }

    /// Adds the copies of the last rule, which has `count` matches. `before` is the cost without that rule.
    fn add_sessions(
        &mut self,
        before: GatewayCost,
        backends: &[api::HttpBackendRef],
        count: usize,
    ) {
        if backends.len() < 2 {
            return;
        }
        // A copy has all of its match but the other backends.
        let others = LIST_ITEM.times(backends.len() - 1).times(count);
        let rule = self.served.minus(before).minus(others);
        let copies = 2 * backends.len();
        self.session_routes += copies * count;
        let copy = rule.plus(SESSION_ROUTE.times(count));
        self.sessions = self.sessions.plus(copy.times(copies));
    }

    fn add_streams(&mut self, rules: &[api::StreamRule]) {
        for rule in rules {
            self.served = self.served.plus(of_value(&json!(rule.backend_refs)));
            self.backends
                .extend(rule.backend_refs.iter().map(backend_name));
            self.add_pools(rule.backend_refs.iter());
            self.rules.push((rule.name.clone(), 1));
        }
    }

    /// Adds a cluster for every two Hosts of a rule, which is the most pools that they can form.
    fn add_pools<'a>(&mut self, backends: impl Iterator<Item = &'a api::BackendRef>) {
        let hosts: Vec<_> = backends
            .filter(|spec| spec.kind.as_deref() == Some(api::HOST_KIND))
            .collect();
        self.backends
            .extend((0..hosts.len() / 2).map(|pool| json!([pool, hosts]).to_string()));
    }

    fn add_match(&mut self, spec: &Value, resolved: Option<ResolvedMatch>) {
        let conditions = MATCH.plus(of_value(spec));
        self.served = self.served.plus(conditions);
        self.closed = self.closed.plus(conditions);
        let Some(ResolvedMatch { matcher, .. }) = resolved else {
            return self.add_invalid_match(spec);
        };
        let guard = of_guard(&matcher.path);
        self.served = self.served.plus(guard);
        self.closed = self.closed.plus(guard);
        if let PathMatch::Regex(pattern) = &matcher.path {
            self.add_regex(pattern);
        }
        let headers = matcher.headers.iter().map(|header| &header.value);
        for value in headers.chain(matcher.query.iter().map(|parameter| &parameter.value)) {
            if let ValueMatch::Regex(pattern) = value {
                self.add_regex(pattern);
            }
        }
    }

    /// A protected rule keeps the valid expressions of an invalid match, and widens the others.
    fn add_invalid_match(&mut self, spec: &Value) {
        let lists = [&spec["headers"], &spec["queryParams"]];
        let named = lists.into_iter().filter_map(Value::as_array).flatten();
        for condition in named.chain([&spec["path"], &spec["method"]]) {
            for field in ["value", "service", "method"] {
                if condition["type"] == "RegularExpression"
                    && let Some(pattern) = condition[field].as_str()
                {
                    self.add_regex(pattern);
                }
            }
        }
    }

    fn add_regex(&mut self, pattern: &str) {
        let widened = simple_regex(pattern.len());
        let program = re2::program_bytes(pattern).map_or(widened, regex);
        self.served = self.served.plus(program);
        let is_widened = program.regex_bytes > MAX_CLOSED_REGEX_BYTES;
        self.closed = self.closed.plus(if is_widened { widened } else { program });
    }

    /// Adds the filters and backends of a rule, which Envoy has once for each of its `count` matches.
    fn add_action(
        &mut self,
        filters: &[api::Filter],
        backends: &[api::HttpBackendRef],
        count: usize,
        meta: &SourceMeta,
    ) {
        self.may_refuse |= api::acceptance::may_refuse(filters, backends);
        self.backends
            .extend(backends.iter().map(|spec| backend_name(&spec.backend)));
        self.add_pools(backends.iter().map(|spec| &spec.backend));
        let mut action = of_value(&json!(filters));
        // Backends that differ in their header edits each get those of the rule.
        if backends.iter().any(|spec| !spec.filters.is_empty()) {
            action = action.times(backends.len());
        }
        action = action.plus(of_value(&json!(backends)));
        for filter in backends
            .iter()
            .flat_map(|spec| &spec.filters)
            .chain(filters)
        {
            action = action.plus(of_aliases(filter));
        }
        for filter in filters {
            action = action.plus(FILTER);
            if let Some(cors) = &filter.cors {
                action = action.plus(of_origins(&cors.allow_origins));
            }
            if let Some(mirror) = &filter.request_mirror {
                self.backends.insert(backend_name(&mirror.backend_ref));
            }
            if let Some(service) = &filter.external_auth {
                self.backends.insert(backend_name(&service.backend_ref));
            }
            if let Some(reference) = &filter.extension_ref
                && let Some(kind) = reference.kind.as_deref().and_then(edge::policy_kind)
            {
                self.filters
                    .push((stored_key(kind, &reference.name, meta), count));
            }
        }
        self.served = self.served.plus(action.times(count));
    }
}

/// Returns the cost of the aliases of the request headers that a filter sets or removes. [`LIST_ITEM`]
/// covers the few of a name with up to three words.
fn of_aliases(filter: &api::Filter) -> GatewayCost {
    let Some(edits) = &filter.request_header_modifier else {
        return config(0);
    };
    let names = edits
        .set
        .iter()
        .map(|header| &header.name)
        .chain(&edits.remove);
    HEADER_ALIASES.times(
        names
            .filter(|name| name.split(['-', '_']).count() > 3)
            .count(),
    )
}

/// The cost of an edge policy, and where it applies. The ACMECertificate of a route is charged likewise: its
/// target is the Secret that listeners refer to, and its data is the one that it writes.
#[derive(Debug, PartialEq)]
pub(super) struct PolicyCost {
    pub(super) age: Age,
    /// Each with its `sectionName`.
    pub(super) targets: Vec<(ResourceKey, Option<String>)>,
    pub(super) per_match: GatewayCost,
    pub(super) backends: BTreeSet<String>,
    /// The Secrets, ConfigMaps and fetched keys that it reads.
    pub(super) data: Vec<ResourceKey>,
    pages: GatewayCost,
    pub(super) restricts: bool,
    /// Whether it restricts only some of the routes of its listeners.
    pub(super) has_exceptions: bool,
    pub(super) keeps_sessions: bool,
    /// Whether the backends of its routes get clusters of their own.
    pub(super) has_own_clusters: bool,
}

impl PolicyCost {
    pub(super) fn new(resource: &Resource, meta: &SourceMeta) -> Self {
        let kind = resource.key.kind.as_str();
        let mut cost = Self {
            age: Age::new(resource, meta),
            targets: Vec::new(),
            per_match: FILTER,
            backends: BTreeSet::new(),
            data: Vec::new(),
            pages: config(0),
            restricts: PolicyFields::of(resource).role() > FieldRole::Setting,
            has_exceptions: false,
            keeps_sessions: kind == "SessionPersistencePolicy",
            has_own_clusters: kind == BackendTraffic::KIND,
        };
        if kind == ACME_CERTIFICATE {
            if let Ok(spec) = edge::ACMECertificate::decode(&resource.spec)
                && spec.for_routes
            {
                let name = NamespacedName::new(&meta.name.namespace, &spec.secret_name);
                let target = ResourceKey::new("TLSSecret", "", &name.resource_name());
                cost.targets.push((target, None));
                cost.data
                    .push(stored_key("TLSSecret", &spec.written_secret(), meta));
            }
            return cost;
        }
        let fields: Value = serde_json::from_slice(&resource.spec).unwrap_or_default();
        for (name, value) in fields.as_object().into_iter().flatten() {
            match name.as_str() {
                "targetRefs" | "exemptRoutes" | "intendedBypasses" => {}
                "pages" => cost.pages = of_value(value),
                _ => cost.per_match = cost.per_match.plus(of_value(value)),
            }
        }
        for reference in edge::references(&fields) {
            cost.data
                .push(stored_key(reference.kind, &reference.name, meta));
        }
        if let Ok(spec) = PolicySpec::parse(kind, &resource.spec) {
            cost.has_exceptions =
                Exemptions::of(&spec, &meta.name.namespace) != Exemptions::default();
            cost.add_spec(&spec, resource);
        }
        for target in edge::targets(resource) {
            // The policies of a Gateway matter only if they protect some routes, or add to each host or route.
            if !target.is_kuma()
                && (target.reference.kind != "Gateway"
                    || cost.has_exceptions
                    || cost.has_values()
                    || cost.keeps_sessions)
            {
                let key = stored_key(&target.reference.kind, &target.reference.name, meta);
                cost.targets.push((key, target.reference.section_name));
            }
        }
        cost
    }

    fn add_spec(&mut self, spec: &PolicySpec, resource: &Resource) {
        match spec {
            PolicySpec::Authentication(policy) => {
                self.has_exceptions |= policy.overridable;
                let mut scripts = usize::from(policy.selects_credential());
                for method in policy.methods() {
                    scripts += usize::from(method.oidc.is_some() || !method.source_ips.is_empty());
                }
                self.per_match = self.per_match.plus(SCRIPT.times(scripts));
                for request in policy.issuer_requests(resource) {
                    let name = request.name().resource_name();
                    self.data
                        .push(ResourceKey::new("IssuerMetadata", "", &name));
                    self.backends.insert(request.issuer);
                }
            }
            PolicySpec::Authorization(policy) => {
                if let Some(service) = &policy.external {
                    self.per_match = self.per_match.plus(FILTER);
                    self.backends.insert(backend_name(&service.backend_ref));
                }
            }
            PolicySpec::Compression(policy) => {
                let each = match &policy.content_types[..] {
                    [] => COMPRESSOR,
                    types => FILTER.plus(of_value(&json!(types))),
                };
                self.per_match = self.per_match.plus(each.times(policy.encodings.len()));
            }
            PolicySpec::Cors(policy) => {
                self.per_match = self.per_match.plus(of_origins(&policy.allow_origins));
            }
            PolicySpec::RouteFilter(policy) => {
                if let Some(rewrite) = &policy.path_rewrite {
                    let bytes = re2::program_bytes(&rewrite.pattern).unwrap_or_default();
                    self.per_match = self.per_match.plus(regex(bytes));
                }
                // The body of a direct response is a part of each match.
                let bodies = std::mem::take(&mut self.data).len();
                self.per_match = self
                    .per_match
                    .plus(TEXT.times(bodies * edge::MAX_RESPONSE_BYTES));
            }
            _ => {}
        }
    }

    /// Returns whether it has pages or keys.
    pub(super) fn has_values(&self) -> bool {
        self.pages != config(0) || !self.data.is_empty()
    }

    /// Returns the cost of its pages and keys on one virtual host. `data_bytes` gives the size of each of
    /// [`Self::data`].
    pub(super) fn per_host(&self, data_bytes: impl Fn(&ResourceKey) -> usize) -> GatewayCost {
        let values = self.data.iter().map(|key| match key.kind.as_str() {
            "ConfigMapData" => TEXT.times(data_bytes(key).min(edge::MAX_PAGE_BYTES)),
            _ => KEY_TEXT.times(data_bytes(key)),
        });
        values.fold(self.pages, GatewayCost::plus)
    }
}
