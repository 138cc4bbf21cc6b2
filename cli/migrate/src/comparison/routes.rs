//! Rewrites route configurations so that each route has all that applies to its requests. The products
//! put the same setting at different levels (decision 011).

use std::collections::BTreeMap;

use serde_json::{Value, json};
use torii_render::filters::authority;

use super::clusters::Clusters;
use super::json::{camel, digest, entries, package, set, take, take_items};
use super::part::{Part, Scope};
use super::permissions::{self, Permission};
use crate::{items, text};

/// The filters that do nothing without settings, and whose settings an override replaces.
const IDLE_WITHOUT_SETTINGS: [&str; 3] = ["fault", "filter_chain", "local_ratelimit"];

/// Adds a child for each domain of `table` to a connection manager, and moves its filters to the routes.
/// `port` is that of the listener.
pub(super) fn add_hosts(
    manager: &mut Part,
    mut table: Value,
    port: &Value,
    permission: &Permission,
    clusters: &mut Clusters,
) {
    let reads_headers = manager.fields["useRemoteAddress"] != true
        || manager.fields.get("xffNumTrustedHops").is_some();
    manager.scope_if(!reads_headers, Scope::DirectClients);
    let mut filters = take_items(&mut manager.fields, "httpFilters");
    // It acts before any route, and is no fault of a policy.
    for _ in filters.extract_if(.., |filter| filter["name"] == authority::FILTER) {
        set(&mut manager.fields, "checksAuthority", true.into());
    }
    let mut hosts = take_items(&mut table, "virtualHosts");
    // The 421 of such a host makes the client repeat the request on the host's own filter chain.
    hosts.retain(|host| !matches!(items(&host["routes"]), [only] if only["name"] == "misdirected"));
    if !hosts
        .iter()
        .flat_map(|host| items(&host["domains"]))
        .any(|domain| domain == "*")
    {
        hosts.push(json!({"domains": ["*"]}));
    }
    for mut host in hosts {
        let domains = take_items(&mut host, "domains");
        let mut routes = take_items(&mut host, "routes");
        // The filters also run for a request without a route.
        routes.push(json!({"match": {"prefix": "/"}, "directResponse": {"status": 404}}));
        let mut part = Part::new("host", "", Value::Null);
        let mut earlier: Vec<Match> = Vec::new();
        for mut route in routes.into_iter().flat_map(split_prefix) {
            let matcher = Match::new(&route["match"]);
            if earlier.iter().any(|other| other.covers(&matcher)) {
                continue;
            }
            earlier.push(matcher);
            // Without a port in the policy, Kuma names the listener's, and Torii keeps the client's.
            if let Some(redirect) = route.get_mut("redirect")
                && redirect["portRedirect"] == *port
            {
                take(redirect, "portRedirect");
            }
            if let Some(action) = route.get_mut("route")
                && action["idleTimeout"].is_null()
            {
                set(
                    action,
                    "idleTimeout",
                    manager.fields["streamIdleTimeout"].clone(),
                );
            }
            let key = digest(&route["match"]);
            let levels = [route, host.clone(), table.clone()];
            part.push(key, convert(levels, &filters, permission.clone(), clusters));
        }
        for domain in &domains {
            part.label = format!("host {}", text(domain));
            manager.add(part.label.clone(), part.clone());
        }
    }
}

/// Writes `pathSeparatedPrefix` as an exact path and a prefix, and gives each rewrite one form.
fn split_prefix(mut route: Value) -> Vec<Value> {
    let mut matcher = take(&mut route, "match");
    for field in ["headers", "queryParameters"] {
        if let Some(Value::Array(conditions)) = matcher.get_mut(field) {
            conditions.sort_by_cached_key(digest);
        }
    }
    let mut below = None;
    if let Value::String(root) = take(&mut matcher, "pathSeparatedPrefix") {
        let mut copy = route.clone();
        let mut prefix = matcher.clone();
        set(&mut prefix, "prefix", format!("{root}/").into());
        set(&mut copy, "match", prefix);
        for pointer in ["/route/prefixRewrite", "/redirect/prefixRewrite"] {
            if let Some(Value::String(replacement)) = copy.pointer_mut(pointer) {
                replacement.push('/');
            }
        }
        below = Some(copy);
        set(&mut matcher, "path", root.into());
    }
    for field in ["route", "redirect"] {
        if matcher.get("path").is_some()
            && let Some(action) = route.get_mut(field)
            && let Value::String(path) = take(action, "prefixRewrite")
        {
            set(
                action,
                "regexRewrite",
                json!({"pattern": {"regex": ".*"}, "substitution": path}),
            );
        }
    }
    set(&mut route, "match", matcher);
    [route].into_iter().chain(below).collect()
}

