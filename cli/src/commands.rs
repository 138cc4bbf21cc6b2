//! One module per command. Each calls the REST API or a library and prints the result.

use crate::error::Failure;
use crate::output::{Terminal, error};
use torii_client::RestClient;
use torii_client::context::{ConnectionFlags, ControlPlaneTarget};

mod admin_token;
pub(crate) mod api_resources;
pub(crate) mod apply;
pub(crate) mod audit;
pub(crate) mod auth;
mod batch_arg;
mod ca;
pub(crate) mod completions;
pub(crate) mod console;
pub(crate) mod context;
pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod demo;
pub(crate) mod demo_app;
pub(crate) mod describe;
pub(crate) mod diff;
pub(crate) mod dp;
pub(crate) mod edit;
pub(crate) mod exec_child;
pub(crate) mod explain;
pub(crate) mod failures;
pub(crate) mod generate;
pub(crate) mod get;
pub(crate) mod global;
pub(crate) mod host;
mod initial_context;
pub(crate) mod inspect;
pub(crate) mod install;
mod join_cluster;
pub(crate) mod kind_arg;
mod kind_list;
pub(crate) mod login;
mod manifests;
mod members;
pub(crate) mod migrate;
pub(crate) mod plan;
mod proxy_arg;
mod resource_arg;
pub(crate) mod rollout;
pub(crate) mod run;
mod server_flags;
pub(crate) mod status;
pub(crate) mod test;
pub(crate) mod tokens;
pub(crate) mod top;
pub(crate) mod translate;
pub(crate) mod undo;
pub(crate) mod uninstall;
mod unprotected_arg;
pub(crate) mod version;
mod wait;
pub(crate) mod zone;

/// Creates a client for the control plane selected by the flags and the context file.
fn connect(flags: &ConnectionFlags, terminal: Terminal) -> Result<RestClient, Failure> {
    let target = ControlPlaneTarget::resolve(flags)?;
    for warning in &target.warnings {
        error::warn(warning, terminal);
    }
    let client = RestClient::new(&target)?.with_progress();
    Ok(match torii_client::context::node_cache_dir() {
        Some(dir) => client.with_node_cache(&dir),
        None => client,
    })
}
