//! Injects the faults of an episode concurrently.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures::future::join_all;
use jiff::SignedDuration;
use tempfile::TempDir;
use tokio::sync::Mutex;
use tokio::time::sleep;
use torii_local::{LocalError, wait_until};
use torii_system_tests::disk::SmallDisk;
use torii_testing::ConnectionFault;

use super::clock::Clocks;
use super::global_traffic::{self, EAST, GlobalTraffic, SCALED, WEST};
use super::schedule::{Connections, Fault, Scheduled, Tier};
use crate::links::Link;
use crate::run::EventTimeline;
use crate::site::{ProxyRole, SiteProcess, TwoZoneSite, ZONES};
use crate::workload::SiteWorkload;
use crate::{DEADLINE, binary, with_envoy};

const WRITE_INTERVAL: Duration = Duration::from_millis(200);
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
const RESTART_INTERVAL: Duration = Duration::from_millis(500);

/// A deployment under a workload, and the means to inject faults. The fields are in drop order.
pub(super) struct Nemesis {
    pub(super) workload: SiteWorkload,
    /// `None` if the deployment starts with an older binary, which may not have the policy.
    pub(super) global_traffic: Option<GlobalTraffic>,
    pub(super) site: TwoZoneSite,
    pub(super) clocks: Clocks,
    disks: BTreeMap<SiteProcess, SmallDisk>,
    /// Held while a process is killed, paused or upgraded, so that one fault cannot end another.
    processes: BTreeMap<SiteProcess, Mutex<()>>,
    /// Held while a tier is upgraded.
    upgrade: Mutex<()>,
    timeline: EventTimeline,
    dir: TempDir,
}

impl Nemesis {
    /// Starts the deployment, with the binary in `TORII_UPGRADE_FROM` if that is set.
    pub(super) async fn start(failpoints: &str) -> Self {
        let timeline = EventTimeline::start();
        let dir = tempfile::tempdir().unwrap();
        let clocks = Clocks::new(dir.path());
        let control_planes = SiteProcess::all().filter(|process| !process.is_agent());
        let disks = control_planes.map(|process| {
            let data_dir = dir.path().join("data").join(process.name());
            (process, SmallDisk::mount(data_dir))
        });
        let disks = disks.collect();
        let mut options = with_envoy();
        options.envoy = options
            .envoy
            .map(|envoy| clocks.envoy_with_real_clock(&envoy));
        options.dir = Some(dir.path().to_owned());
        let old = std::env::var_os("TORII_UPGRADE_FROM");
        if let Some(old) = &old {
            options.binary = old.into();
        }
        let site = TwoZoneSite::start(options, failpoints, |process, server| {
            clocks.attach(process, server);
        });
        let mut site = site.await;
        site.deployment.set_binary(&binary());
        let mut global_traffic = match old {
            Some(_) => None,
            None => Some(GlobalTraffic::start(&mut site).await),
        };
        let workload = SiteWorkload::start(&site, timeline, REQUEST_INTERVAL).await;
        if let Some(traffic) = &mut global_traffic {
            traffic.send_requests(&workload);
        }
        Self {
            workload,
            global_traffic,
            site,
            clocks,
            disks,
            processes: SiteProcess::all()
                .map(|process| (process, Mutex::new(())))
                .collect(),
            upgrade: Mutex::new(()),
            timeline,
            dir,
        }
    }

    /// Injects and heals the faults under writes, and waits until the deployment has converged.
    pub(super) async fn run(&self, episode: &[Scheduled]) -> Result<(), LocalError> {
        let backup = self.workload.last_change();
        if episode
            .iter()
            .any(|scheduled| scheduled.fault == Fault::Restore)
        {
            self.save_backup().await;
        }
        let inject_and_converge = async {
            let faults = episode
                .iter()
                .map(|scheduled| self.inject(*scheduled, backup));
            tokio::select! {
                _ = join_all(faults) => {}
                never = self.workload.write(WRITE_INTERVAL) => match never {},
            }
            self.workload.converge(&self.site, DEADLINE).await
        };
        tokio::select! {
            converged = Box::pin(inject_and_converge) => converged?,
            never = self.restart_exited(episode) => match never {},
        }
        let summary = self.workload.summary();
        self.timeline.record(format!("converged; {summary}"));
        Ok(())
    }

    pub(super) async fn save_backup(&self) {
        // The command does not overwrite the previous backup.
        let _ = std::fs::remove_file(self.backup_file());
        self.snapshot_command(&["save", &self.backup_file()]).await;
    }

    pub(super) async fn restore_backup(&self) {
        self.snapshot_command(&["restore", &self.backup_file(), "--yes"])
            .await;
    }

    fn backup_file(&self) -> String {
        self.dir.path().join("backup").display().to_string()
    }

    async fn snapshot_command(&self, arguments: &[&str]) {
        self.repeat(&[&["global", "snapshot"], arguments].concat())
            .await;
    }

    /// Repeats a `torii` command until it succeeds, which needs a quorum.
    async fn repeat(&self, arguments: &[&str]) {
        wait_until(&arguments.join(" "), DEADLINE, || async {
            let result = self.site.deployment.torii(arguments, "").await;
            result.map_err(|error| error.to_string())
        })
        .await
        .unwrap();
    }

