//! Reads the features of a data plane agent from Envoy's node metadata (control-plane-api §11.6,
//! names §2.1).

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_render::{
    AdminAddress, AgentTelemetry, CertificateFiles, DataplaneFeatures, DnsMode, PortReuse,
    TrafficFormat,
};

use crate::access_log_pipe;

/// Feature advertised by an agent with an embedded DNS proxy.
const EMBEDDED_DNS_FEATURE: &str = "feature-embedded-dns";
/// Feature advertised by an agent whose outbounds bind their own ports and do not use hostnames.
const BIND_OUTBOUNDS_FEATURE: &str = "feature-bind-outbounds";
/// Feature advertised by `kuma-dp run --transparent-proxy`.
const TRANSPARENT_PROXY_FEATURE: &str = "feature-transparent-proxy-in-dataplane-metadata";
/// Feature advertised by an agent unless the operator wants undeclared ports open in a STRICT mesh.
const STRICT_PORTS_FEATURE: &str = "feature-strict-inbound-ports";
/// Feature advertised by an agent whose inbounds get `SO_REUSEPORT`.
const REUSE_PORT_FEATURE: &str = "feature-reuse-port";
/// The commit that `torii dp run` reports in place of that of `kuma-dp`.
const TORII_COMMIT: &str = "torii";
/// First version of `kuma-dp` that has [`STRICT_PORTS_FEATURE`].
const STRICT_PORTS_VERSION: (u32, u32) = (2, 13);
/// Metadata key with the inbound ports that the host does not redirect, as in `22,5680-5682`.
const EXCLUDED_PORTS_KEY: &str = "torii.excludedInboundPorts";
/// Maximum number of excluded port ranges that are compared with the inbounds.
const MAX_EXCLUDED_RANGES: usize = 1024;
/// Metadata key with the additional listen addresses of a host.
const ADDRESSES_KEY: &str = "torii.addresses";
/// Metadata key with the addresses of a sidecar's host.
const HOST_ADDRESSES_KEY: &str = "torii.hostAddresses";
/// Maximum number of those. A longer list is ignored.
const MAX_HOST_ADDRESSES: usize = 256;
/// Maximum number of additional listen addresses. Each one adds a socket to every listener.
const MAX_ADDRESSES: usize = 8;
/// Name, without the `.sock` extension, of the Unix socket in the agent's working directory on
/// which Envoy serves the DNS table to the agent. The name is historical: Kuma also uses this
/// socket for `MeshMetric` configuration (names §2.1).
const DNS_SOCKET_STEM: &str = "/kuma-mesh-metric-config";
/// to stay below the 108-byte limit for Unix socket paths, and Envoy must listen on the same path.
const MAX_STEM_LEN: usize = 98;

/// Returns the version of `torii dp run`, or `kuma-dp VERSION`. Empty if it is missing or invalid.
pub(crate) fn agent_version(metadata: Option<&Struct>) -> String {
    const MAX_BYTES: usize = 64;
    let version = metadata.map_or("", |metadata| {
        text_field(metadata, &["version", "kumaDp", "version"])
    });
    let is_valid = (1..=MAX_BYTES).contains(&version.len())
        && version.bytes().all(|byte| byte.is_ascii_graphic());
    if !is_valid {
        String::new()
    } else if is_torii_agent(metadata) {
        version.to_owned()
    } else {
        format!("kuma-dp {version}")
    }
}

/// Returns whether `torii dp run` runs the proxy.
pub(crate) fn is_torii_agent(metadata: Option<&Struct>) -> bool {
    metadata.is_some_and(|metadata| {
        text_field(metadata, &["version", "kumaDp", "gitCommit"]) == TORII_COMMIT
    })
}

/// Returns whether the agent keeps its saved configuration when it stops.
pub(crate) fn keeps_config(metadata: Option<&Struct>) -> bool {
    metadata.is_some_and(|metadata| {
        text_field(metadata, &["dynamicMetadata", "torii.keepsConfig"]) == "true"
    })
}

