//! Client compatibility: browsers, mail clients, libraries and load balancers work through a real
//! gateway.
//!
//! [`cases::CASES`] lists each client, its action and the expected output. All cases share one
//! deployment. A client that is not installed is skipped with a notice. `make test-clients`
//! installs the clients that it can and also runs the slow cases.

mod browser;
mod cases;
mod client;
mod delay_proxy;
mod fixture;
mod services;

use std::collections::BTreeMap;
use std::time::Instant;

use cases::{CASES, Case, SLOW_CASES};
use client::Client;
use fixture::ClientFixture;

#[tokio::test(flavor = "multi_thread")]
async fn clients_work_through_gateway() {
    run_cases(&[], is_long()).await;
}

/// Runs only in `make test-clients`. The `scoped_routes` module has the quick equivalent.
#[tokio::test(flavor = "multi_thread")]
async fn clients_work_through_gateway_with_scoped_routes() {
    if is_long() {
        run_cases(&["--scoped-routes"], false).await;
    }
}

fn is_long() -> bool {
    std::env::var("TORII_CLIENTS").is_ok_and(|mode| mode == "long")
}

async fn run_cases(zone_arguments: &[&str], long: bool) {
    let Some(fixture) = ClientFixture::start(zone_arguments).await else {
        return;
    };
    let cases = CASES.iter().chain(SLOW_CASES.iter().filter(|_| long));
    let mut by_client: BTreeMap<Client, Vec<&Case>> = BTreeMap::new();
    for case in cases {
        by_client.entry(case.client).or_default().push(case);
    }
    let mut failures = Vec::new();
    for (client, cases) in by_client {
        if let Err(reason) = client.check_installed().await {
            torii_testing::skip(client.name(), reason);
            continue;
        }
        let started = Instant::now();
        let outputs = client.run(&fixture, &cases).await;
        for (case, output) in cases.iter().zip(outputs) {
            let passed = output.contains(case.expected);
            let result = if passed { "ok   " } else { "FAIL " };
            println!("{result} {:<12} {}", client.name(), case.description);
            if !passed {
                let (name, description, expected) =
                    (client.name(), case.description, case.expected);
                failures.push(format!(
                    "{name} {description}\n  actual:   {output}\n  expected: {expected}"
                ));
            }
        }
        println!("      {:<12} {:.1?}", client.name(), started.elapsed());
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    fixture.stop().await;
}
