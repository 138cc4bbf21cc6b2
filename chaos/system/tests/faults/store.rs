//! Three nodes of the global, clients that write and read at all of them, and every fault of [`nemesis`] while they do.

mod clients;
mod nemesis;
mod network;
mod packets;

use torii_local::{Playground, Server};

use crate::links::Links;
use crate::rest::Rest;
use crate::run::Run;
use crate::without_envoy;
use clients::Clients;
use nemesis::{FAULTS, Nemesis, SETTINGS};

#[tokio::test(flavor = "multi_thread")]
async fn what_clients_are_told_is_linearizable_whatever_happens_to_the_nodes() {
    let mut run = Run::begin().await;
    let site = Playground::start(without_envoy().zones(&[])).await.unwrap();
    let last_words = LastWords(site.globals());
    let links = Links::lay(&site, SETTINGS).await;
    while let Some(round) = run.next_round() {
        let clients = Clients::start(Rest::of(&site), round, run.below(usize::MAX));
        let mut nemesis = Nemesis {
            site: &site,
            links: &links,
            clients: &clients,
            run: &mut run,
        };
        for fault in nemesis.run.shuffled(&FAULTS) {
            nemesis.inject(fault).await;
        }
        site.check().await.unwrap();
        clients.judge().await;
    }
    links.check();
    run.end();
    drop(last_words);
    site.stop().await;
}

/// Shows the end of each node's log when a test fails: the files are gone after that.
struct LastWords<'a>(&'a [Server]);

impl Drop for LastWords<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for server in self.0 {
            let log = std::fs::read_to_string(server.log()).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = lines[lines.len().saturating_sub(15)..].join("\n");
            println!("{}:\n{end}", server.name());
        }
    }
}
