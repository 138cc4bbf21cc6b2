//! End-to-end tests with real processes: the `torii` binary, Envoy and real connections.
//!
//! Each test starts its own deployment on a dedicated range of loopback addresses.

#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests and their helpers may panic"
)]

mod access;
mod bad_input;
mod ca_rotation;
mod clients;
mod console;
mod cross_zone_failover;
mod docs;
mod dp_run;
mod edge_agent;
mod edge_status;
mod endpoint_health;
mod examples;
mod fencing;
mod gateway;
mod gateway_api_transport;
mod gateway_api_zones;
mod git;
mod host_conflicts;
mod hostname_matrix;
mod hostnames;
mod https;
mod hung_node;
mod inspect;
mod kds_disconnect;
mod kubernetes_addresses;
mod kuma_dataplanes;
mod kuma_dp;
mod kuma_fixtures;
mod kuma_global;
mod kuma_programs;
mod kuma_zone;
mod kumactl;
mod leader;
mod load;
mod login;
mod maintenance;
mod members;
mod mesh_passthrough;
mod metrics;
mod migrate;
mod name_conflicts;
mod openapi;
mod peers;
mod policies;
mod reconnect;
mod recorded;
mod recorded_cases;
mod regions;
mod resource_commands;
mod roles;
mod rollout;
mod scale;
mod scoped_routes;
mod service_hostnames;
mod settings;
mod sidecar_host;
mod strict_mtls;
mod tags_header;
mod terminal;
mod tokens;
mod traffic;
mod transparent_proxy;
mod unattended;
mod upgrade;
mod vip_cidr;
mod wait_status;
mod zone_drain;
mod zone_ownership;
mod zone_scope;

use torii_local::{LocalDeployment, wait_until};

use torii_system_tests::support::{DEADLINE, binary, with_envoy, with_mesh_gateway, without_envoy};

/// Waits until the gateway of zone `east` sets the response header `x-change` to `value`.
async fn wait_for_change_header(deployment: &LocalDeployment, description: &str, value: &str) {
    wait_until(description, DEADLINE, || async {
        let response = deployment.request("east", "/").await?;
        (response.header("x-change") == value)
            .then_some(())
            .ok_or_else(|| response.header("x-change").to_owned())
    })
    .await
    .unwrap();
}

/// Waits until a process that was just started accepts TCP connections on `address`.
async fn wait_for_port(address: std::net::SocketAddr) {
    let condition = format!("{address} accepts connections");
    wait_until(&condition, DEADLINE, || async {
        let connected = tokio::net::TcpStream::connect(address).await;
        connected.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
}
