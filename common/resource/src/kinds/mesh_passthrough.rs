//! MeshPassthrough: which destinations outside the mesh an application may reach through a
//! transparent proxy (targetref §4.13).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::TargetRules;
use crate::targetref::{TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, check_spec};
use crate::violation::Violations;

/// The `MeshPassthrough` kind.
#[derive(Clone, Copy, Debug)]
pub struct MeshPassthrough;

/// Controls the connections of applications to destinations outside the mesh.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshPassthroughSpec {
    /// The sidecars. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The allowed destinations.
    pub default: PassthroughConf,
}

/// The allowed destinations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PassthroughConf {
    /// Overrides `networking.outbound.passthrough` of the Mesh. Defaults to Matched.
    pub passthrough_mode: Option<PassthroughMode>,
    /// The destinations for mode Matched. The lists of all policies are concatenated.
    pub append_match: Vec<PassthroughMatch>,
}

/// Which destinations are allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum PassthroughMode {
    /// Any destination.
    All,
    /// The destinations in `appendMatch`.
    Matched,
    /// No destination.
    None,
}

/// An allowed destination.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct PassthroughMatch {
    /// What the value is.
    #[serde(rename = "type")]
    pub match_type: PassthroughMatchType,
    /// A DNS name, which may start with `*.`, an IP address or a CIDR.
    pub value: String,
    /// The destination port. Defaults to all ports.
    pub port: Option<u32>,
    /// The protocol of the connection.
    #[serde(default)]
    pub protocol: PassthroughProtocol,
}

/// How a destination is identified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum PassthroughMatchType {
    /// By the TLS server name or the Host header.
    Domain,
    /// By its IP address.
    #[serde(rename = "IP")]
    Ip,
    /// By the network of its IP address.
    #[serde(rename = "CIDR")]
    Cidr,
}

/// The protocol of a connection to a destination outside the mesh.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum PassthroughProtocol {
    /// Any protocol other than TLS in which the client sends first.
    #[default]
    Tcp,
    /// TLS that the application originates.
    Tls,
    /// gRPC without TLS.
    Grpc,
    /// HTTP/1.1.
    Http,
    /// HTTP/2 without TLS.
    Http2,
    /// A protocol in which the server sends first.
    Mysql,
}

impl PassthroughProtocol {
    /// Returns whether the proxy handles the connection as HTTP.
    pub fn is_http(self) -> bool {
        matches!(self, Self::Grpc | Self::Http | Self::Http2)
    }
}

impl PassthroughMatch {
    /// Returns the network of an IP address or CIDR, or `None` for a domain or an invalid value.
    pub fn network(&self) -> Option<IpNet> {
        match self.match_type {
            PassthroughMatchType::Domain => None,
            PassthroughMatchType::Ip => self.value.parse::<IpAddr>().ok().map(IpNet::from),
            PassthroughMatchType::Cidr => self.value.parse().ok().map(|net: IpNet| net.trunc()),
        }
    }

    fn check(&self, checker: &mut FieldChecker<'_>) {
        let value = self.value.as_str();
        let protocol = self.protocol;
        if protocol == PassthroughProtocol::Mysql && self.port.is_none() {
            checker.reject("port", "port must be defined for Mysql protocol");
        }
        checker.json_port("port", self.port);
        match self.match_type {
            PassthroughMatchType::Domain => {}
            _ if self.network().is_some() => return,
            PassthroughMatchType::Ip => {
                return checker.reject("value", "provided IP has incorrect value");
            }
            PassthroughMatchType::Cidr => {
                return checker.reject("value", "provided CIDR has incorrect value");
            }
        }
        match protocol {
            PassthroughProtocol::Tcp => {
                checker.reject("protocol", "protocol tcp is not supported for a domain")
            }
            PassthroughProtocol::Mysql => {
                checker.reject("protocol", "protocol mysql is not supported for a domain");
            }
            _ => {}
        }
        if value.starts_with('*') && self.port.is_none() && protocol.is_http() {
            let reason = "wildcard domains doesn't work for all ports and layer 7 protocol";
            checker.reject("port", reason);
        }
        let name = value.strip_prefix("*.").unwrap_or(value);
        if name.starts_with('*') && value != "*" {
            let reason =
                "provided DNS has incorrect value, partial wildcard is currently not supported";
            checker.reject("value", reason);
        } else if value != "*" && !is_dns_name(name) {
            checker.reject("value", "provided DNS has incorrect value");
        }
    }
}

/// Like Kuma, accepts uppercase letters, underscores and a trailing dot.
fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        (1..=63).contains(&label.len()) && !label.starts_with('-') && label.chars().all(is_allowed)
    };
    let mut labels = name.strip_suffix('.').unwrap_or(name).split('.');
    name.len() <= 255 && name.parse::<IpAddr>().is_err() && labels.all(is_label)
}

impl MeshPassthroughSpec {
    /// Validates the spec. Zones do so too, because a Kuma control plane may have accepted it.
    pub fn violations(&self) -> Violations {
        check_spec(|checker| {
            checker.top_level(self.target_ref.as_ref(), TargetRules::DATAPLANES);
            self.default.check(&mut checker.at("default"));
        })
    }
}

impl PassthroughConf {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        let mut protocols = BTreeMap::new();
        let mut values = BTreeSet::new();
        checker.each("appendMatch", &self.append_match, |entry, checker| {
            entry.check(checker);
            let Some(port) = entry.port else {
                return;
            };
            let previous = protocols.get(&port);
            if entry.protocol.is_http() && previous.is_some_and(|other| *other != entry.protocol) {
                let reason = "using the same port in multiple matches requires the same protocol for the following protocols: [grpc http http2]";
                checker.reject("port", reason);
            } else {
                protocols.insert(port, entry.protocol);
            }
            let value = &entry.value;
            if !values.insert((port, entry.protocol, value)) {
                let reason = format!("value {value} is already defined for this port and protocol");
                checker.reject("value", reason);
            }
        });
    }
}

impl JsonKind for MeshPassthrough {
    type Spec = MeshPassthroughSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshPassthrough",
        "meshpassthroughs",
        &["mp"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        spec.violations()
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| checker.deprecated_target(spec.target_ref.as_ref()))
    }
}

impl TargetRefKind for MeshPassthrough {
    type Conf = PassthroughConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::kuma_fields;

    #[test]
    fn violations_have_kumas_field_paths() {
        let cases: [(&str, &[&str]); 4] = [
            (
                "default: {appendMatch: [{type: Domain, value: '*.example.com', protocol: tls}, {type: CIDR, value: 10.0.0.1/8}]}",
                &[],
            ),
            (
                "default: {appendMatch: [{type: Domain, value: example.com}, {type: IP, value: 10.0.0.0/8, protocol: mysql}]}",
                &[
                    "spec.default.appendMatch[0].protocol",
                    "spec.default.appendMatch[1].port",
                    "spec.default.appendMatch[1].value",
                ],
            ),
            (
                "default: {appendMatch: [{type: Domain, value: '*ample.com', protocol: http}]}",
                &[
                    "spec.default.appendMatch[0].port",
                    "spec.default.appendMatch[0].value",
                ],
            ),
            (
                "default: {appendMatch: [{type: IP, value: '::1', port: 80}, {type: IP, value: '::1', port: 80, protocol: grpc}]}",
                &["spec.default.appendMatch[1].port"],
            ),
        ];
        for (spec, fields) in cases {
            let yaml = format!("type: MeshPassthrough\nname: p\nspec: {{{spec}}}");
            assert_eq!(kuma_fields(&yaml), fields, "{spec}");
        }
    }
}
