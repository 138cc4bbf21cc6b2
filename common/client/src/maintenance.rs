//! REST calls for store maintenance: audit log, backups, encryption keys and compaction.

use bytes::Bytes;
use http::Method;
use torii_api_types::audit::AuditPage;
use torii_api_types::maintenance::StoreKeyList;
use torii_api_types::maintenance::{
    RestoreCommitRequest, RestoreImpact, RestoreImpactRequest, RestoreResponse,
};
use torii_resource::Revision;

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Returns the next page of audit records after a revision.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn audit(&self, after: Revision) -> Result<AuditPage, ClientError> {
        let path = self.with_read_options(format!("/torii/audit?after={after}"));
        self.call(HttpRequest::get(path)).await
    }

    /// Downloads a backup.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn backup(&self) -> Result<Bytes, ClientError> {
        let path = self.with_read_options("/torii/snapshot".to_owned());
        let request = HttpRequest::get(path).without_size_limit();
        Ok(self.request(&request).await?.http.body)
    }

    /// Downloads the latest state as a backup, which does not count as the last backup.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn unrecorded_backup(&self) -> Result<Bytes, ClientError> {
        let request = HttpRequest::get("/torii/snapshot?record=false").without_size_limit();
        Ok(self.request(&request).await?.http.body)
    }

    /// Returns the zones and proxies that a restore would affect.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn restore_impact(
        &self,
        query: &RestoreImpactRequest,
    ) -> Result<RestoreImpact, ClientError> {
        let request = HttpRequest::idempotent_post("/torii/restore-impact");
        self.call(request.json(query)?).await
    }

    /// Uploads one part of a backup for a later restore. `part` is itself a valid backup.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn upload_backup_part(
        &self,
        restore_id: u64,
        number: u32,
        part: Vec<u8>,
    ) -> Result<(), ClientError> {
        let request = HttpRequest {
            body: Bytes::from(part),
            content_type: "application/octet-stream",
            ..HttpRequest::new(
                Method::PUT,
                format!("/torii/snapshot/{restore_id}/{number}"),
            )
        };
        self.request(&request).await.map(drop)
    }

    /// Replaces the store's contents with the uploaded backup.
    ///
    /// # Errors
    /// Fails if the request is rejected or its outcome is unknown.
    pub async fn commit_restore(
        &self,
        restore_id: u64,
        commit: &RestoreCommitRequest,
    ) -> Result<RestoreResponse, ClientError> {
        let request = HttpRequest::post(format!("/torii/snapshot/{restore_id}"));
        self.call(request.json(commit)?).await
    }

    /// Lists the store's encryption keys. With `rotate`, creates a new key first.
    ///
    /// # Errors
    /// Fails if the request is rejected, for example because a node is unreachable.
    pub async fn store_keys(&self, rotate: bool) -> Result<StoreKeyList, ClientError> {
        let method = if rotate { Method::POST } else { Method::GET };
        self.call(HttpRequest::new(method, "/torii/keys")).await
    }

    /// Reports why the control plane's state cannot be saved. An empty `failure` clears the report.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn put_recovery_failure(&self, failure: &str) -> Result<(), ClientError> {
        let request = HttpRequest::new(Method::PUT, "/torii/recovery-failure");
        self.request(&request.json(&failure)?).await.map(drop)
    }

    /// Reports which node or availability zone holds the quorum. An empty `warning` clears the report.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn put_placement_warning(&self, warning: &str) -> Result<(), ClientError> {
        let request = HttpRequest::new(Method::PUT, "/torii/placement-warning");
        self.request(&request.json(&warning)?).await.map(drop)
    }

    /// Discards the history before a revision.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn compact(&self, before: Revision) -> Result<(), ClientError> {
        let request = HttpRequest::idempotent_post(format!("/torii/compact?before={before}"));
        self.request(&request).await.map(drop)
    }
}