/// Returns the agent features advertised in the node metadata.
pub(crate) fn from_metadata(node_id: &str, metadata: Option<&Struct>) -> DataplaneFeatures {
    DataplaneFeatures {
        log_pipe: access_log_pipe::from_metadata(node_id, metadata).map(Arc::from),
        dns: metadata.and_then(dns_mode),
        envoy_version: Arc::default(),
        reports_lookups: metadata.is_some_and(|metadata| {
            text_field(metadata, &["dynamicMetadata", "torii.lookups"]) == "true"
        }),
        extra_listen_addresses: metadata.map(parse_extra_addresses).unwrap_or_default(),
        host_addresses: host_addresses(metadata),
        ipv6: metadata.and_then(|metadata| field(metadata, &["ipv6Enabled"]))
            == Some(&Kind::BoolValue(true)),
        expects_redirection: metadata
            .is_some_and(|metadata| has_feature(metadata, TRANSPARENT_PROXY_FEATURE)),
        open_undeclared_ports: metadata.is_some_and(disables_strict_ports),
        excluded_inbound_ports: metadata.map(parse_excluded_ports).unwrap_or_default(),
        system_ca: metadata
            .map(|metadata| text_field(metadata, &["systemCaPath"]))
            .filter(|path| !path.is_empty())
            .map(Arc::from),
        telemetry: metadata.map(parse_telemetry).unwrap_or_default(),
        port_reuse: metadata.map(port_reuse).unwrap_or_default(),
    }
}

fn port_reuse(metadata: &Struct) -> PortReuse {
    match text_field(metadata, &["version", "kumaDp", "gitCommit"]) {
        _ if has_feature(metadata, REUSE_PORT_FEATURE) => PortReuse::All,
        "" | TORII_COMMIT => PortReuse::Never,
        _ => PortReuse::Outbounds,
    }
}

/// Returns the addresses of the proxy's host from its node metadata, or none if they are unknown.
pub fn host_addresses(metadata: Option<&Struct>) -> Arc<[IpAddr]> {
    let list = metadata.map_or("", |metadata| {
        text_field(metadata, &["dynamicMetadata", HOST_ADDRESSES_KEY])
    });
    let addresses: Option<Arc<[IpAddr]>> = list
        .split(',')
        .take(MAX_HOST_ADDRESSES + 1)
        .map(|address| address.parse().ok())
        .collect();
    addresses
        .filter(|addresses| addresses.len() <= MAX_HOST_ADDRESSES)
        .unwrap_or_default()
}

fn parse_telemetry(metadata: &Struct) -> AgentTelemetry {
    let path = |keys: &[&str]| {
        let path = text_field(metadata, keys);
        (!path.is_empty() && !path.contains(char::is_control)).then(|| Arc::from(path))
    };
    let port = text_field(metadata, &["dataplane.admin.port"])
        .parse()
        .ok()
        .filter(|port| *port > 0)
        .map(AdminAddress::Port);
    let files = path(&["metricsCertPath"]).zip(path(&["metricsKeyPath"]));
    let policy_socket = path(&["dynamicMetadata", "torii.policySocket"]);
    AgentTelemetry {
        admin: path(&["torii.adminSocket"])
            .or_else(|| path(&["dataplane.admin.socketPath"]))
            .map(AdminAddress::Socket)
            .or(port),
        host_ip: text_field(metadata, &["dynamicMetadata", "HOST_IP"])
            .parse()
            .ok(),
        node_name: Some(text_field(metadata, &["dynamicMetadata", "NODE_NAME"]))
            .filter(|name| !name.is_empty())
            .map(Into::into),
        certificate: files.map(|(chain, key)| CertificateFiles { chain, key }),
        traffic_pipe: path(&["dynamicMetadata", "torii.trafficPipe"]),
        traffic_format: match text_field(metadata, &["dynamicMetadata", "torii.trafficFormat"]) {
            "samples" => TrafficFormat::Samples,
            _ => TrafficFormat::GrpcStatus,
        },
        counts_handshakes: text_field(metadata, &["dynamicMetadata", "torii.handshakes"]) == "true",
        traffic_waits: text_field(metadata, &["dynamicMetadata", "torii.trafficWaits"]) == "true",
        serves_certificates: policy_socket.is_some()
            && text_field(metadata, &["dynamicMetadata", "torii.certificates"]) == "true",
        policy_socket,
    }
}

