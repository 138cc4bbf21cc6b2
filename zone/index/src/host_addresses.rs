//! The IP addresses of hostnames that resources use as addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

/// IP addresses by hostname. Each hostname has at least one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostAddresses(BTreeMap<Arc<str>, BTreeSet<IpAddr>>);

impl HostAddresses {
    /// Sets the addresses of `host`, or removes it if there are none.
    pub fn set(&mut self, host: Arc<str>, addresses: BTreeSet<IpAddr>) {
        if addresses.is_empty() {
            self.0.remove(&host);
        } else {
            self.0.insert(host, addresses);
        }
    }

    /// Returns the addresses of `host`, or `None` if it has not been resolved.
    pub fn get(&self, host: &str) -> Option<&BTreeSet<IpAddr>> {
        self.0.get(host)
    }

    /// Returns the addresses of `host` as text, or `host` itself if it has not been resolved.
    pub fn resolve(&self, host: &str) -> Vec<String> {
        match self.get(host) {
            Some(addresses) => addresses.iter().map(ToString::to_string).collect(),
            None => vec![host.to_owned()],
        }
    }

    /// Returns the hostnames with their addresses, sorted.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &BTreeSet<IpAddr>)> {
        self.0.iter()
    }

    /// Returns the hostnames that resolve to `ip`.
    pub(crate) fn hostnames_for(&self, ip: IpAddr) -> impl Iterator<Item = &Arc<str>> {
        let matching = self.iter().filter(move |(_, all)| all.contains(&ip));
        matching.map(|(host, _)| host)
    }
}

impl<'a> FromIterator<(&'a str, IpAddr)> for HostAddresses {
    fn from_iter<I: IntoIterator<Item = (&'a str, IpAddr)>>(records: I) -> Self {
        let mut hosts = Self::default();
        for (host, address) in records {
            hosts.0.entry(Arc::from(host)).or_default().insert(address);
        }
        hosts
    }
}
