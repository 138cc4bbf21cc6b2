//! Applies ClientTrafficPolicies to the filter chains of one port.

use std::cmp::Reverse;
use std::sync::Arc;

use torii_gateway_api::edge::{
    AttachedPolicy, Defeat, MergedPolicies, PolicyContent, ResolvedClientTraffic, ResolvedPolicy,
};
use torii_index::GatewayGroupView;
use torii_ir::edge::{ClientSettings, EscapedSlashes, LimitKey, TlsVersion, TrustedProxies};
use torii_ir::{
    self as ir, DiagnosticLocation, Diagnostics, DownstreamTls, HeaderAction, HeaderEdit,
    SecretContent, SecretName, SecretString, Source,
};
use torii_resource::edge::FieldRole;
use torii_resource::gateway_api::MASQUERADE_TAG;

use super::combine::Cause;
use super::{ListenerEdge, report_not_applied};

/// How long browsers remember that a host serves HTTP/3, in seconds.
const ALT_SVC_SECONDS: u32 = 86_400;

/// The name of the field with the CAs of client certificates.
pub(super) const CLIENT_CA: &str = "clientCertificate.caRef";

/// Why a policy cannot read the address of a client.
pub(super) const NO_ADDRESS: &str = "the gateway's Service has externalTrafficPolicy: Cluster, which replaces the address of every client: set it to Local, or set clientAddress in a ClientTrafficPolicy";

/// Returns whether the connections of a gateway come from the address of a node.
pub(crate) fn is_masqueraded(view: &GatewayGroupView) -> bool {
    view.tags.contains_key(MASQUERADE_TAG)
}

/// Returns whether a load balancer reports the client's address before the connection's data.
pub(super) fn has_proxy_protocol(attached: &[&AttachedPolicy]) -> bool {
    let trusted = merge(attached.iter().copied()).settings.trusted_proxies;
    trusted.is_some_and(|proxies| proxies.proxy_protocol)
}

/// Returns whether the connections of a listener would lose a protection to a conflict.
pub(super) fn has_irreconcilable_fields(attached: &[&AttachedPolicy]) -> bool {
    let merged = MergedPolicies::new(valid(attached.iter().copied()));
    let mut lost = merged.lost.iter();
    lost.any(|lost| lost.defeat == Defeat::Irreconcilable)
}

/// Checks that the chain of a listener has the protections of one of the listener's `merged` policies.
pub(super) fn check_applied(
    policy: &ResolvedPolicy,
    merged: &MergedPolicies<'_>,
    listener: &ListenerEdge,
) -> Result<(), (Cause, String)> {
    let Ok(PolicyContent::ClientTraffic(traffic)) = &policy.content else {
        return Ok(());
    };
    if merged.sets(policy, CLIENT_CA)
        && !traffic.is_certificate_optional
        && listener.verification.is_none()
    {
        let message = "client certificates need HTTPS: attach the routes only to HTTPS listeners, or select those in targetRefs";
        return Err((Cause::Plaintext, message.to_owned()));
    }
    for (name, field) in policy.fields.iter() {
        let source = policy.source.resource.field(format!("spec.{}", field.path));
        let mut origins = listener.client.origins.iter();
        if field.role == FieldRole::Safeguard
            && merged.sets(policy, name)
            && origins.any(|origin| origin.is_overridden && origin.source == source)
        {
            let message = format!(
                "{}: another listener of the port has another value, and they share their connections: give them the same, or different ports",
                source.field
            );
            return Err((Cause::Route, message));
        }
    }
    Ok(())
}

/// The settings of the chains of one port.
#[derive(Debug, Default)]
pub(crate) struct PortClients {
    port: u32,
    /// Whether a UDP listener has the same port.
    has_udp: bool,
    /// Set if any chain of the port needs the PROXY protocol, which is read before a chain is selected.
    proxy_protocol: Option<TrustedProxies>,
}

/// Returns the valid ClientTrafficPolicies.
pub(crate) fn valid<'a>(
    attached: impl IntoIterator<Item = &'a AttachedPolicy>,
) -> impl Iterator<Item = &'a AttachedPolicy> {
    let all = attached.into_iter();
    all.filter(|entry| matches!(entry.policy.content, Ok(PolicyContent::ClientTraffic(_))))
}

/// Returns the values that [`MergedPolicies`] selects: for each field that of the most specific valid
/// policy, and then of the oldest.
fn merge<'a>(attached: impl IntoIterator<Item = &'a AttachedPolicy>) -> ResolvedClientTraffic {
    let mut policies: Vec<_> = valid(attached).collect();
    policies.sort_by_key(|entry| (Reverse(entry.level), &entry.policy.precedence));
    let mut merged = ResolvedClientTraffic::default();
    for entry in policies {
        if let Ok(PolicyContent::ClientTraffic(traffic)) = &entry.policy.content {
            merged = merged.or(ResolvedClientTraffic::clone(traffic));
        }
    }
    merged
}

