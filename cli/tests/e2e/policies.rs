//! Effects of each policy, seen from outside: by those who ask through a gateway and by those who are asked.
//!
//! Each test has one site, on which the facts of several policies are looked at in turn; each takes back what it applied.
//! The policies are those of `deploy/examples`.

mod backend;
mod circuit_breaker;
mod defaults;
mod fault_injection;
mod health_check;
mod inert;
mod matching;
mod proxy_template;
mod rate_limit;
mod retry;
mod stage;
mod timeout;
mod traffic_log;
mod traffic_permission;
mod traffic_trace;
mod undisturbed;

use stage::Stage;

#[tokio::test(flavor = "multi_thread")]
async fn what_policies_do_to_the_requests_of_a_route() {
    let Some(stage) = Stage::start(&["east"]).await else {
        return;
    };
    retry::requests_are_repeated_as_often_and_for_what_the_policy_says(&stage).await;
    retry::a_grpc_service_is_judged_by_its_grpc_status(&stage).await;
    retry::a_tcp_connection_is_tried_again(&stage).await;
    rate_limit::what_is_too_much_is_refused_as_the_policy_says(&stage).await;
    fault_injection::answers_are_late_slow_or_errors(&stage).await;
    timeout::each_kind_of_waiting_has_its_end(&stage).await;
    timeout::zero_is_no_limit(&stage).await;
    stage.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_disturbs_nobody_whom_it_is_not_about() {
    let Some(stage) = Stage::start(&["east"]).await else {
        return;
    };
    undisturbed::a_limit_goes_on_counting_through_changes_of_everything_else(&stage).await;
    undisturbed::a_tcp_connection_lives_on_when_new_ones_go_elsewhere(&stage).await;
    undisturbed::a_limit_counts_for_hosts_without_a_table_of_their_own(&stage).await;
    stage.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_gateway_does_when_no_policy_says_otherwise() {
    let Some(stage) = Stage::start(&["east"]).await else {
        return;
    };
    defaults::a_request_that_was_sent_is_repeated_only_if_it_is_safe(&stage).await;
    defaults::slow_work_is_done_once_unless_the_policy_says_when(&stage).await;
    defaults::many_who_wait_shut_nobody_out(&stage).await;
    defaults::a_dead_instance_beside_a_good_one_costs_nobody(&stage).await;
    defaults::an_instance_that_is_taken_away_gets_nothing_although_its_health_is_checked(&stage)
        .await;
    defaults::a_page_may_take_as_long_as_the_request_timeout_says(&stage).await;
    stage.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_policies_do_to_the_instances_of_a_service() {
    let Some(stage) = Stage::start(&["east"]).await else {
        return;
    };
    circuit_breaker::what_would_be_too_much_for_a_service_is_refused(&stage).await;
    circuit_breaker::an_instance_that_answers_errors_is_ejected(&stage).await;
    health_check::an_instance_that_fails_its_checks_gets_no_requests(&stage).await;
    health_check::a_check_without_http_sends_and_awaits_bytes(&stage).await;
    timeout::a_connection_that_is_not_made_in_time_is_given_up(&stage).await;
    traffic_permission::an_external_service_is_reached_with_a_permission_only(&stage).await;
    stage.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_policies_do_to_a_gateway_as_a_whole() {
    let Some(stage) = Stage::start(&["east"]).await else {
        return;
    };
    undisturbed::policies_come_and_go_and_change_no_listener(&stage).await;
    inert::policies_without_effect_on_gateways_are_named_in_status(&stage).await;
    traffic_trace::spans_arrive_at_the_collector(&stage).await;
    traffic_log::lines_arrive_in_files_and_at_addresses(&stage).await;
    traffic_log::a_log_that_cannot_be_opened_costs_nobody_a_request(&stage).await;
    proxy_template::modifications_are_made_each_by_itself(&stage).await;
    proxy_template::what_only_envoy_refuses_is_told_and_the_gateway_goes_on(&stage).await;
    stage.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn which_of_several_policies_governs_is_the_same_in_every_zone() {
    let Some(stage) = Stage::start(&["east", "west"]).await else {
        return;
    };
    matching::prepare(&stage).await;
    matching::a_service_behind_two_listeners_is_governed_for_each(&stage).await;
    matching::the_policy_that_fits_best_governs(&stage).await;
    stage.stop().await;
}
