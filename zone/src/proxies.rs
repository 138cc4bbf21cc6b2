//! Proxy lifecycle: bootstrap, authentication, registration and deregistration.

pub(crate) mod admin_stream;
pub(crate) mod admission;
pub(crate) mod attestation;
pub(crate) mod authn;
pub(crate) mod aux_stream;
pub(crate) mod bootstrap;
pub(crate) mod expected;
pub(crate) mod grace_period;
pub(crate) mod instance_id;
pub(crate) mod inventory;
pub(crate) mod registration;
pub(crate) mod rejections;
pub(crate) mod report;
pub(crate) mod stream_quota;
pub(crate) mod token_exchange;
pub(crate) mod token_renewal;
pub(crate) mod unready;
