//! `torii global init`.

use std::path::{Path, PathBuf};

use clap::Args;
use jiff::Timestamp;
use torii_cluster::init::init;
use torii_cluster::node_dir::{ClusterMember, is_node_name};

use crate::commands::initial_context;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::{ConnectionFlags, ContextFile};

const EXAMPLES: &str = "\
Example:
  torii global init --out cluster --node a=10.0.0.1 --node b=10.0.0.2 --node c=10.0.0.3

Copy each node's directory to its host and start the node:
  torii global run --dir cluster/a

Each directory contains seed.yaml, with the cluster's keys and admin token in plain text. The node deletes this file
after its first start. Delete any other copies yourself.

OUT/ca contains the cluster's CA and its private key; keep it safe. An admin context (addresses, CA and token) is added
to the context file, so `torii status` works right away. A single-node cluster does not need init.";

/// Create a directory for each node of a new cluster
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Init {
    /// Parent directory for the node directories
    #[arg(long, value_name = "DIR")]
    out: PathBuf,

    /// Node name and the IP address that it listens on (repeatable)
    #[arg(long = "node", value_name = "NAME=ADDRESS", required = true, value_parser = parse_member)]
    nodes: Vec<ClusterMember>,

    /// Name of the new context [default: global, or the name of the --out directory if global is
    /// taken]
    // Uses a distinct id because arguments with the id `context` complete to existing contexts.
    #[arg(id = "new_context", long = "context", value_name = "NAME")]
    context: Option<String>,

    /// Context file to add the context to [default: $XDG_CONFIG_HOME/torii/context.yaml, or
    /// ~/.config/torii/context.yaml]
    #[arg(long, value_name = "FILE", env = "TORII_CONFIG")]
    config_file: Option<PathBuf>,
}

impl Init {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        // Key generation is slow.
        let task = tokio::task::spawn_blocking(move || self.create(terminal));
        task.await
            .map_err(|error| Failure::Other(error.to_string()))?
    }

    fn create(&self, terminal: Terminal) -> Result<Exit, Failure> {
        let path = self.context_file();
        let name = ContextFile::update(&path, |file| {
            // Check the name before generating keys. Overwriting a context could lose a token that
            // is still needed.
            let name = new_context_name(self.context.as_deref(), &self.out, file).ok_or_else(|| {
                Failure::Usage(format!(
                    "--context: a context with that name already exists in {}; choose another name",
                    path.display()
                ))
            })?;
            let admin = init(&self.out, &self.nodes, Timestamp::now())
                .map_err(|error| Failure::Other(error.to_string()))?;
            let port = torii_global::config::API_PORT;
            let context =
                initial_context::build(&admin.addresses, port, &admin.ca_pem, &admin.token);
            file.contexts.insert(name.clone(), context);
            file.current = Some(name.clone());
            Ok::<_, Failure>(name)
        })?;
        for node in &self.nodes {
            print(&self.out.join(&node.name).display().to_string())?;
        }
        if let Some(warning) = even_size_warning(self.nodes.len()) {
            error::warn(&warning, terminal);
        }
        let note = format!("switched to context {name} in {}", path.display());
        error::note(&note, terminal);
        Ok(Exit::Success)
    }

    fn context_file(&self) -> PathBuf {
        let flags = ConnectionFlags {
            config_file: self.config_file.clone(),
            ..ConnectionFlags::default()
        };
        flags.path()
    }
}

/// Returns a warning for even cluster sizes, which tolerate no more failures than a cluster with
/// one node fewer.
fn even_size_warning(nodes: usize) -> Option<String> {
    match nodes {
        2 => Some(
            "a two-node cluster cannot accept writes if either node is down; use three nodes or one"
                .to_owned(),
        ),
        even if even > 2 && even.is_multiple_of(2) => Some(format!(
            "a cluster of {even} nodes tolerates {} failed node(s), the same as a cluster of {}; add or remove one node",
            (even - 1) / 2,
            even - 1
        )),
        _ => None,
    }
}

/// Returns the requested context name or the first free default name, or `None` if it is taken.
fn new_context_name(requested: Option<&str>, out: &Path, file: &ContextFile) -> Option<String> {
    let dir = out.file_name().and_then(|name| name.to_str());
    let defaults = ["global"].into_iter().chain(dir);
    let names: Vec<&str> =
        requested.map_or_else(|| defaults.collect(), |requested| vec![requested]);
    let mut free = names
        .into_iter()
        .filter(|name| !file.contexts.contains_key(*name));
    free.next().map(str::to_owned)
}

pub(in crate::commands) fn parse_member(text: &str) -> Result<ClusterMember, String> {
    let (name, address) = text
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or_else(|| format!("invalid node {text:?}: expected NAME=ADDRESS, e.g. a=10.0.0.1"))?;
    if !is_node_name(name) {
        return Err(format!(
            "invalid node name {name:?}: use only lowercase letters, digits and '-'"
        ));
    }
    Ok(ClusterMember {
        name: name.to_owned(),
        address: address.parse().map_err(|_| {
            format!("{address:?} is not an IP address; hostnames are not allowed because their resolution can change")
        })?,
    })
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn second_context_is_named_after_output_dir() {
        let mut file = ContextFile::default();
        let mut add_context = |requested| {
            let name = new_context_name(requested, Path::new("/tmp/cluster"), &file)?;
            file.contexts
                .insert(name.clone(), torii_client::context::Context::default());
            Some(name)
        };
        assert_eq!(add_context(None).as_deref(), Some("global"));
        assert_eq!(add_context(Some("global")), None);
        assert_eq!(add_context(None).as_deref(), Some("cluster"));
        assert_eq!(add_context(None), None);
        assert_eq!(add_context(Some("two")).as_deref(), Some("two"));
    }

    #[tokio::test]
    async fn concurrent_inits_keep_both_contexts() {
        let dir = tempfile::tempdir().unwrap();
        let init = |name: &str| {
            let init = Init {
                out: dir.path().join(name),
                nodes: vec![parse_member("a=127.0.0.1").unwrap()],
                context: Some(name.to_owned()),
                config_file: Some(dir.path().join("context.yaml")),
            };
            init.run(Terminal::detect())
        };
        let (first, second) = tokio::join!(init("one"), init("other"));
        first.and(second).unwrap();
        let file = ContextFile::load(&dir.path().join("context.yaml")).unwrap();
        assert_eq!(Vec::from_iter(file.contexts.keys()), ["one", "other"]);
    }

    #[test]
    fn even_cluster_size_warns() {
        assert_eq!([1, 3, 5].map(even_size_warning), [None, None, None]);
        assert!(
            even_size_warning(2)
                .unwrap()
                .contains("either node is down")
        );
        let four = even_size_warning(4).unwrap();
        assert!(
            four.contains("tolerates 1 failed") && four.contains("cluster of 3"),
            "{four}"
        );
    }

    #[test]
    fn parse_member_requires_name_and_ip() {
        let node = parse_member("a=10.0.0.1").unwrap();
        assert_eq!(
            (node.name.as_str(), node.address),
            ("a", IpAddr::from([10, 0, 0, 1]))
        );
        for invalid in [
            "a",
            "=10.0.0.1",
            "a=localhost",
            "../a=10.0.0.1",
            "A=10.0.0.1",
        ] {
            assert!(parse_member(invalid).is_err(), "{invalid}");
        }
    }
}
