//! Signs that the page of names is about to change, from what the zone and Envoy say to each other through this process.
//!
//! The streams are not taken apart: a look for a word is enough, for a wrong guess costs one question, and a missed one some time.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use memchr::memmem;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// Part of the name of the page's listener and routes, in both of Kuma's namings (names §2.1).
const PAGE: &[u8] = b"dynamicconfig";
/// Types that the page comes in: a Torii zone sends routes, Kuma a listener.
const CARRIERS: [&[u8]; 2] = [b"v3.RouteConfiguration", b"v3.Listener"];
/// Time for which Envoy's answers are taken to be about a page that it was sent.
const EXPECTED: Duration = Duration::from_secs(1);

/// Signs from the streams of one Envoy.
#[derive(Debug, Default)]
pub(crate) struct DnsTableHint {
    /// Pieces of the zone's stream that had the page, and that nobody has counted yet.
    pages: AtomicUsize,
    answered: Notify,
}

impl DnsTableHint {
    /// Takes a piece of what the zone says.
    pub(crate) fn zone_said(&self, piece: &[u8]) {
        if memmem::find(piece, PAGE).is_some() {
            self.pages.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Takes a piece of what Envoy says. Envoy answers when its workers have been given what it was sent.
    pub(crate) fn envoy_said(&self, piece: &[u8]) {
        let mut carriers = CARRIERS.iter();
        if carriers.any(|carrier| memmem::find(piece, carrier).is_some()) {
            self.answered.notify_one();
        }
    }
}

/// Pages that Envoy was sent and has not shown yet. Some never come: one may overtake the other, and many are as before.
#[derive(Debug)]
pub(super) struct PendingDnsTables<'a> {
    news: &'a DnsTableHint,
    pages: usize,
    until: Instant,
}

impl<'a> PendingDnsTables<'a> {
    /// None yet.
    pub(super) fn new(news: &'a DnsTableHint) -> Self {
        Self {
            news,
            pages: 0,
            until: Instant::now(),
        }
    }

    /// Notes that Envoy has shown another page.
    pub(super) fn seen(&mut self) {
        self.pages = self.pages.saturating_sub(1);
    }

    /// Waits until Envoy may have another page, or the pause is over.
    pub(super) async fn wait(&mut self, pause: Duration) {
        let end = Instant::now() + pause;
        while timeout_at(end, self.news.answered.notified()).await.is_ok() {
            let now = Instant::now();
            if now > self.until {
                self.pages = 0;
            }
            let sent = self.news.pages.swap(0, Ordering::Relaxed);
            if sent > 0 {
                self.pages += sent;
                self.until = now + EXPECTED;
            }
            if self.pages > 0 {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Duration = Duration::from_secs(5);
    const ROUTES: &[u8] = b"type.googleapis.com/envoy.config.route.v3.RouteConfiguration";
    const ENDPOINTS: &[u8] = b"type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";

    async fn at_once(expected: &mut PendingDnsTables<'_>) -> bool {
        let began = Instant::now();
        expected.wait(PAUSE).await;
        began.elapsed().is_zero()
    }

    #[tokio::test(start_paused = true)]
    async fn envoy_is_asked_when_it_has_answered_to_a_page_and_not_for_other_changes() {
        let news = DnsTableHint::default();
        let mut expected = PendingDnsTables::new(&news);
        news.zone_said(b"outbound:240.0.0.1:80");
        news.envoy_said(ROUTES);
        assert!(!at_once(&mut expected).await, "another route");

        news.zone_said(b"_kuma:dynamicconfig");
        news.envoy_said(ENDPOINTS);
        assert!(!at_once(&mut expected).await, "it has not come so far");
        for _ in 0..2 {
            news.envoy_said(ROUTES);
            assert!(at_once(&mut expected).await);
        }
        expected.seen();
        news.envoy_said(ROUTES);
        assert!(!at_once(&mut expected).await, "the page is known");
    }

    #[tokio::test(start_paused = true)]
    async fn a_page_that_never_shows_is_given_up() {
        let news = DnsTableHint::default();
        let mut expected = PendingDnsTables::new(&news);
        news.zone_said(b"system_dynamicconfig");
        news.envoy_said(b"envoy.config.listener.v3.Listener");
        assert!(at_once(&mut expected).await);
        tokio::time::advance(EXPECTED * 2).await;
        news.envoy_said(ROUTES);
        assert!(!at_once(&mut expected).await);
    }
}
