//! Decides what the edge policies do with a request, as far as the request alone shows.

use std::net::IpAddr;

use torii_api_types::explain::{
    EditKind, EditTrace, LocalReply, PolicyResult, PolicyTrace, ResponseSource, host_and_port,
};
use torii_ir::edge::{
    AddressRule, Authentication, AuthenticationMethod, Challenge, HiddenCredential, IdentityRule,
    KeyLocation, Login, Maintenance,
};
use torii_ir::{Chain, HttpPolicies, VirtualHost};
use torii_resource::redact::MASK;

use super::PolicyNode;
use crate::headers::Headers;
use crate::{cors, query};

const NO_ADDRESS: &str = "give the client's address with --client-ip";

/// What one node does with a request. The reasons quote nothing of the policy, which the caller may not
/// be allowed to read.
enum Decision {
    Continue(PolicyResult, String),
    /// The reason says why the request is refused.
    Deny(LocalReply),
    /// The node's own purpose is to answer.
    Answer(LocalReply),
}

fn applies() -> Decision {
    Decision::Continue(PolicyResult::Applies, String::new())
}

fn passes(reason: impl Into<String>) -> Decision {
    Decision::Continue(PolicyResult::Passes, reason.into())
}

fn not_checked(reason: &str) -> Decision {
    Decision::Continue(PolicyResult::NotChecked, reason.to_owned())
}

fn reply(by: ResponseSource, status: u16, reason: impl Into<String>) -> LocalReply {
    LocalReply {
        by,
        ..LocalReply::by_envoy(status, reason)
    }
}

fn deny(status: u16, reason: impl Into<String>) -> Decision {
    Decision::Deny(reply(ResponseSource::Policy, status, reason))
}

/// What the policies know about a request besides its headers.
pub(crate) struct PolicyCheck<'a> {
    pub(crate) chain: &'a Chain,
    /// The client's address.
    pub(crate) client: Option<IpAddr>,
}

