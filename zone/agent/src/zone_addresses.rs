//! The addresses of a zone's control planes, of which one is the leader.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use http::Uri;

use crate::DataplaneError;

/// One or more HTTPS URLs, and which of them is in use. Clones share that choice, so that all streams
/// of a proxy go to the same control plane.
#[derive(Clone, Debug)]
pub(crate) struct ZoneAddresses {
    urls: Arc<[Uri]>,
    current: Arc<AtomicUsize>,
}

impl ZoneAddresses {
    /// Starts with the first URL.
    ///
    /// # Errors
    /// Fails if there is none, or if one is not an HTTPS URL.
    pub(crate) fn new(urls: &[Uri]) -> Result<Self, DataplaneError> {
        let is_invalid = |url: &&Uri| url.scheme_str() != Some("https") || url.host().is_none();
        let reason = match urls.iter().find(is_invalid) {
            Some(url) => format!("{url} is not an HTTPS URL such as https://127.0.0.1:5678"),
            None if urls.is_empty() => "give the URL of the zone's xDS port".to_owned(),
            None => {
                return Ok(Self {
                    urls: urls.into(),
                    current: Arc::default(),
                });
            }
        };
        Err(DataplaneError::Flag {
            flag: "--cp-address",
            reason,
        })
    }

    pub(crate) fn current(&self) -> &Uri {
        &self.urls[self.current.load(Ordering::Relaxed)]
    }

    /// Returns all URLs, each with the index that [`Self::select`] takes.
    pub(crate) fn all(&self) -> impl Iterator<Item = (usize, &Uri)> {
        self.urls.iter().enumerate()
    }

    pub(crate) fn select(&self, index: usize) {
        self.current
            .store(index % self.urls.len(), Ordering::Relaxed);
    }

    /// Moves to the next URL, or back to the first.
    pub(crate) fn advance(&self) {
        self.select(self.current.load(Ordering::Relaxed) + 1);
    }
}

impl fmt::Display for ZoneAddresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let urls = self
            .urls
            .iter()
            .map(|url| url.to_string().trim_end_matches('/').to_owned());
        f.write_str(&urls.collect::<Vec<_>>().join(", "))
    }
}
