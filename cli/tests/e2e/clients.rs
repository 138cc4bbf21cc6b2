//! Client compatibility: browsers, mail clients, libraries and load balancers work through a real
//! gateway.
//!
//! [`cases::CASES`] lists each client, its action and the expected output. Each common client has its
//! own test. `make test-clients` installs all clients and also runs the slow cases.

mod browser;
mod cases;
mod client;
mod fixture;
mod services;

use std::collections::BTreeMap;
use std::time::Instant;

use cases::{CASES, Case, SLOW_CASES};
use client::Client;
use fixture::ClientFixture;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl, openssl"]
async fn curl_works_through_gateway() {
    run_client(Client::Curl).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, curl, nginx, openssl"]
async fn nginx_works_through_gateway() {
    run_client(Client::Nginx).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, python3, openssl"]
async fn python_works_through_gateway() {
    run_client(Client::Python).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, chromium, openssl"]
async fn chromium_works_through_gateway() {
    run_client(Client::Browser).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-clients`"]
async fn all_clients_work_through_gateway() {
    run_cases("", CASES.iter().chain(SLOW_CASES).collect()).await;
}

/// The `scoped_routes` module has the quick equivalent.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-clients`"]
async fn all_clients_work_through_gateway_with_scoped_routes() {
    // `apply --wait` fails unless each host has a certificate and the backend has endpoints.
    let filler = crate::scoped_routes::many_hosts_in("example.com", "shop");
    // As in Kuma, the listener for `*.example.com` would serve these routes for all of its hosts.
    let filler = filler.replace("edge-gateway}", "edge-gateway, host: shop}");
    run_cases(&filler, CASES.iter().collect()).await;
}

async fn run_client(client: Client) {
    let cases = CASES.iter().filter(|case| case.client == client);
    run_cases("", cases.collect()).await;
}

/// Runs the cases against a gateway with the additional routes in the YAML `extra_routes`.
async fn run_cases(extra_routes: &str, cases: Vec<&Case>) {
    assert!(!cases.is_empty());
    let fixture = ClientFixture::start(extra_routes).await;
    let mut by_client: BTreeMap<Client, Vec<&Case>> = BTreeMap::new();
    for case in cases {
        by_client.entry(case.client).or_default().push(case);
    }
    let mut failures = Vec::new();
    for (client, cases) in by_client {
        let started = Instant::now();
        let outputs = client.run(&fixture, &cases).await;
        for (case, output) in cases.iter().zip(outputs) {
            let passed = output.contains(case.expected);
            let result = if passed { "ok   " } else { "FAIL " };
            println!("{result} {:<12} {}", client.name(), case.description);
            if !passed {
                let name = client.name();
                let description = case.description;
                let expected = case.expected;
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
