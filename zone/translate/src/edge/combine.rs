//! Decides what the edge policies of one listener or rule mean together.
//!
//! [`MergedPolicies`] selects the policy of each field. A listener's limit by identity skips the rules that
//! are exempt from authentication.

mod protection;
mod settings;

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_gateway_api::edge::{
    AttachedPolicy, Defeat, GlobalTraffic, MergedPolicies, PolicyContent, PolicyLevel,
    ResolvedClientTraffic, ResolvedPolicy,
};
use torii_ir::edge::{
    Authentication, AuthenticationMethod, DirectResponse, ExternalAuthorization, HiddenCredential,
    IdentityRule, LimitKey, MAX_AUTHORIZATION_SERVICES, Protection, SessionPersistence,
    SharedRateLimit,
};
use torii_ir::{
    Category, DiagnosticLocation, Diagnostics, HttpPolicies, PathRewrite, Source, Sourced,
};
use torii_resource::edge::ZoneList;
use torii_status_proto::status::v1::Severity;

use super::client::{self, NO_ADDRESS};
use super::{ListenerEdge, RulePolicies, cors, needs, report_not_applied};

pub(super) const LOGIN_NEEDS_HTTPS: &str = "a login needs HTTPS: attach the routes only to HTTPS listeners, or trust the load balancer that terminates TLS in a ClientTrafficPolicy";

/// The effect of some policies.
#[derive(Clone, Debug, Default)]
pub(super) struct Combination {
    /// If there are `faults`, it has nothing that needs credentials.
    pub(super) policies: Arc<HttpPolicies>,
    pub(super) protection: Option<Arc<Protection>>,
    pub(super) response: Option<Arc<DirectResponse>>,
    pub(super) rewrite: Option<PathRewrite>,
    pub(super) session: Option<SessionPersistence>,
    /// The restrictions that cannot be enforced.
    pub(super) faults: Vec<Fault>,
    /// The policies in effect that need a cluster, a secret or the agent, and a login that is closed.
    pub(super) needed: Vec<AttachedPolicy>,
    /// The policy whose other methods apply, but whose login needs TLS.
    pub(super) plaintext_login: Option<Arc<ResolvedPolicy>>,
    /// The policies that have no effect although they are the most specific, each with the cause.
    refused: Vec<(Source, String)>,
    /// Likewise for restrictions, whose authors rely on them.
    unenforced: Vec<(Source, String)>,
}

/// A restriction that cannot be enforced.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) source: Source,
    /// The cause and the fix.
    pub(super) message: String,
    pub(super) cause: Cause,
}

/// Why a restriction cannot be enforced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The policy or its authorization service is invalid.
    Invalid,
    /// The zone is fetching its keys.
    Pending,
    /// It needs TLS, which the listener does not terminate.
    Plaintext,
    /// It does not fit the route or its other policies.
    Route,
}

