//! Applies the edge policies to the listeners and routes of all route APIs (decision 041).
//!
//! An API only says which policies are attached to a listener and to a rule. [`combine`] decides what
//! they mean together, and a rule whose restrictions cannot be enforced answers 500.

pub(crate) mod bypass;
pub(crate) mod client;
pub(crate) mod closed;
mod combine;
pub(crate) mod cors;
pub(crate) mod guard;
pub(crate) mod health;
pub(crate) mod kuma;
pub(crate) mod needs;
mod path_index;
pub(crate) mod precedence;
mod unused;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use torii_gateway_api::edge::{
    AttachedPolicy, BackendTraffic, GlobalTraffic, MeshEdgePolicies, PolicyContent, PolicyLevel,
    ResolvedClientTraffic,
};
use torii_index::GatewayGroupView;
use torii_ir::edge::{AccessCheck, AddressRule, Challenges, ClientSettings};
use torii_ir::{self as ir, Action, Category, DiagnosticLocation, Diagnostics, Source};
use torii_resource::ResourceKey;
use torii_resource::edge::Exemptions;
use torii_resource::hostname::covers;
use torii_status_proto::status::v1::Severity;

use combine::{Cause, Combination, Fault};

/// The edge policies of one HTTP listener, and what they depend on.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ListenerEdge {
    /// The policies of the listener and its gateway.
    pub(crate) attached: Arc<[AttachedPolicy]>,
    /// The settings of its filter chain.
    pub(crate) client: ClientSettings,
    /// See [`client::is_masqueraded`].
    pub(crate) is_masqueraded: bool,
    /// How that chain verifies client certificates.
    pub(crate) verification: Option<ir::ClientVerification>,
    /// Set if the Gateway itself requires them.
    pub(crate) certificate_check: Option<Arc<AccessCheck>>,
    /// Empty if the listener terminates TLS.
    pub(crate) challenges: Challenges,
    /// Set for a MeshGateway, whose routes do not carry their policies.
    pub(crate) of_mesh: Option<Arc<MeshEdgePolicies>>,
    /// The policies of a MeshGateway's `*` listener on the same port, whose routes this one also serves.
    pub(crate) of_wildcard: Vec<AttachedPolicy>,
}

/// What the routes of a listener share.
#[derive(Clone, Debug)]
pub(crate) struct ListenerCombination {
    secure: bool,
    combination: Combination,
}

/// How the policies of a rule differ from those of its listener.
#[derive(Debug, Default)]
pub(crate) struct RulePolicies {
    added: Vec<AttachedPolicy>,
    exempt: Vec<AttachedPolicy>,
    /// The policies that the rule names in a filter, although they exempt it.
    contradictory: Vec<Source>,
}

impl ListenerEdge {
    /// Returns the policies of a rule that has `added`. `is_exempt` says whether a list names the rule.
    pub(crate) fn for_rule(
        &self,
        added: Vec<AttachedPolicy>,
        is_exempt: impl Fn(&Exemptions) -> bool,
    ) -> RulePolicies {
        let mut exempt = Vec::new();
        for attached in self.attached.iter().chain(&added) {
            if attached.level < PolicyLevel::Route && is_exempt(&attached.policy.exemptions) {
                exempt.push(attached.clone());
            }
        }
        let mut contradictory = Vec::new();
        for attached in added
            .iter()
            .filter(|attached| attached.level == PolicyLevel::Filter)
        {
            if is_exempt(&attached.policy.exemptions)
                && self
                    .attached
                    .iter()
                    .all(|other| other.policy != attached.policy)
            {
                contradictory.push(attached.policy.source.resource.field("spec.exemptRoutes"));
            }
        }
        RulePolicies {
            added,
            exempt,
            contradictory,
        }
    }

    /// Combines the listener's own policies. `secure` says whether it terminates TLS.
    pub(crate) fn combine(&self, secure: bool) -> ListenerCombination {
        ListenerCombination {
            secure,
            combination: Combination::new(&RulePolicies::default(), self, secure),
        }
    }

    fn lacks_client_address(&self) -> bool {
        self.is_masqueraded && self.client.trusted_proxies.is_none()
    }

    /// Returns the GlobalTrafficPolicy of the listener's gateway.
    pub(crate) fn global_traffic(&self) -> Option<&Arc<GlobalTraffic>> {
        GlobalTraffic::of_gateway(self.attached.iter())
    }

