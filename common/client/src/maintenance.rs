//! REST calls for store maintenance: audit log, backups, encryption keys and compaction.

use std::io::Write;

use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use torii_api_types::maintenance::StoreKeyList;
use torii_api_types::maintenance::{RestoreCommitRequest, RestoreResponse};
use torii_resource::Revision;

use super::api::decode;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Returns the next page of audit records after a revision.
    ///
    /// # Errors
    /// Fails if the request fails.
    // Generic because audit records are store types, and this crate does not depend on the store.
    pub async fn audit<Page: DeserializeOwned>(
        &self,
        after: Revision,
    ) -> Result<Page, ClientError> {
        let path = self.with_read_options(format!("/torii/audit?after={after}"));
        decode(&self.request(&HttpRequest::new(Method::GET, path)).await?)
    }

    /// Streams a backup to `output`.
    ///
    /// # Errors
    /// Fails if the request fails, the stream ends early, or writing to `output` fails.
    pub async fn save_backup(&self, output: &mut impl Write) -> Result<(), ClientError> {
        let request = HttpRequest::new(
            Method::GET,
            self.with_read_options("/torii/snapshot".to_owned()),
        );
        let (address, response) = self.open_stream(&request).await?;
        let invalid_response = |reason: String| ClientError::InvalidResponse {
            address: address.clone(),
            reason,
        };
        let mut body = response.into_body();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| invalid_response(error.to_string()))?;
            if let Some(data) = frame.data_ref() {
                output.write_all(data).map_err(|error| {
                    invalid_response(format!("failed to write the backup: {error}"))
                })?;
            }
        }
        Ok(())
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
        let request = HttpRequest {
            body: encode_json(commit)?,
            ..HttpRequest::new(Method::POST, format!("/torii/snapshot/{restore_id}"))
        };
        decode(&self.request(&request).await?)
    }

    /// Lists the store's encryption keys. With `rotate`, creates a new key first.
    ///
    /// # Errors
    /// Fails if the request is rejected, for example because a node is unreachable.
    pub async fn store_keys(&self, rotate: bool) -> Result<StoreKeyList, ClientError> {
        let method = if rotate { Method::POST } else { Method::GET };
        decode(
            &self
                .request(&HttpRequest::new(method, "/torii/keys"))
                .await?,
        )
    }

    /// Discards the history before a revision.
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn compact(&self, before: Revision) -> Result<(), ClientError> {
        let request = HttpRequest {
            idempotent: true,
            ..HttpRequest::new(Method::POST, format!("/torii/compact?before={before}"))
        };
        self.request(&request).await.map(drop)
    }
}

fn encode_json(value: &impl Serialize) -> Result<Bytes, ClientError> {
    let text = serde_json::to_vec(value).map_err(|error| ClientError::InvalidResponse {
        address: String::new(),
        reason: error.to_string(),
    })?;
    Ok(text.into())
}
