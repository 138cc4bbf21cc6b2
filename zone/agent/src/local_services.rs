//! Sidecar services for local applications: the DNS proxy and the heartbeat to the transparent
//! proxy rules.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::TcpSocket;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use torii_dns::{DnsServer, DnsSources, DnsTable, Suffix};
use torii_transparent_proxy::{Heartbeat, RulesPresence, name_servers, redirected_nameservers};

use super::dns_table::{MAX_WAITING_QUERIES, watch_dns_table};
use super::host_check::ExpectedRedirection;

/// Interval between checks of whether Envoy is listening yet.
const LISTENER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Configuration of the sidecar's local services.
#[derive(Debug)]
pub(crate) struct LocalServicesConfig {
    /// The DNS server, if enabled.
    pub(crate) server: Option<DnsServer>,
    /// DNS suffix of mesh hostnames.
    pub(crate) suffix: Suffix,
    /// Unix socket on which Envoy serves the DNS table.
    pub(crate) table_socket: PathBuf,
    /// Envoy's port for redirected outbound traffic, or `None` if applications use explicit
    /// outbounds.
    pub(crate) outbound_port: Option<u16>,
    /// Envoy's port for redirected inbound traffic, or `None` if it is not redirected.
    pub(crate) inbound_port: Option<u16>,
    /// What the Dataplane needs from the host's rules.
    pub(crate) expected: ExpectedRedirection,
}

/// The DNS table being served, or `None` until the zone has sent one.
pub(crate) type SharedDnsTable = watch::Receiver<Option<Arc<DnsTable>>>;

/// The running services. Dropping this value stops them.
#[derive(Debug)]
pub(crate) struct LocalServices {
    heartbeater: Arc<Heartbeater>,
    dns_table: Option<SharedDnsTable>,
    /// The task that polls Envoy for the DNS table.
    table_poller: Option<AbortHandle>,
    _tasks: JoinSet<()>,
}

impl LocalServices {
    /// Starts the services.
    pub(crate) fn start(config: LocalServicesConfig) -> Self {
        let mut tasks = JoinSet::new();
        let heartbeat = Heartbeat::new().inspect_err(|error| {
            tracing::warn!(%error, "failed to set up the transparent proxy heartbeat");
        });
        let heartbeater = Arc::new(Heartbeater {
            heartbeat: Mutex::new(heartbeat.ok()),
            resolvers: watch::Sender::new(name_servers()),
            dns_port: config.server.as_ref().and_then(|server| server.port().ok()),
            outbound_port: config.outbound_port,
            inbound_port: config.inbound_port,
        });
        let mut served = None;
        let mut table_poller = None;
        if let Some(server) = config.server {
            let (refresh, refresh_requests) = mpsc::channel(MAX_WAITING_QUERIES);
            let (served_tx, table) = watch::channel(None);
            served = Some(table.clone());
            if config.outbound_port.is_some() {
                tasks.spawn(warn_about_uncovered_vips(table.clone()));
            }
            let sidecar = heartbeater.clone();
            table_poller = Some(tasks.spawn(watch_dns_table(
                config.table_socket,
                served_tx,
                refresh_requests,
                // Answer with VIPs only once applications can connect to them.
                async move { sidecar.wait_for_listener().await },
            )));
            tasks.spawn(server.serve(DnsSources {
                table,
                refresh,
                servers: heartbeater.resolvers.subscribe(),
                suffix: config.suffix,
                is_reachable: is_vip_routable,
            }));
        }
        tasks.spawn(heartbeater.clone().run());
        if config.expected != ExpectedRedirection::default() {
            tasks.spawn(config.expected.watch());
        }
        Self {
            heartbeater,
            dns_table: served,
            table_poller,
            _tasks: tasks,
        }
    }

    /// Returns the DNS table, or `None` if the DNS proxy is disabled.
    pub(crate) fn dns_table(&self) -> Option<SharedDnsTable> {
        self.dns_table.clone()
    }