    /// Adds the listener's policies to a virtual host of its `port`.
    pub(crate) fn apply_to_host(
        &self,
        shared: &ListenerCombination,
        port: u32,
        host: &mut ir::VirtualHost,
    ) {
        host.policies = shared.combination.policies.clone();
        host.routes = closed::routes(&self.attached, &host.domain);
        if host.domain.starts_with('*') {
            let covered = self
                .challenges
                .iter()
                .filter(|(name, _)| covers(&host.domain, name));
            host.challenges = covered
                .map(|(name, challenge)| (name.clone(), challenge.clone()))
                .collect();
        } else if let Some((name, challenge)) = self.challenges.get_key_value(&*host.domain) {
            host.challenges.insert(name.clone(), challenge.clone());
        }
        client::edit_headers(self, port, host);
    }

    /// Applies all policies to the matches of one route. `policies_of` returns those of the rule with an index.
    /// `is_grpc` says whether the cluster of a Kuma route is that of a gRPC service. Returns the policies
    /// that need more than the listener's do.
    pub(crate) fn apply_to_route(
        &self,
        shared: &ListenerCombination,
        matches: &mut [ir::Route],
        policies_of: impl Fn(usize) -> RulePolicies,
        is_grpc: impl Fn(&str) -> bool,
        table: &str,
        report: &mut Diagnostics,
    ) -> Vec<AttachedPolicy> {
        let mut rules = BTreeMap::new();
        let mut needed = Vec::new();
        let mut forwarding = unused::ForwardingPolicies::default();
        for route in matches {
            let (rule, rewrite) = rules.entry(route.id.rule).or_insert_with(|| {
                let of_rule = policies_of(route.id.rule);
                for source in &of_rule.contradictory {
                    let cause = "does not exempt a rule that names the policy in a filter: remove that filter";
                    report_not_applied(source, cause, table, report);
                }
                let combined = &mut None;
                let differs = !of_rule.added.is_empty() || !of_rule.exempt.is_empty();
                let combination = if differs {
                    combined.insert(Combination::new(&of_rule, self, shared.secure))
                } else {
                    &shared.combination
                };
                needed.extend(
                    combination
                        .needed
                        .iter()
                        .filter(|policy| !shared.combination.needed.contains(policy))
                        .cloned(),
                );
                if differs {
                    combination.report(table, report);
                }
                let rule = apply(combination, route, shared.secure, &is_grpc, table, report);
                forwarding.add(&of_rule.added, &rule.action);
                if combination.policies.body_limit.is_some() && rule.policies.body_limit.is_none() {
                    let added = of_rule.added.iter().map(|attached| &attached.policy);
                    for limit in added.filter(|policy| policy.kind == "BodyLimitPolicy") {
                        let cause = "does not apply to gRPC, whose messages would add up to one body: limit their size in the server";
                        report_not_applied(&limit.source, cause, table, report);
                    }
                }
                (rule, combination.rewrite.clone())
            });
            route.rule = rule.clone();
            route.rewrite = rewrite.clone().or_else(|| route.rewrite.take());
        }
        forwarding.report(table, report);
        needed
    }
}

impl ListenerCombination {
    /// Returns the policies that need a cluster, a secret or the agent.
    pub(crate) fn needed(&self) -> &[AttachedPolicy] {
        &self.combination.needed
    }

    /// Returns the checks that each rule of the listener makes or is freed from.
    pub(crate) fn checks(&self) -> &[Arc<AccessCheck>] {
        let protection = self.combination.protection.as_ref();
        protection.map_or(&[], |protection| &protection.checks)
    }

    /// Reports the policies that have no effect on the listener.
    pub(crate) fn report(&self, table: &str, report: &mut Diagnostics) {
        self.combination.report(table, report);
    }
}

