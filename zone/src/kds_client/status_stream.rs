//! The status stream, which reports proxy status to the global control plane. Reports are sent on
//! change, never on a timer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;
use tonic::codec::CompressionEncoding;
use tonic::transport::Channel;

use torii_api_types::gateway_api::{ReportForm, next_report};
use torii_api_types::status::at_revision;
use torii_kds::kuma::{MAX_MESSAGE_BYTES, header};
use torii_runtime::clock;
use torii_status::SkewDetector;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;
use torii_status_proto::status::v1::{Problem, ZoneReport};

use super::liveness::Liveness;
use super::{KdsClient, KdsClientStatus, connect};
use crate::engine::EngineProgress;
use crate::problem::{limit_size, storage_problems};
use crate::proxies::inventory::InventoryDelta;

/// Maximum time to batch changes while proxies apply an update. Otherwise every ACK would be its
/// own report, although clients wait only for the final state.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(25);

/// Approximate limit of the Gateway API statuses in one report, and of its problems, in bytes.
const MAX_STATUS_BYTES: usize = MAX_MESSAGE_BYTES / 4;

/// Runs the stream and returns why it ended. If the global does not implement it (Kuma), stays idle
/// for the rest of the connection.
pub(super) async fn run(kds: &KdsClient, channel: Channel, liveness: &Liveness) -> String {
    let (queue, reports) = mpsc::channel(1);
    let request = match connect::build_request(kds, ReceiverStream::new(reports)).await {
        Ok(request) => request,
        Err(error) => return error.to_string(),
    };
    // The first report has the status of every route, which is large and repetitive.
    let mut client = ZoneStatusClient::new(channel)
        .send_compressed(CompressionEncoding::Gzip)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let response = match client.report(request).await {
        Ok(response) => response,
        Err(status) if status.code() == Code::Unimplemented => return std::future::pending().await,
        Err(status) => return status.to_string(),
    };
    liveness.expect_heartbeats(response.metadata().contains_key(header::HEARTBEATS));
    let mut acks = response.into_inner();
    let reading = async {
        let started = Instant::now();
        let mut detector = SkewDetector::default();
        let mut saved_bundle = String::new();
        loop {
            match acks.message().await {
                Ok(Some(ack)) => {
                    if ack.time_unix_ms != 0 {
                        let offset = clock::now()
                            .as_millisecond()
                            .saturating_sub(ack.time_unix_ms);
                        let skew = detector.record(started.elapsed(), offset);
                        kds.status.send_if_modified(|status| {
                            std::mem::replace(&mut status.clock_skew, skew) != skew
                        });
                    }
                    super::global_nodes::save(&kds.config, &ack.global_nodes).await;
                    let bundle = connect::trust_bundle(&kds.store).bundle();
                    if bundle != saved_bundle {
                        saved_bundle.clone_from(&bundle);
                        super::global_nodes::save_trust_bundle(&kds.config, bundle).await;
                    }
                }
                Ok(None) => return "the global control plane closed the status stream".to_owned(),
                Err(status) => return status.to_string(),
            }
        }
    };
    let ended = tokio::select! {
        ended = reading => ended,
        () = send_reports(kds, queue) => "status stream closed".to_owned(),
    };
    liveness.expect_heartbeats(false);
    ended
}

