//! The frame around a page, and the login page.

use maud::{DOCTYPE, Html, html};
use torii_api_types::login::LoginProvider;
use torii_resource::Mode;

use super::widgets::{Tone, callout, icon};
use crate::assets;
use crate::page::{ConsolePage, PageRequest};

/// Label, URL, the path prefixes of its pages, and the path of its icon.
const SECTIONS: [(&str, &str, &[&str], &str); 8] = [
    (
        "Overview",
        "/gui",
        &[],
        "M3 3h6v8H3zM11 3h6v4h-6zM11 9h6v8h-6zM3 13h6v4H3z",
    ),
    (
        "Gateways",
        "/gui/gateways",
        &["/gui/gateway"],
        "M2 10h5c3 0 3-5 6-5h4M7 10c3 0 3 5 6 5h4M15 3l2 2-2 2M15 13l2 2-2 2",
    ),
    (
        "Zones",
        "/gui/zones",
        &["/gui/zone", "/gui/proxy"],
        "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15zM2.5 10h15M10 2.5c-4 4-4 11 0 15 4-4 4-11 0-15",
    ),
    (
        "Topology",
        "/gui/topology",
        &[],
        "M7.5 2.5h5v4h-5zM2 13.5h5v4H2zM13 13.5h5v4h-5zM10 6.5V10M4.5 13.5V10h11v3.5",
    ),
    (
        "Resources",
        "/gui/resources",
        &["/gui/resource", "/gui/edit"],
        "M10 2.5l7.5 4-7.5 4-7.5-4zM2.5 10l7.5 4 7.5-4M2.5 13.5l7.5 4 7.5-4",
    ),
    (
        "Explain",
        "/gui/explain",
        &[],
        "M9 3a6 6 0 100 12A6 6 0 009 3zM13.5 13.5l4 4",
    ),
    (
        "Rollouts",
        "/gui/rollouts",
        &["/gui/rollout"],
        "M2.5 16.5v-4h5V8h5V3.5h5v13z",
    ),
    (
        "History",
        "/gui/history",
        &["/gui/revision", "/gui/undo"],
        "M3 10a7 7 0 102-5L3 7M3 3v4h4M10 6v4l3 2",
    ),
];

fn head(title: &str) -> Html {
    html! {
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            title { (title) " · Torii" }
            link rel="icon" href=(assets::url("icon.svg"));
            link rel="stylesheet" href=(assets::url("base.css"));
            link rel="stylesheet" href=(assets::url("pages.css"));
            link rel="stylesheet" href=(assets::url("narrow.css"));
            script src=(assets::url("console.js")) {}
        }
    }
}

fn logo() -> Html {
    html! { img src=(assets::url("icon.svg")) alt="" width="28" height="28"; "Torii" }
}

/// Renders a whole page. Only the response to a GET can open an event stream at its own URL.
pub(crate) fn document(request: &PageRequest, page: &ConsolePage, has_stream: bool) -> Html {
    let path = request.uri.path().trim_end_matches('/');
    html! {
        (DOCTYPE)
        html lang="en" {
            (head(&page.title))
            body data-stream[has_stream] {
                a.skip href="#content" { "Skip to content" }
                header.sidebar {
                    a.brand href="/gui" { (logo()) }
                    p.scope {
                        @match request.mode() {
                            Mode::Global => "Global control plane",
                            Mode::Zone(zone) => { "Zone " (zone) }
                        }
                    }
                    nav aria-label="Sections" {
                        @for (label, url, prefixes, shape) in SECTIONS {
                            @let is_current = path == url || prefixes.iter().any(|prefix| path.starts_with(prefix));
                            a href=(url) aria-current=[is_current.then_some("page")] { (icon(shape)) (label) }
                        }
                    }
                    p #connection role="status" data-live=[(has_stream && !page.is_static).then_some("")] {}
                    div.account {
                        p {
                            strong title=(request.session.user) { (request.session.user) }
                            span { @if request.access.admin { "Administrator" } @else if request.access.writable_kinds.is_empty() { "Read-only" } @else { "Editor" } }
                        }
                        button #theme.quiet type="button" aria-label="Switch between light and dark" title="Light or dark" {
                            (icon("M10 3a7 7 0 100 14 7 7 0 000-14zM10 3v14M10 7h6M10 10h7M10 13h6"))
                        }
                        form #logout method="post" action="/gui/logout" {
                            (request.csrf_field())
                            button.quiet aria-label="Log out" title="Log out" { (icon("M8 3H4v14h4M8 10h9M14 7l3 3-3 3")) }
                        }
                    }
                }
                div.workspace {
                    p #offline role="alert" hidden {}
                    main #content { (content(page)) }
                }
            }
        }
    }
}

/// Renders the part of a page that events replace.
pub(crate) fn content(page: &ConsolePage) -> Html {
    html! {
        div.heading {
            div {
                @if !page.parents.is_empty() {
                    nav.parents aria-label="Breadcrumb" {
                        @for (label, url) in &page.parents { a href=(url) { (label) } }
                    }
                }
                div.title { h1 { (page.title) } (page.summary) }
            }
            div.actions { (page.actions) }
        }
        (page.body)
        @if !page.command.is_empty() {
            p.command {
                span { "In a terminal" }
                code { (page.command) }
                button.quiet type="button" data-copy=(page.command) { "Copy" }
            }
        }
    }
}

/// Renders a document without content, whose script requests the same URL with the CSRF token.
pub(crate) fn loader() -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            (head("Loading"))
            body data-load { noscript { "The console needs JavaScript." } }
        }
    }
}

/// Renders a document whose script stores the CSRF token of a new session and then opens `next`.
pub(crate) fn logged_in(csrf: &str, next: &str) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            (head("Log in"))
            body data-csrf=(csrf) data-next=(next) { noscript { "The console needs JavaScript." } }
        }
    }
}

/// Renders the login form. With `retry`, the script first tries to open `next`.
pub(crate) fn login(
    next: &str,
    error: Option<&str>,
    retry: bool,
    providers: &[LoginProvider],
) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            (head("Log in"))
            body.login {
                main {
                    p.brand { (logo()) }
                    form #login.card method="post" action="/gui/login" data-retry[retry] {
                        h1 { "Log in" }
                        div #failure hidden[error.is_none()] {
                            (callout(Tone::Bad, "Not logged in", &html! { p #reason { (error.unwrap_or_default()) } }))
                        }
                        @for provider in providers {
                            button.primary type="button" data-provider=(provider.name) { "Log in with " (provider.display_name) }
                        }
                        p.muted { "Run " code { "torii console" } " to get a login link, or paste a user token." }
                        input type="hidden" name="next" value=(next);
                        input type="hidden" name="code";
                        input type="hidden" name="grant";
                        label { "User token" input type="password" name="token" autocomplete="off" required; }
                        button.primary[providers.is_empty()] { "Log in" }
                    }
                }
            }
        }
    }
}