    /// Stops the heartbeat, so new connections and DNS queries bypass the proxy where the rules
    /// allow it.
    ///
    /// Queries that still arrive are answered from the last table. Polling stops because it would
    /// keep Envoy from becoming idle and so delay the drain.
    pub(crate) fn withdraw(&self) {
        if let Some(table_poller) = &self.table_poller {
            table_poller.abort();
        }
        self.heartbeater.withdraw();
    }
}

impl Drop for LocalServices {
    fn drop(&mut self) {
        self.withdraw();
    }
}

/// Sends heartbeats for the ports that this proxy serves.
#[derive(Debug)]
struct Heartbeater {
    /// `None` after shutdown, so that no heartbeat follows the withdrawal.
    heartbeat: Mutex<Option<Heartbeat>>,
    /// The host's current upstream resolvers.
    resolvers: watch::Sender<Vec<SocketAddr>>,
    /// Port of the DNS proxy, or `None` if it is disabled.
    dns_port: Option<u16>,
    outbound_port: Option<u16>,
    inbound_port: Option<u16>,
}

/// The state of the transparent proxy rules, as observed by a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RulesStatus {
    presence: RulesPresence,
    /// The rules' outbound port, if it differs from the proxy's.
    mismatched_outbound_port: Option<u16>,
    /// The rules' DNS port, if it differs from the proxy's.
    mismatched_dns_port: Option<u16>,
    /// The rules' inbound port, if it differs from the proxy's.
    mismatched_inbound_port: Option<u16>,
}

impl RulesStatus {
    /// The rules are installed and match the proxy's ports.
    const HEALTHY: Self = Self {
        presence: RulesPresence::Installed,
        mismatched_outbound_port: None,
        mismatched_dns_port: None,
        mismatched_inbound_port: None,
    };
}

impl Heartbeater {
    /// Sends heartbeats, which expire in the kernel, and reloads the upstream resolvers, which
    /// change with the network.
    async fn run(self: Arc<Self>) {
        // Start from the healthy state so that missing rules are logged on the first heartbeat.
        let mut last = RulesStatus::HEALTHY;
        let mut redirected = redirected_nameservers(&self.resolvers.borrow()).to_vec();
        loop {
            let current = name_servers();
            self.withdraw_replaced_nameservers(&mut redirected, &current)
                .await;
            self.resolvers.send_if_modified(|resolvers| {
                let changed = *resolvers != current;
                *resolvers = current;
                changed
            });
            if let Some(status) = self.send_heartbeat()
                && std::mem::replace(&mut last, status) != status
            {
                self.log_status(status);
            }
            tokio::time::sleep(Heartbeat::INTERVAL).await;
        }
    }

    /// Updates `redirected` for the host's `current` nameservers, and stops redirecting the others.
    /// This must finish before the DNS proxy uses `current`: a new local forwarder may query the
    /// previous nameserver, and its queries would return to the DNS proxy.
    async fn withdraw_replaced_nameservers(
        &self,
        redirected: &mut Vec<SocketAddr>,
        current: &[SocketAddr],
    ) {
        let mut replaced = std::mem::replace(redirected, redirected_nameservers(current).to_vec());
        replaced.retain(|server| !redirected.contains(server));
        if replaced.is_empty() {
            return;
        }
        if let Some(heartbeat) = &*self.lock_heartbeat() {
            heartbeat.withdraw_nameservers(&replaced);
        }
        tokio::time::sleep(Heartbeat::WITHDRAWAL_DELAY).await;
    }