    /// Injects one fault at its time, and heals it. `backup` is the change that the backup has.
    async fn inject(&self, scheduled: Scheduled, backup: u64) {
        let Scheduled {
            duration, fault, ..
        } = scheduled;
        sleep(scheduled.start).await;
        let _exclusive = match fault {
            Fault::Kill(process) | Fault::Pause(process) => {
                Some(self.processes[&process].lock().await)
            }
            Fault::Upgrade(_) => Some(self.upgrade.lock().await),
            _ => None,
        };
        self.workload.disrupt(fault.disrupted_paths());
        self.timeline.record(format!("begin {fault:?}"));
        match fault {
            Fault::Kill(process) => {
                self.site.server(process).kill9().await;
                sleep(duration).await;
                self.site.server(process).start().await.unwrap();
            }
            Fault::Pause(process) => {
                self.site.server(process).freeze(true).await;
                sleep(duration).await;
                self.site.server(process).freeze(false).await;
            }
            Fault::Network(connections, kind) => {
                self.set_links(connections, kind);
                sleep(duration).await;
                self.set_links(connections, ConnectionFault::None);
            }
            Fault::LaggingReplica { zone, node } => self.lag(zone, node, duration).await,
            Fault::FullDisk(process) => {
                self.disks[&process].fill();
                sleep(duration).await;
                self.disks[&process].free();
            }
            Fault::ClockJump(process, offset) => {
                self.clocks.set(process, offset);
                sleep(duration).await;
                self.clocks.set(process, SignedDuration::ZERO);
            }
            Fault::Restore => {
                let restore = self.restore_backup();
                self.workload.during_restore(backup, restore).await;
            }
            Fault::Upgrade(tier) => self.upgrade(tier).await,
            Fault::Reload { zone } => {
                let gateway = self
                    .site
                    .server(SiteProcess::Agent(zone, ProxyRole::Gateway));
                let pid = gateway.id().await.unwrap().to_string();
                self.site
                    .deployment
                    .torii(&["dp", "reload", "--pid", &pid], "")
                    .await
                    .unwrap();
            }
            Fault::RotateMeshCa => {
                self.repeat(&["global", "mesh-ca", "default", "--rotate", "--timeout=10s"])
                    .await
            }
            Fault::Drain => self.drain(duration).await,
            Fault::ScaleToZero => self.scale_to_zero(duration).await,
        }
        self.timeline.record(format!("end   {fault:?}"));
    }

    /// Drains east, whatever the global control plane knows of west.
    pub(super) async fn begin_drain(&self) {
        self.repeat(&["zone", "drain", ZONES[EAST], "--force", "--reason=test"])
            .await;
    }

    async fn drain(&self, duration: Duration) {
        let traffic = self.global_traffic.as_ref().unwrap();
        traffic.change_health(self.begin_drain(), 503).await;
        sleep(duration).await;
        let undrain = ["zone", "undrain", ZONES[EAST]];
        traffic.change_health(self.repeat(&undrain), 200).await;
    }

    async fn scale_to_zero(&self, duration: Duration) {
        let traffic = self.global_traffic.as_ref().unwrap();
        global_traffic::scale(&self.site.deployment, EAST, SCALED, 0).await;
        traffic.wait_for_zone(SCALED, WEST).await;
        sleep(duration).await;
        global_traffic::scale(&self.site.deployment, EAST, SCALED, 1).await;
        traffic.wait_for_zone(SCALED, EAST).await;
    }

    fn set_links(&self, connections: Connections, fault: ConnectionFault) {
        self.site
            .links
            .set(fault, |connection| connections.contains(connection));
    }

    async fn lag(&self, zone: usize, node: usize, duration: Duration) {
        let (peers, kds) = (Connections::Raft { node }, Connections::Kds { zone });
        let to_node = |link| link == Link::ZoneToGlobal { zone, node };
        self.set_links(peers, ConnectionFault::Cut);
        self.site.links.set(ConnectionFault::Cut, to_node);
        sleep(duration / 2).await;
        self.set_links(kds, ConnectionFault::Cut);
        self.site.links.set(ConnectionFault::None, to_node);
        sleep(duration / 2).await;
        self.set_links(peers, ConnectionFault::None);
        self.set_links(kds, ConnectionFault::None);
    }

    async fn upgrade(&self, tier: Tier) {
        for process in tier.processes() {
            let exclusive = self.processes[&process].lock().await;
            self.timeline.record(format!("      restart {process:?}"));
            self.site.server(process).set_binary(&binary());
            self.site.server(process).restart().await.unwrap();
            drop(exclusive);
            let is_ready = || self.site.check_ready(process);
            let ready = wait_until("the upgraded process is ready", DEADLINE, is_ready);
            ready.await.unwrap();
        }
    }

    /// Restarts the processes that exit, as a service manager would. Only a process whose disk is
    /// full may exit.
    async fn restart_exited(&self, episode: &[Scheduled]) -> Infallible {
        loop {
            for process in SiteProcess::all() {
                let server = self.site.server(process);
                let Err(exit) = server.check().await else {
                    continue;
                };
                self.timeline.record(format!("      {exit}"));
                if !episode
                    .iter()
                    .any(|scheduled| scheduled.fault == Fault::FullDisk(process))
                {
                    self.workload.report_exit(process, &exit.to_string());
                }
                server.start().await.unwrap();
            }
            sleep(RESTART_INTERVAL).await;
        }
    }
}
