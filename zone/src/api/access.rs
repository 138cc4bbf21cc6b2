//! Answers queries about access to the zone: how clients reach it, and who uses a signing key.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use futures::future::BoxFuture;

use tokio::sync::watch;
use torii_api::{SigningKeyUsage, SigningKeyUsers};
use torii_api_types::tokens::ZoneConnection;
use torii_auth::keys::KeySecretRole;
use torii_auth::{TokenFamily, token};
use torii_resource::ResourceKey;
use torii_store::{Membership, Store, View};

use crate::api::proxy_query::ProxyQueryHandler;
use crate::config::ZoneConfig;
use crate::pki::identity::trust_bundle;

/// The zone's own settings that these queries report.
#[derive(Debug, Default)]
pub(crate) struct ZoneAccess {
    /// The addresses and CA of the REST API. The global control plane adds the token.
    connection: ZoneConnection,
    /// The nodes of the zone, and the REST port that they share.
    nodes: Option<(watch::Receiver<Membership>, u16)>,
    /// File with the zone's token.
    token_file: Option<PathBuf>,
}

impl ZoneAccess {
    /// Collects the settings of a zone whose CA certificate is `ca_pem`.
    pub(crate) fn new(config: &ZoneConfig, ca_pem: &str, store: &Store) -> Self {
        Self {
            connection: ZoneConnection {
                addresses: api_urls(config.address, &config.san, config.api_port),
                ca: ca_pem.to_owned(),
                token: String::new(),
            },
            token_file: config.token_file.clone(),
            nodes: Some((store.members(), config.api_port)),
        }
    }

    /// Returns the CA and the REST addresses of the zone, starting with those of this node.
    pub(super) fn connection(&self, view: &View) -> ZoneConnection {
        let mut connection = self.connection.clone();
        connection.ca = trust_bundle(view, &connection.ca);
        if let Some((members, port)) = &self.nodes {
            let members = members.borrow();
            for node in &members.nodes {
                if node.id != members.local_id
                    && let Ok(peer) = node.address.parse::<SocketAddr>()
                {
                    connection.addresses.extend(api_urls(peer.ip(), &[], *port));
                }
            }
        }
        connection
    }
}

/// Returns a URL for each name in the zone's certificate that a client can connect to.
fn api_urls(address: IpAddr, sans: &[String], port: u16) -> Vec<String> {
    let hosts = std::iter::once(address.to_string()).chain(sans.iter().cloned());
    let urls = hosts.filter_map(|host| match host.parse::<IpAddr>() {
        Ok(ip) => (!ip.is_unspecified()).then(|| format!("https://{}", SocketAddr::new(ip, port))),
        Err(_) => (!host.starts_with('*')).then(|| format!("https://{host}:{port}")),
    });
    urls.collect()
}

impl ProxyQueryHandler {
    /// Names the connected proxies, and the zone itself, if the key in `secret` signed their token.
    pub(super) fn key_users(&self, secret: &ResourceKey) -> Vec<String> {
        let Some((family, KeySecretRole::Signing(serial))) = TokenFamily::from_resource_key(secret)
        else {
            return Vec::new();
        };
        let own_serial = match &self.access.token_file {
            Some(file) if family == TokenFamily::Zone => token::from_file(file)
                .ok()
                .and_then(|text| token::serial(&text)),
            _ => None,
        };
        let zone = (own_serial == Some(serial)).then(|| format!("zone {}", self.zone));
        let proxies = self
            .snapshots
            .find_authorized(|proxy| proxy.principal().is_signed_by(&family, serial));
        let proxies = proxies
            .iter()
            .map(|proxy| format!("{proxy} in zone {}", self.zone));
        zone.into_iter().chain(proxies).collect()
    }
}

impl SigningKeyUsers for ProxyQueryHandler {
    fn find<'a>(&'a self, key: &'a ResourceKey) -> BoxFuture<'a, SigningKeyUsage> {
        Box::pin(std::future::ready(SigningKeyUsage {
            users: self.key_users(key),
            unknown_zones: Vec::new(),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_omit_wildcard_and_unspecified_hosts() {
        let sans = ["*.example.com", "east.example.com", "fd00::1"].map(str::to_owned);
        assert_eq!(
            api_urls([0, 0, 0, 0].into(), &sans, 5682),
            ["https://east.example.com:5682", "https://[fd00::1]:5682"]
        );
    }
}
