//! The status stream: what each proxy of the zone has, told to the global as it changes. Nothing is told on a timer.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;
use tonic::transport::Channel;

use torii_api_types::status::at_revision;
use torii_kds::kuma::MESSAGE_LIMIT;
use torii_proto::torii::status::v1::zone_status_client::ZoneStatusClient;
use torii_proto::torii::status::v1::{Problem, ZoneReport};

use super::{KdsClient, KdsClientStatus, connect};
use crate::engine::EngineProgress;
use crate::proxies::inventory::InventoryDelta;

/// Longest time that news waits while Envoys take in a change. Each step of each of them would be a report, and whoever waits for the
/// change wants to hear of its end.
const GATHER: Duration = Duration::from_millis(25);

/// Runs the stream until it ends; says why. A global without this service (Kuma's) is asked no more on this connection.
pub(super) async fn run(upstream: &KdsClient, channel: Channel) -> String {
    let (queue, reports) = mpsc::channel(1);
    let request = match connect::request(upstream, ReceiverStream::new(reports)).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    let mut client = ZoneStatusClient::new(channel).max_encoding_message_size(MESSAGE_LIMIT);
    let mut acks = match client.report(request).await {
        Ok(answer) => answer.into_inner(),
        Err(status) if status.code() == Code::Unimplemented => return std::future::pending().await,
        Err(status) => return status.to_string(),
    };
    let reading = async {
        loop {
            match acks.message().await {
                Ok(Some(_)) => {}
                Ok(None) => return "the global closed the status stream".to_owned(),
                Err(status) => return status.to_string(),
            }
        }
    };
    tokio::select! {
        ended = reading => ended,
        () = write(upstream, queue) => "the status stream is closed".to_owned(),
    }
}

async fn write(upstream: &KdsClient, queue: mpsc::Sender<ZoneReport>) {
    let mut generated = upstream.engine.generated();
    let mut picture = upstream.engine.picture();
    let mut proxies = upstream.census.changes();
    let mut standing = upstream.standing.subscribe();
    let mut rivals = upstream.rivals.changes();
    let mut teller = Teller::default();
    let mut counter = 0;
    loop {
        // A place in the queue first: what changes while the connection is slow is told once, as it is then.
        let Ok(place) = queue.reserve().await else {
            return;
        };
        proxies.mark_unchanged();
        // How far the zone is before how far its proxies are: none of them is said to have what it has not been told of.
        let generated_now = generated.borrow_and_update().clone();
        let news = upstream.census.since(counter);
        counter = news.counter;
        let problems = picture.borrow_and_update().problems.clone();
        let standing_now = standing.borrow_and_update().clone();
        rivals.mark_unchanged();
        let head = head(upstream, generated_now, problems, &standing_now);
        match teller.next(head, news) {
            Some(report) => place.send(report),
            None => drop(place),
        }
        tokio::select! {
            Ok(()) = generated.changed() => {}
            Ok(()) = picture.changed() => {}
            Ok(()) = proxies.changed() => {}
            Ok(()) = standing.changed() => {}
            Ok(()) = rivals.changed() => {}
            else => return,
        }
        let _ = tokio::time::timeout(GATHER, upstream.census.at_rest()).await;
    }
}

/// A report without its proxies.
fn head(
    upstream: &KdsClient,
    generated: EngineProgress,
    mut problems: Vec<Problem>,
    standing: &KdsClientStatus,
) -> ZoneReport {
    problems.extend(standing.problems(&upstream.config.name));
    problems.extend(upstream.rivals.problems());
    let (cluster_id, epoch, revision) = generated
        .mark
        .map(|mark| (mark.cluster_id, mark.epoch, mark.revision.0))
        .unwrap_or_default();
    let authorities = upstream.authorities();
    let authorities = match authorities.trusted.is_empty() {
        true => String::new(),
        false => authorities.digest(),
    };
    ZoneReport {
        authorities,
        zone: upstream.config.name.clone(),
        cluster_id,
        epoch,
        revision,
        guard: standing.guard.clone(),
        error: standing.error.clone(),
        version: upstream.about.version.clone(),
        problems,
        ..ZoneReport::default()
    }
}

/// Memory of what was told on a stream so far: whatever is the same is not told again.
#[derive(Debug, Default)]
struct Teller {
    told: Option<ZoneReport>,
    sequence: u64,
}

impl Teller {
    /// The next report, if there is anything to tell. `now` has everything but proxies; the first report is full.
    fn next(&mut self, now: ZoneReport, news: InventoryDelta) -> Option<ZoneReport> {
        let nobody = !news.full && news.reports.is_empty() && news.gone.is_empty();
        if nobody && self.told.as_ref() == Some(&now) {
            return None;
        }
        self.sequence += 1;
        self.told = Some(now.clone());
        let reports = news.reports.into_iter();
        Some(ZoneReport {
            full: news.full,
            sequence: self.sequence,
            proxies: reports
                .map(|report| at_revision(report, now.revision))
                .collect(),
            gone: news.gone.iter().map(ToString::to_string).collect(),
            ..now
        })
    }
}

#[cfg(test)]
mod tests;
