//! Reduces a batch with the parameter `host` to what has changed in that host's files.

use torii_auth::Action;
use torii_resource::labels::OwnerName;
use torii_resource::{Mode, ResourceKey};

use super::{ParsedBatch, TITLE, parse_flag};
use crate::authn::request::AuthenticatedRequest;
use crate::resources::host_files::{FileChanges, Permits};
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::write;
use crate::server::problem::Problem;

/// What a batch of files compares with the store, and does not write.
#[derive(Default)]
pub(super) struct Unchanged {
    documents: Vec<WriteIntent>,
    /// The resources that stay although their documents are gone.
    left: Vec<ResourceKey>,
}

impl ParsedBatch {
    pub(super) async fn keep_changed_files(
        &mut self,
        request: &AuthenticatedRequest,
        host: &str,
    ) -> Result<(), Problem> {
        request.require(Action::ReportHost)?;
        let invalid = |reason: &str| Problem::invalid_field(TITLE, "host", reason);
        host.parse::<OwnerName>().map_err(invalid)?;
        let owner = self.owner.as_mut();
        let owner = owner.ok_or_else(|| invalid("requires owner"))?;
        let overwrite = parse_flag(request, "overwrite")?;
        let view = request.api.store.linearizable().await?;
        let documents = self.intents.iter().filter_map(|intent| match &intent.op {
            WriteOp::Put(parsed) => Some(&**parsed),
            WriteOp::Delete(_) => None,
        });
        // No document at all may be a failed checkout. For a zone it is usual, and only the client can tell.
        let is_suspect = self.document_count == 0 && *request.api.mode == Mode::Global;
        let prune = owner.prune && (overwrite || !is_suspect);
        let documents = Vec::from_iter(documents);
        let mut files = FileChanges::new(&view, host, &documents, Permits { overwrite, prune })
            .map_err(|error| Problem::conflict(error.to_string()))?;
        self.unchanged.left = std::mem::take(&mut files.kept);
        let indexes = std::mem::take(&mut self.indexes);
        for (intent, index) in std::mem::take(&mut self.intents).into_iter().zip(indexes) {
            if files.changed.contains(intent.key()) {
                self.intents.push(intent);
                self.indexes.push(index);
            } else {
                self.unchanged.documents.push(intent);
            }
        }
        owner.files = Some(files);
        Ok(())
    }

    /// Returns whether the batch has valid files that need no write, so that comparing them works on a full disk.
    pub(super) fn has_unchanged_files(&self) -> bool {
        let files = self.owner.as_ref().and_then(|owner| owner.files.as_ref());
        self.violations.is_empty()
            && self.intents.is_empty()
            && files.is_some_and(|files| files.record.is_none())
    }

    /// Returns the resources that are not stored as their unchanged documents say.
    pub(super) fn differing(&self, request: &AuthenticatedRequest) -> Vec<ResourceKey> {
        let Unchanged { documents, left } = &self.unchanged;
        if documents.is_empty() {
            return left.clone();
        }
        let view = request.api.store.view();
        let mut differing = write::differing(&request.api, &request.principal, &view, documents);
        differing.extend_from_slice(left);
        differing
    }
}
