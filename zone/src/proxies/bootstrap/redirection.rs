//! Applies the settings of `kuma-dp run --transparent-proxy` to the proxy's Dataplane
//! (control-plane-api §11.2).
//!
//! Kuma keeps these settings in the node metadata. Torii writes them into the submitted Dataplane,
//! so that rendering, hostnames and `torii explain` have one source for them.

use prost::Message as _;
use serde::Deserialize;

use torii_index::ProxyId;
use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind as ValueKind;
use torii_proto::kuma::mesh::v1alpha1::Dataplane;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::gateway::GatewayType;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::transparent_proxying::IpFamilyMode;
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

use crate::proxies::admission::parse_resource;

const UNSUPPORTED: &str =
    "--transparent-proxy applies only to sidecars and delegated gateways. Remove the flag";

/// The redirection that the agent was configured with: `dataplaneConfig` in its bootstrap request,
/// and `transparentProxy` in the node metadata that Kuma gives it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AgentRedirection {
    /// `ipv4` or `dualstack`.
    ip_family_mode: String,
    redirect: Directions,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
struct Directions {
    inbound: Direction,
    outbound: Direction,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
struct Direction {
    enabled: bool,
    port: u16,
}

impl Direction {
    /// Returns the redirect port, or 0 if this direction is not redirected.
    fn port(self) -> u32 {
        if self.enabled { self.port.into() } else { 0 }
    }
}

impl AgentRedirection {
    /// Reads the node metadata of an Envoy that Kuma has bootstrapped.
    pub(crate) fn from_metadata(metadata: &Struct) -> Option<Self> {
        let settings = nested(metadata, "transparentProxy")?;
        let direction = |name| {
            let direction = nested(nested(settings, "redirect")?, name)?;
            let Some(ValueKind::NumberValue(port)) = field(direction, "port") else {
                return None;
            };
            Some(Direction {
                enabled: field(direction, "enabled") == Some(&ValueKind::BoolValue(true)),
                port: port.to_string().parse().ok()?,
            })
        };
        Some(Self {
            ip_family_mode: match field(settings, "ipFamilyMode") {
                Some(ValueKind::StringValue(mode)) => mode.clone(),
                _ => String::new(),
            },
            redirect: Directions {
                inbound: direction("inbound").unwrap_or_default(),
                outbound: direction("outbound").unwrap_or_default(),
            },
        })
    }

    /// Returns the submitted resource, as JSON, with these settings in place of its own.
    ///
    /// # Errors
    /// Returns a message for the proxy's log if the resource is invalid, or is not a sidecar or a
    /// delegated gateway.
    pub fn apply_to_submitted(&self, text: &str, id: &ProxyId) -> Result<String, String> {
        let parsed = parse_resource(text, id)?;
        let resource = Resource {
            spec: self
                .apply(&decode(&parsed.spec, id)?)
                .encode_to_vec()
                .into(),
            key: parsed.key,
            labels: parsed.labels,
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        let json =
            universal::to_json(&resource).map_err(|error| format!("{}: {error}", id.key()))?;
        Ok(json.to_string())
    }

    /// Checks that a stored Dataplane has these settings. It belongs to the operator, so a proxy
    /// does not change it.
    ///
    /// # Errors
    /// Returns a message with the settings to add.
    pub(crate) fn check_stored(&self, spec: &[u8], id: &ProxyId) -> Result<(), String> {
        let stored = decode(spec, id)?;
        if self.apply(&stored) == stored {
            return Ok(());
        }
        Err(format!(
            "{}: networking.transparentProxying does not match --transparent-proxy. Set it to {{redirectPortInbound: {}, \
             redirectPortOutbound: {}{}}}, or pass the Dataplane with --dataplane-file",
            id.key(),
            self.redirect.inbound.port(),
            self.redirect.outbound.port(),
            if self.is_ipv4_only() {
                ", ipFamilyMode: IPv4"
            } else {
                ""
            },
        ))
    }

    fn apply(&self, dataplane: &Dataplane) -> Dataplane {
        let mut dataplane = dataplane.clone();
        let networking = dataplane.networking.get_or_insert_default();
        let ports = networking.transparent_proxying.get_or_insert_default();
        ports.redirect_port_inbound = self.redirect.inbound.port();
        ports.redirect_port_outbound = self.redirect.outbound.port();
        ports.redirect_port_inbound_v6 = 0;
        if self.is_ipv4_only() {
            ports.set_ip_family_mode(IpFamilyMode::IPv4);
        } else if ports.ip_family_mode() == IpFamilyMode::IPv4 {
            // `kuma-dp` also sends `dualstack` from a host without IPv6.
            ports.set_ip_family_mode(IpFamilyMode::UnSpecified);
        }
        dataplane
    }

    fn is_ipv4_only(&self) -> bool {
        self.ip_family_mode.eq_ignore_ascii_case("ipv4")
    }
}

fn field<'a>(parent: &'a Struct, name: &str) -> Option<&'a ValueKind> {
    parent.fields.get(name)?.kind.as_ref()
}

