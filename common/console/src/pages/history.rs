//! History: who changed what, where it is served, and undo.

use std::collections::BTreeMap;

use axum::Form;
use axum::http::{Request, StatusCode};
use axum::response::Response;
use jiff::Timestamp;
use maud::{Html, html};
use serde::Deserialize;
use torii_api_types::audit::AuditPage;
use torii_api_types::batch::AppliedBatch;
use torii_api_types::status::{PropagationStatus, ReportedZone, ServedState, Status};
use torii_resource::audit::AuditRecord;
use torii_resource::{Outcome, ResourceKey};

use super::confirmation::{self, Confirmation};
use super::resource::to_revision;
use crate::fleet::{self, StateLabel};
use crate::links;
use crate::page::{ConsoleError, ConsolePage, PageRequest, PageResult};
use crate::view::chart::RevisionMark;
use crate::view::code;
use crate::view::widgets::{self, PAGE_SIZE, Tone, badge, callout, card, empty, paged, time};

/// Revisions per request to the audit log, which is its largest page.
const WINDOW: u64 = 1000;
/// Number of windows that are searched for one page of the list.
const MAX_WINDOWS: usize = 10;
/// Number of revisions that are searched for one page of the list without the audit log.
const MAX_REVISIONS_READ: u64 = 200;
/// Number of resources that the list names for each revision.
const MAX_CHANGES_LISTED: usize = 3;
/// Number of revisions that a chart marks.
const MAX_MARKS: usize = 8;

async fn audit(
    request: &PageRequest,
    after: u64,
    through: u64,
) -> Result<Vec<AuditRecord>, ConsoleError> {
    let path = format!(
        "/torii/audit?after={after}&size={}&consistency=stale",
        through - after
    );
    let mut page: AuditPage = request.rest.get(&path).await?;
    page.records.retain(|record| record.revision.0 <= through);
    Ok(page.records)
}

/// Returns the last changes by users up to revision `latest`, oldest first. Only the audit log has
/// their times, so there are none for a user who cannot read it.
pub(super) async fn marks(request: &PageRequest, latest: u64) -> Vec<RevisionMark> {
    if !request.access.reads_audit_log {
        return Vec::new();
    }
    // The status pages must also open while the audit log cannot be read.
    let mut records = audit(request, latest.saturating_sub(MAX_REVISIONS_READ), latest)
        .await
        .unwrap_or_default();
    records.retain(is_by_user);
    let now = Timestamp::now();
    let marks = records.iter().skip(records.len().saturating_sub(MAX_MARKS));
    marks
        .map(|record| RevisionMark {
            revision: record.revision.0,
            age_seconds: u64::try_from(now.duration_since(record.time).as_secs()).unwrap_or(0),
        })
        .collect()
}

fn is_by_user(record: &AuditRecord) -> bool {
    record.by.starts_with("user ")
}