impl PolicyCheck<'_> {
    /// Checks the policies of the connection. Returns why it is closed, if it is.
    pub(crate) fn connection(&self, traces: &mut Vec<PolicyTrace>) -> Option<String> {
        let refusal = self.run(
            PolicyNode::of_chain(self.chain),
            &Headers::default(),
            traces,
        );
        refusal.map(|reply| reply.reason)
    }

    /// Checks the policies of a request, and returns the response of the first that answers. Removes or
    /// masks the credentials and the identity headers in `headers`.
    pub(crate) fn request(
        &self,
        policies: &HttpPolicies,
        headers: &mut Headers,
        traces: &mut Vec<PolicyTrace>,
    ) -> Option<LocalReply> {
        let reply = self.run(PolicyNode::of_request(policies), headers, traces);
        for name in &policies.identity_headers {
            headers.remove_with_aliases(name);
        }
        self.hide_credentials(policies, headers);
        reply
    }

    fn run(
        &self,
        nodes: Vec<PolicyNode<'_>>,
        headers: &Headers,
        traces: &mut Vec<PolicyTrace>,
    ) -> Option<LocalReply> {
        let mut answer = None;
        let mut cors_edits = Vec::new();
        for node in nodes {
            let policy = node
                .source()
                .map(|source| source.resource.to_string())
                .unwrap_or_default();
            let is_reached = answer.is_none() || matches!(node, PolicyNode::Field(_));
            let (result, reason) = match is_reached.then(|| self.decide(node, headers)) {
                None => (PolicyResult::NotReached, String::new()),
                Some(Decision::Continue(result, reason)) => (result, reason),
                Some(Decision::Answer(reply)) => {
                    (PolicyResult::Applies, answer.insert(reply).reason.clone())
                }
                Some(Decision::Deny(mut reply)) => {
                    let named = format!("{policy} refuses it, because {}", reply.reason);
                    let reason = std::mem::replace(&mut reply.reason, named);
                    reply.response_edits.append(&mut cors_edits);
                    answer = Some(reply);
                    (PolicyResult::Denies, reason)
                }
            };
            if let PolicyNode::Cors(rules) = node {
                cors_edits = cors::response_edits(rules, headers);
            }
            traces.push(PolicyTrace {
                policy,
                effect: node.describe(),
                result,
                reason,
            });
        }
        answer
    }

    fn decide(&self, node: PolicyNode<'_>, headers: &Headers) -> Decision {
        match node {
            PolicyNode::Field(origin) if origin.is_overridden => {
                Decision::Continue(PolicyResult::Overridden, String::new())
            }
            PolicyNode::Client(_)
            | PolicyNode::Field(_)
            | PolicyNode::ErrorPages(_)
            | PolicyNode::Compression(_)
            | PolicyNode::IdentityHeaders(_)
            | PolicyNode::Session(_) => applies(),
            PolicyNode::Addresses(rule) => self.address(rule),
            PolicyNode::Cors(rules) => {
                cors::preflight_reply(rules, headers).map_or_else(applies, Decision::Answer)
            }
            PolicyNode::RateLimit(limit) if limit.is_shadow => applies(),
            PolicyNode::RateLimit(_) => not_checked("the counters are not read"),
            PolicyNode::BodyLimit(limit) => body(limit.value, headers),
            PolicyNode::Authentication(policy) => self.credentials(policy, headers),
            PolicyNode::External(_) => not_checked("the service is not asked"),
            PolicyNode::Identity(rule) => self.identity(rule),
            PolicyNode::Maintenance(maintenance) => self.maintenance(maintenance),
        }
    }

    fn address(&self, rule: &AddressRule) -> Decision {
        match self.client {
            None => not_checked(NO_ADDRESS),
            Some(client) if rule.admits(client) => {
                passes(format!("the client's address is {client}"))
            }
            Some(client) => deny(403, format!("the address {client} is not allowed")),
        }
    }

    fn needs_no_credentials(&self, policy: &Authentication) -> bool {
        policy
            .addresses()
            .zip(self.client)
            .is_some_and(|(rule, client)| rule.admits(client))
    }

    fn credentials(&self, policy: &Authentication, headers: &Headers) -> Decision {
        if self.needs_no_credentials(policy) {
            return passes("the client's address needs no credentials");
        }
        if policy.addresses().is_some() && self.client.is_none() {
            return not_checked(NO_ADDRESS);
        }
        if presented(policy, headers).is_some() {
            return not_checked("credentials are not verified; invalid ones get 401");
        }
        let name = match policy.default_method() {
            Some(AuthenticationMethod::Oidc(login)) => return session(login, headers),
            Some(AuthenticationMethod::Addresses(_)) | None => {
                return deny(500, "no method for this address can be enforced");
            }
            Some(_) if policy.methods.len() > 1 => "credentials",
            Some(AuthenticationMethod::Jwt(_)) => "bearer token",
            Some(AuthenticationMethod::Basic(_)) => "user and password",
            Some(AuthenticationMethod::ApiKey(_)) => "API key",
        };
        deny(401, format!("the request has no {name}"))
    }

    /// Removes the credentials that backends do not receive, and masks the others.
    fn hide_credentials(&self, policies: &HttpPolicies, headers: &mut Headers) {
        let mut places = policies.credential_locations.clone();
        for credential in &policies.hidden_credentials {
            if let HiddenCredential::At(place, scheme) = credential {
                let has_scheme = |value: &&str| value.to_ascii_lowercase().starts_with(scheme);
                match place {
                    KeyLocation::Header(name) if !headers.values(name).iter().any(has_scheme) => {}
                    _ => places.push(place.clone()),
                }
            }
        }
        let mut forwarded = None;
        if let Some(policy) = &policies.authentication {
            places.extend(
                policy
                    .methods
                    .iter()
                    .flat_map(AuthenticationMethod::locations),
            );
            if let Some((method, place)) = presented(policy, headers)
                && method.forwards_credential()
                && !self.needs_no_credentials(policy)
            {
                forwarded = Some(place);
            }
        } else if places.is_empty() && policies.external_authorization.is_empty() {
            return;
        }
        for place in &places {
            match place {
                KeyLocation::Header(name) if forwarded.as_ref() == Some(place) => {
                    headers.set(name, MASK)
                }
                KeyLocation::Header(name) => headers.remove(name),
                KeyLocation::Query(name) => headers.path = query::remove(&headers.path, name),
                KeyLocation::Cookie(_) => {}
            }
        }
        for name in ["authorization", "cookie"] {
            if !headers.values(name).is_empty() {
                headers.set(name, MASK);
            }
        }
    }

    fn identity(&self, rule: &IdentityRule) -> Decision {
        let needs_certificate = rule
            .any_of
            .iter()
            .all(|allowed| !allowed.certificate_names.is_empty());
        if needs_certificate && self.chain.client_validation.is_none() {
            deny(403, "the listener does not ask for client certificates")
        } else {
            not_checked("tokens and certificates are not read")
        }
    }

    fn maintenance(&self, maintenance: &Maintenance) -> Decision {
        let is_exempt = |client: IpAddr| {
            maintenance
                .except
                .iter()
                .any(|range| range.contains(&client.to_canonical()))
        };
        let reason = match self.client {
            Some(client) if is_exempt(client) => {
                return passes(format!("the address {client} is exempt"));
            }
            None if !maintenance.except.is_empty() => {
                format!("maintenance is on; to check the exceptions, {NO_ADDRESS}")
            }
            _ => "maintenance is on".to_owned(),
        };
        let retry_after = maintenance.retry_after.map(|seconds| EditTrace {
            kind: EditKind::Set,
            name: "retry-after".to_owned(),
            value: Some(seconds.to_string()),
        });
        Decision::Deny(LocalReply {
            response_edits: retry_after.into_iter().collect(),
            ..reply(ResponseSource::Policy, 503, reason)
        })
    }
}

