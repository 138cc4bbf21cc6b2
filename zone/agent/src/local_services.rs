//! Services of this process for the applications beside a proxy: answers to their questions for names, and word to the
//! machine's rules that the proxy lives.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::net::TcpSocket;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use torii_dns::{DnsServer, DnsSources, DnsTable, Suffix};
use torii_transparent_proxy::{Heartbeat, RulesPresence, name_servers};

use super::dns_table::{DnsTableHint, follow};

/// Pause between two looks whether Envoy takes connections already.
const SOON: Duration = Duration::from_millis(5);

/// Services of a proxy for its neighbours.
#[derive(Debug)]
pub(crate) struct LocalServicesConfig {
    /// Answers questions.
    pub(crate) server: Option<DnsServer>,
    /// The end of the mesh's names.
    pub(crate) suffix: Suffix,
    /// Socket file on which Envoy serves the table of the mesh's names.
    pub(crate) names: PathBuf,
    /// Signs that those are about to be others.
    pub(crate) news: Arc<DnsTableHint>,
    /// Envoy's port for what applications open; `None`: they name what they reach themselves.
    pub(crate) outbound: Option<u16>,
    /// Envoy's port for what comes from outside; `None`: nothing is led there.
    pub(crate) inbound: Option<u16>,
}

/// The names that are answered; `None`: the zone has not told any yet.
pub(crate) type SharedDnsTable = watch::Receiver<Option<Arc<DnsTable>>>;

/// The offer, for as long as this is kept.
#[derive(Debug)]
pub(crate) struct LocalServices {
    presence: Arc<Presence>,
    names: Option<SharedDnsTable>,
    /// Asks Envoy for them.
    following: Option<AbortHandle>,
    _tasks: JoinSet<()>,
}

impl LocalServices {
    /// Starts it.
    pub(crate) fn start(offer: LocalServicesConfig) -> Self {
        let mut tasks = JoinSet::new();
        let beat = Heartbeat::new().inspect_err(|error| {
            tracing::warn!(%error, "this machine's rules cannot be told that the proxy lives");
        });
        let presence = Arc::new(Presence {
            beat: Mutex::new(beat.ok()),
            servers: watch::Sender::new(name_servers()),
            dns: offer.server.as_ref().and_then(|server| server.port().ok()),
            outbound: offer.outbound,
            inbound: offer.inbound,
        });
        let (mut answered, mut following) = (None, None);
        if let Some(server) = offer.server {
            let (known, of_envoy) = watch::channel(None);
            let (answers, names) = watch::channel(None);
            answered = Some(names.clone());
            if offer.outbound.is_some() {
                tasks.spawn(compare_with_rules(names.clone()));
            }
            following = Some(tasks.spawn(follow(offer.names, known, offer.news)));
            tasks.spawn(presence.clone().answer(of_envoy, answers));
            tasks.spawn(server.serve(DnsSources {
                names,
                servers: presence.servers.subscribe(),
                suffix: offer.suffix,
                leads,
            }));
        }
        tasks.spawn(presence.clone().keep());
        Self {
            presence,
            names: answered,
            following,
            _tasks: tasks,
        }
    }

    /// The names that applications can ask for; `None`: they ask somebody else.
    pub(crate) fn names(&self) -> Option<SharedDnsTable> {
        self.names.clone()
    }

    /// New connections and questions go their own way from now on, where rules allow it. Those that come all the same are
    /// dealt with as before, with the names that are known: an Envoy that is asked for them every second is never idle, and would not end.
    pub(crate) fn leave(&self) {
        if let Some(following) = &self.following {
            following.abort();
        }
        self.presence.leave();
    }
}

impl Drop for LocalServices {
    fn drop(&mut self) {
        self.leave();
    }
}

/// Presence of the proxy, and its purpose.
#[derive(Debug)]
struct Presence {
    /// `None` once it has left: nothing may be told after the goodbye.
    beat: Mutex<Option<Heartbeat>>,
    /// The machine's own servers as they are now.
    servers: watch::Sender<Vec<SocketAddr>>,
    /// Port for questions; `None`: it answers none.
    dns: Option<u16>,
    outbound: Option<u16>,
    inbound: Option<u16>,
}

/// The rules' answer to a beat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BeatReceipt {
    heard: RulesPresence,
    /// Port that they lead connections to, where that is not the proxy's.
    other_outbound: Option<u16>,
    /// The same for questions.
    other_dns: Option<u16>,
    /// The same for what comes from outside.
    other_inbound: Option<u16>,
}

