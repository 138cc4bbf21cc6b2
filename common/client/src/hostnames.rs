//! REST call for mesh hostnames.

use http::Method;
use torii_api_types::hostnames::HostnameList;

use super::api::decode;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// Lists the hostnames that applications can resolve.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn hostnames(&self) -> Result<HostnameList, ClientError> {
        let path = self.with_read_options("/torii/hostnames".to_owned());
        decode(&self.request(&HttpRequest::new(Method::GET, path)).await?)
    }
}
