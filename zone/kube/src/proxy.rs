//! The container in which a pod has its proxy: a gateway, or one beside an application. PURE.

mod annotations;
mod container;

pub(crate) use annotations::ProxyAnnotations;
pub(crate) use container::{
    CA, IDENTITY, ProxyContainer, READINESS_PORT, STOP, TOKEN, USER, field, mount,
};