/// Returns the rule of `route` with the combined policies.
fn apply(
    combination: &Combination,
    route: &ir::Route,
    secure: bool,
    is_grpc: impl Fn(&str) -> bool,
    table: &str,
    report: &mut Diagnostics,
) -> Arc<ir::Rule> {
    let own_cors = route.rule.policies.cors.as_ref();
    if combination.is_empty() && own_cors.is_none() {
        return route.rule.clone();
    }
    let mut rule = ir::Rule::clone(&route.rule);
    rule.policies = combination.policies.clone();
    rule.protection = rule.protection.or_else(|| combination.protection.clone());
    let is_grpc = matches!(&rule.action, Action::Forward(to) if to.grpc || to.backends.iter().all(|backend| is_grpc(backend.target.cluster())));
    let leads_to_https = matches!(&rule.action, Action::Redirect(to) if to.scheme.as_deref() == Some("https"))
        && combination.response.is_none();
    let buffered = rule
        .policies
        .external_authorization
        .iter()
        .find(|service| is_grpc && service.max_body_bytes.is_some())
        .map(|service| Fault {
            source: service.source.clone(),
            message: "forwardBody would hold gRPC streams back: remove it".to_owned(),
            cause: Cause::Route,
        });
    let mut faults = combination
        .faults
        .iter()
        .chain(&buffered)
        .filter(|fault| !(leads_to_https && fault.cause == Cause::Plaintext))
        .peekable();
    if let Some(first) = faults.peek() {
        let reason = format!(
            "{} cannot be enforced: {}",
            first.source.resource, first.message
        );
        let protection = Arc::make_mut(rule.protection.get_or_insert_default());
        // The filter may have been meant to deny.
        protection.is_closed |= combination
            .faults
            .iter()
            .any(|fault| fault.source.resource.kind == "HTTPRouteFilter");
        rule.replace_action(Action::Fail(ir::FailedRule {
            status: 500,
            reason,
        }));
        faults.for_each(|fault| fault.report(&route.source, table, report));
        return Arc::new(rule);
    }

    if let Some(policy) = &combination.plaintext_login {
        if leads_to_https {
            rule.policies = Arc::new(combine::without_credentials(&rule.policies));
        } else {
            let cause = format!("oidc admits nobody, because {}", combine::LOGIN_NEEDS_HTTPS);
            report_not_applied(&policy.source, &cause, table, report);
        }
    }
    if let Some(response) = &combination.response {
        rule.replace_action(Action::Respond(response.clone()));
    }
    // The messages of a stream would add up to one body.
    if is_grpc && rule.policies.body_limit.is_some() {
        Arc::make_mut(&mut rule.policies).body_limit = None;
    }
    if let Some(rules) = own_cors {
        Arc::make_mut(&mut rule.policies).cors = Some(rules.clone());
    }
    if let Action::Forward(forward) = &rule.action {
        if let Some(rules) = &rule.policies.cors {
            cors::edit_response(rules, &mut rule.response);
        }
        if let Some(mut session) = combination.session.clone() {
            if forward.backends.len() > 1 {
                for backend in forward.backends.chunks(1) {
                    session
                        .endpoint_cookies
                        .push(cookie_name(&session.cookie, backend));
                }
            }
            session.cookie = cookie_name(&session.cookie, &forward.backends);
            session.is_secure |= secure;
            Arc::make_mut(&mut rule.policies).session_persistence = Some(session);
        }
    }
    Arc::new(rule)
}

/// Names the cookie of some backends. Two services with one cookie would overwrite each other's session.
fn cookie_name(prefix: &str, backends: &[ir::Backend]) -> String {
    let mut hash = Sha256::new();
    for backend in backends {
        hash.update(backend.target.cluster());
    }
    let mut name = format!("{prefix}-");
    for byte in &hash.finalize()[..4] {
        // Writing to a string cannot fail.
        let _ = write!(name, "{byte:02x}");
    }
    name
}

impl Fault {
    /// Reports that the rule with the match `route` answers 500.
    fn report(&self, route: &Source, table: &str, report: &mut Diagnostics) {
        if self.cause == Cause::Pending {
            return;
        }
        let policy = &self.source.resource;
        let message = &self.message;
        let rule = route.field.split(".matches").next().unwrap_or_default();
        report.error(
            DiagnosticLocation {
                xds_name: table,
                resource: &route.resource.key(),
            },
            rule,
            format!("answers 500, because {policy} cannot be enforced: {message}"),
        );
        // An invalid policy already has this in its own status.
        if self.cause != Cause::Invalid && *policy != route.resource {
            report.error(
                DiagnosticLocation {
                    xds_name: table,
                    resource: &policy.key(),
                },
                &*self.source.field,
                format!("{message}; until then, its routes there answer 500"),
            );
        }
    }
}

/// Warns that a policy, or one of its fields, has no effect on `xds_name`.
pub(crate) fn report_not_applied(
    source: &Source,
    cause: &str,
    xds_name: &str,
    report: &mut Diagnostics,
) {
    let location = DiagnosticLocation {
        xds_name,
        resource: &source.resource.key(),
    };
    report.note_in(
        (Category::NotApplied, Severity::Warning),
        location,
        &*source.field,
        cause,
    );
}