fn nested<'a>(parent: &'a Struct, name: &str) -> Option<&'a Struct> {
    match field(parent, name)? {
        ValueKind::StructValue(child) => Some(child),
        _ => None,
    }
}

/// Decodes the spec of a proxy that can receive redirected traffic.
fn decode(spec: &[u8], id: &ProxyId) -> Result<Dataplane, String> {
    let unsupported = || format!("{}: {UNSUPPORTED}", id.key());
    if id.is_zone_proxy() {
        return Err(unsupported());
    }
    let dataplane = Dataplane::decode(spec).map_err(|error| format!("{}: {error}", id.key()))?;
    let networking = dataplane.networking.as_ref();
    match networking.and_then(|networking| networking.gateway.as_ref()) {
        Some(gateway) if gateway.r#type() == GatewayType::Builtin => Err(unsupported()),
        _ => Ok(dataplane),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{gateway, id};

    fn redirection(mode: &str, redirects_inbound: bool) -> AgentRedirection {
        let redirect = json!({
            "inbound": { "enabled": redirects_inbound, "port": 15006 },
            "outbound": { "enabled": true, "port": 15001 },
            "dns": { "enabled": true, "port": 15054 },
        });
        serde_json::from_value(json!({ "ipFamilyMode": mode, "redirect": redirect })).unwrap()
    }

    fn sidecar(transparent_proxying: &str) -> String {
        format!(
            "{{type: Dataplane, mesh: default, name: web, networking: {{address: 10.0.0.1, \
             inbound: [{{port: 80, tags: {{kuma.io/service: web}}}}], {transparent_proxying}}}}}"
        )
    }

    #[test]
    fn agent_settings_replace_those_of_submitted_dataplane() {
        let settings = "transparentProxying: {redirectPortInbound: 1, ipFamilyMode: IPv4, reachableServices: [db]}";
        for (agent, settings, expected) in [
            (
                redirection("dualstack", true),
                "",
                json!({ "redirectPortInbound": 15006, "redirectPortOutbound": 15001 }),
            ),
            (
                redirection("ipv4", true),
                "",
                json!({ "redirectPortInbound": 15006, "redirectPortOutbound": 15001, "ipFamilyMode": "IPv4" }),
            ),
            (
                redirection("dualstack", false),
                settings,
                json!({ "redirectPortOutbound": 15001, "reachableServices": ["db"] }),
            ),
        ] {
            let text = agent
                .apply_to_submitted(&sidecar(settings), &id("web"))
                .unwrap();
            let document: Value = serde_json::from_str(&text).unwrap();
            assert_eq!(document["networking"]["transparentProxying"], expected);
            let stored = parse_resource(&text, &id("web")).unwrap().spec;
            assert_eq!(agent.check_stored(&stored, &id("web")), Ok(()));
        }
    }

    #[test]
    fn stored_dataplane_with_other_settings_is_rejected() {
        let stored = parse_resource(&sidecar(""), &id("web")).unwrap().spec;
        let result = redirection("ipv4", true).check_stored(&stored, &id("web"));
        let fix = "{redirectPortInbound: 15006, redirectPortOutbound: 15001, ipFamilyMode: IPv4}";
        assert!(
            result.as_ref().is_err_and(|error| error.contains(fix)),
            "{result:?}"
        );
    }

    #[test]
    fn builtin_gateway_is_rejected() {
        let result =
            redirection("ipv4", true).apply_to_submitted(&gateway("gw", "edge"), &id("gw"));
        assert!(
            result
                .as_ref()
                .is_err_and(|error| error.ends_with(UNSUPPORTED)),
            "{result:?}"
        );
    }
}
