//! The call about names.

use http::Method;
use torii_api_types::hostnames::HostnameList;

use super::api::decode;
use super::{ClientError, HttpRequest, RestClient};

impl RestClient {
    /// The names that applications may ask for.
    ///
    /// # Errors
    /// When they cannot be asked for.
    pub async fn names(&self) -> Result<HostnameList, ClientError> {
        let path = self.reading("/torii/names".to_owned());
        decode(&self.call(&HttpRequest::new(Method::GET, path)).await?)
    }
}