impl BeatReceipt {
    /// Rules that fit the proxy.
    const FITTING: Self = Self {
        heard: RulesPresence::Yes,
        other_outbound: None,
        other_dns: None,
        other_inbound: None,
    };
}

impl Presence {
    /// Tells the machine's rules, which forget, and looks which servers the machine has: another network brings others.
    async fn keep(self: Arc<Self>) {
        // As if there were rules: that there are none is told at once.
        let mut last = BeatReceipt::FITTING;
        loop {
            let now = name_servers();
            self.servers.send_if_modified(|servers| {
                let changed = *servers != now;
                *servers = now;
                changed
            });
            if let Some(receipt) = self.tell()
                && std::mem::replace(&mut last, receipt) != receipt
            {
                self.say(receipt);
            }
            tokio::time::sleep(Heartbeat::EVERY).await;
        }
    }

    /// Has names answered as Envoy knows them, from the moment on at which applications get to what they stand for.
    async fn answer(
        self: Arc<Self>,
        mut known: SharedDnsTable,
        answered: watch::Sender<Option<Arc<DnsTable>>>,
    ) {
        while known.changed().await.is_ok() {
            let names = known.borrow_and_update().clone();
            if answered.borrow().is_none() {
                self.open().await;
            }
            answered.send_replace(names);
        }
    }

    /// Waits for Envoy to take connections, and tells the rules at once: until then they refuse what goes to a name. Its listeners come one after the
    /// other within moments; one that does not come is no reason to answer nothing.
    async fn open(&self) {
        let Some(port) = self.outbound else { return };
        let opened = async {
            while !is_listened_on(port) {
                tokio::time::sleep(SOON).await;
            }
        };
        let _ = tokio::time::timeout(Heartbeat::EVERY, opened).await;
        self.tell();
    }

    /// Tells the rules that the proxy lives, as far as they lead to its ports: nobody would be at others. `None`: it has left.
    fn tell(&self) -> Option<BeatReceipt> {
        let beat = self.beat();
        let beat = beat.as_ref()?;
        let other_outbound = self
            .outbound
            .and_then(|own| beat.other_port_of_connections(own));
        let other_dns = self.dns.and_then(|own| beat.other_port_of_questions(own));
        if other_outbound.is_none() && self.outbound.is_some_and(is_listened_on) {
            beat.takes_connections();
        }
        // Without a server for questions nobody's are taken.
        let answers = self.dns.is_some() && other_dns.is_none();
        let servers = self.servers.borrow();
        let heard = beat.answers_questions(if answers { &servers } else { &[] });
        Some(BeatReceipt {
            heard,
            other_outbound,
            other_dns,
            other_inbound: self
                .inbound
                .and_then(|own| beat.other_port_of_arrivals(own)),
        })
    }

    /// Says whether rules lead applications here from now on: whoever loads a firewall anew may have taken them away.
    fn say(&self, receipt: BeatReceipt) {
        if let Some((own, other)) = self.outbound.zip(receipt.other_outbound) {
            tracing::warn!(
                "this machine's rules lead connections to port {other}, and this proxy takes them on {own}: they go past the mesh, or \
                 nowhere with --fail-closed; give the Dataplane `redirectPortOutbound: {other}`, or run `torii install \
                 transparent-proxy` once more, with --redirect-outbound-port {own}"
            );
        }
        if let Some((own, other)) = self.dns.zip(receipt.other_dns) {
            tracing::warn!(
                "this machine's rules lead questions for names to port {other}, and this proxy answers on {own}: names of the mesh are \
                 not found, and none at all with --fail-closed; start it with --dns-port {other}, or run `torii install \
                 transparent-proxy` once more, with --redirect-dns-port {own}"
            );
        }
        if let Some((own, other)) = self.inbound.zip(receipt.other_inbound) {
            tracing::warn!(
                "this machine's rules lead what comes from outside to port {other}, and this proxy takes it on {own}: nobody reaches its \
                 services; give the Dataplane `redirectPortInbound: {other}`, or run `torii install transparent-proxy` once more, with \
                 --redirect-inbound-port {own}"
            );
        }
        if self.outbound.is_none() {
            return;
        }
        if receipt == BeatReceipt::FITTING {
            tracing::info!("rules of this machine lead applications to this proxy");
        } else if receipt.heard == RulesPresence::No {
            tracing::warn!(
                user = rustix::process::geteuid().as_raw(),
                "no rules of this machine lead applications to a proxy of this user: `torii install transparent-proxy \
                 --user USER` makes them, and the proxy has to run as the user that they name, who cannot be root \
                 (`sudo -u USER torii dp run …`)"
            );
        }
    }

