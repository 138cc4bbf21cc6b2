//! Failed requests: why did this one fail?

use maud::html;
use torii_api_types::traffic::FailureList;

use crate::links;
use crate::page::{ConsolePage, PageRequest, PageResult};
use crate::view::widgets::{self, Tone, callout, empty};

pub(super) async fn list(request: PageRequest) -> PageResult {
    let [id, gateway, refused] = ["q", "gateway", "refused"].map(|name| request.parameter(name));
    let query = [
        ("requestId", id.trim()),
        ("gateway", &gateway),
        ("refused", &refused),
        ("limit", "100"),
    ];
    let list: FailureList = request
        .rest
        .get(&links::with_query("/torii/traffic/failures", &query))
        .await?;
    let (label, other) = if refused.is_empty() {
        ("Show refused requests", "true")
    } else {
        ("Hide refused requests", "")
    };
    let body = html! {
        @for zone in &list.unknown_zones {
            (callout(Tone::Unknown, &format!("Zone {zone} has not answered"), &html! { p { "Its requests are missing." } }))
        }
        section.card {
            @if list.requests.is_empty() {
                (empty("No failed requests found", "Each zone keeps some failed requests of each route for an hour."))
            } @else {
                table {
                    thead { tr { th { "Request" } th { "Status" } th { "Route" } th { "Endpoint or policy" } th { "Cause" } } }
                    tbody {
                        @for failure in &list.requests {
                            tr {
                                th scope="row" { (failure.request_line()) div.muted { (format!("{:.0}", failure.time)) " in " (failure.zone) } }
                                td { @if failure.status == 0 { "none" } @else { (failure.status) } }
                                td { (failure.rule()) }
                                td { (failure.place()) }
                                td { (failure.cause) div.muted { (failure.advice) } }
                            }
                        }
                    }
                }
            }
        }
    };
    Ok(ConsolePage {
        actions: html! {
            (widgets::search(&request, "Request ID", &["gateway"]))
            a.button href=(links::with_query("/gui/failures", &[("gateway", &gateway), ("refused", other)])) { (label) }
        },
        ..ConsolePage::new("Failed requests", "torii failures", body)
    }
    .below("Gateways", "/gui/gateways"))
}