/// Returns whether the policies of a listener load its certificate on demand.
pub(crate) fn loads_on_demand(attached: &[AttachedPolicy]) -> bool {
    merge(attached).loads_on_demand == Some(true)
}

/// The policies of one chain, and where their problems go.
struct ChainPolicies<'a> {
    merged: MergedPolicies<'a>,
    xds_name: &'a str,
    report: &'a mut Diagnostics,
}

impl ChainPolicies<'_> {
    /// Returns the field with this name, of the policy that sets it.
    fn source(&self, name: &'static str) -> Option<Source> {
        let policy = self.merged.winner(ResolvedClientTraffic::KIND, name)?;
        Some(policy.source.resource.field(format!("spec.{name}")))
    }

    fn warn(&mut self, name: &'static str, cause: &str) {
        if let Some(source) = self.source(name) {
            report_not_applied(&source, cause, self.xds_name, self.report);
        }
    }

    fn error(&mut self, name: &'static str, reason: String) {
        if let Some(source) = self.source(name) {
            let location = DiagnosticLocation {
                xds_name: self.xds_name,
                resource: &source.resource.key(),
            };
            self.report.error(location, &*source.field, reason);
        }
    }

    /// Settles the fields of different policies that contradict each other. The stricter one stays.
    fn reconcile(&mut self, settings: &mut ClientSettings) {
        if (settings.min_tls, settings.max_tls)
            == (Some(TlsVersion::Tls13), Some(TlsVersion::Tls12))
        {
            settings.max_tls = None;
            let reason = "has no effect, because tls.minVersion of another policy is higher: change one of the two";
            self.error("tls.maxVersion", reason.to_owned());
        }
        if settings.escaped_slashes == Some(EscapedSlashes::Redirect)
            && settings.merges_slashes == Some(false)
        {
            let cause = "has no effect, because another policy sets escapedSlashes: Redirect";
            self.warn("mergeSlashes", cause);
        }
    }

    /// Warns about the fields that win on one of the chain's `listeners`, and lose to those of another.
    fn report_shared_port(&mut self, listeners: &[&[AttachedPolicy]], port: u32) {
        let has_address = |policies| merge(policies).settings.trusted_proxies.is_some();
        if self.source("clientAddress").is_some() && !listeners.iter().copied().all(has_address) {
            let cause = format!(
                "also applies to the other listeners of port {port}, which share their connections: target them too, or give them another port"
            );
            self.warn("clientAddress", &cause);
        }
        if self.merged.lost.is_empty() {
            return;
        }
        for policies in listeners {
            let of_listener = MergedPolicies::new(valid(*policies));
            for lost in &self.merged.lost {
                let mut fields = lost.policy.fields.iter();
                if fields
                    .any(|(name, field)| field == lost.field && of_listener.sets(lost.policy, name))
                {
                    let cause = format!(
                        "has no effect on port {port}, whose listeners share their connections and so the value of {}",
                        lost.winner.source.resource
                    );
                    let source = lost.policy.source.resource.field(lost.path());
                    report_not_applied(&source, &cause, self.xds_name, self.report);
                }
            }
        }
    }
}

