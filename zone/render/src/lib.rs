//! From a mesh view to Envoy resources: one pure function per kind of proxy.
//!
//! PURE: no I/O, no clock, no randomness, no unordered maps: the same view gives the same bytes. What goes wrong in one
//! listener or route is reported in [`Rendered::errors`] and leaves the rest serving. Sessions, order and warming are not
//! here: a proxy's [`Parts`] say by name what depends on what.

mod bare;
mod egress;
mod explain;
mod gateway;
mod http;
mod inbound;
mod ingress;
mod interner;
mod json;
pub mod last_good;
mod lasting;
mod outbound;
mod part;
mod policy;
mod program;
mod proxy;
mod reach;
mod report;
mod scoped;
mod share;
mod switch;
pub mod tls;
mod tunnel;
mod wire;

pub use bare::without_logs;
pub use explain::{
    Answered, Author, BackendProblem, BackendTrace, Choice, ClientExplanation, ClientOutcome,
    ClientQuestion, ClientQuestionError, ClientScene, EditKind, EditTrace, EndpointTrace,
    ExplainQuestion, Explanation, Forwarded, GatewayRequest, HeaderLine, MirrorTrace,
    RequestLimits, RequestOutcome, RouteChoice, RouteStep, SeenRequest, TraceStep, UrlError, Which,
    WhichError, explain, explain_client,
};
pub use inbound::probe::{follow_probes, service_probes};
pub use interner::PartInterner;
pub use json::{ConfigDocument, PrivateKeys};
pub use lasting::{LastingTables, lasting_sidecar};
pub use outbound::resolver::NAMES_TABLE;
pub use part::{Part, PartError, PartVersion, Parts, Rendered, TypeUrl, XdsMessage};
pub use program::{Program, Resolver};
pub use proxy::egress::render_egress;
pub use proxy::gateway::render_gateway;
pub use proxy::ingress::render_ingress;
pub use proxy::renderer::{Own, OwnRenderer, ProxyIdentity, Renderer, ShapeRenderer, SharedParts};
pub use proxy::sidecar::{SidecarRenderer, render_sidecar};
pub use reach::name::service_of_cluster;
pub use scoped::{HostTables, ScopedListeners};