impl Combination {
    pub(super) fn new(rule: &RulePolicies, listener: &ListenerEdge, secure: bool) -> Self {
        let mut result = Self {
            policies: HttpPolicies::none(),
            ..Self::default()
        };
        let mut attached: Vec<_> = listener.attached.iter().chain(&rule.added).collect();
        if attached.is_empty() && listener.certificate_check.is_none() {
            return result;
        }
        let mut policies = HttpPolicies {
            identity_headers: identity_headers(&attached),
            ..HttpPolicies::default()
        };
        let mut kinds = attached.iter().map(|entry| entry.policy.kind);
        let has_authentication = kinds.any(|kind| kind == "AuthenticationPolicy");
        // The clients of an exempt route must not send the identity headers either.
        attached.retain(|entry| !rule.exempt.contains(entry));
        let merged = MergedPolicies::new(attached);
        result.add_lost_fields(&merged);
        result.protection =
            protection::of(&merged, &rule.exempt, listener.certificate_check.clone());
        // A chain has the origins of its own settings.
        policies.origins = merged
            .origins(|kind| ![ResolvedClientTraffic::KIND, GlobalTraffic::KIND].contains(&kind));
        let mut selected = merged.selected.clone();
        // The other policies depend on the authentication.
        selected.sort_by_key(|entry| entry.policy.kind != "AuthenticationPolicy");
        for entry in selected {
            let is_anonymous = has_authentication && policies.authentication.is_none();
            if is_anonymous && entry.level < PolicyLevel::Route && limits_by_identity(&entry.policy)
            {
                continue;
            }
            policies
                .credential_locations
                .extend_from_slice(&entry.policy.credential_locations);
            let added = match &entry.policy.content {
                Ok(content) => {
                    result.add_settings(&entry.policy, content, &merged, &mut policies);
                    client::check_applied(&entry.policy, &merged, listener)
                        .and_then(|()| result.add(entry, content, &mut policies, listener, secure))
                }
                Err(failure) => Err((
                    if failure.is_pending {
                        Cause::Pending
                    } else {
                        Cause::Invalid
                    },
                    failure.message.clone(),
                )),
            };
            result
                .faults
                .extend(added.err().map(|(cause, message)| Fault {
                    source: entry.policy.source.clone(),
                    message,
                    cause,
                }));
        }
        if result.response.is_some() {
            merged.override_forwarding(&mut policies.origins);
        }
        if let Some(response) = &result.response
            && let Some(rewrite) = merged.winner("HTTPRouteFilter", "pathRewrite")
        {
            let cause = format!(
                "has no effect, because {} answers the requests: remove one of the two",
                response.source.resource
            );
            result
                .refused
                .push((rewrite.source.resource.field("spec.pathRewrite"), cause));
        }
        let in_effect = policies.authentication.as_deref();
        policies.hidden_credentials =
            protection::hidden_credentials(&listener.attached, &merged, in_effect);
        // Such a fault usually only follows from the failed authentication.
        if result
            .faults
            .iter()
            .any(|fault| matches!(fault.cause, Cause::Invalid | Cause::Pending))
        {
            result.faults.retain(|fault| fault.cause != Cause::Route);
        }
        if !result.faults.is_empty() {
            result.needed.clear();
            policies = without_credentials(&policies);
            // Browsers keep sending the cookies of a closed login, which open it again once it is repaired.
            let is_login = |entry: &&AttachedPolicy| {
                entry
                    .policy
                    .hidden_credentials
                    .contains(&HiddenCredential::LoginCookies)
            };
            let login = merged.selected.iter().copied().find(is_login);
            if let Some(login) = login
                && result
                    .faults
                    .iter()
                    .any(|fault| matches!(fault.cause, Cause::Invalid | Cause::Pending))
            {
                result.needed.push(login.clone());
                policies.hidden_credentials = vec![HiddenCredential::LoginCookies];
            }
        }
        if policies != HttpPolicies::default() {
            result.policies = Arc::new(policies);
        }
        result
    }

    /// Returns whether the policies leave a rule as it is.
    pub(super) fn is_empty(&self) -> bool {
        Arc::ptr_eq(&self.policies, &HttpPolicies::none())
            && self.protection.is_none()
            && self.response.is_none()
            && self.session.is_none()
            && self.faults.is_empty()
    }

    pub(super) fn report(&self, table: &str, report: &mut Diagnostics) {
        for (policy, cause) in &self.refused {
            report_not_applied(policy, cause, table, report);
        }
        for (policy, cause) in &self.unenforced {
            let location = DiagnosticLocation {
                xds_name: table,
                resource: &policy.resource.key(),
            };
            let kind = (Category::NotApplied, Severity::Error);
            report.note_in(kind, location, &*policy.field, cause);
        }
    }

    /// Records the fields that lose to another policy without their author's consent. The status of a
    /// policy has its other conflicts.
    fn add_lost_fields(&mut self, merged: &MergedPolicies<'_>) {
        for lost in &merged.lost {
            let source = lost.policy.source.clone();
            let winner = &lost.winner.source.resource;
            match lost.defeat {
                Defeat::NotOverridable => {
                    let cause = format!(
                        "has no effect, because {winner} applies and is not overridable: ask its owner to set overridable: true"
                    );
                    let checks = lost.policy.check.as_ref().zip(lost.winner.check.as_ref());
                    if checks.is_some_and(|(lost, kept)| lost.digest != kept.digest) {
                        self.unenforced.push((source, cause));
                    } else {
                        self.refused.push((source, cause));
                    }
                }
                Defeat::Irreconcilable => self.faults.push(Fault {
                    source,
                    message: format!(
                        "{}: {winner} also sets this at the same level, and neither may lose: set it in only one of the two",
                        lost.path()
                    ),
                    cause: Cause::Route,
                }),
                Defeat::Overridden | Defeat::Conflicted => {}
            }
        }
    }

