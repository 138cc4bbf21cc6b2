//! Applies ClientTrafficPolicies to the filter chains of one port.

use std::cmp::Reverse;
use std::sync::Arc;

use torii_gateway_api::edge::{
    AttachedPolicy, PolicyContent, ResolvedClientTraffic, ResolvedPolicy,
};
use torii_index::GatewayGroupView;
use torii_ir::edge::{ClientSettings, LimitKey, TrustedProxies};
use torii_ir::{
    self as ir, DiagnosticLocation, Diagnostics, DownstreamTls, HeaderAction, HeaderEdit,
    SecretContent, SecretName, SecretString,
};
use torii_resource::gateway_api::MASQUERADE_TAG;

use super::report_not_applied;

/// How long browsers remember that a host serves HTTP/3, in seconds.
const ALT_SVC_SECONDS: u32 = 86_400;

/// Why a policy cannot read the address of a client.
pub(super) const NO_ADDRESS: &str = "the gateway's Service has externalTrafficPolicy: Cluster, which replaces the address of every client: set it to Local, or set clientAddress in a ClientTrafficPolicy";

/// Returns whether the connections of a gateway come from the address of a node.
pub(crate) fn is_masqueraded(view: &GatewayGroupView) -> bool {
    view.tags.contains_key(MASQUERADE_TAG)
}

/// Returns whether a load balancer reports the client's address before the connection's data.
pub(super) fn has_proxy_protocol(attached: &[&AttachedPolicy]) -> bool {
    let trusted = select(attached.iter().copied())
        .and_then(|(_, client)| client.settings.trusted_proxies.as_ref());
    trusted.is_some_and(|proxies| proxies.proxy_protocol)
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

fn valid(attached: &AttachedPolicy) -> Option<(&ResolvedPolicy, &ResolvedClientTraffic)> {
    match &attached.policy.content {
        Ok(PolicyContent::ClientTraffic(traffic)) => Some((&attached.policy, traffic)),
        _ => None,
    }
}

/// Returns the most specific valid policy, and then the oldest.
fn select<'a>(
    attached: impl IntoIterator<Item = &'a AttachedPolicy>,
) -> Option<(&'a ResolvedPolicy, &'a ResolvedClientTraffic)> {
    let candidates = attached
        .into_iter()
        .filter(|attached| valid(attached).is_some());
    valid(candidates.min_by_key(|attached| (Reverse(attached.level), &attached.policy.precedence))?)
}

/// Returns the ClientTrafficPolicy of a listener if it loads certificates on demand.
pub(crate) fn on_demand_policy(attached: &[AttachedPolicy]) -> Option<&AttachedPolicy> {
    let (policy, _) = select(attached).filter(|(_, traffic)| traffic.loads_on_demand)?;
    attached
        .iter()
        .find(|candidate| candidate.policy.source == policy.source)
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
            .filter_map(|policies| select(policies)?.1.settings.trusted_proxies.as_ref());
        let proxy_protocol = trusted
            .find(|proxies| proxies.proxy_protocol)
            .map(|proxies| TrustedProxies {
                hops: 0,
                ..proxies.clone()
            });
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
        let selected = select(listeners.iter().copied().flatten());
        chain.client = selected
            .map(|(_, traffic)| traffic.settings.clone())
            .unwrap_or_default();
        if let Some(port_wide) = &self.proxy_protocol {
            chain
                .client
                .trusted_proxies
                .get_or_insert_with(|| port_wide.clone())
                .proxy_protocol = true;
        }
        let (policy, traffic) = selected?;
        if let Some(timeouts) = &traffic.timeouts
            && matches!(chain.traffic, ir::Traffic::Http { .. })
        {
            add_timeouts(timeouts, chain);
        }
        for (other, _) in listeners
            .iter()
            .filter_map(|policies| select(*policies))
            .filter(|(other, _)| other.source != policy.source)
        {
            let cause = format!(
                "has no effect on port {}, whose listeners share their connections and so {}",
                self.port, policy.source.resource
            );
            report_not_applied(other, &cause, xds_name, report);
        }
        let (DownstreamTls::Terminate(_) | DownstreamTls::OnDemand { .. }) = chain.tls else {
            // The routes of an HTTP listener answer 500 instead.
            if traffic.client_ca.is_some() && !matches!(chain.traffic, ir::Traffic::Http { .. }) {
                let cause = format!(
                    "clientCertificate does not apply to port {}, which does not terminate TLS: select the other listeners in targetRefs",
                    self.port
                );
                report_not_applied(policy, &cause, xds_name, report);
            }
            return None;
        };
        if let Some(advertised) = traffic.http3
            && matches!(chain.traffic, ir::Traffic::Http { .. })
        {
            if self.has_udp || self.proxy_protocol.is_some() {
                let cause = if self.has_udp {
                    "a UDP listener has the same port"
                } else {
                    "another listener of the port uses the PROXY protocol"
                };
                let location = DiagnosticLocation {
                    xds_name,
                    resource: &policy.source.resource.key(),
                };
                report.error(
                    location,
                    "spec.http3",
                    format!(
                        "port {} does not serve HTTP/3, because {cause}: move one of the two",
                        self.port
                    ),
                );
            } else {
                chain.client.http3_port = Some(advertised.unwrap_or(self.port));
            }
        }
        let secret = ir::Secret {
            source: policy.source.resource.field("spec.clientCertificate.caRef"),
            content: SecretContent::TrustBundle(SecretString::new(
                traffic.client_ca.as_ref()?.as_str(),
            )),
        };
        let name = SecretName::new(Arc::from(format!(
            "client_ca:{}",
            policy.source.resource.name
        )));
        chain.client_validation = Some(ir::ClientVerification {
            ca: name.clone(),
            insecure_fallback: false,
            is_optional: traffic.is_certificate_optional,
        });
        Some((name, secret))
    }
}

/// Sets the timeouts of client connections that no MeshTimeout has set.
fn add_timeouts(defaults: &ir::ClientTimeouts, chain: &mut ir::Chain) {
    let timeouts = chain.timeouts.get_or_insert_with(|| defaults.clone());
    if timeouts.idle.is_none() {
        timeouts.idle.clone_from(&defaults.idle);
    }
    if timeouts.request_headers.is_none() {
        timeouts
            .request_headers
            .clone_from(&defaults.request_headers);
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
pub(super) fn edit_headers(settings: &ClientSettings, port: u32, host: &mut ir::VirtualHost) {
    if settings.sets_forwarded_headers {
        let headers = [
            (
                "x-real-ip",
                "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%",
                HeaderAction::Set,
            ),
            (
                "x-forwarded-host",
                "%REQ(:AUTHORITY)%",
                HeaderAction::AddIfAbsent,
            ),
            (
                "x-forwarded-port",
                &port.to_string(),
                HeaderAction::AddIfAbsent,
            ),
        ];
        host.request.values.extend(
            headers
                .into_iter()
                .flat_map(|(name, value, action)| HeaderEdit::new(name, value, action)),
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