/// Returns the value at a path of nested keys.
fn field<'a>(metadata: &'a Struct, path: &[&str]) -> Option<&'a Kind> {
    let (key, rest) = path.split_first()?;
    match metadata.fields.get(*key)?.kind.as_ref()? {
        value if rest.is_empty() => Some(value),
        Kind::StructValue(nested) => field(nested, rest),
        _ => None,
    }
}

/// Returns the string at a path of nested keys, or an empty string.
fn text_field<'a>(metadata: &'a Struct, path: &[&str]) -> &'a str {
    match field(metadata, path) {
        Some(Kind::StringValue(text)) => text,
        _ => "",
    }
}

/// Parses the comma-separated listen addresses and skips invalid ones.
fn parse_extra_addresses(metadata: &Struct) -> Arc<[IpAddr]> {
    text_field(metadata, &["dynamicMetadata", ADDRESSES_KEY])
        .split(',')
        .filter_map(|address| address.trim().parse().ok())
        .take(MAX_ADDRESSES)
        .collect()
}

/// Parses the comma-separated ports and port ranges, and skips invalid ones.
fn parse_excluded_ports(metadata: &Struct) -> Arc<[RangeInclusive<u16>]> {
    let ranges = text_field(metadata, &["dynamicMetadata", EXCLUDED_PORTS_KEY])
        .split(',')
        .filter_map(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some(first.parse().ok()?..=last.parse().ok()?)
        });
    ranges.take(MAX_EXCLUDED_RANGES).collect()
}

/// Returns whether the operator turned off strict inbound ports. An agent that predates the feature
/// also omits it, but not by choice, so its ports are closed.
fn disables_strict_ports(metadata: &Struct) -> bool {
    let version = text_field(metadata, &["version", "kumaDp", "version"]);
    let mut numbers = version.split('.').map_while(|number| number.parse().ok());
    let version = numbers.next().zip(numbers.next());
    version >= Some(STRICT_PORTS_VERSION) && !has_feature(metadata, STRICT_PORTS_FEATURE)
}

fn dns_mode(metadata: &Struct) -> Option<DnsMode> {
    let text = |key: &str| match metadata.fields.get(key)?.kind.as_ref()? {
        Kind::StringValue(text) => Some(text.as_str()),
        _ => None,
    };
    let port = text("dataplane.dns.port")?.parse::<u16>().ok()?;
    if port == 0 || has_feature(metadata, BIND_OUTBOUNDS_FEATURE) {
        return None;
    }
    if !has_feature(metadata, EMBEDDED_DNS_FEATURE) {
        return Some(DnsMode::Port(u32::from(port)));
    }
    let dir = text("workdir")?;
    let is_clean = !dir.chars().any(char::is_control) && !dir.split('/').any(|part| part == "..");
    if !dir.starts_with('/') || !is_clean {
        return None;
    }
    let stem: String = dir
        .chars()
        .chain(DNS_SOCKET_STEM.chars())
        .take(MAX_STEM_LEN)
        .collect();
    Some(DnsMode::Socket(Arc::from(format!("{stem}.sock"))))
}

/// Returns whether the agent advertises `feature`.
fn has_feature(metadata: &Struct, feature: &str) -> bool {
    let features = metadata.fields.get("features");
    let Some(Kind::ListValue(features)) = features.and_then(|value| value.kind.as_ref()) else {
        return false;
    };
    let mut kinds = features.values.iter().map(|value| &value.kind);
    kinds.any(|kind| matches!(kind, Some(Kind::StringValue(text)) if text == feature))
}

#[cfg(test)]
mod tests {
    use torii_proto::envoy::google::protobuf::{ListValue, Value};

    use super::*;

    fn text(text: &str) -> Value {
        Value {
            kind: Some(Kind::StringValue(text.to_owned())),
        }
    }

    fn parse_dns_mode(features: &[&str], port: &str, dir: &str) -> Option<DnsMode> {
        let features = ListValue {
            values: features.iter().map(|name| text(name)).collect(),
        };
        let features = Value {
            kind: Some(Kind::ListValue(features)),
        };
        let fields = [
            ("features", features),
            ("dataplane.dns.port", text(port)),
            ("workdir", text(dir)),
        ]
        .map(|(key, value)| (key.to_owned(), value));
        let metadata = Struct {
            fields: fields.into_iter().collect(),
        };
        from_metadata("default.web", Some(&metadata)).dns
    }

