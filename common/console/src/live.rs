//! Serves a page as a document, or its later versions as server-sent events.
//!
//! The stream has the events `page` (the new content), `alive` (the content is still current) and
//! `ended` (the session is over).

use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::ACCEPT;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse as _, Response};
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;

use crate::page::{ConsolePage, PageRequest};
use crate::view::layout;

/// Longest time between two events. Traffic figures and endpoint health are this old at most, and
/// the browser treats a longer silence as a lost connection.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3);
/// A stream pauses for this multiple of the time that rendering took, which bounds its CPU use.
const PAUSE_FACTOR: u32 = 2;

pub(crate) fn wants_events(headers: &HeaderMap) -> bool {
    headers
        .get(ACCEPT)
        .is_some_and(|accept| accept == "text/event-stream")
}

/// Browsers drop an event that has no data.
fn signal(name: &'static str) -> Event {
    Event::default().event(name).data("-")
}

pub(crate) async fn serve_page(user: PageRequest, request: Request, next: Next) -> Response {
    let is_get = request.method() == Method::GET;
    if is_get && wants_events(request.headers()) {
        return open_stream(user, request, next).await;
    }
    let mut response = next.run(request).await;
    match response.extensions_mut().remove::<ConsolePage>() {
        Some(page) => (page.status, layout::document(&user, &page, is_get)).into_response(),
        None => response,
    }
}

async fn open_stream(mut user: PageRequest, mut request: Request, next: Next) -> Response {
    user.rest.is_refresh = true;
    request.extensions_mut().insert(user.clone());
    let Some(permit) = user.console.streams.acquire(&user.session.user) else {
        return (StatusCode::SERVICE_UNAVAILABLE, "too many open pages").into_response();
    };
    // The API ends this stream when the token expires or is revoked, and on shutdown.
    let mut writes = match user
        .rest
        .send(Request::get("/torii/watch"), String::new())
        .await
    {
        Ok(response) => response.into_body().into_data_stream(),
        Err(error) => return error.status.into_response(),
    };
    let (parts, _) = request.into_parts();
    let render = move || {
        let response = next
            .clone()
            .run(Request::from_parts(parts.clone(), Body::empty()));
        response.map(|mut response| response.extensions_mut().remove::<ConsolePage>())
    };
    let (events, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let _permit = permit;
        let (written, writes_seen) = mpsc::channel(1);
        let watch = async {
            while writes.next().await.is_some() {
                // A full channel already asks for an update.
                let _ = written.try_send(());
            }
            let user = user.rest.who_am_i().await;
            user.is_err_and(|error| error.status == StatusCode::UNAUTHORIZED)
        };
        let status = user
            .console
            .status_changes
            .iter()
            .map(|subscribe| subscribe());
        let changes = stream::select_all(status.chain([ReceiverStream::new(writes_seen).boxed()]));
        let has_ended = tokio::select! {
            is_rejected = watch => is_rejected,
            () = user.session.ended() => true,
            () = events.closed() => false,
            () = send_updates(render, changes, &events) => false,
        };
        if has_ended {
            let _ = timeout(REFRESH_INTERVAL, events.send(signal("ended"))).await;
        }
    });
    Sse::new(ReceiverStream::new(receiver).map(Ok::<_, !>)).into_response()
}

/// Renders the page after each change and sends it if it differs. Returns when the client is gone.
async fn send_updates<F: Future<Output = Option<ConsolePage>>>(
    render: impl Fn() -> F,
    mut changes: impl Stream<Item = ()> + Unpin,
    events: &mpsc::Sender<Event>,
) {
    let mut sent = String::new();
    let mut sent_at = Instant::now();
    // A static page has a stream only to learn that its session has ended.
    let mut is_static = false;
    loop {
        while let Some(Some(())) = changes.next().now_or_never() {}
        let started = Instant::now();
        let page = if is_static { None } else { render().await };
        let page = page.filter(|page| !page.is_static);
        is_static = page.is_none();
        let content = page.map(|page| layout::content(&page).into_string());
        let cost = started.elapsed();
        let event = match content.filter(|content| *content != sent) {
            Some(content) => {
                sent = content;
                // As JSON, because the text of an event cannot hold every line break.
                Event::default().event("page").json_data(&sent).ok()
            }
            None if sent_at.elapsed() >= REFRESH_INTERVAL => Some(signal("alive")),
            None => None,
        };
        if let Some(event) = event {
            if events.send(event).await.is_err() {
                return;
            }
            sent_at = Instant::now();
        }
        sleep((cost * PAUSE_FACTOR).min(REFRESH_INTERVAL)).await;
        if let Ok(None) = tokio::time::timeout_at(sent_at + REFRESH_INTERVAL, changes.next()).await
        {
            return;
        }
    }
}
