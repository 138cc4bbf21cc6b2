//! The format of the saved configuration.

use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use memchr::memmem;
use prost::Message;

use torii_proto::envoy::service::discovery::v3::Resource;

use super::accepted::SavedResource;
use crate::ProxyRequest;
use crate::bootstrap_patch::update_process;

/// A bootstrap and the xDS resources that Envoy accepted. It holds private keys, so `Debug` omits
/// its content.
#[derive(Clone, Message)]
#[prost(skip_debug)]
pub(crate) struct SavedConfig {
    /// The settings of the proxy that the zone's configuration depends on.
    #[prost(string, tag = "1")]
    settings: String,
    /// The directory of the sockets and pipes that the configuration refers to.
    #[prost(string, tag = "2")]
    socket_dir: String,
    /// The patched bootstrap, as JSON.
    #[prost(string, tag = "3")]
    pub(crate) bootstrap: String,
    /// When the zone last confirmed it, in Unix seconds. 0 if the configuration was not read from a file.
    #[prost(int64, tag = "4")]
    pub(crate) saved_at: i64,
    #[prost(message, repeated, tag = "5")]
    resources: Vec<Resource>,
    /// Listeners that a stricter version has replaced, although Envoy rejected that version.
    #[prost(message, repeated, tag = "6")]
    superseded: Vec<Resource>,
    /// The `system_version_info` of the zone's last response.
    #[prost(string, tag = "7")]
    pub(super) version: String,
    /// The name of the proxy.
    #[prost(string, tag = "8")]
    pub(super) name: String,
}

impl std::fmt::Debug for SavedConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SavedConfig({} resources)", self.resources.len())
    }
}

impl SavedConfig {
    /// Returns an empty configuration for the process of `request`.
    pub(crate) fn new(request: &ProxyRequest) -> Self {
        let metadata = &request.dynamic_metadata;
        let settings = serde_json::json!([
            request.dataplane_resource,
            request.dns_port,
            request.access_log_socket_path.is_empty(),
            metadata.get("torii.addresses"),
            metadata.contains_key("torii.trafficPipe"),
        ]);
        Self {
            settings: settings.to_string(),
            name: request.name.clone(),
            socket_dir: request.workdir.clone(),
            ..Self::default()
        }
    }

    /// Decodes a file, and adapts it to the process of `request`.
    ///
    /// # Errors
    /// Returns why this process cannot use it.
    pub(crate) fn load(mut bytes: Vec<u8>, request: &ProxyRequest) -> Result<Self, &'static str> {
        const UNKNOWN_FORMAT: &str = "another version of Torii saved it in an unknown format";
        let own = Self::new(request);
        let mut saved = Self::decode(bytes.as_slice()).map_err(|_| UNKNOWN_FORMAT)?;
        if saved.settings != own.settings {
            return Err("the proxy's resource or flags have changed since it was saved");
        }
        if saved.socket_dir != own.socket_dir {
            // Paths occur at any depth of nested messages. With the same length, replacing them
            // changes no length prefix.
            if saved.socket_dir.len() != own.socket_dir.len()
                || !Path::new(&saved.socket_dir).is_absolute()
            {
                return Err("it was saved with another --work-dir or TMPDIR");
            }
            let starts = Vec::from_iter(memmem::find_iter(&bytes, &saved.socket_dir));
            for start in starts {
                bytes[start..start + own.socket_dir.len()]
                    .copy_from_slice(own.socket_dir.as_bytes());
            }
            saved = Self::decode(bytes.as_slice()).map_err(|_| UNKNOWN_FORMAT)?;
        }
        saved.name = own.name;
        saved.bootstrap = update_process(&saved.bootstrap, request).ok_or(UNKNOWN_FORMAT)?;
        Ok(saved)
    }

    /// Returns when the configuration was saved, if it is from a file.
    pub(crate) fn saved_at(&self) -> Option<Timestamp> {
        Timestamp::from_second(self.saved_at)
            .ok()
            .filter(|_| self.saved_at != 0)
    }

    pub(super) fn take_resources(&mut self) -> Vec<SavedResource> {
        let saved = |is_superseded| {
            move |resource| SavedResource {
                resource: Arc::new(resource),
                is_superseded,
            }
        };
        let current = std::mem::take(&mut self.resources)
            .into_iter()
            .map(saved(false));
        let superseded = std::mem::take(&mut self.superseded)
            .into_iter()
            .map(saved(true));
        current.chain(superseded).collect()
    }

    pub(super) fn encode(mut self, resources: Vec<SavedResource>, now: Timestamp) -> Vec<u8> {
        self.saved_at = now.as_second();
        for saved in resources {
            let list = if saved.is_superseded {
                &mut self.superseded
            } else {
                &mut self.resources
            };
            list.push(Resource::clone(&saved.resource));
        }
        self.encode_to_vec()
    }
}
