//! `torii zone drain` and `torii zone undrain`.

mod observe;

use std::time::Duration;

use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use torii_agent::OpenConnections;
use torii_api_types::status::{
    ControlPlaneRole, HostnameInZone, ProxyState, ReportedDrain, ReportedProxyType, ReportedZone,
    Status,
};
use torii_client::context::ConnectionFlags;
use torii_client::{ClientError, RestClient};
use torii_resource::Kind as _;
use torii_resource::duration::DurationArg;
use torii_resource::kinds::Zone;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{DataFormat, Terminal, error, print, print_document};
use observe::{DrainTraffic, TrafficWatch};

const DRAIN_HELP: &str = "\
First the health endpoints of the zone's gateways answer 503, its addresses leave the status of global Gateways, and other
zones stop sending to it. After --close-connections-after, its gateways ask their clients to reconnect. The zone keeps
serving every request that arrives, and closes no WebSocket or TCP connection. A drain lasts until `torii zone undrain`.

Examples:
  torii zone drain east --reason upgrade --wait
  torii zone drain east --context east    drain a zone that has lost the global control plane

Exit codes:
  0  the zone is drained; with --wait, its traffic has fallen
  1  nothing was stored, for example because a hostname would have no healthy zone left
  3  the drain is stored, but the zone has not applied it, or its traffic did not fall";

const UNDRAIN_HELP: &str = "\
A drain that was ordered with the zone's own context must be ended with that context.

Example:
  torii zone undrain east";

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time in which a connected zone and its gateways must apply an order.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// The default of `--wait`, counted from the time at which clients are asked to reconnect.
const WAIT_AFTER_CLOSING: Duration = Duration::from_secs(300);

/// Move clients to other zones without failing a request
#[derive(Args, Debug)]
#[command(after_help = DRAIN_HELP)]
pub(super) struct Drain {
    /// Why the zone is drained, for the status and the audit log
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,

    /// Time until clients are asked to reconnect: the balancer's detection time plus the DNS TTL [default: 2m]
    #[arg(long, value_name = "DURATION")]
    close_connections_after: Option<DurationArg>,

    /// Drain the zone even if a hostname then has no healthy zone
    #[arg(long)]
    force: bool,

    /// Wait until the zone's traffic has fallen, for at most this long (without a value: until 5m after
    /// clients are asked to reconnect)
    #[arg(long, value_name = "DURATION", require_equals = true)]
    #[allow(clippy::option_option, reason = "clap's type for an optional value")]
    wait: Option<Option<DurationArg>>,

    /// Percentage of the earlier request rate at which --wait succeeds
    #[arg(long, value_name = "PERCENT", default_value_t = 1, requires = "wait", value_parser = clap::value_parser!(u8).range(0..100))]
    threshold: u8,

    #[command(flatten)]
    target: Target,
}

/// End the drain of a zone
#[derive(Args, Debug)]
#[command(after_help = UNDRAIN_HELP)]
pub(super) struct Undrain {
    #[command(flatten)]
    target: Target,
}

#[derive(Args, Debug)]
struct Target {
    /// Name of the zone
    #[arg(value_name = "ZONE")]
    zone: String,

    /// Output format [default: text]
    #[arg(short, long, value_name = "FORMAT", value_enum)]
    output: Option<DataFormat>,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// The output with `-o`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct DrainReport {
    zone: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    drain: Option<ReportedDrain>,
    hostnames: Vec<HostnameInZone>,
    #[serde(skip_serializing_if = "Option::is_none")]
    traffic: Option<DrainTraffic>,
    #[serde(skip_serializing_if = "Option::is_none")]
    connections: Option<Connections>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Connections {
    web_sockets: u64,
    tcp: u64,
}

/// One run of either command.
struct Order<'a> {
    target: &'a Target,
    client: RestClient,
    terminal: Terminal,
    /// Whether the control plane is the zone's own.
    is_local: bool,
    report: DrainReport,
}

