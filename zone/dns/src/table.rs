//! The names of the mesh, as a zone sends them (names §2.1). PURE.

use std::collections::HashMap;
use std::net::IpAddr;

use hickory_proto::rr::Name;
use serde::Deserialize;

use crate::wire;

/// A table of names and their addresses.
#[derive(Debug, Default)]
pub struct DnsTable {
    records: HashMap<Name, Vec<IpAddr>>,
    ttl: u32,
}

/// A document that is no table of names.
#[derive(Debug, thiserror::Error)]
#[error("the zone's names cannot be read: {0}")]
pub struct DnsTableError(#[from] serde_json::Error);

#[derive(Deserialize)]
struct Document {
    #[serde(default)]
    records: Option<Vec<NameRecord>>,
    #[serde(default = "usual_ttl")]
    ttl: u32,
}

#[derive(Deserialize)]
struct NameRecord {
    name: String,
    #[serde(default)]
    ips: Vec<String>,
}

fn usual_ttl() -> u32 {
    30
}

impl DnsTable {
    /// Reads `{"records":[{"name":"backend.mesh","ips":["240.0.0.2"]}],"ttl":30}`. What DNS cannot carry is left out, and
    /// the others are good all the same.
    ///
    /// # Errors
    /// When it is something else.
    pub fn parse(json: &[u8]) -> Result<Self, DnsTableError> {
        let document: Document = serde_json::from_slice(json)?;
        let entries = document.records.unwrap_or_default();
        let mut records: HashMap<Name, Vec<IpAddr>> = HashMap::with_capacity(entries.len());
        for entry in entries {
            let Some(name) = wire::name(&entry.name) else {
                tracing::warn!(name = entry.name, "this is no name for DNS: it is left out");
                continue;
            };
            let addresses = entry.ips.iter().filter_map(|address| address.parse().ok());
            // Those are for programs that take no IPv4 address, and not all of them can use them.
            let real = addresses.filter(|address| !is_mapped(address));
            records.entry(name).or_default().extend(real);
        }
        Ok(Self {
            records,
            ttl: document.ttl,
        })
    }

    /// Number of names.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// An address that a name has, of each family.
    pub fn examples(&self) -> impl Iterator<Item = IpAddr> {
        let of_family = |v4: bool| {
            let mut all = self.records.values().flatten();
            all.find(|address| address.is_ipv4() == v4).copied()
        };
        [of_family(true), of_family(false)].into_iter().flatten()
    }

    /// The addresses of a name, however it is spelt; `None`: it is none of the mesh.
    pub(crate) fn addresses(&self, name: &Name) -> Option<&[IpAddr]> {
        self.records.get(name).map(Vec::as_slice)
    }

    /// TTL of an answer, in seconds.
    pub(crate) fn ttl(&self) -> u32 {
        self.ttl
    }
}

/// `::ffff:240.0.0.2`
fn is_mapped(address: &IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.to_ipv4_mapped().is_some())
}

/// The end that names of the mesh have, for those that the table does not know.
#[derive(Clone, Debug)]
pub struct Suffix {
    /// `None`: none that anybody knows of.
    pub(crate) name: Option<Name>,
    /// Nobody else is asked.
    pub(crate) own: bool,
}

impl Suffix {
    /// Suffix that is the mesh's alone: what is not in the table does not exist.
    ///
    /// # Errors
    /// When it is no name.
    pub fn own(name: &str) -> Result<Self, String> {
        let read = wire::name(name.trim_start_matches('.'));
        let read =
            read.ok_or_else(|| format!("{name:?} is no name, as mesh or mesh.example.com"))?;
        Ok(Self {
            name: Some(read),
            own: true,
        })
    }
}

impl Default for Suffix {
    /// Suffix that zones have unless they say otherwise. Others may know more such names.
    fn default() -> Self {
        Self {
            name: wire::name("mesh"),
            own: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_zones_send_them() {
        let names = DnsTable::parse(
            br#"{"records":[{"name":"backend.mesh","ips":["240.0.0.2","::ffff:f000:2","fd00:240::2"]},
                {"name":"Echo_default_svc_80.mesh.","ips":["240.0.0.3"]},
                {"name":"a..b","ips":["240.0.0.4"]}],"ttl":7,"extraLabels":{"mesh":"default"}}"#,
        )
        .unwrap();
        let name = |text| wire::name(text).unwrap();
        let two: [IpAddr; 2] = ["240.0.0.2".parse().unwrap(), "fd00:240::2".parse().unwrap()];
        assert_eq!(names.addresses(&name("BackEnd.mesh")), Some(two.as_slice()));
        assert!(names.addresses(&name("echo_default_svc_80.mesh")).is_some());
        assert_eq!(names.addresses(&name("mesh")), None);
        assert_eq!((names.len(), names.ttl()), (2, 7));
    }

    #[test]
    fn a_mesh_without_names_has_none() {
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
    fn a_suffix_is_a_name() {
        assert!(Suffix::own(".mesh").is_ok());
        for wrong in ["", ".", "a..b", &"x".repeat(64), &"x.".repeat(200)] {
            assert!(Suffix::own(wrong).is_err(), "{wrong}");
        }
    }
}
