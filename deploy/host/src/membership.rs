//! Makes the host a part of an installation, and keeps it one: founding, joining, new addresses and recovery.

mod join;
mod lost_changes;
mod node;

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use torii_api_types::hosts::HostRequest;
use torii_client::context::{Context, RedactedString};
use torii_client::{ClientError, RestClient};
use torii_cluster::ClusterKind;
use torii_cluster::node_dir::NodeDir;
use torii_global::backup::recovery::{BACKUP_FILE, FormerHosts};
use torii_zone::config::GLOBAL_NODES_FILE;

use crate::contexts::{self, Contexts};
use crate::control::{MembershipRequest, Responder};
use crate::data_dir::{
    CA_FILE, GLOBAL_DIR, NODE_DIR, RECOVERY_DIR, Standing, TOKEN_FILE, ZONE_DIR,
};
use crate::host::Topic;
use crate::parts::{NodeStart, Part};
use crate::{Host, HostError, InvitationSource, Level, network};

/// Time between two checks. No event says that an address is gone, or that other hosts have recovered the store.
const INTERVAL: Duration = Duration::from_secs(5);
/// Time in which a running control plane answers.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time in which the parts start, for a request that waits for that.
const START_TIMEOUT: Duration = Duration::from_secs(90);
/// Number of callers and seeds that are remembered.
const MAX_ADDRESSES: usize = 8;

pub(crate) struct Membership<'a> {
    host: &'a Host,
    invitation: Option<InvitationSource>,
    contexts: Contexts,
    /// The peer port, while no node has it. The leader calls it if this host is missing.
    listener: Option<TcpListener>,
    /// Who has called, newest first. Anyone can.
    callers: Vec<IpAddr>,
    /// The non-members that have called the host's node.
    strangers: watch::Sender<Vec<IpAddr>>,
    /// The digest of the trust bundle that the host has last confirmed.
    confirmed_bundle: Option<String>,
    /// When this process has last exchanged an invitation.
    joined_at: Option<Instant>,
}

impl<'a> Membership<'a> {
    pub(crate) fn new(host: &'a Host, invitation: Option<InvitationSource>) -> Self {
        Self {
            host,
            invitation,
            contexts: Contexts::default(),
            listener: None,
            callers: Vec::new(),
            strangers: watch::Sender::default(),
            confirmed_bundle: None,
            joined_at: None,
        }
    }