    #[test]
    fn dns_mode_depends_on_embedded_dns_feature() {
        let socket = DnsMode::Socket(Arc::from("/w/kuma-mesh-metric-config.sock"));
        assert_eq!(
            parse_dns_mode(&[EMBEDDED_DNS_FEATURE], "15054", "/w"),
            Some(socket)
        );
        assert_eq!(
            parse_dns_mode(&[], "15054", "/w"),
            Some(DnsMode::Port(15_054))
        );
    }

    #[test]
    fn dns_mode_is_none_when_disabled_or_invalid() {
        assert_eq!(parse_dns_mode(&[EMBEDDED_DNS_FEATURE], "0", "/w"), None);
        assert_eq!(
            parse_dns_mode(
                &[EMBEDDED_DNS_FEATURE, BIND_OUTBOUNDS_FEATURE],
                "15054",
                "/w"
            ),
            None
        );
        assert_eq!(
            parse_dns_mode(&[EMBEDDED_DNS_FEATURE], "15054", "w/../../etc"),
            None
        );
        assert_eq!(
            from_metadata("default.web", None),
            DataplaneFeatures::default()
        );
    }

    #[test]
    fn invalid_extra_addresses_are_skipped() {
        let dynamic = Struct {
            fields: [(ADDRESSES_KEY.to_owned(), text("10.0.0.1, fd00::1,x"))].into(),
        };
        let dynamic = Value {
            kind: Some(Kind::StructValue(dynamic)),
        };
        let metadata = Struct {
            fields: [("dynamicMetadata".to_owned(), dynamic)].into(),
        };
        let expected: [IpAddr; 2] = ["10.0.0.1".parse().unwrap(), "fd00::1".parse().unwrap()];
        assert_eq!(
            *from_metadata("default.web", Some(&metadata)).extra_listen_addresses,
            expected
        );
    }

    fn nested<const N: usize>(fields: [(&str, Value); N]) -> Struct {
        Struct {
            fields: fields.map(|(key, value)| (key.to_owned(), value)).into(),
        }
    }

    fn value(kind: Kind) -> Value {
        Value { kind: Some(kind) }
    }

    #[test]
    fn undeclared_ports_are_open_only_when_operator_disables_strict_ports() {
        for (version, feature, open) in [
            ("2.14.3", STRICT_PORTS_FEATURE, false),
            ("2.14.3", "other", true),
            ("2.13.0-preview.1", "other", true),
            ("2.9.5", "other", false),
            ("0.1.0", "other", false),
            ("unknown", "other", false),
        ] {
            let agent = Kind::StructValue(nested([("version", text(version))]));
            let versions = Kind::StructValue(nested([("kumaDp", value(agent))]));
            let features = Kind::ListValue(ListValue {
                values: vec![text(feature)],
            });
            let metadata = nested([("version", value(versions)), ("features", value(features))]);
            let features = from_metadata("default.web", Some(&metadata));
            assert_eq!(features.open_undeclared_ports, open, "{version} {feature}");
        }
    }

    #[test]
    fn host_properties_are_read() {
        let dynamic = nested([(EXCLUDED_PORTS_KEY, text("22,x,5680-5682,70000"))]);
        let metadata = nested([
            ("dynamicMetadata", value(Kind::StructValue(dynamic))),
            ("ipv6Enabled", value(Kind::BoolValue(true))),
        ]);
        let features = from_metadata("default.web", Some(&metadata));
        assert_eq!(*features.excluded_inbound_ports, [22..=22, 5680..=5682]);
        assert!(features.ipv6);
    }

    #[test]
    fn socket_path_is_truncated_for_long_workdir() {
        let dir = format!("/{}", "w".repeat(200));
        let Some(DnsMode::Socket(path)) = parse_dns_mode(&[EMBEDDED_DNS_FEATURE], "15054", &dir)
        else {
            panic!("expected a socket path")
        };
        assert_eq!(path.len(), MAX_STEM_LEN + ".sock".len());
    }
}