    fn leave(&self) {
        if let Some(beat) = self.beat().take() {
            beat.leaves(&self.servers.borrow());
        }
    }

    fn beat(&self) -> std::sync::MutexGuard<'_, Option<Heartbeat>> {
        // Only whole values are put in.
        self.beat.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether applications get to the IPv6 address of a name, as the machine is at this moment.
fn leads(name: Ipv6Addr) -> bool {
    Heartbeat::new().is_ok_and(|beat| beat.leads(name))
}

/// Says which addresses of names the machine's rules do not know, once for a network: applications reach them all the same, as long as the
/// proxy lives.
async fn compare_with_rules(mut names: SharedDnsTable) {
    let Ok(beat) = Heartbeat::new() else { return };
    let mut seen = BTreeSet::new();
    while names.changed().await.is_ok() {
        let examples: Vec<IpAddr> = {
            let names = names.borrow_and_update();
            names.iter().flat_map(|names| names.examples()).collect()
        };
        if beat.answers_questions(&[]) == RulesPresence::No {
            continue;
        }
        for address in examples {
            let first = match address {
                IpAddr::V4(address) => address.octets()[0],
                IpAddr::V6(address) => address.octets()[0],
            };
            if !seen.insert((address.is_ipv4(), first)) {
                continue;
            }
            if matches!(address, IpAddr::V6(address) if !beat.leads(address)) {
                tracing::warn!(
                    %address,
                    "names have IPv6 addresses, and applications are not told of them: this machine has no route there, or was told \
                     `torii install transparent-proxy --ip-family-mode ipv4`"
                );
            } else if !beat.refuses(address) {
                tracing::warn!(
                    %address,
                    "names have addresses that this machine's rules do not know: while this proxy is gone, applications wait there in vain; \
                     `torii install transparent-proxy` once more, with the --vip-range of the zone, has them fail at once"
                );
            }
        }
    }
}

/// Whether somebody takes connections on a port. One that would be opened to find out would be led in a circle.
fn is_listened_on(port: u16) -> bool {
    let taken = || {
        let socket = TcpSocket::new_v4()?;
        // Then nobody who begins to listen at this moment is in our way, nor we in his.
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::UNSPECIFIED, port).into())
    };
    taken().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A socket that has a port and does not listen yet, as Envoy's at its start. A port that is given back may be another
    /// test's at once.
    fn bound() -> (TcpSocket, u16) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind((Ipv4Addr::UNSPECIFIED, 0).into()).unwrap();
        let port = socket.local_addr().unwrap().port();
        (socket, port)
    }

    #[tokio::test]
    async fn names_are_answered_when_applications_get_to_them() {
        let (envoy, port) = bound();
        let presence = Arc::new(Presence {
            beat: Mutex::new(None),
            servers: watch::Sender::new(Vec::new()),
            dns: Some(15053),
            outbound: Some(port),
            inbound: None,
        });
        let (known, of_envoy) = watch::channel(None);
        let (answers, mut names) = watch::channel(None);
        let answering = tokio::spawn(presence.answer(of_envoy, answers));
        known.send_replace(Some(Arc::default()));
        tokio::task::yield_now().await;
        assert!(names.borrow().is_none(), "nobody takes connections yet");
        let _envoy = envoy.listen(1).unwrap();
        names.changed().await.unwrap();
        drop(known);
        answering.await.unwrap();
    }

    #[tokio::test]
    async fn nobody_asks_envoy_for_names_once_the_proxy_leaves() {
        let beside = LocalServices::start(LocalServicesConfig {
            server: Some(DnsServer::bind(0).await.unwrap()),
            suffix: Suffix::default(),
            names: PathBuf::from("/nowhere/names.sock"),
            news: Arc::default(),
            outbound: None,
            inbound: None,
        });
        let mut names = beside.names().unwrap();
        assert!(names.has_changed().is_ok(), "somebody asks for them");
        beside.leave();
        let ended = tokio::time::timeout(Duration::from_secs(60), names.changed());
        assert!(ended.await.unwrap().is_err());
    }

    #[tokio::test]
    async fn a_port_is_listened_on_when_somebody_takes_connections_there() {
        let (socket, port) = bound();
        assert!(!is_listened_on(port));
        // To find out is in nobody's way.
        let _listener = socket.listen(1).unwrap();
        assert!(is_listened_on(port));
    }
}