    /// Waits for Envoy's outbound listener and then sends a heartbeat immediately, because the
    /// rules reject connections to VIPs until then. The wait is bounded so that a missing listener
    /// does not block DNS.
    async fn wait_for_listener(&self) {
        let Some(port) = self.outbound_port else {
            return;
        };
        let listening = async {
            while !is_listening(port) {
                tokio::time::sleep(LISTENER_POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(Heartbeat::INTERVAL, listening).await;
        self.send_heartbeat();
    }

    /// Sends a heartbeat for each port on which the rules and the proxy agree, since nothing
    /// listens on the others. Returns `None` after shutdown.
    fn send_heartbeat(&self) -> Option<RulesStatus> {
        let heartbeat = self.lock_heartbeat();
        let heartbeat = heartbeat.as_ref()?;
        let mismatched_outbound_port = self
            .outbound_port
            .and_then(|proxy_port| heartbeat.mismatched_outbound_port(proxy_port));
        let mismatched_dns_port = self
            .dns_port
            .and_then(|proxy_port| heartbeat.mismatched_dns_port(proxy_port));
        if mismatched_outbound_port.is_none() && self.outbound_port.is_some_and(is_listening) {
            heartbeat.signal_outbound_ready();
        }
        // Without a DNS server, no resolver's queries are redirected.
        let serves_dns = self.dns_port.is_some() && mismatched_dns_port.is_none();
        let resolvers = self.resolvers.borrow();
        let presence = heartbeat.signal_dns_ready(if serves_dns {
            redirected_nameservers(&resolvers)
        } else {
            &[]
        });
        Some(RulesStatus {
            presence,
            mismatched_outbound_port,
            mismatched_dns_port,
            mismatched_inbound_port: self
                .inbound_port
                .and_then(|proxy_port| heartbeat.mismatched_inbound_port(proxy_port)),
        })
    }

    /// Logs the state of the rules. It can change at any time, for example when a firewall reload
    /// removes them.
    fn log_status(&self, status: RulesStatus) {
        if let Some((proxy_port, rules_port)) =
            self.outbound_port.zip(status.mismatched_outbound_port)
        {
            tracing::warn!(
                "transparent proxy rules redirect connections to port {rules_port}, but this proxy listens on {proxy_port}, so they bypass the \
                 mesh (or fail with --fail-closed); set `redirectPortOutbound: {rules_port}` in the Dataplane, or rerun `torii install \
                 transparent-proxy` with --redirect-outbound-port {proxy_port}"
            );
        }
        if let Some((proxy_port, rules_port)) = self.dns_port.zip(status.mismatched_dns_port) {
            tracing::warn!(
                "transparent proxy rules redirect DNS queries to port {rules_port}, but this proxy listens on {proxy_port}, so mesh hostnames do \
                 not resolve (nor any others with --fail-closed); restart with --dns-port {rules_port}, or rerun `torii install \
                 transparent-proxy` with --redirect-dns-port {proxy_port}"
            );
        }
        if let Some((proxy_port, rules_port)) =
            self.inbound_port.zip(status.mismatched_inbound_port)
        {
            tracing::warn!(
                "transparent proxy rules redirect inbound traffic to port {rules_port}, but this proxy listens on {proxy_port}, so its services are \
                 unreachable; set `redirectPortInbound: {rules_port}` in the Dataplane, or rerun `torii install transparent-proxy` with \
                 --redirect-inbound-port {proxy_port}"
            );
        }
        if self.outbound_port.is_none() {
            return;
        }
        if status == RulesStatus::HEALTHY {
            tracing::info!("transparent proxy rules redirect traffic to this proxy");
        } else if status.presence == RulesPresence::Missing {
            tracing::warn!(
                user = rustix::process::geteuid().as_raw(),
                "no transparent proxy rules are installed for this user; run `torii install transparent-proxy \
                 --user USER` and start the proxy as that user, which cannot be root \
                 (`sudo -u USER torii dp run …`)"
            );
        }
    }

    fn withdraw(&self) {
        if let Some(heartbeat) = self.lock_heartbeat().take() {
            heartbeat.signal_shutdown(&self.resolvers.borrow());
        }
    }

    fn lock_heartbeat(&self) -> std::sync::MutexGuard<'_, Option<Heartbeat>> {
        // Poisoning is harmless because the value is only ever replaced as a whole.
        self.heartbeat
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether applications can currently reach an IPv6 VIP.
fn is_vip_routable(vip: Ipv6Addr) -> bool {
    Heartbeat::new().is_ok_and(|heartbeat| heartbeat.is_redirected(vip))
}

/// Warns, once per network, about VIPs that the transparent proxy rules do not cover. Such VIPs
/// still work while the proxy is running.
async fn warn_about_uncovered_vips(mut table: SharedDnsTable) {
    let Ok(heartbeat) = Heartbeat::new() else {
        return;
    };
    let mut checked_networks = BTreeSet::new();
    while table.changed().await.is_ok() {
        let examples: Vec<IpAddr> = {
            let table = table.borrow_and_update();
            table
                .iter()
                .flat_map(|table| table.sample_addresses())
                .collect()
        };
        if heartbeat.signal_dns_ready(&[]) == RulesPresence::Missing {
            continue;
        }
        for address in examples {
            let first_octet = match address {
                IpAddr::V4(address) => address.octets()[0],
                IpAddr::V6(address) => address.octets()[0],
            };
            if !checked_networks.insert((address.is_ipv4(), first_octet)) {
                continue;
            }
            if matches!(address, IpAddr::V6(address) if !heartbeat.is_redirected(address)) {
                tracing::warn!(
                    %address,
                    "IPv6 VIPs are omitted from DNS answers because this host has no route to them or was set up with \
                     `torii install transparent-proxy --ip-family-mode ipv4`"
                );
            } else if !heartbeat.is_vip_covered(address) {
                tracing::warn!(
                    %address,
                    "VIPs are outside the CIDR of the transparent proxy rules, so connections to them hang while this proxy is down; \
                     rerun `torii install transparent-proxy` with the zone's --vip-cidr to make them fail immediately"
                );
            }
        }
    }
}

/// Returns whether a socket is listening on `port`. It tries to bind, because a test connection
/// would be redirected in a loop.
fn is_listening(port: u16) -> bool {
    let bind = || {
        let socket = TcpSocket::new_v4()?;
        // With `SO_REUSEADDR`, this bind cannot conflict with a listener that is starting
        // concurrently.
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::UNSPECIFIED, port).into())
    };
    bind().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a bound socket that is not listening yet, like Envoy's at startup. It stays bound
    /// because another test could take a released port.
    fn bound() -> (TcpSocket, u16) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind((Ipv4Addr::UNSPECIFIED, 0).into()).unwrap();
        let port = socket.local_addr().unwrap().port();
        (socket, port)
    }

    #[tokio::test]
    async fn wait_for_listener_returns_once_envoy_listens() {
        let (envoy, port) = bound();
        let heartbeater = Arc::new(Heartbeater {
            heartbeat: Mutex::new(None),
            resolvers: watch::Sender::new(Vec::new()),
            dns_port: Some(15053),
            outbound_port: Some(port),
            inbound_port: None,
        });
        let waiting = tokio::spawn(async move { heartbeater.wait_for_listener().await });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished(), "Envoy is not listening yet");
        let _envoy = envoy.listen(1).unwrap();
        waiting.await.unwrap();
    }

    #[tokio::test]
    async fn withdraw_stops_polling_dns_table() {
        let services = LocalServices::start(LocalServicesConfig {
            server: Some(DnsServer::bind(0).await.unwrap()),
            suffix: Suffix::default(),
            table_socket: PathBuf::from("/nowhere/names.sock"),
            outbound_port: None,
            inbound_port: None,
            expected: ExpectedRedirection::default(),
        });
        let mut table = services.dns_table().unwrap();
        assert!(table.has_changed().is_ok(), "the DNS table is being polled");
        services.withdraw();
        let closed = tokio::time::timeout(Duration::from_secs(60), table.changed());
        assert!(closed.await.unwrap().is_err());
    }

    #[tokio::test]
    async fn is_listening_detects_listener() {
        let (socket, port) = bound();
        assert!(!is_listening(port));
        // The check does not prevent listening afterwards.
        let _listener = socket.listen(1).unwrap();
        assert!(is_listening(port));
    }
}
