//! The table of mesh hostnames that the zone control plane sends (names §2.1).

use std::collections::HashMap;
use std::net::IpAddr;

use hickory_proto::rr::Name;
use serde::Deserialize;

use crate::wire;

/// Maps hostnames to IP addresses.
#[derive(Debug, Default)]
pub struct DnsTable {
    records: HashMap<Name, Vec<IpAddr>>,
    ttl: u32,
}

/// Error returned when a document is not a valid DNS table.
#[derive(Debug, thiserror::Error)]
#[error("invalid DNS table from the zone control plane: {0}")]
pub struct DnsTableError(#[from] serde_json::Error);

#[derive(Deserialize)]
struct Document {
    #[serde(default)]
    records: Option<Vec<NameRecord>>,
    #[serde(default = "default_ttl")]
    ttl: u32,
}

#[derive(Deserialize)]
struct NameRecord {
    name: String,
    #[serde(default)]
    ips: Vec<String>,
}

fn default_ttl() -> u32 {
    30
}

impl DnsTable {
    /// Parses `{"records":[{"name":"backend.mesh","ips":["240.0.0.2"]}],"ttl":30}`. Skips invalid
    /// DNS names and addresses and keeps the remaining records.
    ///
    /// # Errors
    /// Returns an error if `json` does not have this shape.
    pub fn parse(json: &[u8]) -> Result<Self, DnsTableError> {
        let document: Document = serde_json::from_slice(json)?;
        let entries = document.records.unwrap_or_default();
        let mut records: HashMap<Name, Vec<IpAddr>> = HashMap::with_capacity(entries.len());
        for entry in entries {
            let Some(name) = wire::parse_name(&entry.name) else {
                tracing::warn!(name = entry.name, "skipping invalid DNS name");
                continue;
            };
            let addresses = entry.ips.iter().filter_map(|address| address.parse().ok());
            // IPv4-mapped addresses are meant for IPv6-only programs, and not all of those can use
            // them.
            let unmapped = addresses.filter(|address| !is_mapped(address));
            records.entry(name).or_default().extend(unmapped);
        }
        Ok(Self {
            records,
            ttl: document.ttl,
        })
    }

    /// Returns the number of hostnames.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Returns `true` if the table has no hostnames.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns one sample address from the table for each IP family.
    pub fn sample_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let first_in_family = |v4: bool| {
            let mut all = self.records.values().flatten();
            all.find(|address| address.is_ipv4() == v4).copied()
        };
        [first_in_family(true), first_in_family(false)]
            .into_iter()
            .flatten()
    }

    /// Returns the addresses of a hostname (case-insensitive), or `None` if it is not in the table.
    pub(crate) fn addresses(&self, name: &Name) -> Option<&[IpAddr]> {
        self.records.get(name).map(Vec::as_slice)
    }

    /// Returns the TTL of answers in seconds.
    pub(crate) fn ttl(&self) -> u32 {
        self.ttl
    }
}

/// Returns `true` for an IPv4-mapped IPv6 address such as `::ffff:240.0.0.2`.
fn is_mapped(address: &IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.to_ipv4_mapped().is_some())
}

/// The DNS suffix of mesh hostnames. Determines how names that are not in the table are handled.
#[derive(Clone, Debug)]
pub struct Suffix {
    /// `None` if no suffix is known.
    pub(crate) name: Option<Name>,
    /// If true, queries under this suffix are never forwarded.
    pub(crate) authoritative: bool,
}

impl Suffix {
    /// Creates a suffix for which this server is authoritative: names under it that are not in the
    /// table get NXDOMAIN.
    ///
    /// # Errors
    /// Returns an error if `name` is not a valid DNS name.
    pub fn authoritative(name: &str) -> Result<Self, String> {
        let parsed = wire::parse_name(name.trim_start_matches('.')).ok_or_else(|| {
            format!("invalid DNS suffix {name:?}: expected a name such as mesh or mesh.example.com")
        })?;
        Ok(Self {
            name: Some(parsed),
            authoritative: true,
        })
    }
}

impl Default for Suffix {
    /// Returns the default suffix of a zone, `mesh`. It is not authoritative, because upstream
    /// resolvers may know other names under it.
    fn default() -> Self {
        Self {
            name: wire::parse_name("mesh"),
            authoritative: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_zone_format() {
        let table = DnsTable::parse(
            br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.2","::ffff:f000:2","fd00:240::2"]},
                {"name":"Echo_default_svc_80.mesh.","ips":["240.0.0.3"]},
                {"name":"a..b","ips":["240.0.0.4"]}],"ttl":7,"extraLabels":{"mesh":"default"}}"#,
        )
        .unwrap();
        let name = |text| wire::parse_name(text).unwrap();
        let two: [IpAddr; 2] = ["240.0.0.2".parse().unwrap(), "fd00:240::2".parse().unwrap()];
        assert_eq!(table.addresses(&name("BackEnd.mesh")), Some(two.as_slice()));
        assert!(table.addresses(&name("echo_default_svc_80.mesh")).is_some());
        assert_eq!(table.addresses(&name("mesh")), None);
        assert_eq!((table.len(), table.ttl()), (2, 7));
    }

    #[test]
    fn parse_accepts_empty_table_and_rejects_other_documents() {
        for json in [r#"{"records":[]}"#, r#"{"records":null,"ttl":30}"#, "{}"] {
            assert!(
                DnsTable::parse(json.as_bytes()).unwrap().is_empty(),
                "{json}"
            );
        }
        for json in ["", "[]x", "not found"] {
            assert!(DnsTable::parse(json.as_bytes()).is_err(), "{json}");
        }
    }

    #[test]
    fn suffix_must_be_valid_dns_name() {
        assert!(Suffix::authoritative(".mesh").is_ok());
        for invalid in ["", ".", "a..b", &"x".repeat(64), &"x.".repeat(200)] {
            assert!(Suffix::authoritative(invalid).is_err(), "{invalid}");
        }
    }
}
