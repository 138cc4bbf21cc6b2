//! Arguments that `torii apply` and `torii diff` share, and the request that they describe.

use std::path::PathBuf;

use clap::Args;
use torii_api::Api;
use torii_api_types::rollout::{RolloutParameters, RolloutStatus};
use torii_client::{ApplyOptions, BatchResponse, RestClient};
use torii_resource::format::{ParseMode, yaml};
use torii_resource::labels::OwnerName;

use crate::error::Failure;
use crate::output::{Terminal, error};

use super::manifests::{Manifests, SkippedPath};

/// The files of a batch and their owner.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct BatchArgs {
    /// YAML or JSON file with any number of documents, a directory with such files at any depth,
    /// or - for standard input
    #[arg(
        short = 'f',
        long = "file",
        value_name = "FILE",
        required_unless_present = "more"
    )]
    files: Vec<PathBuf>,

    /// Files, as an alternative to -f
    #[arg(value_name = "FILE")]
    more: Vec<PathBuf>,

    /// Set the label torii.io/owner to NAME, and fail if a resource belongs to another owner
    #[arg(long, value_name = "NAME")]
    owner: Option<OwnerName>,

    /// Delete the owner's resources that are not in the files, except Meshes, Zones and credentials
    #[arg(long, requires = "owner")]
    prune: bool,

    /// Take over resources that belong to another owner
    #[arg(long, requires = "owner")]
    take_over: bool,

    /// The host of `torii run` whose files these are.
    #[arg(skip)]
    pub(super) host: Option<String>,

    /// Whether that host's unchanged documents are written too.
    #[arg(skip)]
    pub(super) overwrite: bool,
}

impl BatchArgs {
    /// Describes a batch that replaces everything that `owner` has applied.
    pub(super) fn whole_state(files: Vec<PathBuf>, owner: Option<OwnerName>) -> Self {
        Self {
            files,
            owner,
            prune: true,
            ..Self::default()
        }
    }

    /// Reads the files.
    ///
    /// # Errors
    /// Fails if a file is invalid, the files do not fit in one request, or a file or directory to prune
    /// by is empty.
    pub(super) fn read(&self, terminal: Terminal) -> Result<Manifests, Failure> {
        self.read_with(&mut |skipped| error::warn(&skipped.to_string(), terminal))
    }

    /// Like [`Self::read`], but passes what it skips to `on_skip`.
    pub(super) fn read_with(
        &self,
        on_skip: &mut dyn FnMut(&SkippedPath),
    ) -> Result<Manifests, Failure> {
        let paths: Vec<_> = self.files.iter().chain(&self.more).cloned().collect();
        let manifests = Manifests::read_with(&paths, ParseMode::Write, on_skip)?;
        // An empty directory is usually a failed checkout, and an empty file a failed generator.
        if self.prune
            && let Some(empty) = manifests.first_without_resources(&paths)
        {
            return Err(Failure::Usage(format!(
                "--prune refuses {empty}, which has no resources; nothing was changed. Restore its content, or remove it"
            )));
        }
        let bytes = manifests.body.len();
        let documents = manifests.entry_count();
        if bytes > Api::BODY_LIMIT || documents > yaml::MAX_DOCUMENTS {
            return Err(Failure::Other(format!(
                "the files have {documents} documents and {bytes} bytes, but one change can have at most {} and {}; nothing was changed. Apply them in parts{}",
                yaml::MAX_DOCUMENTS,
                Api::BODY_LIMIT,
                if self.prune {
                    ", each with its own --owner"
                } else {
                    ""
                }
            )));
        }
        Ok(manifests)
    }

    pub(super) fn options(&self, dry_run: bool) -> ApplyOptions {
        ApplyOptions {
            dry_run,
            skip_zones: false,
            owner: self.owner.clone(),
            prune: self.prune,
            take_over: self.take_over,
            host: self.host.clone(),
            overwrite: self.overwrite,
        }
    }

    /// Applies the files, or previews that, and prints the control plane's warnings.
    ///
    /// # Errors
    /// Fails if the control plane rejects the files or is unreachable.
    pub(super) async fn send(
        &self,
        client: &RestClient,
        manifests: &Manifests,
        dry_run: bool,
        terminal: Terminal,
    ) -> Result<BatchResponse, Failure> {
        let options = self.options(dry_run);
        let locate = |number, field: &str| manifests.locate(number, field);
        let body = manifests.body.clone();
        let response = client.apply_with(body, &options, locate).await?;
        Ok(report_warnings(response, manifests, terminal))
    }

    /// Like [`Self::send`], as a rollout. There is none if the files have nothing to stage.
    pub(super) async fn start_rollout(
        &self,
        client: &RestClient,
        manifests: &Manifests,
        parameters: &RolloutParameters,
        terminal: Terminal,
    ) -> Result<(BatchResponse, Option<RolloutStatus>), Failure> {
        let body = manifests.body.clone();
        let options = self.options(false);
        let locate = |number, field: &str| manifests.locate(number, field);
        let started = client
            .start_rollout(body, &options, parameters, locate)
            .await?;
        let response = report_warnings(started.resources.into(), manifests, terminal);
        Ok((response, started.rollout))
    }
}

fn report_warnings(
    mut response: BatchResponse,
    manifests: &Manifests,
    terminal: Terminal,
) -> BatchResponse {
    for warning in &response.warnings {
        error::warn(warning, terminal);
    }
    // These were printed when the files were read.
    response.warnings.extend(manifests.skipped_files());
    response
}
