//! The xDS server for data plane proxies: the Aggregated Discovery Service (ADS), with both the
//! delta and the state-of-the-world variant.
//!
//! - [`Session`] is the state machine of one stream. It decides what to send, in which order, and
//!   how to handle NACKs. It is pure: it takes a [`SessionEvent`] and returns [`SessionAction`]s.
//! - [`AdsServer`] is the tonic I/O layer that runs the sessions.
//! - [`ProxyStatusTable`] exposes the sync status of each proxy to the rest of the zone.
//! - [`Admission`] authenticates proxies and provides their configuration. This crate does not deal
//!   with tokens, the store or rendering.
//!
//! # Example
//!
//! A proxy subscribes to clusters, receives one and ACKs it:
//!
//! ```
//! use std::sync::Arc;
//!
//! use torii_ads::{
//!     Acknowledgement, DesiredConfig, Session, SessionAction, SessionEvent, SessionRequest,
//!     XdsVariant,
//! };
//! use torii_proto::envoy::config::cluster::v3::Cluster;
//! use torii_render::{TypeUrl, XdsResource, XdsSnapshot};
//! use torii_core::Revision;
//!
//! let mut session = Session::new(XdsVariant::Delta);
//! session.handle(SessionEvent::Request(SessionRequest::new(TypeUrl::Cluster)));
//!
//! let mut snapshot = XdsSnapshot::new();
//! snapshot.insert(TypeUrl::Cluster, XdsResource::new("backend", &Cluster::default()));
//! let (revision, local_revision) = (Revision(7), Revision(3));
//! let desired = DesiredConfig { revision, local_revision, snapshot: Arc::new(snapshot), examination: None };
//! let actions = session.handle(SessionEvent::Desired(Arc::new(desired)));
//! let Some(SessionAction::Send(response)) = actions.first() else {
//!     panic!("a new cluster is sent immediately");
//! };
//! assert_eq!(response.upserts[0].name, "backend");
//!
//! let mut request = SessionRequest::new(TypeUrl::Cluster);
//! request.ack = Some(Acknowledgement { nonce: response.nonce, error: None });
//! session.handle(SessionEvent::Request(request));
//! assert_eq!(session.progress().acknowledged, Revision(7));
//! ```
//!
//! # Where decisions are made
//!
//! - When Envoy gets the index of a host with a table per path prefix: `session/path_tables.rs`.

mod access_log_pipe;
mod delta;
mod dp_features;
mod frames;
mod message;
pub mod metrics;
mod server;
mod service;
mod session;
mod sotw;
mod status;
mod stream;
mod subscription;

pub use access_log_pipe::access_log_path;
pub use dp_features::host_addresses;
pub use message::{
    Acknowledgement, AnsweredConfig, DesiredConfig, Examination, Feedback, ProxyEvent,
    ProxyProgress, Rejection, SessionAction, SessionEvent, SessionRequest, SessionResponse, Timer,
    TrialOutcome,
};
pub use server::{Admission, AdsServer, FirstRequest, ProxyStream};
pub use service::AdsService;
pub use session::{DEFAULT_WARMING_TIMEOUT, Session, XdsVariant};
pub use status::{
    AccessRevoked, DisconnectReason, ProxyReporter, ProxyStatus, ProxyStatusTable, ResponseTotals,
};
pub use stream::{forwarded_error, request_error};