pub(super) async fn list(request: PageRequest) -> PageResult {
    let search = request.parameter("q");
    let latest = request.rest.revision().await?;
    let lookup = html! {
        form.search action="/gui/revision" { input name="number" type="number" min="1" max=(latest) placeholder="Go to revision" aria-label="Go to revision" required; }
    };
    let is_all = request.parameter("by") == "all";
    let mut through = request
        .parameter("through")
        .parse()
        .unwrap_or(latest)
        .min(latest);
    if !request.access.reads_audit_log {
        let body = list_without_audit(&request, through).await?;
        return Ok(ConsolePage {
            actions: lookup,
            is_static: true,
            ..ConsolePage::new("History", "", body)
        });
    }
    let mut records = Vec::new();
    for _ in 0..MAX_WINDOWS {
        if through == 0 || records.len() > PAGE_SIZE {
            break;
        }
        let after = through.saturating_sub(WINDOW);
        records.extend(
            audit(&request, after, through)
                .await?
                .into_iter()
                .rev()
                .filter(|record| {
                    (is_all || is_by_user(record))
                        && (record.by.contains(&search)
                            || record.affects(|key| key.to_string().contains(&search)))
                }),
        );
        through = after;
    }
    let older = records
        .get(PAGE_SIZE)
        .map_or(through, |record| record.revision.0);
    let body = html! {
        section.card {
            header {
                (widgets::tabs(&request, "by", &[("", "By users"), ("all", "Everything")]))
                (widgets::search(&request, "Author or resource", &["by"]))
            }
            @if records.is_empty() {
                (empty("No changes found", "Each write creates a revision that you can inspect and undo here."))
            } @else {
                table.history {
                    thead { tr { th { "Revision" } th { "Changes" } th { "Author" } th.number { "Time" } } }
                    tbody {
                        @for record in records.iter().take(PAGE_SIZE) {
                            tr {
                                th scope="row" { a href=(links::revision(record.revision.0)) { "Revision " (record.revision.0) } }
                                td {
                                    (changed_resources(record.changes.iter().map(|change| (change.outcome, change.key.to_string()))))
                                    (record.note)
                                }
                                td { (author(record)) }
                                td.number { (time(record.time)) }
                            }
                        }
                    }
                }
            }
            (older_link(&request, older))
        }
    };
    Ok(ConsolePage {
        actions: lookup,
        ..ConsolePage::new("History", "torii audit", body)
    })
}

