//! Applies what changes in the files of `torii run`, and tells status where the store differs from them.
//!
//! It is an ordinary client. The control plane decides what has changed, in `host_files.rs` of `torii-api`.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tokio::sync::{oneshot, watch};
use torii_api_types::status::ProblemCode;
use torii_client::{BatchResponse, ClientError, RestClient};
use torii_host::Host;
use torii_host::control::Responder;
use torii_resource::duration::DurationArg;
use torii_resource::text::short_list;

use super::certificates::LocalCertificates;
use super::failover;
use super::source::{Source, Watcher};
use super::writer::{Part, Writer, Written};
use crate::commands::wait::Wait;
use crate::error::Failure;
use crate::output::{Terminal, error, issue, print};

/// Time for which changes of the store are collected.
const STORE_SETTLE_TIME: Duration = Duration::from_millis(100);
/// Time after which a failed change is tried again. Its cause need not be in the files.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// Time after which the certificates of the local CA are checked, although nothing has changed.
const RENEWAL_INTERVAL: Duration = Duration::from_hours(24);
/// Time for a new proxy to start and for a certificate to be issued, after which problems are printed.
const SERVING_TIMEOUT: Duration = Duration::from_secs(20);
/// Time after which the errors of a saved change are printed, although the wait goes on.
const FEEDBACK_TIME: Duration = Duration::from_secs(1);
/// Number of differing resources that status names.
const MAX_NAMED: usize = 5;

/// Applies the resources now, and whenever they or their stored versions change.
pub(super) async fn follow(source: Option<&Source>, host: &Host, terminal: Terminal) -> ! {
    let Some(source) = source else {
        host.holds_store().await;
        host.set_started();
        refuse_requests(host, "`torii run` has neither files nor --from").await
    };
    let mut watcher = Watcher::new(source, terminal);
    if !source.is_empty_directory() {
        host.report_files(Some(format!(
            "{source} have not been compared with the store yet"
        )));
    }
    if !host.holds_store().await {
        host.set_started();
        loop {
            let problem = format!(
                "{source} are not applied, because this host does not hold the store: move them to one that does"
            );
            host.report_files((!source.is_empty_directory()).then(|| problem.clone()));
            tokio::select! {
                () = watcher.changed() => {}
                never = refuse_requests(host, &problem) => never,
            }
        }
    }
    let files = Files {
        source,
        host,
        terminal,
        certificates: LocalCertificates::new(host),
        skipped: RefCell::default(),
        is_overwriting: watch::Sender::default(),
    };
    let mut is_start = true;
    loop {
        let (applied, first_result) = oneshot::channel();
        let announce = async {
            if let Ok(Part {
                client, response, ..
            }) = first_result.await
            {
                files.print_result(&client, &response, is_start).await;
            }
            host.set_started();
            std::future::pending::<!>().await
        };
        let saved = async {
            watcher.changed().await;
            let mut is_overwriting = files.is_overwriting.subscribe();
            drop(is_overwriting.wait_for(|is_set| !is_set).await);
        };
        tokio::select! {
            never = Box::pin(files.keep_applied(applied)) => never,
            never = Box::pin(announce) => never,
            () = saved => is_start = false,
        }
    }
}

async fn refuse_requests(host: &Host, reason: &str) -> ! {
    loop {
        host.next_apply_request().await.reply(Err::<(), _>(reason));
    }
}

struct Files<'a> {
    source: &'a Source,
    host: &'a Host,
    terminal: Terminal,
    certificates: LocalCertificates<'a>,
    /// The warnings about skipped files, which are printed only when they are new.
    skipped: RefCell<BTreeSet<String>>,
    /// Set during a write for `torii host apply-files`. That confirms the files as they were, so no save restarts it.
    is_overwriting: watch::Sender<bool>,
}