    /// Removes the methods that the listener cannot enforce. Fails if none is left.
    fn fit_to_listener(
        &mut self,
        check: &mut Arc<Authentication>,
        policy: &Arc<ResolvedPolicy>,
        listener: &ListenerEdge,
        secure: bool,
    ) -> Result<(), (Cause, String)> {
        let is_plaintext = !secure && listener.client.trusted_proxies.is_none();
        for index in (0..check.methods.len()).rev() {
            let (cause, message) = match &check.methods[index] {
                AuthenticationMethod::Oidc(_) if is_plaintext => {
                    (Cause::Plaintext, LOGIN_NEEDS_HTTPS)
                }
                AuthenticationMethod::Addresses(_) if listener.lacks_client_address() => {
                    (Cause::Route, NO_ADDRESS)
                }
                _ => continue,
            };
            if check.methods.len() == 1 {
                return Err((cause, message.to_owned()));
            }
            let reduced = Arc::make_mut(check);
            let name = reduced.methods.remove(index).name();
            reduced.unenforced.push(name);
            if cause == Cause::Plaintext {
                self.plaintext_login = Some(policy.clone());
            } else {
                self.refused.push((
                    policy.source.clone(),
                    format!("{name} admits nobody, because {message}"),
                ));
            }
        }
        Ok(())
    }

    fn add(
        &mut self,
        attached: &AttachedPolicy,
        content: &PolicyContent,
        policies: &mut HttpPolicies,
        listener: &ListenerEdge,
        secure: bool,
    ) -> Result<(), (Cause, String)> {
        let source = &attached.policy.source;
        match content {
            PolicyContent::Authentication(None)
            | PolicyContent::BackendTraffic(_)
            | PolicyContent::ClientTraffic(_)
            | PolicyContent::Closed(_)
            | PolicyContent::Compression(_)
            | PolicyContent::ErrorPages(_)
            | PolicyContent::Session(_) => {}
            PolicyContent::Authentication(Some(authentication)) => {
                let check = policies.authentication.insert(authentication.check.clone());
                self.fit_to_listener(check, &attached.policy, listener, secure)?;
                if check.login().is_some() || check.needs_agent() {
                    self.needed.push(attached.clone());
                }
            }
            PolicyContent::Authorization {
                addresses,
                identity,
                external,
            } => {
                if addresses.is_some() && listener.lacks_client_address() {
                    return Err((Cause::Route, NO_ADDRESS.to_owned()));
                }
                policies.addresses.extend(addresses.clone());
                if let Some((service, backend)) = external.as_ref().zip(attached.backend.as_ref()) {
                    let backend = backend
                        .as_ref()
                        .map_err(|cause| (Cause::Invalid, cause.to_string()))?;
                    if policies.external_authorization.len() == MAX_AUTHORIZATION_SERVICES {
                        return Err((
                            Cause::Route,
                            format!(
                                "a rule can have at most {MAX_AUTHORIZATION_SERVICES} authorization services: remove one"
                            ),
                        ));
                    }
                    let cluster = needs::service_cluster(backend, listener.of_mesh.is_some());
                    policies
                        .external_authorization
                        .push(Arc::new(ExternalAuthorization {
                            cluster,
                            ..service.1.clone()
                        }));
                    self.needed.push(attached.clone());
                }
                if let Some(rule) = identity {
                    check_identity(rule, policies, listener)?;
                    policies.identity_rules.push(rule.clone());
                }
            }
            PolicyContent::BodyLimit(bytes) => {
                policies.body_limit = Some(Sourced {
                    value: *bytes,
                    source: Some(source.clone()),
                })
            }
            PolicyContent::Cors(filter) => {
                policies.cors = Some(Arc::new(cors::translate(filter, Some(source.clone()))))
            }
            // It applies to virtual hosts and clusters, and not to the requests of a rule.
            PolicyContent::GlobalTraffic(policy) => {
                if let Some(cause) = exceeds_gateway(policy, listener.global_traffic()) {
                    self.refused.push((source.clone(), cause));
                }
            }
            PolicyContent::RateLimit {
                limit,
                is_by_client,
            } => {
                let mut key = limit_key(limit, *is_by_client, policies)
                    .map_err(|message| (Cause::Route, message.to_owned()))?;
                client::replace_real_ip(&listener.client, &mut key);
                // One counter for all clients refuses too many requests, but admits no more.
                if key.contains(&LimitKey::ClientAddress) && listener.lacks_client_address() {
                    self.refused.push((
                        source.clone(),
                        format!("all clients share one counter, because {NO_ADDRESS}"),
                    ));
                }
                policies.shared_rate_limits.push(Arc::new(SharedRateLimit {
                    key,
                    ..limit.clone()
                }));
                self.needed.push(attached.clone());
            }
            PolicyContent::Respond(response) => self.response = Some(response.clone()),
            PolicyContent::Rewrite(rewrite) => self.rewrite = Some(rewrite.clone()),
        }
        Ok(())
    }
}

