//! Rollouts: the queue, and the stages, evidence and commands of one rollout.

use axum::Form;
use axum::http::Request;
use axum::response::{Redirect, Response};
use maud::{Html, html};
use serde::Deserialize;
use torii_api_types::batch::AppliedBatch;
use torii_api_types::rollout::{
    RolloutCommand, RolloutList, RolloutPhase, RolloutStatus, RolloutZoneState, RolloutZoneStatus,
    SignalEvidence,
};
use torii_resource::http_path::encode_segment;

use super::confirmation::{self, Confirmation};
use super::history::changed_resources;
use crate::fleet::StateLabel;
use crate::links;
use crate::page::{ConsolePage, PageRequest, PageResult};
use crate::view::code;
use crate::view::widgets::{PAGE_SIZE, Tone, badge, callout, card, empty, paged, time, with_code};

pub(super) async fn list(request: PageRequest) -> PageResult {
    let mut list: RolloutList = request
        .rest
        .get("/torii/rollouts?consistency=stale")
        .await?;
    list.items.sort_by_key(|rollout| {
        (
            rollout.phase.is_finished(),
            rollout.phase == RolloutPhase::Queued,
        )
    });
    let (shown, pager) = paged(&request, "offset", PAGE_SIZE, &list.items);
    let body = html! {
        section.card {
            @if shown.is_empty() {
                (empty("No rollouts found", "A rollout serves a change from a few replicas first, and rolls back by itself. Start one in the editor, or with `torii apply --rollout`."))
            } @else {
                table.history {
                    thead { tr { th { "Rollout" } th { "Changes" } th { "Phase" } th { "Author" } } }
                    tbody {
                        @for rollout in shown {
                            tr {
                                th scope="row" { a href=(links::rollout(&rollout.name)) { (rollout.name) } }
                                td { (changed_resources(rollout.resources.iter().map(|change| (change.outcome, change.resource.to_string())))) }
                                td { (badge(phase_label(rollout.phase))) small { "stage " (rollout.stage_number(rollout.stage)) } }
                                td { (rollout.author) small { (time(rollout.created_at)) } }
                            }
                        }
                    }
                }
            }
            (pager)
        }
    };
    Ok(ConsolePage::new("Rollouts", "torii rollout list", body))
}

fn api_path(request: &PageRequest) -> String {
    format!(
        "/torii/rollouts/{}",
        encode_segment(&request.parameter("name"))
    )
}

pub(super) async fn page(request: PageRequest) -> PageResult {
    if request.parameter("name").is_empty() {
        return list(request).await;
    }
    let path = api_path(&request);
    let rollout: RolloutStatus = request
        .rest
        .get(&format!("{path}?consistency=stale"))
        .await?;
    let changes = request
        .rest
        .get::<AppliedBatch>(&format!("{path}/changes?consistency=stale"))
        .await;
    let phase = phase_label(rollout.phase);
    let body = html! {
        @if !rollout.message.is_empty() { (callout(phase.0, phase.1, &html! { p { (with_code(&rollout.message)) } })) }
        (unverified(&rollout))
        dl.card.facts {
            div { dt { "Strategy" } dd { (rollout.strategy) } }
            div { dt { "Author" } dd { (rollout.author) } }
            div { dt { "Started" } dd { (time(rollout.created_at)) } }
            div { dt { "Attempt" } dd { (rollout.attempt) } }
            @if !rollout.expected.is_empty() {
                div { dt { "Expected signals" } dd.chips { @for signal in &rollout.expected { span.chip { (signal) } } } }
            }
            @if let Some(revision) = rollout.revision {
                div { dt { "Stored in" } dd { a href=(links::revision(revision.0)) { "revision " (revision.0) } } }
            }
        }
        (stages(&rollout))
        (zones(&request, &rollout))
        (evidence(&request, &rollout, "Alarms", |zone| &zone.alarms))
        (evidence(&request, &rollout, "Signals", |zone| &zone.signals))
        @match &changes {
            Ok(changes) => {
                @let (shown, pager) = paged(&request, "offset", 10, &changes.documents);
                @for change in shown { (code::change(change)) }
                (pager)
            }
            Err(error) => (error.markup()),
        }
    };
    let command = links::command(&["torii", "rollout", "status", &rollout.name, "--diff"]);
    let page = ConsolePage {
        summary: html! {
            (badge(phase))
            @if rollout.from_global { span.chip { "owned by the global control plane" } }
        },
        actions: commands(&request, &rollout),
        ..ConsolePage::new(format!("Rollout {}", rollout.name), command, body)
    };
    Ok(page.below("Rollouts", "/gui/rollouts"))
}

