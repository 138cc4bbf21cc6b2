//! Reduces a batch with the parameter `host` to what has changed in that host's files.

use torii_auth::Action;
use torii_resource::ResourceKey;
use torii_resource::labels::OwnerName;

use super::{ParsedBatch, TITLE, parse_flag};
use crate::authn::request::AuthenticatedRequest;
use crate::resources::host_files::FileChanges;
use crate::resources::plan::{WriteIntent, WriteOp};
use crate::resources::write;
use crate::server::problem::Problem;

/// What a batch of files compares with the store, and does not write.
#[derive(Default)]
pub(super) struct Unchanged {
    documents: Vec<WriteIntent>,
    /// What remains of the files of a host that has none any more.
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
        let mut files = FileChanges::new(&view, host, documents, overwrite);
        if self.document_count == 0 && !overwrite {
            self.unchanged.left = files.keep_all(&view, host);
        }
        if !owner.prune && !files.removed.is_empty() {
            // A later request must still find what to prune.
            files.record = None;
        }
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
        write::differing(&request.api, &request.principal, &view, documents)
    }
}