    /// Runs until an empty host cannot use the invitation on its command line.
    pub(crate) async fn run(
        mut self,
        mut requests: mpsc::Receiver<(MembershipRequest, Responder)>,
    ) -> HostError {
        let host = self.host;
        if let Some(InvitationSource::Given(invitation)) = self.invitation.clone()
            && invitation.id() != host.saved().invitation
            && let Err(error) = self.join(&invitation).await
        {
            if host.saved().standing == Standing::Waiting {
                return error;
            }
            let warning = format!("the host keeps its previous credentials: {error}");
            (host.log)(Level::Warning, &warning);
        }
        let mut parts = host.parts.subscribe();
        loop {
            let result = Box::pin(self.check()).await;
            let has_failed = result.is_err();
            host.set_problem(
                Topic::Membership,
                result.err().map(|error| error.to_string()),
            );
            self.report_lost_changes();
            self.listen();
            tokio::select! {
                () = tokio::time::sleep(INTERVAL) => {}
                // A failing check is not repeated for each restart of a failing part.
                _ = parts.changed(), if !has_failed => {}
                Some((request, responder)) = requests.recv() => Box::pin(self.answer(request, responder)).await,
                Some(caller) = accept(self.listener.as_ref()) => {
                    remember(&mut self.callers, caller);
                    // Calls come from anyone, so they must not keep the host busy.
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }

    async fn check(&mut self) -> Result<(), HostError> {
        let host = self.host;
        if host.saved().standing == Standing::Waiting {
            let Some(source) = &self.invitation else {
                return Ok(());
            };
            self.join(&source.read()?).await?;
        }
        let address = self.check_address().await;
        if host.saved().standing != Standing::Member {
            self.register().await?;
        }
        let contexts = self.contexts.update(host, &self.known_nodes());
        host.has_contexts.send_replace(true);
        self.verify_callers().await?;
        if host.saved().holds_store && host.address() == host.saved().address {
            self.check_node().await?;
        }
        address.and(contexts)
    }

    /// Returns the addresses of the global nodes, starting with the host's own.
    fn known_nodes(&self) -> Vec<IpAddr> {
        let host = self.host;
        let saved = host.saved();
        let mut nodes = Vec::new();
        if let Ok(node) = NodeDir::read(&host.dir.file(NODE_DIR)) {
            let others = node
                .cluster
                .members
                .iter()
                .filter(|member| member.name != saved.name);
            nodes.push(host.address());
            nodes.extend(others.map(|member| member.address));
            return nodes;
        }
        let discovered = host.dir.read(&format!("{ZONE_DIR}/{GLOBAL_NODES_FILE}"));
        let discovered = discovered.unwrap_or_default();
        nodes.extend(
            discovered
                .lines()
                .filter_map(|line| line.parse::<IpAddr>().ok()),
        );
        for seed in saved.seeds {
            if !nodes.contains(&seed) {
                nodes.push(seed);
            }
        }
        nodes
    }

    /// Moves the host to its new address, unless it is a clone of one that still answers at the old.
    async fn check_address(&self) -> Result<(), HostError> {
        let host = self.host;
        let old = host.saved().address;
        let mut peers = self.known_nodes();
        peers.retain(|peer| *peer != old && *peer != host.address());
        let (address, mut problem) = choose_address(host.settings.address, old, &peers);
        host.want(|wanted| wanted.address = address);
        let mut result = Ok(());
        if address != old {
            if !network::is_local(old) && self.has_twin_at(old).await {
                problem = Some(format!(
                    "this host at {address} is a clone of the one at {old}. Stop it, empty {}, and join it under another name",
                    host.dir.path().display()
                ));
            } else {
                (host.log)(
                    Level::Note,
                    &format!("the address of this host is now {address}"),
                );
                result = host.update(|saved| saved.address = address);
            }
        }
        host.set_problem(Topic::Address, problem);
        result
    }

    /// Returns whether a zone with the CA of this host's zone answers at `address`.
    async fn has_twin_at(&self, address: IpAddr) -> bool {
        match self.host.zone_at(address) {
            Ok(zone) => is_verified(&zone).await,
            Err(_) => false,
        }
    }

    /// Tells the store about a host whose node has created it, or has issued it a new admin token.
    async fn register(&self) -> Result<(), HostError> {
        let host = self.host;
        host.wait_for(&Part::Global).await;
        if host.saved().admin_token.is_none() {
            // A restored node writes no token, because the backup's keys would reject it.
            let token = match host.first_token(GLOBAL_DIR) {
                Some(token) => token,
                None => host.request_token(GLOBAL_DIR).await?,
            };
            host.update(|saved| saved.admin_token = Some(token))?;
        }
        let address = host.address();
        let node = host.node_at(address)?;
        let credentials = node
            .put_host(&host.name(), &HostRequest { address })
            .await?;
        host.dir.write(CA_FILE, host.ca()?)?;
        host.dir.write(TOKEN_FILE, credentials.zone_token)?;
        host.update(|saved| saved.standing = Standing::Member)
    }

    /// Has the peer port while the host has no node.
    fn listen(&mut self) {
        let host = self.host;
        if host.wanted.borrow().node.is_some() || host.parts.borrow().contains_key(&Part::Global) {
            self.listener = None;
        } else if self.listener.is_none() {
            let port = ClusterKind::Global.peer_port();
            let known = self
                .invitation
                .as_ref()
                .and_then(|source| source.read().ok());
            let peers: Vec<_> = known
                .iter()
                .flat_map(|known| &known.addresses)
                .map(SocketAddr::ip)
                .collect();
            let address = match host.saved().standing {
                Standing::Waiting => host
                    .settings
                    .address
                    .or_else(|| network::own_address(&peers)),
                _ => Some(host.address()),
            };
            // Without the port, the host still finds every node that it knows.
            self.listener = address.and_then(|address| {
                let listener = std::net::TcpListener::bind((address, port)).ok()?;
                listener.set_nonblocking(true).ok()?;
                TcpListener::from_std(listener).ok()
            });
        }
    }

    /// Gives the zone each caller that is a node of this installation.
    async fn verify_callers(&mut self) -> Result<(), HostError> {
        let host = self.host;
        let known = self.known_nodes();
        for caller in std::mem::take(&mut self.callers) {
            let address = SocketAddr::new(caller, host.settings.ports.global_api);
            if !known.contains(&caller)
                && is_verified(&network::client(address, host.ca()?, None)?).await
            {
                (host.log)(Level::Note, &format!("found a global node at {caller}"));
                host.update(|saved| remember(&mut saved.seeds, caller))?;
            }
        }
        Ok(())
    }

    async fn answer(&mut self, request: MembershipRequest, responder: Responder) {
        match request {
            MembershipRequest::Publish { address } => responder.reply(self.publish(address).await),
            MembershipRequest::Join(invitation) => {
                let host = self.host;
                let mut result = self.join(&invitation).await;
                if result.is_ok() {
                    result = self.wait_until_started().await;
                }
                responder.reply(result.map(|()| host.name()));
            }
            MembershipRequest::Recover => responder.reply(self.recover().await),
            MembershipRequest::Restore(backup) => responder.reply(self.restore(&backup).await),
        }
    }

    /// Waits until the zone, and any node, serve with their wanted arguments.
    async fn wait_until_started(&mut self) -> Result<(), HostError> {
        let host = self.host;
        let mut last_error = None;
        let started = async {
            loop {
                last_error = self.check().await.err();
                tokio::time::sleep(Duration::from_millis(200)).await;
                let parts = host.parts.borrow();
                let is_serving = |part| parts.get(part).is_some_and(|status| status.is_serving);
                if last_error.is_none()
                    && is_serving(&Part::Zone)
                    && (is_serving(&Part::Global) || !host.saved().holds_store)
                {
                    return;
                }
            }
        };
        if tokio::time::timeout(START_TIMEOUT, started).await.is_ok() {
            return self.check().await;
        }
        let cause = last_error.map(|error| error.to_string());
        let cause = cause.or_else(|| host.problems.borrow().values().next().cloned());
        Err(HostError::Other(format!(
            "the control planes of this host are not ready after {START_TIMEOUT:?}, and it keeps trying: {}",
            cause.as_deref().unwrap_or("its log may say why")
        )))
    }

    async fn publish(&mut self, given: Option<IpAddr>) -> Result<Context, HostError> {
        let host = self.host;
        let saved = host.saved();
        if saved.standing == Standing::Waiting || !saved.holds_store {
            let reason = "this host does not hold the store: run the command on one that does";
            return Err(HostError::Other(reason.to_owned()));
        }
        let address = match (given, host.settings.address) {
            (Some(given), Some(fixed)) if given != fixed => {
                let reason = format!("`torii run` has --address {fixed}: change it there");
                return Err(HostError::Setting(reason));
            }
            (Some(address), _) | (None, Some(address)) => Some(address),
            (None, None) if saved.address.is_loopback() => network::own_address(&[]),
            (None, None) => Some(saved.address),
        };
        let address = address.filter(|address| network::is_local(*address));
        let address = address.ok_or_else(|| {
            let reason = "set --address to an address of this host that the others reach";
            HostError::Setting(reason.to_owned())
        })?;
        if address != saved.address {
            for listener in host.settings.ports.listeners(address, true) {
                let current = host.settings.ports.listeners(saved.address, true);
                if !current
                    .iter()
                    .any(|held_port| held_port.overlaps(&listener))
                {
                    listener.check()?;
                }
            }
            host.want(|wanted| wanted.address = address);
            host.update(|saved| saved.address = address)?;
            self.wait_until_started().await?;
        }
        contexts::global(host, &self.known_nodes())
    }

    async fn restore(&mut self, backup: &RedactedString) -> Result<(), HostError> {
        let host = self.host;
        if host.saved().standing != Standing::Waiting {
            return Err(HostError::Other(format!(
                "this host is not empty. If the store has a quorum, use `torii global snapshot restore`. Otherwise run `torii host recover` without --backup, or stop Torii and empty {}",
                host.dir.path().display()
            )));
        }
        let backup = BASE64.decode(backup.expose());
        let backup = backup.map_err(|error| HostError::Other(error.to_string()))?;
        // The running hosts would follow the backup, so a drill must not get this far.
        let former =
            FormerHosts::read(&backup).map_err(|error| HostError::Other(error.to_string()))?;
        for (name, address) in former.addresses {
            let api = SocketAddr::new(address, host.settings.ports.global_api);
            if is_verified(&network::client(api, former.ca.clone(), None)?).await {
                return Err(HostError::Other(format!(
                    "the host {name} still holds the store at {address}, so nothing was changed. Run `torii global snapshot restore` there, or `torii host recover` if it has no quorum. To use this host instead, stop that one first"
                )));
            }
        }
        let address = host.settings.address.or_else(|| network::own_address(&[]));
        let address = address.ok_or_else(|| {
            HostError::Setting(
                "this host has no default route: give `torii run` an --address".to_owned(),
            )
        })?;
        host.dir
            .write(&format!("{RECOVERY_DIR}/{BACKUP_FILE}"), backup)?;
        self.listener = None;
        host.want(|wanted| (wanted.address, wanted.node) = (address, Some(NodeStart::FromDisk)));
        host.update(|saved| {
            (saved.address, saved.standing, saved.holds_store) =
                (address, Standing::Restoring, true);
        })?;
        self.wait_until_started().await
    }
}

/// Returns the address that a host uses, and the problem if that is not the one of its settings.
pub(crate) fn choose_address(
    given: Option<IpAddr>,
    saved: IpAddr,
    peers: &[IpAddr],
) -> (IpAddr, Option<String>) {
    let wanted = given.unwrap_or(saved);
    if network::is_local(wanted) {
        return (wanted, None);
    }
    let address = if network::is_local(saved) {
        saved
    } else {
        network::own_address(peers).unwrap_or(saved)
    };
    let problem = given.map(|given| {
        format!(
            "this host does not have the address {given}, and uses {address}: correct --address"
        )
    });
    (address, problem)
}

/// Pings a server once.
async fn probe(client: &RestClient, address: SocketAddr) -> Result<(), ClientError> {
    let client = client.clone().with_retry_timeout(Duration::ZERO);
    let answer = tokio::time::timeout(PROBE_TIMEOUT, client.ping()).await;
    let no_answer = |_| ClientError::Unreachable(vec![format!("{address}: no answer")]);
    answer.map_err(no_answer)?.map(drop)
}

/// Returns whether a server has answered, and so has a certificate from the client's CA.
async fn is_verified(client: &RestClient) -> bool {
    let unknown = SocketAddr::from(([0; 4], 0));
    matches!(
        probe(client, unknown).await,
        Ok(()) | Err(ClientError::Rejected(_))
    )
}

fn remember(addresses: &mut Vec<IpAddr>, address: IpAddr) {
    addresses.retain(|known| *known != address);
    addresses.insert(0, address);
    addresses.truncate(MAX_ADDRESSES);
}

async fn accept(listener: Option<&TcpListener>) -> Option<IpAddr> {
    Some(listener?.accept().await.ok()?.1.ip())
}