/// Renders the commands. Each keeps its place, so that an update cannot move another under the pointer.
fn commands(request: &PageRequest, rollout: &RolloutStatus) -> Html {
    let is_allowed = if rollout.from_global {
        request.access.admin
    } else {
        let mut resources = rollout.resources.iter();
        resources.all(|change| request.can_write(change.resource.kind.as_str()))
    };
    let is_finished = rollout.phase.is_finished();
    let must_queue = rollout.phase == RolloutPhase::Queued && !request.access.admin;
    html! {
        @if is_allowed && rollout.phase != RolloutPhase::Completed {
            form.buttons method="post" {
                (request.csrf_field())
                @if !rollout.from_global {
                    button name="command" value=(RolloutCommand::Promote) disabled[is_finished || must_queue] title="End the pause, or skip the rest of this stage" { "Promote" }
                    button name="command" value=(RolloutCommand::Pause) disabled[is_finished] title="Stay in this stage until it is promoted" { "Pause" }
                    button name="command" value=(RolloutCommand::Retry) title="Start again from the first stage" { "Retry" }
                }
                button.danger name="command" value=(RolloutCommand::Abort) disabled[is_finished] title="Return all proxies to the stable version" { "Abort" }
            }
        }
    }
}

#[derive(Deserialize)]
pub(super) struct CommandForm {
    command: RolloutCommand,
    #[serde(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn submit(request: PageRequest, Form(form): Form<CommandForm>) -> Response {
    let post = Request::post(format!("{}/{}", api_path(&request), form.command));
    let hidden = html! { input type="hidden" name="command" value=(form.command); };
    let back = Redirect::to(&links::rollout(&request.parameter("name")));
    confirmation::send_or_ask(
        &request,
        post,
        &form.confirmation,
        "Skip the health gate",
        hidden,
        |_| back,
    )
    .await
}

fn unverified(rollout: &RolloutStatus) -> Html {
    let items = html! {
        @for text in &rollout.unverified { p { (with_code(text)) } }
        @for zone in &rollout.zones { @for text in &zone.unknown { p { "zone " (zone.zone) ": " (with_code(text)) } } }
    };
    let is_verified =
        rollout.unverified.is_empty() && rollout.zones.iter().all(|zone| zone.unknown.is_empty());
    html! { @if !is_verified { (callout(Tone::Unknown, "Not verified", &items)) } }
}

fn stages(rollout: &RolloutStatus) -> Html {
    let steps = html! {
        ol.steps {
            @for (index, description) in rollout.stages.iter().enumerate() {
                @let label = rollout.phase_of_stage(index).map(phase_label);
                li class=[label.map(|(tone, _)| tone.class())] {
                    h3 { "Stage " (index + 1) }
                    div.inline { (description) @if let Some(label) = label { (badge(label)) } }
                }
            }
        }
    };
    card("Stages", &html! {}, &steps)
}

fn zones(request: &PageRequest, rollout: &RolloutStatus) -> Html {
    let (shown, pager) = paged(request, "zones", PAGE_SIZE, &rollout.zones);
    let table = html! {
        table.rollout {
            thead { tr {
                th { "Zone" } th { "State" } th { "Canaries" } th.number { "Baked" } th.number { "Requests" }
                th.number title="The smallest share of failed requests that this traffic could have shown" { "Detectable" }
            } }
            tbody {
                @for zone in shown {
                    tr data-zone=(zone.zone) {
                        th scope="row" { a href=(links::zone(&zone.zone)) { (zone.zone) } }
                        td {
                            (badge(zone_label(zone.state)))
                            small { (with_code(&zone.message)) }
                            @if !zone.detail.is_empty() { pre { (zone.detail) } }
                        }
                        td { @for id in &zone.canaries { div { a href=(links::proxy(&zone.zone, id)) { (id) } } } }
                        td.number { @if zone.bake_seconds > 0 { (zone.baked_seconds) " of " (zone.bake_seconds) " s" } }
                        td.number { @if zone.min_requests > 0 { (zone.requests) " of " (zone.min_requests) } }
                        td.number { @if let Some(share) = zone.detectable { (share) } }
                    }
                }
            }
        }
        (pager)
    };
    let aside = html! { span.muted { @if rollout.phase.is_finished() { "when it ended, " } "in stage " (rollout.stage_number(rollout.stage)) } };
    html! { @if !rollout.zones.is_empty() { (card("Zones", &aside, &table)) } }
}

