//! Black-box tests of each policy, observed from a gateway's clients and backends.
//!
//! Each test starts one deployment and runs several checks in sequence. Every check deletes the
//! resources that it applied. The policies come from `deploy/examples`.

mod backend;
mod circuit_breaker;
mod defaults;
mod fault_injection;
mod fixture;
mod health_check;
mod hitless_update;
mod ineffective;
mod matching;
mod mesh_traffic;
mod proxy_template;
mod rate_limit;
mod retry;
mod telemetry;
mod timeout;
mod traffic_log;
mod traffic_permission;
mod traffic_trace;

use fixture::PolicyFixture;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn request_policies_take_effect() {
    let fixture = PolicyFixture::start(&["east"]).await;
    retry::http_retries_follow_policy(&fixture).await;
    retry::grpc_retries_use_grpc_status(&fixture).await;
    retry::tcp_connect_is_retried(&fixture).await;
    rate_limit::excess_requests_get_configured_response(&fixture).await;
    fault_injection::delay_bandwidth_limit_and_abort_are_injected(&fixture).await;
    timeout::request_idle_and_stream_timeouts_fire(&fixture).await;
    timeout::zero_disables_timeout(&fixture).await;
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn config_changes_do_not_disrupt_unrelated_traffic() {
    let fixture = PolicyFixture::start(&["east"]).await;
    hitless_update::new_policies_apply_to_open_connection(&fixture).await;
    hitless_update::rate_limit_counter_survives_unrelated_changes(&fixture).await;
    hitless_update::tcp_connection_survives_route_change(&fixture).await;
    hitless_update::rate_limit_applies_to_wildcard_hosts_with_scoped_routes(&fixture).await;
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_defaults_apply_without_policies() {
    let fixture = PolicyFixture::start(&["east"]).await;
    defaults::cluster_gets_traffic_stats_with_first_request(&fixture).await;
    defaults::only_safe_requests_are_retried_after_sending(&fixture).await;
    defaults::per_try_timeout_retries_only_safe_requests_by_default(&fixture).await;
    defaults::long_running_requests_do_not_block_new_ones(&fixture).await;
    defaults::unreachable_endpoint_fails_no_requests(&fixture).await;
    defaults::removed_endpoint_gets_no_requests_despite_health_check(&fixture).await;
    defaults::slow_response_succeeds_within_request_timeout(&fixture).await;
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn endpoint_policies_take_effect() {
    let fixture = PolicyFixture::start(&["east"]).await;
    circuit_breaker::excess_requests_are_rejected(&fixture).await;
    circuit_breaker::failing_endpoint_is_ejected(&fixture).await;
    health_check::unhealthy_endpoint_gets_no_requests(&fixture).await;
    health_check::tcp_health_check_sends_and_expects_payload(&fixture).await;
    timeout::connect_timeout_fires(&fixture).await;
    traffic_permission::external_service_requires_permission(&fixture).await;
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn target_ref_endpoint_policies_take_effect() {
    let fixture = PolicyFixture::start(&["east"]).await;
    mesh_traffic::policies_select_endpoints(&fixture).await;
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn gateway_wide_policies_take_effect() {
    let fixture = PolicyFixture::start(&["east"]).await;
    hitless_update::policy_changes_do_not_modify_listeners(&fixture).await;
    ineffective::ineffective_policies_are_reported_in_status(&fixture).await;
    traffic_trace::spans_reach_selected_collector(&fixture).await;
    traffic_log::access_logs_reach_file_and_tcp_backends(&fixture).await;
    traffic_log::unwritable_log_file_fails_no_requests(&fixture).await;
    proxy_template::modifications_are_applied_independently(&fixture).await;
    proxy_template::envoy_nack_is_reported_and_gateway_keeps_serving(&fixture).await;
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn policy_matching_is_consistent_across_zones() {
    let fixture = PolicyFixture::start(&["east", "west"]).await;
    matching::prepare(&fixture).await;
    matching::policy_is_selected_per_listener(&fixture).await;
    matching::most_specific_policy_applies(&fixture).await;
    fixture.stop().await;
}
