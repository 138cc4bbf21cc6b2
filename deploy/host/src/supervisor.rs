//! Checks the settings of a host, and starts its tasks.

mod service;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;

use futures::future::OptionFuture;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::Instant;
use torii_cluster::node_dir::NodeDir;
use torii_runtime::StopSignals;

use crate::command::HANDOVER_VARIABLE;
use crate::data_dir::{HostFile, NODE_DIR, Standing};
use crate::host::Topic;
use crate::membership::{Membership, choose_address};
use crate::parts::{NodeStart, Wanted};
use crate::processes::{HandedOver, Processes};
use crate::settings::default_name;
use crate::{DataDir, Host, HostError, InvitationSource, Level, Settings, control, gateways};
use service::{Reload, Service, inherited_client};

const QUEUE_CAPACITY: usize = 16;

/// How a host runs.
#[derive(Debug)]
pub struct Options {
    /// The settings to use.
    pub settings: Settings,
    /// Why they are not those that the operator has given, or why they will fail.
    pub settings_problem: Option<String>,
    /// Why a part cannot listen yet. The problem ends when all parts are ready.
    pub port_problem: Option<String>,
    /// Without one, an empty host founds an installation.
    pub invitation: Option<InvitationSource>,
    /// The context file of the user's commands.
    pub context_file: PathBuf,
    /// Writes a line of the log.
    pub log: fn(Level, &str),
}

/// A host that is about to run. Create it first of all, because it takes over the signals.
#[derive(Debug)]
pub struct Supervisor {
    dir: DataDir,
    /// `None` if another process runs the host.
    lock: Option<File>,
    saved: Option<HostFile>,
    /// Why the host file cannot be used. Only the gateways run then.
    damage: Option<String>,
    /// Set if this process is, or checks, the result of a reload.
    adopted: Option<Vec<HandedOver>>,
    signals: Signals,
}

#[derive(Debug)]
struct Signals {
    stop: StopSignals,
    hangup: Signal,
    child: Signal,
    reopen: Signal,
}

impl Supervisor {
    /// Reads what the host has saved. It writes nothing but its lock.
    ///
    /// # Errors
    /// Fails if the directory has something else.
    pub fn new(dir: DataDir) -> Result<Self, HostError> {
        let listen = || {
            io::Result::Ok(Signals {
                stop: StopSignals::listen()?,
                hangup: signal(SignalKind::hangup())?,
                child: signal(SignalKind::child())?,
                reopen: signal(SignalKind::user_defined1())?,
            })
        };
        let signals = listen().map_err(|error| {
            HostError::Other(format!("failed to install signal handlers: {error}"))
        })?;
        service::set_signals_blocked(false);
        let adopted = std::env::var(HANDOVER_VARIABLE)
            .ok()
            .map(|json| serde_json::from_str(&json));
        let adopted = adopted.transpose().map_err(|_| {
            HostError::Other(
                "this version cannot take over the running processes: restart the service"
                    .to_owned(),
            )
        })?;
        let (saved, damage) = match dir.load() {
            Ok(saved) => (saved, None),
            Err(error) if gateways::saved_proxies(&dir).is_empty() => return Err(error),
            Err(error) => (None, Some(format!("only the gateways run: {error}"))),
        };
        Ok(Self {
            saved,
            damage,
            lock: dir.lock()?,
            dir,
            adopted,
            signals,
        })
    }

    /// Returns whether the data directory is empty.
    pub fn is_new(&self) -> bool {
        self.saved.is_none() && self.damage.is_none()
    }

    /// Returns whether the host's parts run already, so that they have their ports.
    pub fn is_running(&self) -> bool {
        self.lock.is_none() || self.adopted.is_some()
    }

    /// Returns the address of the control planes if the settings give none.
    pub fn address(&self) -> IpAddr {
        let saved = self.saved.as_ref().map(|saved| saved.address);
        let address = saved.or_else(|| self.dir.address());
        address.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
    }

    /// Checks that the parts can start with `settings`, if their ports are free.
    ///
    /// # Errors
    /// Fails with the setting, the cause and the fix.
    pub fn check(&self, settings: &Settings) -> Result<(), HostError> {
        if let (Some(name), Some(saved)) = (&settings.name, &self.saved)
            && *name != saved.name
        {
            return Err(HostError::Setting(format!(
                "--name: this host is called {}, and cannot be renamed. Remove the flag",
                saved.name
            )));
        }
        settings.check()
    }

    /// Checks that the control planes can listen with `settings`. `working` are those with which they have last started.
    ///
    /// # Errors
    /// Fails with the port, the cause and the fix.
    pub fn check_ports(
        &self,
        settings: &Settings,
        working: Option<&Settings>,
    ) -> Result<(), HostError> {
        let holds_store = self.saved.as_ref().is_none_or(|saved| saved.holds_store);
        let address = match settings.address {
            Some(address) => address,
            // A host whose address is gone finds its new one.
            None if !crate::network::is_local(self.address()) => return Ok(()),
            None => self.address(),
        };
        let mut held = Vec::new();
        if self.is_running() {
            held = working
                .unwrap_or(settings)
                .ports
                .listeners(self.address(), holds_store);
        }
        for listener in settings.ports.listeners(address, holds_store) {
            if !held.iter().any(|held_port| held_port.overlaps(&listener)) {
                listener.check()?;
            }
        }
        Ok(())
    }

