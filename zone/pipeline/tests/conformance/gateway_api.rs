//! HTTPRoutes and GRPCRoutes with a real Envoy. Every request is also explained, and both must have
//! the expected outcome.

mod browser;
mod filters;
mod fixture;
mod hosts;
mod large_host;
mod manifests;
mod routing;
mod shared_host;