impl Drain {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let started = Instant::now();
        let mut order = Order::new(&self.target, terminal).await?;
        order.store(|drain| Some(self.settings(drain))).await?;
        if order.is_local {
            let note = "a zone does not know whether its hostnames are healthy in other zones, so that was not checked";
            error::warn(note, terminal);
        }
        let Some(zone) = order.wait_until_applied(true).await? else {
            return order.finish(Exit::NotServed);
        };
        order.say(&observe::describe_health(
            &zone.name,
            &order.report.hostnames,
        ))?;
        let mut proxies = zone.proxies.iter();
        if let Some(proxy) = proxies.find(|proxy| {
            proxy.r#type == ReportedProxyType::BuiltinGateway
                && proxy.state == ProxyState::Disconnected
        }) {
            let message = format!(
                "proxy {} is not connected. If it is running, it still passes health checks, and its traffic is unknown: stop or reconnect it, or delete its Dataplane. The zone stays drained",
                proxy.id
            );
            error::warn(&message, terminal);
            if self.wait.is_some() {
                return order.finish(Exit::NotServed);
            }
        }
        let (Some(drain), Some(limit)) = (&zone.drain, self.wait) else {
            if let Some(drain) = &zone.drain {
                let time = drain.close_connections_at;
                order.say(&format!("clients are asked to reconnect from {time}"))?;
            }
            order.count_connections(&zone).await?;
            return order.finish(Exit::Success);
        };
        let watch = TrafficWatch {
            zone: &zone,
            drain,
            threshold: self.threshold,
        };
        let deadline = match limit {
            Some(timeout) => started + timeout.0,
            None => Instant::now() + watch.time_until_closing() + WAIT_AFTER_CLOSING,
        };
        let (traffic, failure) = watch.run(&order, deadline).await?;
        order.report.traffic = traffic;
        order.count_connections(&zone).await?;
        let Some(failure) = failure else {
            return order.finish(Exit::Success);
        };
        error::warn(&failure, terminal);
        order.finish(Exit::NotServed)
    }

    /// Returns the `drain` field. That of a drained zone keeps what no flag sets, because a change would
    /// start its time again.
    fn settings(&self, stored: Option<Value>) -> Value {
        let mut drain = stored.unwrap_or_else(|| json!({ "force": self.force }));
        if let Some(reason) = &self.reason {
            drain["reason"] = reason.as_str().into();
        }
        if let Some(delay) = self.close_connections_after {
            drain["closeConnectionsAfter"] = format!("{}s", delay.0.as_secs()).into();
        }
        drain
    }
}

impl Undrain {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let mut order = Order::new(&self.target, terminal).await?;
        order.store(|_| None).await?;
        let Some(ReportedZone { name, drain, .. }) = order.wait_until_applied(false).await? else {
            return order.finish(Exit::NotServed);
        };
        let (place, flag) = match drain {
            None => {
                order.say(&format!("{name} is no longer drained"))?;
                return order.finish(Exit::Success);
            }
            Some(drain) if drain.local => ("in the zone", format!(" --context {name}")),
            Some(_) => ("at the global control plane", String::new()),
        };
        let message = format!(
            "{name} is still drained, because it was also ordered {place}: run `torii zone undrain {name}{flag}`"
        );
        error::warn(&message, terminal);
        order.finish(Exit::NotServed)
    }
}

impl<'a> Order<'a> {
    async fn new(target: &'a Target, terminal: Terminal) -> Result<Self, Failure> {
        let client = connect(&target.connection, terminal)?;
        let Status { role, name, .. } = client.status().await?;
        let is_local = role == ControlPlaneRole::Zone;
        if is_local && name != target.zone {
            return Err(Failure::Usage(format!(
                "this is the control plane of zone {name}: select that of {} or the global one with --context",
                target.zone
            )));
        }
        Ok(Self {
            target,
            client,
            terminal,
            is_local,
            report: DrainReport {
                zone: target.zone.clone(),
                ..DrainReport::default()
            },
        })
    }