async fn send_reports(kds: &KdsClient, queue: mpsc::Sender<ZoneReport>) {
    let mut progress = kds.engine.progress();
    let mut engine_status = kds.engine.status();
    let mut proxies = kds.inventory.changes();
    let mut status = kds.status.subscribe();
    let mut rejections = kds.rejections.changes();
    let mut disk = kds.store.disk();
    let mut peer_disks = kds.store.peer_disks();
    let mut members = kds.store.members();
    let mut builder = ReportBuilder::default();
    let mut counter = 0;
    let mut statuses = kds.gateway_api.published();
    let mut sent_statuses = None;
    let mut sent_effects = None;
    let mut sent_hostnames = None;
    let mut was_continued = false;
    loop {
        // Reserve capacity first, so that changes during backpressure are coalesced into one
        // current report.
        let Ok(permit) = queue.reserve().await else {
            return;
        };
        proxies.mark_unchanged();
        // Read these first, so that the proxies that lack a reported drain are pending.
        let hostnames = engine_status.borrow_and_update().hostnames.clone();
        let rollouts = engine_status.borrow().rollouts.clone();
        // Read the zone's revision before proxy status, so that no proxy is reported at a revision
        // that it has not been sent.
        let current_progress = progress.borrow_and_update().clone();
        let delta = kds.inventory.since(counter);
        counter = delta.cursor;
        let mut problems = engine_status.borrow().problems.clone();
        let current_status = status.borrow_and_update().clone();
        rejections.mark_unchanged();
        disk.mark_unchanged();
        statuses.mark_unchanged();
        // Without statuses the engine has not loaded the store, and the report has no revision.
        let current = kds.gateway_api.current().unwrap_or_default();
        problems.extend(current.local_errors());
        let mut base = base_report(kds, current_progress, problems, &current_status);
        base.rollouts = serde_json::to_vec(&rollouts).unwrap_or_default();
        let effects = engine_status.borrow().policy_effects.clone();
        if delta.full
            || sent_effects
                .as_ref()
                .is_none_or(|sent| !Arc::ptr_eq(sent, &effects))
        {
            base.policy_effects = Some((*effects).clone());
            sent_effects = Some(effects);
        }
        if delta.full
            || sent_hostnames
                .as_ref()
                .is_none_or(|sent| !Arc::ptr_eq(sent, &hostnames))
        {
            base.hostnames = Some((*hostnames).clone());
            sent_hostnames = Some(hostnames);
        }
        let objects = next_report(
            &mut sent_statuses,
            &current.statuses,
            MAX_STATUS_BYTES,
            ReportForm::Shared,
        );
        let is_continued = objects.continued;
        let is_news = objects.full || was_continued || !objects.objects.is_empty();
        base.gateway_api = is_news.then_some(objects);
        was_continued = is_continued;
        match builder.next(base, delta) {
            Some(report) => permit.send(report),
            None => drop(permit),
        }
        if is_continued {
            continue;
        }
        tokio::select! {
            Ok(()) = progress.changed() => {}
            Ok(()) = statuses.changed() => {}
            Ok(()) = engine_status.changed() => {}
            Ok(()) = proxies.changed() => {}
            Ok(()) = status.changed() => {}
            Ok(()) = rejections.changed() => {}
            Ok(()) = disk.changed() => {}
            Ok(()) = peer_disks.changed() => {}
            Ok(()) = members.changed() => {}
            else => return,
        }
        let _ = tokio::time::timeout(MAX_BATCH_DELAY, kds.inventory.wait_until_idle()).await;
    }
}

/// Returns a report without proxy entries.
fn base_report(
    kds: &KdsClient,
    progress: EngineProgress,
    mut problems: Vec<Problem>,
    status: &KdsClientStatus,
) -> ZoneReport {
    problems.extend(status.problems(&kds.config.name));
    problems.extend(kds.rejections.problems());
    problems.extend(storage_problems(&kds.config.name, &kds.store));
    let (cluster_id, epoch, revision) = progress
        .checkpoint
        .map(|checkpoint| {
            (
                checkpoint.cluster_id,
                checkpoint.epoch,
                checkpoint.revision.0,
            )
        })
        .unwrap_or_default();
    let trust_bundle = connect::trust_bundle(&kds.store);
    let trust_bundle = if trust_bundle.trusted.is_empty() {
        String::new()
    } else {
        trust_bundle.digest()
    };
    let nodes = crate::cluster::nodes(&kds.store);
    ZoneReport {
        nodes: if nodes.is_empty() {
            Vec::new()
        } else {
            serde_json::to_vec(&nodes).unwrap_or_default()
        },
        trust_bundle_digest: trust_bundle,
        zone: kds.config.name.clone(),
        cluster_id,
        epoch,
        revision,
        fence_reason: status.fence_reason.clone(),
        error: status.error.clone(),
        version: kds.server_info.version.clone(),
        problems: limit_size(&kds.config.name, problems, MAX_STATUS_BYTES),
        ..ZoneReport::default()
    }
}

/// Builds incremental reports for one stream, skipping unchanged ones.
#[derive(Debug, Default)]
struct ReportBuilder {
    last_sent: Option<ZoneReport>,
    sequence: u64,
}

impl ReportBuilder {
    /// Returns the next report, or `None` if nothing changed. `current` has all fields except
    /// proxies. The first report is complete.
    fn next(&mut self, mut current: ZoneReport, delta: InventoryDelta) -> Option<ZoneReport> {
        let gateway_api = current.gateway_api.take();
        let policy_effects = current.policy_effects.take();
        let hostnames = current.hostnames.take();
        let no_proxy_changes = !delta.full && delta.reports.is_empty() && delta.removed.is_empty();
        if no_proxy_changes
            && gateway_api.is_none()
            && policy_effects.is_none()
            && hostnames.is_none()
            && self.last_sent.as_ref() == Some(&current)
        {
            return None;
        }
        self.sequence += 1;
        self.last_sent = Some(current.clone());
        let reports = delta.reports.into_iter();
        Some(ZoneReport {
            full: delta.full,
            sequence: self.sequence,
            proxies: reports
                .map(|report| at_revision(report, current.revision))
                .collect(),
            removed: delta.removed.iter().map(ToString::to_string).collect(),
            gateway_api,
            policy_effects,
            hostnames,
            ..current
        })
    }
}

#[cfg(test)]
mod tests;
