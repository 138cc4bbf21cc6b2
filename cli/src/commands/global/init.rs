//! `torii global init`.

use std::path::{Path, PathBuf};

use clap::Args;
use jiff::Timestamp;
use torii_global::init;
use torii_global::node_dir::{ClusterMember, is_node_name};

use crate::commands::initial_context;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::{ConnectionFlags, ContextFile};

const EXAMPLES: &str = "\
Examples:
  torii global init --out cluster --node a=10.0.0.1 --node b=10.0.0.2 --node c=10.0.0.3

Every node then starts from its folder, on its own machine:
  torii global run --dir cluster/a

Until a node's first start is done, its folder has the keys and the admin's token of the whole cluster in clear text, in
seed.yaml; the node deletes that file then. Delete copies of the folder yourself.

The folder OUT/ca has the cluster's CA with its key: keep it safe. The way in for the operator (addresses, CA,
admin token) is added to the context file, so that `torii status` works at once. A cluster of one node needs no init.";

/// Write a folder for each node of a new cluster
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Init {
    /// Folder for the nodes' folders
    #[arg(long, value_name = "FOLDER")]
    out: PathBuf,

    /// A node: its name, and the IP address that all its ports listen on (repeatable)
    #[arg(long = "node", value_name = "NAME=ADDRESS", required = true, value_parser = member)]
    nodes: Vec<ClusterMember>,

    /// Name of the new context [default: global, or that of the folder when there is a global already]
    // An id of its own: where an argument is called `context`, those that there are complete it.
    #[arg(id = "new_context", long = "context", value_name = "NAME")]
    context: Option<String>,

    /// Context file to add it to. Default: $XDG_CONFIG_HOME/torii/context.yaml, else ~/.config/torii/context.yaml
    #[arg(long, value_name = "FILE", env = "TORII_CONFIG")]
    config_file: Option<PathBuf>,
}

impl Init {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        // Keys take their time.
        let made = tokio::task::spawn_blocking(move || self.make(terminal));
        made.await
            .map_err(|error| Failure::Other(error.to_string()))?
    }

    fn make(&self, terminal: Terminal) -> Result<Exit, Failure> {
        let path = self.context_file();
        let name = ContextFile::change(&path, |file| {
            // Before any key is made: somebody may still need the old one's token.
            let name = new_name(self.context.as_deref(), &self.out, file).ok_or_else(|| {
                Failure::Usage(format!(
                    "--context: {} has a context of that name already; choose another one",
                    path.display()
                ))
            })?;
            let operator = init(&self.out, &self.nodes, Timestamp::now())
                .map_err(|error| Failure::Other(error.to_string()))?;
            let port = torii_global::config::API_PORT;
            let context = initial_context::context(
                &operator.addresses,
                port,
                &operator.ca_pem,
                &operator.token,
            );
            file.contexts.insert(name.clone(), context);
            file.current = Some(name.clone());
            Ok::<_, Failure>(name)
        })?;
        for node in &self.nodes {
            print(&self.out.join(&node.name).display().to_string())?;
        }
        if let Some(warning) = idle(self.nodes.len()) {
            error::warn(&warning, terminal);
        }
        let note = format!("context {name} in {} is current", path.display());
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

/// A sentence about a number of nodes of which one is of no use: a majority has to be there.
fn idle(nodes: usize) -> Option<String> {
    match nodes {
        2 => Some(
            "with two nodes nothing can be written when either is away: have three, or one"
                .to_owned(),
        ),
        even if even > 2 && even.is_multiple_of(2) => Some(format!(
            "{even} nodes go on when {} of them are away, and so do {}: have one more, or one less",
            (even - 1) / 2,
            even - 1
        )),
        _ => None,
    }
}

/// The name of the new context: the one that is asked for, or the first usual one that is free. `None`: it is taken.
fn new_name(asked: Option<&str>, out: &Path, file: &ContextFile) -> Option<String> {
    let folder = out.file_name().and_then(|name| name.to_str());
    let usual = ["global"].into_iter().chain(folder);
    let names: Vec<&str> = asked.map_or_else(|| usual.collect(), |asked| vec![asked]);
    let mut free = names
        .into_iter()
        .filter(|name| !file.contexts.contains_key(*name));
    free.next().map(str::to_owned)
}

pub(super) fn member(text: &str) -> Result<ClusterMember, String> {
    let (name, address) = text
        .split_once('=')
        .filter(|(name, _)| !name.is_empty())
        .ok_or_else(|| format!("{text:?} is not of the form NAME=ADDRESS, e.g. a=10.0.0.1"))?;
    if !is_node_name(name) {
        return Err(format!(
            "{name:?}: a node's name has lower-case letters, digits and '-' only"
        ));
    }
    Ok(ClusterMember {
        name: name.to_owned(),
        address: address.parse().map_err(|_| {
            format!("{address:?} is not an IP address; a host name may change its meaning")
        })?,
    })
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn a_second_global_is_named_after_its_folder() {
        let mut file = ContextFile::default();
        let mut take = |asked| {
            let name = new_name(asked, Path::new("/tmp/cluster"), &file)?;
            file.contexts
                .insert(name.clone(), torii_client::context::Context::default());
            Some(name)
        };
        assert_eq!(take(None).as_deref(), Some("global"));
        assert_eq!(take(Some("global")), None);
        assert_eq!(take(None).as_deref(), Some("cluster"));
        assert_eq!(take(None), None);
        assert_eq!(take(Some("two")).as_deref(), Some("two"));
    }

    #[tokio::test]
    async fn contexts_that_are_added_meanwhile_stay() {
        let folder = tempfile::tempdir().unwrap();
        let init = |name: &str| {
            let init = Init {
                out: folder.path().join(name),
                nodes: vec![member("a=127.0.0.1").unwrap()],
                context: Some(name.to_owned()),
                config_file: Some(folder.path().join("context.yaml")),
            };
            init.run(Terminal::detect())
        };
        let (one, other) = tokio::join!(init("one"), init("other"));
        one.and(other).unwrap();
        let file = ContextFile::load(&folder.path().join("context.yaml")).unwrap();
        assert_eq!(Vec::from_iter(file.contexts.keys()), ["one", "other"]);
    }

    #[test]
    fn a_node_that_makes_nothing_safer_is_told() {
        assert_eq!([1, 3, 5].map(idle), [None, None, None]);
        assert!(idle(2).unwrap().contains("either is away"));
        let four = idle(4).unwrap();
        assert!(
            four.contains("1 of them") && four.contains("so do 3"),
            "{four}"
        );
    }

    #[test]
    fn a_node_is_a_name_and_an_ip_address() {
        let node = member("a=10.0.0.1").unwrap();
        assert_eq!(
            (node.name.as_str(), node.address),
            ("a", IpAddr::from([10, 0, 0, 1]))
        );
        for wrong in [
            "a",
            "=10.0.0.1",
            "a=localhost",
            "../a=10.0.0.1",
            "A=10.0.0.1",
        ] {
            assert!(member(wrong).is_err(), "{wrong}");
        }
    }
}
