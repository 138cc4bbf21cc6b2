//! Runs clients that read and write on all three global nodes while every fault in [`nemesis`] is
//! injected.

mod clients;
mod nemesis;
mod network;
mod packets;

use torii_local::{LocalDeployment, Server};

use crate::links::Links;
use crate::rest::Rest;
use crate::run::Run;
use crate::without_envoy;
use clients::Clients;
use nemesis::{FAILPOINT_SETTINGS, FAULTS, Nemesis};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root"]
async fn history_is_linearizable_under_node_faults() {
    let mut run = Run::begin().await;
    let deployment = LocalDeployment::start(without_envoy().zones(&[]))
        .await
        .unwrap();
    let log_tails = LogTailOnPanic(deployment.globals());
    let links = Links::install(&deployment, FAILPOINT_SETTINGS).await;
    while let Some(round) = run.next_round() {
        let clients = Clients::start(
            Rest::for_deployment(&deployment),
            round,
            run.random_below(usize::MAX),
        );
        let mut nemesis = Nemesis {
            deployment: &deployment,
            links: &links,
            clients: &clients,
            run: &mut run,
        };
        for fault in nemesis.run.shuffled(&FAULTS) {
            nemesis.inject(fault).await;
        }
        deployment.check().await.unwrap();
        clients.verify().await;
    }
    links.assert_used();
    run.finish();
    drop(log_tails);
    deployment.stop().await;
}

/// Prints the tail of each node's log if the test fails, because the log files are deleted
/// afterward.
struct LogTailOnPanic<'a>(&'a [Server]);

impl Drop for LogTailOnPanic<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for server in self.0 {
            let log = std::fs::read_to_string(server.log()).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(15)..].join("\n");
            println!("{}:\n{tail}", server.name());
        }
    }
}
