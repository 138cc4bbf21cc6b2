//! REST call for mesh hostnames.

use torii_api_types::hostnames::HostnameList;

use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Lists the hostnames that applications can resolve.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn hostnames(&self) -> Result<HostnameList, ClientError> {
        let path = self.with_read_options("/torii/hostnames".to_owned());
        self.call(HttpRequest::get(path)).await
    }
}
