//! xDS for data plane proxies: the aggregated discovery service, delta first, state of the world for clients that ask it.
//!
//! [`Session`] decides: what a proxy gets, in which order, what waits for what, what is rejected and left alone. It is
//! pure: an [`SessionEvent`] goes in, [`SessionAction`]s come out. [`AdsServer`] is the thin tonic shell around it, [`ProxyStatusTable`] is
//! where the rest of the zone reads how far each proxy is. Who may connect and what a proxy shall hold come in through
//! [`Admission`]: this crate knows no tokens, no store and no generators.
//!
//! A proxy that has asked for its clusters gets one, and accepts it:
//!
//! ```
//! use std::sync::Arc;
//!
//! use torii_ads::{Acknowledgement, Desired, Dialect, Session, SessionAction, SessionEvent, SessionRequest};
//! use torii_proto::envoy::config::cluster::v3::Cluster;
//! use torii_render::{Part, Parts, TypeUrl};
//! use torii_resource::Revision;
//!
//! let mut session = Session::new(Dialect::Delta);
//! session.handle(SessionEvent::Request(SessionRequest::new(TypeUrl::Cluster)));
//!
//! let mut parts = Parts::new();
//! parts.insert(TypeUrl::Cluster, Part::new("backend", &Cluster::default()));
//! let desired = Desired { revision: Revision(7), parts: Arc::new(parts) };
//! let actions = session.handle(SessionEvent::Desired(Arc::new(desired)));
//! let Some(SessionAction::Send(response)) = actions.first() else {
//!     panic!("nothing stands in the way of a new cluster");
//! };
//! assert_eq!(response.upserts[0].name, "backend");
//!
//! let mut request = SessionRequest::new(TypeUrl::Cluster);
//! request.answer = Some(Acknowledgement { nonce: response.nonce, error: None });
//! session.handle(SessionEvent::Request(request));
//! assert_eq!(session.standing().acknowledged, Revision(7));
//! ```

mod access_log_pipe;
mod delta;
mod dp_features;
mod frames;
mod lrs_extension;
mod message;
pub mod metrics;
mod server;
mod service;
mod session;
mod sotw;
mod status;
mod stream;

pub use access_log_pipe::access_log_path;
pub use lrs_extension::{ExtraEndpointStats, supplement};
pub use message::{
    Acknowledgement, DesiredConfig, ProxyEvent, ProxyProgress, Rejection, SessionAction,
    SessionEvent, SessionRequest, SessionResponse, Timer,
};
pub use server::{Admission, AdsServer, FirstRequest, ProxyStream};
pub use service::AdsService;
pub use session::{DEFAULT_HOLD, Session, XdsVariant};
pub use status::{DisconnectReason, ProxyReporter, ProxyStatus, ProxyStatusTable};
