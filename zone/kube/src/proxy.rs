//! Builds the proxy container of a gateway pod or a sidecar.

mod annotations;
mod container;
mod settings;

pub(crate) use annotations::ProxyAnnotations;
pub(crate) use container::{
    CA_FILE, IDENTITY_DIR, PROXY_UID, ProxyContainer, READINESS_PORT, STOP_TIMEOUT_SECS,
    TOKEN_FILE, field_env_var, mount,
};
pub(crate) use settings::ProxySettings;
