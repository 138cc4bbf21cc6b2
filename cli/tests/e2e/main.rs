//! End to end, with real processes: the binary under test, real Envoys, real connections.
//!
//! Each test starts a site of its own on loopback addresses that nobody else uses. Without an Envoy the tests that need
//! one skip with a word; `TORII_REQUIRE=envoy` turns that into a failure.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests, their functions included"
)]

mod access;
mod audience;
mod authority;
mod backends;
mod bad_input;
mod clients;
mod cuts;
mod dp_run;
mod every_name;
mod examples;
mod gateway;
mod guard;
mod host_tables;
mod https;
mod inspect;
mod kuma_dataplanes;
mod kuma_dp;
mod kuma_global;
mod kuma_zone;
mod kumactl;
mod leader;
mod load;
mod members;
mod metrics;
mod names;
mod package;
mod peers;
mod policies;
mod readme;
mod recorded;
mod returns;
mod rivals;
mod scale;
mod served;
mod sites;
mod strict;
mod tags_header;
mod terminal;
mod tokens;
mod transparent_proxy;
mod upkeep;
mod vip_range;
mod ways;

use torii_local::{Playground, wait_until};

use torii_system_tests::support::{DEADLINE, binary, with_envoy, without_envoy};

/// Waits until the gateway of zone `east` sets the response header `x-change` to `value`.
async fn answers_with(site: &Playground, what: &str, value: &str) {
    wait_until(what, DEADLINE, || async {
        let answer = site.ask("east", "/").await?;
        (answer.header("x-change") == value)
            .then_some(())
            .ok_or_else(|| answer.header("x-change").to_owned())
    })
    .await
    .unwrap();
}
