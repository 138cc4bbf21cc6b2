//! Deletes several resources at once.

use http::Method;
use torii_api_types::resources::WriteResponse;
use torii_resource::ResourceKey;

use crate::api::decode_batch;
use crate::request::DELETE_ALL_PATH;
use crate::{BatchResponse, ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Deletes resources in one revision. Those that do not exist have no outcome.
    ///
    /// # Errors
    /// Fails if one of them may not be deleted, or the request fails.
    pub async fn delete_all(&self, keys: &[ResourceKey]) -> Result<BatchResponse, ClientError> {
        let request = HttpRequest::new(Method::POST, DELETE_ALL_PATH);
        decode_batch(&self.request(&request.json(&keys)?).await?)
    }

    /// Returns warnings about the references that deleting these resources would break.
    ///
    /// # Errors
    /// Fails if the caller may not read a resource or the request fails.
    pub async fn preview_delete(&self, keys: &[ResourceKey]) -> Result<Vec<String>, ClientError> {
        let request = HttpRequest::idempotent_post("/torii/delete-preview");
        let response: WriteResponse = self.call(request.json(&keys)?).await?;
        Ok(response.warnings)
    }
}
