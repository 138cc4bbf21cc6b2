//! The calls for the store itself: audit, backups, keys, history.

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
    /// Records of the audit after a revision: the next consecutive ones.
    ///
    /// # Errors
    /// When they cannot be asked for.
    // Generic because audit records are store types, and this crate does not depend on the store.
    pub async fn audit<Page: DeserializeOwned>(
        &self,
        after: Revision,
    ) -> Result<Page, ClientError> {
        let path = self.reading(format!("/torii/audit?after={after}"));
        decode(&self.call(&HttpRequest::new(Method::GET, path)).await?)
    }

    /// Writes a backup to `output`.
    ///
    /// # Errors
    /// When it cannot be asked for, ends early, or the output does not take it.
    pub async fn save(&self, output: &mut impl Write) -> Result<(), ClientError> {
        let call = HttpRequest::new(Method::GET, self.reading("/torii/snapshot".to_owned()));
        let (address, response) = self.open(&call).await?;
        let strange = |reason: String| ClientError::Strange {
            address: address.clone(),
            reason,
        };
        let mut body = response.into_body();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| strange(error.to_string()))?;
            if let Some(data) = frame.data_ref() {
                output
                    .write_all(data)
                    .map_err(|error| strange(format!("the backup cannot be written: {error}")))?;
            }
        }
        Ok(())
    }

    /// Lays a part of a backup aside; `part` is a backup itself.
    ///
    /// # Errors
    /// When it is refused.
    pub async fn stage(&self, restore: u64, number: u32, part: Vec<u8>) -> Result<(), ClientError> {
        let call = HttpRequest {
            body: Bytes::from(part),
            content_type: "application/octet-stream",
            ..HttpRequest::new(Method::PUT, format!("/torii/snapshot/{restore}/{number}"))
        };
        self.call(&call).await.map(drop)
    }

    /// Replaces everything by a backup whose parts are there.
    ///
    /// # Errors
    /// When it is refused, or it is unknown whether it was done.
    pub async fn install(
        &self,
        restore: u64,
        backup: &RestoreCommitRequest,
    ) -> Result<RestoreResponse, ClientError> {
        let call = HttpRequest {
            body: json(backup)?,
            ..HttpRequest::new(Method::POST, format!("/torii/snapshot/{restore}"))
        };
        decode(&self.call(&call).await?)
    }

    /// The keys that the store encrypts with; with `rotate` after making a new one.
    ///
    /// # Errors
    /// When it is refused, e.g. because a node cannot be reached.
    pub async fn keys(&self, rotate: bool) -> Result<StoreKeyList, ClientError> {
        let method = if rotate { Method::POST } else { Method::GET };
        decode(&self.call(&HttpRequest::new(method, "/torii/keys")).await?)
    }

    /// Forgets how everything was before a revision.
    ///
    /// # Errors
    /// When it is refused.
    pub async fn compact(&self, before: Revision) -> Result<(), ClientError> {
        let call = HttpRequest {
            idempotent: true,
            ..HttpRequest::new(Method::POST, format!("/torii/compact?before={before}"))
        };
        self.call(&call).await.map(drop)
    }
}

fn json(value: &impl Serialize) -> Result<Bytes, ClientError> {
    let text = serde_json::to_vec(value).map_err(|error| ClientError::Strange {
        address: String::new(),
        reason: error.to_string(),
    })?;
    Ok(text.into())
}
