//! Sends the requests that a [`ControlPlaneWriter`] has decided on.

use std::fmt::Display;

use futures::future::join_all;
use serde_json::Value;
use tokio::time::Instant;
use torii_client::ProblemDetails;
use torii_resource::{Outcome, ResourceKey};

use super::state::{ControlPlaneWriter, DesiredState, Failure};
use crate::control_plane::{ControlPlaneClient, ControlPlaneError};

/// Maximum number of documents that are read at the same time.
const MAX_CONCURRENT_READS: usize = 32;

/// A document that the control plane has stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WriteReceipt {
    /// A revision that includes the document.
    pub(crate) revision: u64,
    /// What the write changed.
    pub(crate) outcome: Outcome,
}

/// The results of [`ControlPlaneWriter::flush`].
#[derive(Debug, Default)]
pub(crate) struct FlushReport {
    /// The documents that the control plane stored or rejected. A retry repeats its rejection.
    pub(crate) results: Vec<(ResourceKey, Result<WriteReceipt, ProblemDetails>)>,
    /// Whether a request to the control plane failed for another reason than a rejection.
    pub(crate) has_failed: bool,
}

impl ControlPlaneWriter {
    /// Sends all writes that are due, and then one round of deletions, so that many deletions do
    /// not delay the next change. Call it after events, and at [`Self::deadline`].
    ///
    /// `read` returns the document of a resource that is [`Present`](DesiredState::Present), or
    /// `None` if its object has just been deleted. Documents are not kept.
    pub(crate) async fn flush<F, E: Display>(
        &mut self,
        client: &ControlPlaneClient,
        desired: impl Fn(&ResourceKey) -> DesiredState,
        read: impl Fn(ResourceKey) -> F,
    ) -> FlushReport
    where
        F: Future<Output = Result<Option<Value>, E>>,
    {
        // Documents that are rejected in one flush get the same time, and so share their retry.
        let now = Instant::now();
        let mut report = FlushReport::default();
        self.plan(now, desired);
        while let Some(keys) = self.next_writes(now) {
            let (keys, documents) = self.read_documents(&keys, &read, now).await;
            if !keys.is_empty() {
                self.write(client, keys, &documents, now, &mut report).await;
            }
        }
        self.send_deletions(client, now, &mut report).await;
        report
    }

    /// Returns the resources whose documents could be read, and those documents.
    async fn read_documents<F, E: Display>(
        &mut self,
        keys: &[ResourceKey],
        read: &impl Fn(ResourceKey) -> F,
        now: Instant,
    ) -> (Vec<ResourceKey>, Vec<Value>)
    where
        F: Future<Output = Result<Option<Value>, E>>,
    {
        let mut readable = Vec::new();
        let mut documents = Vec::new();
        for keys in keys.chunks(MAX_CONCURRENT_READS) {
            let reads: Vec<_> = keys.iter().cloned().map(read).collect();
            for (key, result) in keys.iter().zip(join_all(reads).await) {
                match result {
                    Ok(Some(document)) => {
                        readable.push(key.clone());
                        documents.push(document);
                    }
                    // The watch reports the deletion.
                    Ok(None) => self.dequeue(key),
                    Err(error) => {
                        if self.on_write_failed(std::slice::from_ref(key), Failure::Error, now) {
                            tracing::warn!(resource = %key, %error, "failed to read object; retrying");
                        }
                    }
                }
            }
        }
        (readable, documents)
    }

    async fn write(
        &mut self,
        client: &ControlPlaneClient,
        keys: Vec<ResourceKey>,
        documents: &[Value],
        now: Instant,
        report: &mut FlushReport,
    ) {
        let error = match client.write(documents).await {
            Ok(applied) => {
                let revision = applied.revision.0;
                self.on_written(&keys, revision);
                let results = applied.documents.iter().filter_map(|document| {
                    let key = keys.get(document.document)?;
                    let outcome = document.outcome;
                    Some((key.clone(), Ok(WriteReceipt { revision, outcome })))
                });
                report.results.extend(results);
                return;
            }
            Err(error) => error,
        };
        let is_new = self.on_write_failed(&keys, classify(&error), now);
        match (error.rejection(), &keys[..]) {
            (Some(problem), [key]) => {
                if is_new {
                    tracing::warn!(resource = %key, %error, "control plane rejected object");
                }
                report.results.push((key.clone(), Err(problem.clone())));
            }
            // The writer splits the batch.
            (Some(_), _) => {}
            (None, _) => {
                if is_new {
                    tracing::warn!(first = %keys[0], %error, "failed to write objects to the control plane; retrying");
                }
                report.has_failed = true;
            }
        }
    }

    async fn send_deletions(
        &mut self,
        client: &ControlPlaneClient,
        now: Instant,
        report: &mut FlushReport,
    ) {
        let Some((kind, keys)) = self.next_deletions(now) else {
            return;
        };
        let requests: Vec<_> = keys.iter().map(|key| client.delete(kind, key)).collect();
        for (key, result) in keys.iter().zip(join_all(requests).await) {
            match result {
                Ok(()) => {
                    tracing::info!(resource = %key, "deleted resource that no object needs");
                    self.forget(key);
                }
                Err(error) => {
                    report.has_failed |= error.rejection().is_none();
                    if self.on_deletion_failed(key, classify(&error), now) {
                        tracing::warn!(resource = %key, %error, "failed to delete resource from the control plane; retrying");
                    }
                }
            }
        }
    }
}

fn classify(error: &ControlPlaneError) -> Failure {
    if error.rejection().is_some() {
        Failure::Rejected
    } else if error.is_unavailable() {
        Failure::Unavailable
    } else {
        Failure::Error
    }
}
