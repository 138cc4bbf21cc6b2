//! Reads the features of a data plane agent from Envoy's node metadata (control-plane-api §11.6,
//! names §2.1).

use std::net::IpAddr;
use std::sync::Arc;

use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_render::{DataplaneFeatures, DnsMode};

use crate::access_log_pipe;

/// Feature advertised by an agent with an embedded DNS proxy.
const EMBEDDED_DNS_FEATURE: &str = "feature-embedded-dns";
/// Feature advertised by an agent whose outbounds bind their own ports and do not use hostnames.
const BIND_OUTBOUNDS_FEATURE: &str = "feature-bind-outbounds";
/// Metadata key with the additional listen addresses of a host.
const ADDRESSES_KEY: &str = "torii.addresses";
/// Maximum number of additional listen addresses. Each one adds a socket to every listener.
const MAX_ADDRESSES: usize = 8;
/// Name, without the `.sock` extension, of the Unix socket in the agent's working directory on
/// which Envoy serves the DNS table to the agent. The name is historical: Kuma also uses this
/// socket for `MeshMetric` configuration (names §2.1).
const DNS_SOCKET_STEM: &str = "/kuma-mesh-metric-config";
/// to stay below the 108-byte limit for Unix socket paths, and Envoy must listen on the same path.
const MAX_STEM_LEN: usize = 98;

/// Returns the agent features advertised in the node metadata.
pub(crate) fn from_metadata(node_id: &str, metadata: Option<&Struct>) -> DataplaneFeatures {
    DataplaneFeatures {
        log_pipe: access_log_pipe::from_metadata(node_id, metadata).map(Arc::from),
        dns: metadata.and_then(dns_mode),
        extra_listen_addresses: metadata.map(parse_extra_addresses).unwrap_or_default(),
    }
}

/// Parses the comma-separated listen addresses and skips invalid ones.
fn parse_extra_addresses(metadata: &Struct) -> Arc<[IpAddr]> {
    let field = |metadata: &Struct, key: &str| metadata.fields.get(key)?.kind.clone();
    let Some(Kind::StructValue(dynamic)) = field(metadata, "dynamicMetadata") else {
        return Arc::default();
    };
    match field(&dynamic, ADDRESSES_KEY) {
        Some(Kind::StringValue(text)) => text
            .split(',')
            .filter_map(|address| address.trim().parse().ok())
            .take(MAX_ADDRESSES)
            .collect(),
        _ => Arc::default(),
    }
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
        ];
        let fields = fields.map(|(key, value)| (key.to_owned(), value));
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
