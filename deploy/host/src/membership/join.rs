//! Exchanges an invitation for the host's own tokens.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use torii_api_types::hosts::{HostCredentials, HostRequest};
use torii_client::ClientError;
use torii_client::context::RedactedString;

use super::{Membership, probe, remember};
use crate::data_dir::{CA_FILE, Standing, TOKEN_FILE};
use crate::{HostError, Invitation, Level, network};

/// Time in which the others notice that a host is gone, or that it has joined.
const NOTICE_TIME: Duration = Duration::from_secs(15);

/// What a node has granted.
struct Admission {
    node: IpAddr,
    address: IpAddr,
    credentials: HostCredentials,
}

impl Membership<'_> {
    /// Joins at any node that answers. Does nothing if the host has all that the invitation gives.
    pub(super) async fn join(&mut self, invitation: &Invitation) -> Result<(), HostError> {
        let host = self.host;
        let saved = host.saved();
        if saved.standing != Standing::Waiting && !shares_certificate(&host.ca()?, &invitation.ca) {
            return Err(HostError::Other(format!(
                "this host belongs to another installation. To give that up, stop Torii, empty {}, and join again",
                host.dir.path().display()
            )));
        }
        let deadline = Instant::now() + NOTICE_TIME;
        let admission = loop {
            match self.ask_to_join(invitation).await {
                Ok(Some(admission)) => break admission,
                Ok(None) => return Ok(()),
                // The host with this name may have been switched off a moment ago.
                Err(error) if error.status() == Some(409) && Instant::now() < deadline => {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
                Err(error) => return Err(describe(&error)),
            }
        };
        let Admission {
            node,
            address,
            credentials,
        } = admission;
        host.want(|wanted| wanted.address = address);
        host.update(|saved| {
            saved.address = address;
            saved.standing = Standing::Member;
            saved.admin_token = credentials.admin_token.as_deref().map(RedactedString::new);
            saved.holds_store = saved.admin_token.is_some();
            saved.seeds = invitation.addresses.iter().map(SocketAddr::ip).collect();
            remember(&mut saved.seeds, node);
            saved.invitation = invitation.id();
            saved.epoch = 0;
        })?;
        host.dir.write(CA_FILE, &invitation.ca)?;
        host.dir.write(TOKEN_FILE, credentials.zone_token)?;
        self.joined_at = Some(Instant::now());
        (host.log)(Level::Note, &format!("joined as the host {}", saved.name));
        self.drop_removed_node(node).await
    }

    /// Returns `None` if the invitation is valid, but not needed.
    async fn ask_to_join(&self, invitation: &Invitation) -> Result<Option<Admission>, ClientError> {
        let host = self.host;
        let saved = host.saved();
        let mut nodes = invitation.addresses.clone();
        let port = nodes.first().map_or(0, SocketAddr::port);
        // The nodes in the invitation may be gone by now.
        for node in self.callers.iter().copied().chain(self.known_nodes()) {
            let node = SocketAddr::new(node, port);
            if !nodes.contains(&node) {
                nodes.push(node);
            }
        }
        let probes = nodes.iter().map(async |node| {
            let token = Some(invitation.token.clone());
            let client = network::client(*node, invitation.ca.clone(), token)?;
            match probe(&client, *node).await {
                // An invitation allows nothing but joining.
                Err(error) if error.status() != Some(403) => Err(error),
                _ => Ok((node.ip(), client)),
            }
        });
        let mut failures = Vec::new();
        let mut answering = Vec::new();
        for probed in join_all(probes).await {
            match probed {
                Ok(found) => answering.push(found),
                // The node of a removed host does not learn of a revocation.
                Err(error) if error.status() == Some(401) => return Err(error),
                Err(error) => failures.push(error),
            }
        }
        // The zone of a removed host may still be connected to that host's own node.
        let mut is_disowned = false;
        for (node, _) in &answering {
            is_disowned |= saved.holds_store && self.is_disowned_by(*node).await;
        }
        if !answering.is_empty() && !is_disowned && self.is_member_like(invitation).await {
            return Ok(None);
        }
        for (node, client) in answering {
            let has_address = saved.standing != Standing::Waiting && !saved.address.is_loopback();
            let address = match host.settings.address {
                Some(address) => address,
                None if has_address => host.address(),
                None => network::own_address(&[node]).unwrap_or(saved.address),
            };
            match client
                .join_host(&saved.name, &HostRequest { address })
                .await
            {
                Ok(credentials) => {
                    return Ok(Some(Admission {
                        node,
                        address,
                        credentials,
                    }));
                }
                Err(error) => failures.push(error),
            }
        }
        // An answer says more than the silence of another node.
        let failure = failures
            .into_iter()
            .min_by_key(|error| error.status().unwrap_or(u16::MAX));
        Err(failure.unwrap_or(ClientError::Unreachable(Vec::new())))
    }

    /// Returns whether the host is connected, or about to be, and holds the store if the invitation allows that.
    async fn is_member_like(&self, invitation: &Invitation) -> bool {
        let host = self.host;
        let saved = host.saved();
        if saved.standing == Standing::Waiting || invitation.holds_store && !saved.holds_store {
            return false;
        }
        if self.joined_at.is_some_and(|at| at.elapsed() < NOTICE_TIME) {
            return true;
        }
        let Ok(zone) = host.zone_at(host.address()) else {
            return false;
        };
        let status = zone.with_retry_timeout(Duration::ZERO).status().await;
        status.is_ok_and(|status| status.zones.iter().any(|zone| zone.connected == Some(true)))
    }
}

fn describe(failure: &ClientError) -> HostError {
    let advice = match failure.status() {
        Some(401) => {
            "Run `torii host invite` on a host that holds the store, and `torii host join` here"
        }
        Some(..500) => "Nothing was changed",
        None => {
            "If the hosts in the invitation are gone, or the CA was rotated since, run `torii host invite` on a host that runs, and `torii host join` here"
        }
        Some(_) => {
            "This host needs a majority of the store's voters. If those are lost for good, run `torii host recover`"
        }
    };
    let cause = failure.summary();
    HostError::Other(format!(
        "failed to join: {}. {advice}",
        cause.trim_end_matches('.')
    ))
}

fn shares_certificate(left: &str, right: &str) -> bool {
    let parse =
        |pem: &str| torii_auth::tls::certificates_from_pem(pem.as_bytes()).unwrap_or_default();
    let right = parse(right);
    parse(left)
        .iter()
        .any(|certificate| right.contains(certificate))
}
