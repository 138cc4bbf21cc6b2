//! The DNS queries and updates of the DNS-01 challenge. All use TCP, and nothing is cached.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_proto::ProtoError;
use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType, TSigner};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use torii_resource::edge::dns_server;
use torii_runtime::clock;

use crate::TenantNetworks;
use crate::http_client::PrivateAddress;

const PORT: u16 = 53;
/// For each address of a server.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_ADDRESSES: usize = 4;
const MAX_CNAMES: usize = 8;
const MAX_NAME_SERVERS: usize = 13;

#[derive(Debug, thiserror::Error)]
pub(super) enum DnsError {
    #[error("the DNS server cannot be reached over TCP: {0}")]
    Unreachable(#[from] io::Error),
    #[error("the DNS server has no address")]
    NoAddress,
    #[error(transparent)]
    Forbidden(#[from] PrivateAddress),
    #[error("failed to encode the DNS message: {0}")]
    Encoding(Box<ProtoError>),
    #[error("the server sent an invalid DNS response")]
    InvalidResponse,
    #[error("the DNS server answers the query with {0:?}")]
    QueryFailed(ResponseCode),
    #[error(
        "the DNS server answers the update with {0:?}: check the key, what it may update, and the clocks"
    )]
    UpdateRefused(ResponseCode),
    #[error("the DNS server's response has no valid signature: check the key and the clocks")]
    InvalidSignature,
    #[error("the DNS server has no zone for this name")]
    NoZone,
    #[error("the CNAME records form a loop or too long a chain")]
    TooManyCnames,
}

impl From<ProtoError> for DnsError {
    fn from(error: ProtoError) -> Self {
        Self::Encoding(Box::new(error))
    }
}

/// The addresses of a server, which are tried in order.
pub(super) struct DnsServer(Vec<SocketAddr>);

impl DnsServer {
    fn new(
        mut addresses: Vec<SocketAddr>,
        tenant: Option<&TenantNetworks>,
    ) -> Result<Self, DnsError> {
        if let Some(networks) = tenant {
            addresses.retain(|address| networks.allows(address.ip()));
            if addresses.is_empty() {
                return Err(PrivateAddress.into());
            }
        }
        addresses.truncate(MAX_ADDRESSES);
        Ok(Self(addresses))
    }

    /// Resolves `HOST` or `HOST:PORT`.
    pub(super) async fn named(
        text: &str,
        tenant: Option<&TenantNetworks>,
    ) -> Result<Self, DnsError> {
        let server = dns_server(text).ok_or(DnsError::NoAddress)?;
        Self::new(lookup_host(server).await?.collect(), tenant)
    }

    /// Returns the resolvers of this host.
    pub(super) async fn system() -> Result<Self, DnsError> {
        let text = tokio::fs::read_to_string("/etc/resolv.conf").await?;
        let mut addresses = Vec::new();
        for line in text.lines() {
            let mut words = line.split_whitespace();
            if words.next() == Some("nameserver")
                && let Some(Ok(address)) = words.next().map(str::parse::<IpAddr>)
            {
                addresses.push(SocketAddr::new(address, PORT));
            }
        }
        Self::new(addresses, None)
    }

    /// Returns the response, parsed and as it was sent.
    async fn send(&self, request: &Message) -> Result<(Message, Vec<u8>), DnsError> {
        let encoded = request.to_vec()?;
        let mut failure = DnsError::NoAddress;
        for address in &self.0 {
            match timeout(EXCHANGE_TIMEOUT, exchange(*address, &encoded)).await {
                Ok(Ok(bytes)) => match Message::from_vec(&bytes) {
                    Ok(response) if response.id == request.id => return Ok((response, bytes)),
                    _ => failure = DnsError::InvalidResponse,
                },
                Ok(Err(error)) => failure = error.into(),
                Err(elapsed) => failure = io::Error::from(elapsed).into(),
            }
        }
        Err(failure)
    }

    async fn query(&self, name: &Name, record_type: RecordType) -> Result<Message, DnsError> {
        let mut request = Message::query();
        request.metadata.recursion_desired = true;
        request.add_query(Query::query(name.clone(), record_type));
        let (response, _) = self.send(&request).await?;
        match response.metadata.response_code {
            ResponseCode::NoError | ResponseCode::NXDomain => Ok(response),
            code => Err(DnsError::QueryFailed(code)),
        }
    }