/// Renders the candidate against the control and the baseline, for the entries that `select` returns.
fn evidence(
    request: &PageRequest,
    rollout: &RolloutStatus,
    title: &str,
    select: fn(&RolloutZoneStatus) -> &Vec<SignalEvidence>,
) -> Html {
    let zones = rollout.zones.iter();
    let rows: Vec<_> = zones
        .flat_map(|zone| {
            select(zone)
                .iter()
                .map(move |comparison| (zone, comparison))
        })
        .collect();
    let (shown, pager) = paged(request, &title.to_lowercase(), PAGE_SIZE, &rows);
    let table = html! {
        table.rollout {
            thead { tr {
                th { "Zone" } th { "Signal" } th.number { "Requests" } th.number { "Candidate" small { "canaries" } }
                th.number { "Control" small { "other replicas" } } th.number { "Baseline" small { "before" } }
            } }
            tbody {
                @for (zone, comparison) in shown {
                    @let has_alarm = zone.alarms.iter().any(|alarm| (alarm.signal, &alarm.scope) == (comparison.signal, &comparison.scope));
                    tr {
                        th scope="row" { (zone.zone) }
                        td { code { (comparison.signal) } small { (comparison.scope) } }
                        td.number { (comparison.requests) " in " (comparison.window_seconds) " s" }
                        td.number.failing[has_alarm] { @if comparison.requests > 0 { (comparison.candidate) } @else { span.muted { "no requests" } } }
                        td.number { @if let Some(share) = comparison.control { (share) } @else { span.muted { "no requests" } } }
                        td.number { (comparison.baseline) }
                    }
                }
            }
        }
        (pager)
    };
    html! { @if !rows.is_empty() { (card(title, &html! {}, &table)) } }
}

pub(super) fn phase_label(phase: RolloutPhase) -> StateLabel {
    match phase {
        RolloutPhase::Queued => (Tone::Neutral, "Queued"),
        RolloutPhase::Progressing => (Tone::Neutral, "Progressing"),
        RolloutPhase::Paused => (Tone::Warn, "Paused"),
        RolloutPhase::Completed => (Tone::Good, "Completed"),
        RolloutPhase::Failed => (Tone::Bad, "Failed"),
        RolloutPhase::Aborted => (Tone::Warn, "Aborted"),
        RolloutPhase::Superseded => (Tone::Warn, "Superseded"),
        RolloutPhase::Unknown => (Tone::Unknown, "Unknown"),
    }
}

fn zone_label(state: RolloutZoneState) -> StateLabel {
    match state {
        RolloutZoneState::Waiting => (Tone::Neutral, "Waiting"),
        RolloutZoneState::Baseline => (Tone::Neutral, "Baseline"),
        RolloutZoneState::Baking => (Tone::Neutral, "Baking"),
        RolloutZoneState::RolledBack => (Tone::Warn, "Rolled back"),
        RolloutZoneState::Passed => (Tone::Good, "Passed"),
        RolloutZoneState::Unaffected => (Tone::Neutral, "Unaffected"),
        RolloutZoneState::Skipped => (Tone::Unknown, "Skipped"),
        RolloutZoneState::InsufficientTraffic => (Tone::Warn, "Insufficient traffic"),
        RolloutZoneState::Inconclusive => (Tone::Warn, "Inconclusive"),
        RolloutZoneState::Failed => (Tone::Bad, "Failed"),
        RolloutZoneState::Aborted => (Tone::Warn, "Aborted"),
        RolloutZoneState::Unsupported => (Tone::Unknown, "Unsupported"),
        RolloutZoneState::Unknown => (Tone::Unknown, "Unknown"),
    }
}