fn body(limit: u64, headers: &Headers) -> Decision {
    let is_websocket = headers
        .values("upgrade")
        .iter()
        .any(|kind| kind.eq_ignore_ascii_case("websocket"));
    if is_websocket && headers.method == "GET" {
        return passes("WebSockets are exempt");
    }
    match headers
        .values("content-length")
        .first()
        .and_then(|text| text.parse::<u64>().ok())
    {
        Some(length) if length > limit => {
            deny(413, format!("a body of {length} bytes is too large"))
        }
        Some(length) => passes(format!("the body has {length} bytes")),
        None => not_checked("the request has no Content-Length"),
    }
}

fn has_cookie(headers: &Headers, is_wanted: impl Fn(&str) -> bool) -> bool {
    let lines = headers.values("cookie");
    let mut cookies = lines.iter().flat_map(|line| line.split(';'));
    cookies.any(|cookie| {
        cookie
            .trim()
            .split_once('=')
            .is_some_and(|(name, _)| is_wanted(name))
    })
}

/// Returns the first method whose token, key or password the request has, and its place.
fn presented<'a>(
    policy: &'a Authentication,
    headers: &Headers,
) -> Option<(&'a AuthenticationMethod, KeyLocation)> {
    for method in &policy.methods {
        for place in method.locations() {
            let is_present = match &place {
                KeyLocation::Header(name) => {
                    let value = headers.values(name).concat().to_ascii_lowercase();
                    !value.is_empty() && value.starts_with(method.scheme(&place))
                }
                KeyLocation::Query(name) => query::first_value(&headers.path, name).is_some(),
                KeyLocation::Cookie(name) => has_cookie(headers, |found| found == name),
            };
            if is_present {
                return Some((method, place));
            }
        }
    }
    None
}

fn session(login: &Login, headers: &Headers) -> Decision {
    let answer = |reason| Decision::Answer(reply(ResponseSource::Route, 302, reason));
    let path = query::without(&headers.path);
    if path == login.logout_path {
        answer("the gateway ends the login's session")
    } else if path == login.callback_path {
        match query::first_value(&headers.path, "code") {
            Some(_) => answer("the gateway completes the login, if the code is valid"),
            None => deny(401, "the login's callback has no code"),
        }
    } else if has_cookie(headers, |name| name.starts_with(&login.cookie_prefix)) {
        not_checked("sessions are not verified; an invalid one starts a login")
    } else if headers.values("sec-fetch-mode") == ["navigate"] {
        Decision::Deny(LocalReply {
            location: Some(login.authorization_endpoint.clone()),
            ..reply(
                ResponseSource::Policy,
                302,
                "the browser has no session and must log in",
            )
        })
    } else {
        deny(
            401,
            "the request has no session; only one with Sec-Fetch-Mode: navigate is sent to the login",
        )
    }
}

/// Returns the answer to a request for an ACME challenge, which comes before all routes and policies.
pub(crate) fn challenge_reply(host: &VirtualHost, headers: &Headers) -> Option<LocalReply> {
    let token = query::without(&headers.path).strip_prefix(Challenge::PATH)?;
    let is_token = !token.is_empty()
        && token
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let name = host_and_port(&headers.authority).0.to_ascii_lowercase();
    if !is_token {
        return None;
    }
    let challenge = host.challenges.get(name.as_str())?;
    let reason = format!(
        "the gateway answers the challenges of {}, without any policy",
        challenge.source.resource
    );
    Some(reply(ResponseSource::Route, 200, reason))
}