    /// Runs the host until a signal stops it, with `client` beside its own tasks. Call it on the main thread.
    ///
    /// # Errors
    /// Fails only if another process runs the host, or if its first start fails.
    pub async fn run(
        mut self,
        options: Options,
        client: impl AsyncFnOnce(&Host) -> !,
    ) -> Result<(), HostError> {
        if self.lock.is_none() {
            return Err(HostError::Other(format!(
                "another `torii run` has {}. To give it new settings, run `torii host reload`",
                self.dir.path().display()
            )));
        }
        let is_new = self.is_new();
        let wanted = self.wanted(&options)?;
        let (apply_requests, applies) = mpsc::channel(QUEUE_CAPACITY);
        let host = Host {
            dir: self.dir.clone(),
            settings: options.settings,
            context_file: options.context_file,
            log: options.log,
            wanted: watch::Sender::new(wanted),
            parts: watch::Sender::default(),
            problems: watch::Sender::new(BTreeMap::new()),
            has_contexts: watch::Sender::default(),
            has_started: watch::Sender::default(),
            apply_requests: Mutex::new(applies),
            zone_token: watch::Sender::default(),
        };
        host.set_problem(Topic::Settings, options.settings_problem);
        host.set_problem(Topic::Listen, options.port_problem);
        let (request_sender, requests) = mpsc::channel(QUEUE_CAPACITY);
        let listening = control::listen(&host.dir, request_sender).inspect_err(|error| {
            let warning =
                format!("failed to listen for `torii host`: {error}. SIGHUP still reloads");
            (host.log)(Level::Warning, &warning);
        });
        let (membership_requests, mut memberships) =
            mpsc::channel::<(_, control::Responder)>(QUEUE_CAPACITY);
        let damage = self.damage.take();
        let membership = async {
            let Some(damage) = damage else {
                return Membership::new(&host, options.invitation)
                    .run(memberships)
                    .await;
            };
            host.set_problem(Topic::Membership, Some(damage.clone()));
            while let Some((_, responder)) = memberships.recv().await {
                responder.reply(Err::<(), _>(&damage));
            }
            std::future::pending().await
        };
        let tasks = async {
            tokio::select! {
                error = membership => error,
                never = gateways::follow(&host) => never,
                never = host.report_problems() => never,
                never = client(&host) => never,
                Some(never) = OptionFuture::from(listening.ok()) => never,
            }
        };
        let (event_sender, events) = mpsc::channel(QUEUE_CAPACITY);
        let reload = self
            .adopted
            .is_some()
            .then(|| Reload::Replacing(inherited_client()));
        let mut service = Service {
            host: &host,
            processes: Processes::new(&host, event_sender, self.adopted.take().unwrap_or_default()),
            events,
            requests,
            membership_requests,
            apply_requests,
            is_ready: reload.is_some(),
            reload,
            started_at: Instant::now(),
            is_new,
        };
        let result = service.run(&mut self.signals, Box::pin(tasks)).await;
        service.stop(&mut self.signals).await;
        if is_new
            && matches!(
                host.saved().standing,
                Standing::Waiting | Standing::Founding
            )
        {
            host.dir.clear();
        }
        result
    }

    fn wanted(&self, options: &Options) -> Result<Wanted, HostError> {
        let settings = &options.settings;
        let is_founder = options.invitation.is_none() && self.damage.is_none();
        let host = self.saved.clone().unwrap_or_else(|| HostFile {
            name: settings.name.clone().unwrap_or_else(default_name),
            address: settings.address.unwrap_or_else(|| self.address()),
            standing: if is_founder {
                Standing::Founding
            } else {
                Standing::Waiting
            },
            holds_store: is_founder,
            seeds: Vec::new(),
            admin_token: None,
            epoch: 0,
            invitation: None,
            settings: settings.file.text.clone(),
            contexts: [None, None],
        });
        if self.saved.is_none() && is_founder {
            self.dir.save(&host)?;
        }
        let node = NodeDir::read(&self.dir.file(NODE_DIR)).ok();
        let mut peers = host.seeds.clone();
        peers.extend(
            node.iter()
                .flat_map(|node| &node.cluster.members)
                .map(|member| member.address),
        );
        peers.retain(|peer| *peer != host.address);
        let has_node = NodeDir::exists(&self.dir.file(NODE_DIR))
            || matches!(host.standing, Standing::Founding | Standing::Restoring);
        let start = if host.standing == Standing::Member && self.adopted.is_none() {
            NodeStart::Later
        } else {
            NodeStart::FromDisk
        };
        Ok(Wanted {
            address: choose_address(settings.address, host.address, &peers).0,
            node: (has_node && host.holds_store).then_some(start),
            proxies: gateways::saved_proxies(&self.dir),
            host,
        })
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        if self.lock.is_some() && !self.dir.is_used() {
            self.dir.remove_if_empty();
        }
    }
}