/// Returns the address rules of a TCP route or TLS route and their policies, or why its connections must be closed.
/// Reports that for `routes`, each with the path of its rule, and reports the other policies, which need HTTP.
pub(crate) fn for_stream<'a>(
    attached: impl IntoIterator<Item = &'a AttachedPolicy>,
    routes: &[(ResourceKey, &str)],
    view: &GatewayGroupView,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Result<(Vec<AddressRule>, Vec<Arc<AccessCheck>>), &'static str> {
    let attached: Vec<_> = attached.into_iter().collect();
    let mut rules = Vec::new();
    let mut checks = Vec::new();
    let mut fault = None;
    let lacks_address = client::is_masqueraded(view) && !client::has_proxy_protocol(&attached);
    if client::has_irreconcilable_fields(&attached) {
        fault = Some("two ClientTrafficPolicies of the listener conflict; see their status");
    }
    for policy in attached.into_iter().map(|attached| &*attached.policy) {
        match (&policy.content, policy.kind) {
            (Err(_), "AuthorizationPolicy" | ResolvedClientTraffic::KIND)
                if policy.fails_closed() =>
            {
                fault.get_or_insert("a policy of the listener or route is invalid; see its status");
            }
            (Ok(PolicyContent::Closed(_)), _)
            | (_, BackendTraffic::KIND | GlobalTraffic::KIND | ResolvedClientTraffic::KIND) => {}
            (
                Ok(PolicyContent::Authorization {
                    addresses,
                    identity,
                    external,
                }),
                _,
            ) => {
                if addresses.is_some() && lacks_address {
                    let resource = &policy.source.resource.key();
                    report.error(
                        DiagnosticLocation { xds_name, resource },
                        "spec.sourceIPs",
                        format!(
                            "{}; until then, its routes there close all connections",
                            client::NO_ADDRESS
                        ),
                    );
                    fault.get_or_insert(client::NO_ADDRESS);
                }
                if let Some(rule) = addresses {
                    rules.push(rule.clone());
                    checks.extend(policy.check.clone());
                }
                if identity.is_some() || external.is_some() {
                    report_not_applied(
                        &policy.source,
                        "only sourceIPs applies to TCP and TLS listeners: select the HTTP listeners in targetRefs",
                        xds_name,
                        report,
                    );
                }
            }
            _ => report_not_applied(
                &policy.source,
                "does not apply to TCP and TLS listeners: select the HTTP listeners in targetRefs",
                xds_name,
                report,
            ),
        }
    }
    let Some(fault) = fault else {
        return Ok((rules, checks));
    };
    for (resource, rule) in routes {
        let reason = format!("closes all connections, because {fault}");
        report.error(DiagnosticLocation { xds_name, resource }, *rule, reason);
    }
    Err(fault)
}

/// Reports the policies of a UDP listener, none of which applies.
pub(crate) fn report_udp(attached: &[AttachedPolicy], xds_name: &str, report: &mut Diagnostics) {
    let others = attached.iter();
    for attached in others.filter(|attached| attached.policy.kind != GlobalTraffic::KIND) {
        report_not_applied(
            &attached.policy.source,
            "does not apply to UDP listeners: select the other listeners in targetRefs",
            xds_name,
            report,
        );
    }
}

/// Reports the logins of a host whose callback or logout path belongs to another login or route.
pub(crate) fn report_login_conflicts(
    host: &ir::VirtualHost,
    table: &str,
    report: &mut Diagnostics,
) {
    let paths = host.login_paths();
    for policies in host.routes.iter().map(|route| &route.rule.policies) {
        let Some((authentication, login)) = policies.authentication.as_ref().zip(policies.login())
        else {
            continue;
        };
        for (name, path) in [
            ("callbackPath", &login.callback_path),
            ("logoutPath", &login.logout_path),
        ] {
            if paths
                .get(path.as_str())
                .is_none_or(|other| other.login() != Some(login))
            {
                let field = format!("{}.{name}", login.field);
                let reason = format!(
                    "another login or route has {path} on host {}: choose an unused path below that of the protected route",
                    host.domain
                );
                report.error(
                    DiagnosticLocation {
                        xds_name: table,
                        resource: &authentication.source.resource.key(),
                    },
                    &*field,
                    reason,
                );
            }
        }
    }
}