/// Converts a route. `levels` are the route, its virtual host and its route configuration.
fn convert(
    mut levels: [Value; 3],
    filters: &[Value],
    mut permission: Permission,
    clusters: &mut Clusters,
) -> Part {
    let mut part = Part::new("route", &label(&levels[0]["match"]), Value::Null);
    let overrides = levels
        .each_mut()
        .map(|level| take(level, "typedPerFilterConfig"));
    for filter in filters {
        let name = camel(text(&filter["name"]));
        let found: Vec<_> = overrides
            .iter()
            .filter_map(|level| level.get(&name))
            .collect();
        match active_filter(filter.clone(), &found) {
            Some(active)
                if active.kind == "rbac" && permissions::is_about_identity(&active.fields) =>
            {
                permission.filters.push(active.fields);
            }
            Some(active) => part.push(active.kind.clone(), active),
            None => {}
        }
    }
    part.permission = Some(permission);

    for level in &mut levels {
        take(level, "name");
    }
    let [mut route, mut host, mut table] = levels;
    let is_reversed = take(&mut table, "mostSpecificHeaderMutationsWins") == true;
    let mut action = take(&mut route, "route");
    let inherited_retry = take(&mut host, "retryPolicy");
    part.scope_if(action.is_null(), Scope::Reply);
    part.scope_if(route["directResponse"]["status"] == 404, Scope::NotFound);
    if !action.is_null() {
        let retry = take(&mut action, "retryPolicy");
        set(
            &mut action,
            "retryPolicy",
            if retry.is_null() {
                inherited_retry
            } else {
                retry
            },
        );
        clusters.rewrite_backends(&mut action);
    }
    for side in ["request", "response"] {
        let field = format!("{side}Headers");
        if let Some(Value::Array(backends)) = action.get_mut("backends") {
            for backend in backends {
                let changes = take_headers(&field, &mut [&mut *backend]);
                set(backend, &field, changes);
            }
        }
        let mut order = [&mut route, &mut host, &mut table];
        if is_reversed {
            order.reverse();
        }
        let changes = take_headers(&field, &mut order);
        set(&mut route, &field, changes);
    }
    set(&mut route, "action", action);
    set(&mut route, "host", host);
    set(&mut route, "table", table);
    part.fields = route;
    part
}

/// Returns an HTTP filter with its `overrides`, the most specific first, or `None` if it does not run.
fn active_filter(mut filter: Value, overrides: &[&Value]) -> Option<Part> {
    let is_disabled = take(&mut filter, "disabled") == true;
    if overrides
        .first()
        .map_or(is_disabled, |config| config["disabled"] == true)
    {
        return None;
    }
    let mut part = Part::filter(filter);
    let mut configs: Vec<Value> = Vec::new();
    for config in overrides {
        let is_wrapper = package(config) == "route";
        let settings = if is_wrapper {
            config.get("config")
        } else {
            Some(*config)
        };
        configs.extend(settings.cloned());
    }
    let can_be_idle = IDLE_WITHOUT_SETTINGS.contains(&part.kind.as_str());
    match configs.first() {
        Some(config) if part.kind == "rbac" => part.fields = config["rbac"].clone(),
        Some(config) if can_be_idle => part.fields = config.clone(),
        Some(_) => set(&mut part.fields, "perRoute", json!(configs)),
        None => {}
    }
    let has_settings =
        entries(&part.fields).any(|(field, _)| !["@type", "statPrefix"].contains(&field.as_str()));
    (has_settings || !can_be_idle).then_some(part)
}

/// Removes the changes to headers from `levels`, and returns for each header the steps that Envoy takes.
fn take_headers(field: &str, levels: &mut [&mut Value]) -> Value {
    let mut steps = BTreeMap::<String, Vec<Value>>::new();
    for level in levels {
        for name in take_items(level, &format!("{field}ToRemove")) {
            steps.insert(text(&name).to_lowercase(), vec![json!("remove")]);
        }
        for mut option in take_items(level, &format!("{field}ToAdd")) {
            let mut header = take(&mut option, "header");
            let name = text(&take(&mut header, "key")).to_lowercase();
            let list = steps.entry(name).or_default();
            if take(&mut option, "append") == false
                || option["appendAction"] == "OVERWRITE_IF_EXISTS_OR_ADD"
            {
                take(&mut option, "appendAction");
                *list = vec![json!("remove")];
            }
            set(&mut header, "options", option);
            list.push(header);
        }
    }
    steps.into_iter().collect()
}

/// Omits the values of headers and query parameters, which can be credentials.
fn label(matcher: &Value) -> String {
    let mut words = vec![match matcher["prefix"].as_str() {
        Some(prefix) => format!("{prefix}*"),
        None => format!(
            "{}{}",
            text(&matcher["path"]),
            text(&matcher["safeRegex"]["regex"])
        ),
    }];
    let conditions = items(&matcher["headers"])
        .iter()
        .chain(items(&matcher["queryParameters"]));
    words.extend(conditions.map(|condition| format!("+{}", text(&condition["name"]))));
    words.join(" ")
}

/// As much of a `RouteMatch` as is needed to tell whether the order of two routes matters.
pub(super) struct Match {
    /// All paths that match start with this.
    path: String,
    is_exact: bool,
    /// The other fields.
    conditions: Value,
}

impl Match {
    /// Anything but a `RouteMatch` overlaps with everything.
    pub(super) fn new(matcher: &Value) -> Self {
        let mut conditions = matcher.clone();
        if matcher["caseSensitive"] == false {
            return Self {
                path: String::new(),
                is_exact: false,
                conditions,
            };
        }
        let exact = take(&mut conditions, "path");
        let prefix = take(&mut conditions, "prefix");
        Self {
            path: format!("{}{}", text(&exact), text(&prefix)),
            is_exact: !exact.is_null(),
            conditions,
        }
    }

    fn has_paths_of(&self, other: &Self) -> bool {
        if self.is_exact {
            return other.is_exact && other.path == self.path;
        }
        other.path.starts_with(&self.path)
    }

    /// Returns whether every request that matches `other` certainly matches this.
    fn covers(&self, other: &Self) -> bool {
        self.has_paths_of(other)
            && entries(&self.conditions).all(|(field, value)| other.conditions[field] == *value)
    }

    /// Returns whether a request may match both.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.has_paths_of(other) || other.has_paths_of(self)
    }
}
