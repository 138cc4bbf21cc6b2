//! Real clients at a real gateway: browsers, mail programs, libraries and balancers do through it what they do anywhere.
//!
//! [`facts::FACTS`] is the table: a client, what it does, what it must get. One site serves all of them. A client that this
//! machine does not have is skipped with a word; `make test-clients` installs all that it can, and has the facts that take
//! long too.

mod browser;
mod client;
mod facts;
mod line;
mod services;
mod stage;

use std::collections::BTreeMap;
use std::time::Instant;

use client::Client;
use facts::{FACTS, Fact, LONG_FACTS};
use stage::Stage;

#[tokio::test(flavor = "multi_thread")]
async fn every_client_gets_through_a_gateway_what_it_gets_without() {
    everybody_gets_what_he_should(&[], is_long()).await;
}

/// The short form of the others is `host_tables`.
#[tokio::test(flavor = "multi_thread")]
async fn every_client_gets_the_same_with_a_table_for_each_host() {
    if is_long() {
        everybody_gets_what_he_should(&["--host-tables"], false).await;
    }
}

fn is_long() -> bool {
    std::env::var("TORII_CLIENTS").is_ok_and(|form| form == "long")
}

async fn everybody_gets_what_he_should(zone_arguments: &[&str], long: bool) {
    let Some(stage) = Stage::start(zone_arguments).await else {
        return;
    };
    let facts = FACTS.iter().chain(LONG_FACTS.iter().filter(|_| long));
    let mut of_client: BTreeMap<Client, Vec<&Fact>> = BTreeMap::new();
    for fact in facts {
        of_client.entry(fact.client).or_default().push(fact);
    }
    let mut wrong = Vec::new();
    for (client, facts) in of_client {
        if let Err(why) = client.find().await {
            torii_testing::skip(client.name(), why);
            continue;
        }
        let started = Instant::now();
        let said = client.say(&stage, &facts).await;
        for (fact, got) in facts.iter().zip(said) {
            let right = got.contains(fact.gets);
            let verdict = if right { "ok   " } else { "WRONG" };
            println!("{verdict} {:<12} {}", client.name(), fact.does);
            if !right {
                let (name, does, gets) = (client.name(), fact.does, fact.gets);
                wrong.push(format!("{name} {does}\n  got:    {got}\n  wanted: {gets}"));
            }
        }
        println!("      {:<12} {:.1?}", client.name(), started.elapsed());
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    stage.stop().await;
}