impl PortClients {
    /// `listeners` are the policies of each listener of the port.
    pub(crate) fn new<'a>(
        port: u32,
        has_udp: bool,
        listeners: impl IntoIterator<Item = &'a [AttachedPolicy]>,
    ) -> Self {
        let mut trusted = listeners
            .into_iter()
            .filter_map(|policies| merge(policies).settings.trusted_proxies);
        let proxy_protocol = trusted
            .find(|proxies| proxies.proxy_protocol)
            .map(|proxies| TrustedProxies { hops: 0, ..proxies });
        Self {
            port,
            has_udp,
            proxy_protocol,
        }
    }

    /// Sets the client settings of a chain that serves `listeners`, and returns its secret with the CAs of
    /// client certificates. `xds_name` is the name of the port.
    pub(crate) fn apply(
        &self,
        chain: &mut ir::Chain,
        listeners: &[&[AttachedPolicy]],
        xds_name: &str,
        report: &mut Diagnostics,
    ) -> Option<(SecretName, ir::Secret)> {
        // Each listener has the policies of the gateway.
        let mut attached: Vec<&AttachedPolicy> = Vec::new();
        for entry in valid(listeners.iter().copied().flatten()) {
            if !attached.contains(&entry) {
                attached.push(entry);
            }
        }
        let traffic = merge(attached.iter().copied());
        let mut policies = ChainPolicies {
            merged: MergedPolicies::new(attached),
            xds_name,
            report,
        };
        chain.client = ClientSettings {
            origins: policies.merged.origins(|_| true),
            sets_forwarded_headers: traffic
                .sets_forwarded_headers
                .unwrap_or_else(|| traffic.settings.trusted_proxies.is_some()),
            omits_forwarded_host: traffic.sets_forwarded_headers == Some(false),
            forwards_certificate: traffic.forwards_certificate.unwrap_or(false),
            ..traffic.settings.clone()
        };
        policies.reconcile(&mut chain.client);
        policies.report_shared_port(listeners, self.port);
        if let Some(port_wide) = &self.proxy_protocol {
            chain
                .client
                .trusted_proxies
                .get_or_insert_with(|| port_wide.clone())
                .proxy_protocol = true;
        }
        let is_http = matches!(chain.traffic, ir::Traffic::Http { .. });
        if is_http {
            add_timeouts(&traffic, chain);
        }
        let (DownstreamTls::Terminate(_) | DownstreamTls::OnDemand { .. }) = chain.tls else {
            // The routes of an HTTP listener answer 500 instead.
            if !is_http {
                let cause = format!(
                    "does not apply to port {}, which does not terminate TLS: select the other listeners in targetRefs",
                    self.port
                );
                policies.warn(CLIENT_CA, &cause);
            }
            return None;
        };
        if is_http && let Some(advertised) = traffic.http3 {
            if chain.is_on_demand() {
                let cause =
                    "does not apply to the listeners that load their certificates on demand";
                policies.warn("http3", cause);
            } else if let Some(cause) = self.why_no_http3(&chain.client) {
                let reason = format!("port {} does not serve HTTP/3, because {cause}", self.port);
                policies.error("http3", reason);
            } else {
                chain.client.http3_port = Some(advertised.unwrap_or(self.port));
            }
        }
        let source = policies.source(CLIENT_CA)?;
        let name = SecretName::new(Arc::from(format!("client_ca:{}", source.resource.name)));
        let secret = ir::Secret {
            source,
            content: SecretContent::TrustBundle(SecretString::new(traffic.client_ca?.as_str())),
        };
        chain.client_validation = Some(ir::ClientVerification {
            ca: name.clone(),
            insecure_fallback: false,
            is_optional: traffic.is_certificate_optional,
        });
        Some((name, secret))
    }

    fn why_no_http3(&self, settings: &ClientSettings) -> Option<&'static str> {
        if self.has_udp {
            Some("a UDP listener has the same port: move one of the two")
        } else if self.proxy_protocol.is_some() {
            Some("a listener of the port uses the PROXY protocol: move one of the two")
        } else if settings.max_tls == Some(TlsVersion::Tls12) {
            Some("it needs TLS 1.3: remove tls.maxVersion from the other policy")
        } else {
            None
        }
    }
}

/// Sets the timeouts of client connections that no MeshTimeout has set.
fn add_timeouts(defaults: &ResolvedClientTraffic, chain: &mut ir::Chain) {
    if defaults.idle_timeout.is_none()
        && defaults.headers_timeout.is_none()
        && defaults.upload_timeout.is_none()
    {
        return;
    }
    let timeouts = chain.timeouts.get_or_insert(ir::ClientTimeouts {
        idle: None,
        request_headers: None,
        stream_idle: None,
        request: None,
    });
    if timeouts.idle.is_none() {
        timeouts.idle.clone_from(&defaults.idle_timeout);
    }
    if timeouts.request.is_none() {
        timeouts.request.clone_from(&defaults.upload_timeout);
    }
    if timeouts.request_headers.is_none() {
        timeouts
            .request_headers
            .clone_from(&defaults.headers_timeout);
    }
}

/// Makes a limit by `X-Real-IP` count the client's address, unless the chain passes on the header of a
/// trusted proxy. The gateway sets its own only after the limits have run.
pub(super) fn replace_real_ip(settings: &ClientSettings, key: &mut [LimitKey]) {
    let trusted = settings.trusted_proxies.as_ref();
    if !settings.sets_forwarded_headers && trusted.is_some_and(|proxies| proxies.hops > 0) {
        return;
    }
    for part in key {
        if matches!(&*part, LimitKey::Header(name) if name == "x-real-ip") {
            *part = LimitKey::ClientAddress;
        }
    }
}

/// Adds the headers that the settings of a chain imply to one of its hosts. Only a trusted proxy can have
/// sent those that are kept.
pub(super) fn edit_headers(listener: &ListenerEdge, port: u32, host: &mut ir::VirtualHost) {
    let settings = &listener.client;
    let mut add = |name, value: &str, action| {
        host.request
            .values
            .extend(HeaderEdit::new(name, value, action));
    };
    let sets_all = settings.sets_forwarded_headers;
    if sets_all {
        let address = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%";
        add("x-real-ip", address, HeaderAction::Set);
    }
    if sets_all || listener.of_mesh.is_none() && !settings.omits_forwarded_host {
        add(
            "x-forwarded-host",
            "%REQ(:AUTHORITY)%",
            HeaderAction::AddIfAbsent,
        );
    }
    if sets_all {
        add(
            "x-forwarded-port",
            &port.to_string(),
            HeaderAction::AddIfAbsent,
        );
    }
    if let Some(port) = settings.http3_port {
        host.response.values.extend(HeaderEdit::new(
            "alt-svc",
            &format!("h3=\":{port}\"; ma={ALT_SVC_SECONDS}"),
            HeaderAction::Set,
        ));
    }
}