/// Returns what remains of `policies` on a rule that answers without checking credentials.
pub(super) fn without_credentials(policies: &HttpPolicies) -> HttpPolicies {
    HttpPolicies {
        credential_locations: policies.credential_locations.clone(),
        addresses: policies.addresses.clone(),
        error_pages: policies.error_pages.clone(),
        ..HttpPolicies::default()
    }
}

fn limits_by_identity(policy: &ResolvedPolicy) -> bool {
    let Ok(PolicyContent::RateLimit {
        limit,
        is_by_client,
    }) = &policy.content
    else {
        return false;
    };
    *is_by_client
        || limit
            .key
            .iter()
            .any(|key| matches!(key, LimitKey::Claim(_)))
}

/// Describes the first failover that a route's policy lists and the gateway's does not allow.
fn exceeds_gateway(
    traffic: &GlobalTraffic,
    gateway: Option<&Arc<GlobalTraffic>>,
) -> Option<String> {
    let mut sources = Vec::new();
    for entry in traffic.failover.iter().flat_map(|failover| &failover.zones) {
        match &entry.from {
            // No zone has this name, so only the gateway's `Any` includes it.
            ZoneList::Any => sources.push("every zone"),
            ZoneList::Named(zones) => sources.extend(zones.iter().map(String::as_str)),
        }
    }
    sources.into_iter().find_map(|from| {
        let allowed = gateway.map_or(ZoneList::NONE, |gateway| gateway.zones_from(from));
        let to = match traffic.zones_from(from) {
            ZoneList::Any => (allowed == ZoneList::NONE).then(|| "other zones".to_owned()),
            ZoneList::Named(zones) => zones.into_iter().find(|zone| !allowed.contains(zone)),
        }?;
        Some(format!(
            "requests do not fail over from {from} to {to}, because no GlobalTrafficPolicy of the Gateway allows it: remove the zone, or ask the Gateway's owner"
        ))
    })
}

fn identity_headers(attached: &[&AttachedPolicy]) -> Vec<String> {
    let names: BTreeSet<_> = attached
        .iter()
        .flat_map(|entry| &entry.policy.identity_headers)
        .collect();
    names.into_iter().cloned().collect()
}

fn has_token(policies: &HttpPolicies) -> bool {
    policies
        .authentication
        .as_ref()
        .is_some_and(|check| check.has_claims)
}

fn check_identity(
    rule: &IdentityRule,
    policies: &HttpPolicies,
    listener: &ListenerEdge,
) -> Result<(), (Cause, String)> {
    let reads_certificate = rule
        .any_of
        .iter()
        .any(|allowed| !allowed.certificate_names.is_empty());
    let message = if rule.any_of.iter().any(|allowed| !allowed.claims.is_empty())
        && !has_token(policies)
    {
        "claims need a verified token: add an AuthenticationPolicy with jwt or oidc, or list the route in exemptRoutes"
    } else if reads_certificate
        && listener
            .verification
            .as_ref()
            .is_some_and(|validation| validation.insecure_fallback)
    {
        "clientCertificate needs a verified certificate: remove the mode AllowInsecureFallback from the Gateway"
    } else {
        return Ok(());
    };
    Err((Cause::Route, message.to_owned()))
}

fn limit_key(
    limit: &SharedRateLimit,
    is_by_client: bool,
    policies: &HttpPolicies,
) -> Result<Vec<LimitKey>, &'static str> {
    let parts = limit.key.iter().map(|part| match part {
        LimitKey::Header(name) if policies.identity_headers.contains(name) => {
            Ok(LimitKey::Identity(name.clone()))
        }
        LimitKey::Claim(_) if !has_token(policies) => Err(
            "a claim in key needs a verified token: add an AuthenticationPolicy with jwt or oidc",
        ),
        part => Ok(part.clone()),
    });
    let mut key = parts.collect::<Result<Vec<_>, _>>()?;
    if is_by_client {
        match &policies.authentication {
            Some(check) if !check.client_headers.is_empty() => {
                key.extend(check.client_headers.iter().cloned().map(LimitKey::Identity));
            }
            _ => {
                return Err(
                    "client in key needs the client's name: add an AuthenticationPolicy with apiKey or basic, or use a claim",
                );
            }
        }
    }
    Ok(key)
}