    /// Signs and sends an update.
    pub(super) async fn update(
        &self,
        mut request: Message,
        signer: &TSigner,
    ) -> Result<(), DnsError> {
        let now = clock::now().as_second().unsigned_abs();
        let verifier = request.finalize(signer, now)?;
        let (response, bytes) = self.send(&request).await?;
        if response.response_code != ResponseCode::NoError {
            return Err(DnsError::UpdateRefused(response.response_code));
        }
        let is_recent = response
            .signature
            .is_some_and(|record| record.data.time.abs_diff(now) <= u64::from(signer.fudge()));
        if is_recent && verifier.is_some_and(|mut verifier| verifier.verify(&bytes).is_ok()) {
            Ok(())
        } else {
            Err(DnsError::InvalidSignature)
        }
    }

    async fn cname(&self, name: &Name) -> Result<Option<Name>, DnsError> {
        for record in self.query(name, RecordType::CNAME).await?.answers {
            if record.name == *name
                && let RData::CNAME(target) = record.data
            {
                return Ok(Some(target.0));
            }
        }
        Ok(None)
    }

    /// Returns the name at which the CA looks for the record of `domain`, after all CNAMEs.
    pub(super) async fn challenge_name(&self, domain: &str) -> Result<Name, DnsError> {
        let mut name = Name::from_ascii(format!("_acme-challenge.{domain}."))?;
        for _ in 0..MAX_CNAMES {
            let Some(target) = self.cname(&name).await? else {
                return Ok(name);
            };
            // A wildcard's CNAME is no delegation. It stops matching when the name gets a record.
            let wildcard = name.clone().into_wildcard();
            if matches!(self.cname(&wildcard).await, Ok(Some(other)) if other == target) {
                return Ok(name);
            }
            name = target;
        }
        Err(DnsError::TooManyCnames)
    }

    /// Returns the zone that contains a name.
    pub(super) async fn zone(&self, name: &Name) -> Result<Name, DnsError> {
        let mut candidate = name.clone();
        while !candidate.is_root() {
            for record in self.query(&candidate, RecordType::SOA).await?.answers {
                if record.name == candidate && matches!(record.data, RData::SOA(_)) {
                    return Ok(candidate);
                }
            }
            candidate = candidate.base_name();
        }
        Err(DnsError::NoZone)
    }

    /// Returns the authoritative servers of the zone that contains a name. There is at least one.
    pub(super) async fn name_servers(
        &self,
        name: &Name,
        tenant: Option<&TenantNetworks>,
    ) -> Result<Vec<Self>, DnsError> {
        let zone = self.zone(name).await?;
        let records = self.query(&zone, RecordType::NS).await?.answers;
        let mut servers = Vec::new();
        for record in records.iter().take(MAX_NAME_SERVERS) {
            let RData::NS(host) = &record.data else {
                continue;
            };
            let mut addresses = Vec::new();
            for record_type in [RecordType::A, RecordType::AAAA] {
                for found in self.query(&host.0, record_type).await?.answers {
                    addresses.extend(found.data.ip_addr().map(|ip| SocketAddr::new(ip, PORT)));
                }
            }
            servers.push(Self::new(addresses, tenant)?);
        }
        if servers.is_empty() {
            return Err(DnsError::NoZone);
        }
        Ok(servers)
    }

    /// Returns whether the server answers with this record.
    pub(super) async fn has(&self, name: &Name, data: &RData) -> bool {
        let response = self.query(name, data.record_type()).await;
        response.is_ok_and(|response| response.answers.iter().any(|record| record.data == *data))
    }
}

/// Each message follows its length (RFC 1035 §4.2.2).
async fn exchange(address: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let length = u16::try_from(request.len()).map_err(io::Error::other)?;
    let mut framed = length.to_be_bytes().to_vec();
    framed.extend_from_slice(request);
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(&framed).await?;
    let mut response = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut response).await?;
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tenant_reaches_only_allowed_dns_servers() {
        for server in ["127.0.0.1", "[::1]:5353", "localhost:53"] {
            let found = DnsServer::named(server, Some(&TenantNetworks::default())).await;
            assert!(matches!(found, Err(DnsError::Forbidden(_))), "{server}");
            assert!(DnsServer::named(server, None).await.is_ok(), "{server}");
        }
    }
}
