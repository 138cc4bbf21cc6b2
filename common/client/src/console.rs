//! The request for a login link of the console.

use torii_api_types::console::LoginLink;

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Returns a single-use login link, and the URL of the node at which it is valid.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn login_link(&self) -> Result<(String, LoginLink), ClientError> {
        let response = self
            .request(&HttpRequest::idempotent_post("/gui/links"))
            .await?;
        let link = response.decode()?;
        Ok((response.address, link))
    }
}