/// Lists the changed resources that the user can read. Only an administrator can read the audit log,
/// which has the authors and times.
async fn list_without_audit(request: &PageRequest, through: u64) -> Result<Html, ConsoleError> {
    let mut found = Vec::new();
    let mut older = through;
    while older > through.saturating_sub(MAX_REVISIONS_READ) && found.len() < PAGE_SIZE {
        let path = format!("/torii/changes/{older}");
        let changes = match request.rest.get::<AppliedBatch>(&path).await {
            Err(error) if error.status == StatusCode::GONE => {
                older = 0;
                break;
            }
            changes => changes?.documents,
        };
        if !changes.is_empty() {
            let named = changes.iter().map(|change| {
                let key = ResourceKey::new(&change.r#type, &change.mesh, &change.name);
                (change.outcome, key.to_string())
            });
            found.push((older, changed_resources(named)));
        }
        older -= 1;
    }
    Ok(html! {
        section.card {
            header { span.muted { "Only administrators see the authors and times." } }
            @if found.is_empty() {
                (empty("No changes found", "Each write creates a revision that you can inspect here."))
            } @else {
                table.history {
                    thead { tr { th { "Revision" } th { "Changes" } } }
                    tbody {
                        @for (number, changes) in found {
                            tr { th scope="row" { a href=(links::revision(number)) { "Revision " (number) } } td { (changes) } }
                        }
                    }
                }
            }
            (older_link(request, older))
        }
    })
}

pub(super) fn changed_resources(changes: impl ExactSizeIterator<Item = (Outcome, String)>) -> Html {
    let omitted = changes.len().saturating_sub(MAX_CHANGES_LISTED);
    html! {
        @for (outcome, name) in changes.take(MAX_CHANGES_LISTED) {
            div { (code::outcome(outcome)) " " (widgets::shorten(&name, 90)) }
        }
        @if omitted > 0 { small { "and " (omitted) " more" } }
    }
}

fn older_link(request: &PageRequest, through: u64) -> Html {
    html! { @if through > 0 { div.pager { a.button href=(request.url_with("through", &through.to_string())) { "Older" } } } }
}

fn author(record: &AuditRecord) -> &str {
    match record.by.as_str() {
        "" => "control plane",
        by => by.strip_prefix("user ").unwrap_or(by),
    }
}

fn requested_revision(request: &PageRequest) -> Result<u64, ConsoleError> {
    let number = request
        .parameter("number")
        .parse()
        .ok()
        .filter(|number| *number > 0);
    number.ok_or_else(|| ConsoleError::bad_request("invalid revision: must be a number from 1"))
}

pub(super) async fn revision(request: PageRequest) -> PageResult {
    let number = requested_revision(&request)?;
    let changes: AppliedBatch = request
        .rest
        .get(&format!("/torii/changes/{number}"))
        .await?;
    let record = if request.access.reads_audit_log {
        audit(&request, number - 1, number).await?.pop()
    } else {
        None
    };
    let (state, receipt) = delivery(&request, number).await?;
    let (shown, pager) = paged(&request, "offset", 10, &changes.documents);
    let body = html! {
        (receipt)
        @for change in shown { (code::change(change)) }
        @if changes.documents.is_empty() { section.card { (empty("No resources to show", "This revision changed only internal records, or resources that you cannot read.")) } }
        (pager)
    };
    let page = ConsolePage {
        summary: html! {
            (badge(state))
            @if let Some(record) = &record { span.muted { "by " (author(record)) ", " (time(record.time)) } }
        },
        actions: html! { @if !shown.is_empty() && changes.documents.iter().all(|change| request.can_write(&change.r#type)) { a.button href={ "/gui/undo?number=" (number) } { "Undo" } } },
        ..ConsolePage::new(
            format!("Revision {number}"),
            format!("torii audit --after {} --limit 1", number - 1),
            body,
        )
    };
    Ok(page.below("History", "/gui/history"))
}

/// Returns how far a revision has got, in total and in each zone.
async fn delivery(request: &PageRequest, number: u64) -> Result<(StateLabel, Html), ConsoleError> {
    let get = Request::get(format!("/torii/propagation/{number}"));
    let change = request.rest.propagation(get, String::new()).await?;
    let status = request.rest.status().await?;
    let (total, zones) = label_delivery(&change, &status);
    let (shown, pager) = paged(request, "zones", 10, &zones);
    let table = html! {
        @if zones.is_empty() { (empty("No zone has connected", "Zones receive this revision when they connect.")) }
        table.receipt { tbody {
            @for (state, zone, confirmed) in shown {
                tr data-zone=(zone.name) {
                    th scope="row" { a href=(links::zone(&zone.name)) { (zone.name) } }
                    td { (badge(*state)) }
                    td {
                        @if zone.reports_proxies() { (widgets::count(*confirmed, "proxy", "proxies")) " confirmed" } @else { (widgets::data_age(zone)) }
                    }
                }
            }
        } }
        (pager)
    };
    // While a change is pending, its errors only say what it waits for.
    let problems = change
        .problems
        .iter()
        .filter(|problem| change.state != ServedState::Pending || !problem.is_error());
    let content = html! {
        (widgets::problems(request, &Vec::from_iter(problems)))
        (card("Delivery", &html! {}, &table))
    };
    Ok((total, content))
}

/// The state of a change in a zone, and the number of proxies that have confirmed it.
type ZoneDelivery<'a> = (StateLabel, &'a ReportedZone, usize);

/// Labels a change in total and in each zone, worst first. A change can succeed although a zone was
/// skipped or a gateway fails for another reason, but it is then not served everywhere.
fn label_delivery<'a>(
    change: &'a PropagationStatus,
    status: &Status,
) -> (StateLabel, Vec<ZoneDelivery<'a>>) {
    let mut confirmed: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (zone, proxy) in fleet::served_by(status, &change.served_by) {
        confirmed.entry(zone).or_default().push(proxy);
    }
    let mut zones: Vec<ZoneDelivery<'a>> = Vec::new();
    for zone in &change.zones {
        let proxies = confirmed.remove(zone.name.as_str()).unwrap_or_default();
        let is_blocked = change.problems.iter().any(|problem| {
            problem.is_error() && (problem.zone.is_empty() || problem.zone == zone.name)
        });
        let state = if !zone.reports_proxies() {
            fleet::state_label(ServedState::Unknown)
        } else if is_blocked {
            fleet::state_label(change.state)
        } else if proxies.is_empty() {
            (Tone::Neutral, "Stored")
        } else {
            fleet::with_gateways((Tone::Good, "Served"), proxies.iter().copied())
        };
        zones.push((state, zone, proxies.len()));
    }
    zones.sort_by_key(|((tone, _), ..)| std::cmp::Reverse(*tone));
    let total = match (change.state, zones.first().map(|((tone, _), ..)| *tone)) {
        (ServedState::Served, Some(Tone::Bad)) => (Tone::Bad, "Delivered to a failing gateway"),
        (ServedState::Served, Some(tone @ (Tone::Warn | Tone::Unknown))) => {
            (tone, "Not confirmed everywhere")
        }
        (ServedState::Served, _) if change.served_by.is_empty() => (Tone::Neutral, "Stored"),
        (ServedState::Served, _) => (Tone::Good, "Served everywhere"),
        (state, _) => fleet::state_label(state),
    };
    (total, zones)
}

pub(super) async fn confirm_undo(request: PageRequest) -> PageResult {
    let number = requested_revision(&request)?;
    let preview = request
        .rest
        .call::<AppliedBatch>(
            confirmation::for_preview(Request::post(format!("/torii/undo/{number}?dryRun=true"))),
            String::new(),
        )
        .await;
    let back = html! { a.button href=(links::revision(number)) { "Cancel" } };
    let body = html! {
        @match preview {
            Err(error) if error.status == StatusCode::CONFLICT => { (error.markup()) div.buttons { (back) } }
            preview => {
                @let (_, batch) = preview?;
                @let (shown, pager) = paged(&request, "offset", 10, &batch.documents);
                @for warning in &batch.warnings { (callout(Tone::Warn, "Warning", &html! { p { (warning) } })) }
                @for change in shown { (code::change(change)) }
                (pager)
                @if batch.documents.is_empty() { (callout(Tone::Neutral, "This revision is already undone", &html! {})) }
                form.buttons method="post" {
                    (request.csrf_field())
                    @if !batch.documents.is_empty() && batch.documents.iter().all(|change| request.can_write(&change.r#type)) { button.primary { "Undo revision " (number) } }
                    (back)
                    span.muted { "Undoing creates a new revision, which can itself be undone." }
                }
            }
        }
    };
    let page = ConsolePage {
        is_static: true,
        ..ConsolePage::new(
            format!("Undo revision {number}?"),
            format!("torii undo {number} --wait"),
            body,
        )
    };
    Ok(page.below("History", "/gui/history"))
}

#[derive(Deserialize)]
pub(super) struct UndoForm {
    #[serde(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn undo(
    request: PageRequest,
    Form(form): Form<UndoForm>,
) -> Result<Response, ConsoleError> {
    let post = Request::post(format!("/torii/undo/{}", requested_revision(&request)?));
    Ok(confirmation::send_or_ask(
        &request,
        post,
        &form.confirmation,
        "Undo without a rollout",
        html! {},
        to_revision,
    )
    .await)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::tests::status_with;

    #[test]
    fn revision_is_green_only_if_every_zone_serves_it() {
        use ServedState::{NotServed, Served};
        for (state, gateway, is_connected, tone) in [
            (Served, Served, true, Tone::Good),
            (NotServed, Served, true, Tone::Bad),
            (Served, NotServed, true, Tone::Bad),
            (Served, Served, false, Tone::Unknown),
        ] {
            let mut status = status_with(&[("east", Served), ("west", gateway)]);
            status.zones[1].connected = Some(is_connected);
            let change = PropagationStatus {
                state,
                served_by: vec![
                    "east default/edge-1".to_owned(),
                    "west default/edge-1".to_owned(),
                ],
                zones: status.zones.clone(),
                ..PropagationStatus::default()
            };
            let (total, _) = label_delivery(&change, &status);
            assert_eq!(total.0, tone, "{state:?} {gateway:?} {is_connected}");
        }
    }
}
