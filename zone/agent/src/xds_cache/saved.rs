//! The saved configuration, and whether a process can use it.

use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use memchr::memmem;
use prost::Message;

use super::accepted::SavedResource;
use crate::ProxyRequest;
use crate::bootstrap_patch::update_process;

/// The bootstrap, and what the saved resources were made for. `Debug` omits the content.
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
    /// The `system_version_info` of the zone's last response.
    #[prost(string, tag = "7")]
    pub(super) version: String,
    /// The name of the proxy.
    #[prost(string, tag = "8")]
    pub(super) name: String,
    /// The versions and the properties of the host for which the zone made the bootstrap.
    #[prost(string, tag = "9")]
    bootstrap_inputs: String,
}

impl std::fmt::Debug for SavedConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SavedConfig({})", self.name)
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

    /// Adapts the content of a file to the process of `request`.
    ///
    /// # Errors
    /// Returns why this process cannot use it.
    pub(crate) fn adapt(
        &mut self,
        resources: &mut [SavedResource],
        request: &ProxyRequest,
    ) -> Result<(), &'static str> {
        let current = Self::new(request);
        if self.settings != current.settings {
            return Err("the proxy's resource or flags have changed since it was saved");
        }
        if self.socket_dir != current.socket_dir {
            // Paths occur at any depth of nested messages. With the same length, replacing them
            // changes no length prefix.
            if self.socket_dir.len() != current.socket_dir.len()
                || !Path::new(&self.socket_dir).is_absolute()
            {
                return Err("it was saved with another --work-dir or TMPDIR");
            }
            let finder = memmem::Finder::new(&self.socket_dir);
            for saved in resources {
                let Some(body) = &mut Arc::make_mut(&mut saved.resource).resource else {
                    continue;
                };
                let starts: Vec<_> = finder.find_iter(&body.value).collect();
                for start in starts {
                    body.value[start..start + current.socket_dir.len()]
                        .copy_from_slice(current.socket_dir.as_bytes());
                }
            }
            self.bootstrap = self
                .bootstrap
                .replace(&self.socket_dir, &current.socket_dir);
        }
        self.socket_dir = current.socket_dir;
        self.name = current.name;
        self.bootstrap = update_process(&self.bootstrap, request)
            .ok_or("another version of Torii saved it in an unknown format")?;
        Ok(())
    }

    /// Stores the bootstrap with which the zone has answered `request`.
    pub(crate) fn set_bootstrap(&mut self, bootstrap: String, request: &ProxyRequest) {
        self.bootstrap = bootstrap;
        self.bootstrap_inputs = bootstrap_inputs(request);
    }

    /// Returns whether the bootstrap was made for the versions and the host of `request`.
    pub(crate) fn has_bootstrap_for(&self, request: &ProxyRequest) -> bool {
        self.bootstrap_inputs == bootstrap_inputs(request)
    }

    /// Returns when the configuration was saved, if it is from a file.
    pub(crate) fn saved_at(&self) -> Option<Timestamp> {
        if self.saved_at == 0 {
            return None;
        }
        Timestamp::from_second(self.saved_at).ok()
    }
}

fn bootstrap_inputs(request: &ProxyRequest) -> String {
    let inputs = serde_json::json!([
        request.version,
        request.features,
        request.resources.max_heap_size_bytes,
        request.system_ca_path,
        request.ipv6_enabled,
    ]);
    inputs.to_string()
}
