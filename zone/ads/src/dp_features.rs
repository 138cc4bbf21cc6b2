//! Data plane programs: all that one does itself, as the metadata of its Envoy's node tells (control-plane-api §11.6, names
//! §2.1).

use std::net::IpAddr;
use std::sync::Arc;

use torii_proto::envoy::google::protobuf::Struct;
use torii_proto::envoy::google::protobuf::value::Kind;
use torii_render::{DataplaneFeatures, DnsMode};

use crate::access_log_pipe;

/// Said by a program that answers DNS questions from what it reads.
const EMBEDDED_DNS: &str = "feature-embedded-dns";
/// Said by a program whose outbounds have ports of their own, and no names.
const BOUND_OUTBOUNDS: &str = "feature-bind-outbounds";
/// Said by a program whose machine has several addresses.
const ADDRESSES: &str = "torii.addresses";
/// More than a machine has: each is a socket of every listener.
const ADDRESSES_MAX: usize = 8;
/// Name of the socket in the program's folder; the folder's is cut so that a socket can have the whole.
const SOCKET: &str = "/kuma-mesh-metric-config";
const STEM_MAX: usize = 98;

/// Reads what the program with this node does itself.
pub(crate) fn of(node_id: &str, metadata: Option<&Struct>) -> DataplaneFeatures {
    DataplaneFeatures {
        log_pipe: access_log_pipe::of(node_id, metadata).map(Arc::from),
        resolver: metadata.and_then(resolver),
        also_at: metadata.map(addresses).unwrap_or_default(),
    }
}

/// Reads the addresses, with commas between them; what is none is left out.
fn addresses(metadata: &Struct) -> Arc<[IpAddr]> {
    let field = |metadata: &Struct, key: &str| metadata.fields.get(key)?.kind.clone();
    let Some(Kind::StructValue(said)) = field(metadata, "dynamicMetadata") else {
        return Arc::default();
    };
    match field(&said, ADDRESSES) {
        Some(Kind::StringValue(text)) => text
            .split(',')
            .filter_map(|one| one.trim().parse().ok())
            .take(ADDRESSES_MAX)
            .collect(),
        _ => Arc::default(),
    }
}

fn resolver(metadata: &Struct) -> Option<DnsMode> {
    let text = |key: &str| match metadata.fields.get(key)?.kind.as_ref()? {
        Kind::StringValue(text) => Some(text.as_str()),
        _ => None,
    };
    let port = text("dataplane.dns.port")?.parse::<u16>().ok()?;
    if port == 0 || says(metadata, BOUND_OUTBOUNDS) {
        return None;
    }
    if !says(metadata, EMBEDDED_DNS) {
        return Some(DnsMode::Port(u32::from(port)));
    }
    let folder = text("workdir")?;
    let plain =
        !folder.chars().any(char::is_control) && !folder.split('/').any(|part| part == "..");
    if !folder.starts_with('/') || !plain {
        return None;
    }
    let stem: String = folder
        .chars()
        .chain(SOCKET.chars())
        .take(STEM_MAX)
        .collect();
    Some(DnsMode::Socket(Arc::from(format!("{stem}.sock"))))
}

/// Whether the program says that it has a feature.
fn says(metadata: &Struct, feature: &str) -> bool {
    let features = metadata.fields.get("features");
    let Some(Kind::ListValue(features)) = features.and_then(|value| value.kind.as_ref()) else {
        return false;
    };
    let mut texts = features.values.iter().map(|value| &value.kind);
    texts.any(|kind| matches!(kind, Some(Kind::StringValue(text)) if text == feature))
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

    fn told(features: &[&str], port: &str, folder: &str) -> Option<DnsMode> {
        let features = ListValue {
            values: features.iter().map(|name| text(name)).collect(),
        };
        let features = Value {
            kind: Some(Kind::ListValue(features)),
        };
        let fields = [
            ("features", features),
            ("dataplane.dns.port", text(port)),
            ("workdir", text(folder)),
        ];
        let fields = fields.map(|(key, value)| (key.to_owned(), value));
        let metadata = Struct {
            fields: fields.into_iter().collect(),
        };
        of("default.web", Some(&metadata)).resolver
    }

    #[test]
    fn each_program_learns_names_its_own_way() {
        let socket = DnsMode::Socket(Arc::from("/w/kuma-mesh-metric-config.sock"));
        assert_eq!(told(&[EMBEDDED_DNS], "15054", "/w"), Some(socket));
        assert_eq!(told(&[], "15054", "/w"), Some(DnsMode::Port(15_054)));
    }

    #[test]
    fn who_answers_nobody_learns_none() {
        assert_eq!(told(&[EMBEDDED_DNS], "0", "/w"), None);
        assert_eq!(told(&[EMBEDDED_DNS, BOUND_OUTBOUNDS], "15054", "/w"), None);
        assert_eq!(told(&[EMBEDDED_DNS], "15054", "w/../../etc"), None);
        assert_eq!(of("default.web", None), DataplaneFeatures::default());
    }

    #[test]
    fn more_addresses_are_read_as_far_as_they_are_some() {
        let said = Struct {
            fields: [(ADDRESSES.to_owned(), text("10.0.0.1, fd00::1,x"))].into(),
        };
        let said = Value {
            kind: Some(Kind::StructValue(said)),
        };
        let metadata = Struct {
            fields: [("dynamicMetadata".to_owned(), said)].into(),
        };
        let expected: [IpAddr; 2] = ["10.0.0.1".parse().unwrap(), "fd00::1".parse().unwrap()];
        assert_eq!(*of("default.web", Some(&metadata)).also_at, expected);
    }

    #[test]
    fn a_long_folder_leaves_room_for_a_socket() {
        let folder = format!("/{}", "w".repeat(200));
        let Some(DnsMode::Socket(path)) = told(&[EMBEDDED_DNS], "15054", &folder) else {
            panic!("no socket")
        };
        assert_eq!(path.len(), STEM_MAX + ".sock".len());
    }
}