impl Files<'_> {
    /// Sends one version of the files again and again. `applied` gets the first result that has resources.
    async fn keep_applied(&self, applied: oneshot::Sender<Part>) -> ! {
        let host = self.host;
        let mut applied = Some(applied);
        let mut request: Option<Responder> = None;
        let mut reported = None;
        loop {
            let overwritten = match &request {
                Some(request) => Box::pin(self.overwrite(request)).await,
                None => None,
            };
            let result = match overwritten {
                Some(result) => result,
                None => Box::pin(self.apply(false)).await,
            };
            let problem = match &result {
                Ok(written) => self.difference(written),
                Err(failure) => Some(self.describe(failure)),
            };
            if problem != reported {
                match (&result, &problem) {
                    (Err(failure), _) => {
                        error::report(failure, self.terminal);
                        error::note("the previous resources are still served", self.terminal);
                    }
                    (Ok(_), Some(problem)) => error::warn(problem, self.terminal),
                    (Ok(_), None) => {}
                }
                reported.clone_from(&problem);
            }
            host.report_files(problem.clone());
            if let Some(request) = request {
                request.reply(problem.clone().map_or(Ok(()), Err));
            }
            match &result {
                Ok(Written { global, .. }) if !global.response.outcomes.is_empty() => {
                    if let Some(applied) = applied.take() {
                        // The receiver lives as long as this function runs.
                        drop(applied.send(global.clone()));
                    }
                }
                _ => host.set_started(),
            }
            let store_changed = async {
                match &result {
                    Ok(written) => tokio::select! {
                        () = written.global.changed() => {}
                        () = written.zone.changed() => {}
                    },
                    Err(_) => std::future::pending().await,
                }
                tokio::time::sleep(STORE_SETTLE_TIME).await;
            };
            let delay = if problem.is_some() {
                RETRY_DELAY
            } else {
                RENEWAL_INTERVAL
            };
            request = tokio::select! {
                () = store_changed => None,
                () = tokio::time::sleep(delay) => None,
                request = host.next_apply_request() => Some(request),
            };
        }
    }

    /// Writes all files. Returns `None` if the client leaves first, so that it overwrites no later write.
    async fn overwrite(&self, request: &Responder) -> Option<Result<Written, Failure>> {
        self.is_overwriting.send_replace(true);
        let result = tokio::select! {
            biased;
            () = request.closed() => None,
            result = self.apply(true) => Some(result),
        };
        self.is_overwriting.send_replace(false);
        result
    }

    async fn apply(&self, overwrite: bool) -> Result<Written, Failure> {
        let terminal = self.terminal;
        let known = self.skipped.take();
        let mut manifests = self.source.read(&mut |skipped| {
            let warning = skipped.to_string();
            if !skipped.is_hidden() && !known.contains(&warning) {
                error::warn(&warning, terminal);
            }
            self.skipped.borrow_mut().insert(warning);
        })?;
        let client = self.host.global().await?;
        let local_certificates = self
            .certificates
            .add_missing(&mut manifests, &client)
            .await?;
        let needs_mtls = failover::needs_mtls(&manifests);
        let mut batch = self.source.batch();
        (batch.host, batch.overwrite) = (Some(self.host.name()), overwrite);
        let writer = Writer {
            batch,
            global: &client,
            local_certificates,
            host: self.host,
            terminal,
        };
        let written = Box::pin(writer.write(manifests)).await?;
        if needs_mtls {
            failover::enable_mtls(&client, terminal).await?;
        }
        Ok(written)
    }

    fn describe(&self, failure: &Failure) -> String {
        let mut text = format!("{} are not applied: {failure}", self.source);
        if let Failure::Client(ClientError::Rejected(problem)) = failure {
            for line in problem.lines() {
                text.push('\n');
                text.push_str(&line);
            }
        }
        text.replace('\n', "; ")
    }

    /// Says which resources differ from the files, and how to settle that.
    fn difference(&self, written: &Written) -> Option<String> {
        let Written { global, zone } = written;
        let differing = global
            .response
            .differing
            .iter()
            .chain(&zone.response.differing);
        let names = short_list(differing, ", ", MAX_NAMED);
        if names.is_empty() {
            return None;
        }
        let source = self.source;
        let host = self.host.name();
        Some(if source.is_empty_directory() {
            format!(
                "{source} are gone, and their resources are kept: {names}. Restore the files, or run `torii host apply-files` on {host} to delete the resources"
            )
        } else {
            format!(
                "{source} differ from a newer write, which is kept: {names}. Make the same change in them, or run `torii host apply-files` on {host} to overwrite it"
            )
        })
    }

    /// Prints whether the resources are served.
    async fn print_result(&self, client: &RestClient, applied: &BatchResponse, is_start: bool) {
        let terminal = self.terminal;
        if !is_start {
            let wait = Wait::for_current_version(DurationArg(FEEDBACK_TIME));
            for problem in wait
                .for_batch(client, applied, terminal)
                .await
                .status
                .problems
            {
                if problem.is_error()
                    && matches!(
                        problem.code,
                        ProblemCode::InvalidConfiguration
                            | ProblemCode::ConfigurationRejected
                            | ProblemCode::NoEndpoints
                    )
                {
                    error::print_stderr(&issue::line(&problem, terminal.color_stderr));
                }
            }
        }
        let deadline = Instant::now() + SERVING_TIMEOUT;
        let waited = loop {
            let wait = Wait::for_current_version(DurationArg(SERVING_TIMEOUT));
            let waited = wait.for_batch(client, applied, terminal).await;
            // The wait ends at once while a gateway has no proxy.
            let is_served = waited.status.done && !waited.status.served_by.is_empty();
            if is_served || Instant::now() > deadline {
                break waited;
            }
            tokio::time::sleep(STORE_SETTLE_TIME).await;
        };
        if waited.finish(true).is_ok()
            && let Source::Site(site) = self.source
        {
            let _ = print(&site.summary());
        }
    }
}