    /// Replaces the `drain` field of the Zone with what `change` makes of it.
    async fn store(
        &self,
        change: impl FnOnce(Option<Value>) -> Option<Value>,
    ) -> Result<(), Failure> {
        let kind = &Zone::DESCRIPTOR;
        let name = &self.target.zone;
        let (mut zone, etag) = match self.client.get_with_etag(kind, "", name).await {
            // A zone has no Zone of its own until its first drain.
            Err(ClientError::Rejected(problem)) if problem.status == 404 && self.is_local => {
                (json!({ "type": kind.name, "name": name }), None)
            }
            found => found?,
        };
        let stored = zone.as_object_mut().and_then(|zone| zone.remove("drain"));
        let was_drained = stored.is_some();
        match change(stored) {
            Some(drain) => zone["drain"] = drain,
            None if was_drained => {}
            None => return Ok(()),
        }
        let (_, warnings) = self.client.replace(kind, "", name, &zone, etag).await?;
        for warning in &warnings {
            error::warn(warning, self.terminal);
        }
        Ok(())
    }

    /// Waits until the zone has the order and no gateway is pending. Says why if it returns `None`.
    async fn wait_until_applied(
        &mut self,
        is_drain: bool,
    ) -> Result<Option<ReportedZone>, Failure> {
        let deadline = Instant::now() + APPLY_TIMEOUT;
        let name = &self.target.zone;
        let cause = loop {
            let status = self.client.status().await?;
            let zone = status.zones.into_iter().find(|zone| zone.name == *name);
            let Some(zone) = zone.filter(|zone| self.is_local || zone.connected == Some(true))
            else {
                break format!(
                    "it is not connected. If it is running, repeat the command with --context {name}"
                );
            };
            let has_order = zone.drain.as_ref().is_some_and(|drain| {
                if self.is_local {
                    drain.local
                } else {
                    drain.global
                }
            });
            let behind = zone.proxies.iter().find(|proxy| {
                proxy.r#type == ReportedProxyType::BuiltinGateway
                    && matches!(proxy.state, ProxyState::Pending | ProxyState::Rejected)
            });
            self.report.drain.clone_from(&zone.drain);
            self.report.hostnames = status.hostnames;
            let cause = match behind {
                _ if has_order != is_drain => "it has not received it".to_owned(),
                Some(proxy) => format!("proxy {} has not accepted its configuration", proxy.id),
                None => return Ok(Some(zone)),
            };
            if Instant::now() >= deadline {
                break format!("{cause}. See `torii status`");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let message = format!("the change is stored, but zone {name} has not applied it: {cause}");
        error::warn(&message, self.terminal);
        Ok(None)
    }

    /// Reports the connections that stay open in a drained zone.
    async fn count_connections(&mut self, zone: &ReportedZone) -> Result<(), Failure> {
        let mut web_sockets = 0;
        let mut tcp = 0;
        let gateways = zone.proxies.iter().filter(|proxy| {
            proxy.r#type == ReportedProxyType::BuiltinGateway
                && proxy.state != ProxyState::Disconnected
        });
        let parameters = [("zone", &*zone.name), ("filter", OpenConnections::FILTER)];
        for proxy in gateways {
            let key = proxy.key();
            let request = self
                .client
                .envoy_admin(&key.mesh, &key.name, "stats", &parameters);
            match request.await {
                Ok(statistics) => {
                    let open = OpenConnections::parse(&statistics);
                    web_sockets += open.web_sockets;
                    tcp += open.tcp;
                }
                Err(cause) => {
                    let id = &proxy.id;
                    let message = format!("failed to count the connections of proxy {id}: {cause}");
                    error::warn(&message, self.terminal);
                    return Ok(());
                }
            }
        }
        self.report.connections = Some(Connections { web_sockets, tcp });
        self.say(&format!(
            "{} has {} and {}, which a drain does not close",
            zone.name,
            count(web_sockets, "open WebSocket"),
            count(tcp, "open TCP connection")
        ))
    }

    /// Prints a line of the text output.
    fn say(&self, line: &str) -> Result<(), Failure> {
        match self.target.output {
            Some(_) => Ok(()),
            None => print(&format!("{line}\n")),
        }
    }

    fn finish(self, exit: Exit) -> Result<Exit, Failure> {
        if let Some(format) = self.target.output {
            print_document(&self.report, format.into())?;
        }
        Ok(exit)
    }
}

fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
