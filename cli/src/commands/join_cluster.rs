//! Joins a new node to a cluster: obtains its certificate and creates its directory.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use http::Uri;
use torii_auth::token::read_node;
use torii_cluster::members::join::{JoiningNode, relocation_address};
use torii_cluster::node_dir::NodeDir;
use torii_cluster::{ClusterKind, store};
use torii_runtime::clock;

use crate::error::Failure;
use torii_client::RestClient;
use torii_client::context::{ControlPlaneTarget, RedactedString};

/// The settings with which a node of either control plane joins.
pub(super) struct JoinSettings<'a> {
    pub(super) kind: ClusterKind,
    /// The value of `--join`.
    pub(super) peer: Option<&'a str>,
    /// The port for a `peer` that has none.
    pub(super) default_port: u16,
    pub(super) token_file: Option<&'a Path>,
    /// The value of `--address`.
    pub(super) address: Option<IpAddr>,
    pub(super) data_dir: &'a Path,
    pub(super) node_dir: PathBuf,
    pub(super) store_dir: PathBuf,
}

/// Joins the cluster if `--join` is set and the node has no directory yet. Returns the node's
/// address, which an existing node takes from its latest join token unless `--address` is set.
pub(super) async fn join(config: JoinSettings<'_>) -> Result<Option<IpAddr>, Failure> {
    let kind = config.kind;
    let dir = config.node_dir;
    let (peer, file) = match (config.peer, config.token_file) {
        (Some(peer), Some(file)) => (peer, file),
        // Otherwise the node would start a cluster of its own.
        (Some(_), None) if !NodeDir::exists(&dir) => {
            return Err(Failure::Usage(format!(
                "--join requires {}, with a token from `torii {kind} members add`",
                kind.join_token_flag()
            )));
        }
        _ => return Ok(config.address),
    };
    if NodeDir::exists(&dir) {
        tracing::info!(dir = %dir.display(), "node directory exists; skipping join");
        let token = std::fs::read_to_string(file).unwrap_or_default();
        let existing = NodeDir::read(&dir).map_err(|error| Failure::Other(error.to_string()))?;
        ensure_same_node(&token, &existing.cluster.name, config.data_dir)?;
        return Ok(config
            .address
            .or_else(|| relocation_address(&token, &dir, clock::now())));
    }
    if store::has_data(&config.store_dir) {
        return Err(Failure::Usage(format!(
            "--join: {} has the data of an earlier node; move it aside, or use another --data-dir",
            config.store_dir.display()
        )));
    }
    let token = std::fs::read_to_string(file).map_err(|source| Failure::Read {
        path: file.to_owned(),
        source,
    })?;
    let to_failure = |error: &dyn std::fmt::Display| Failure::Other(error.to_string());
    let joining = JoiningNode::new(kind, &token).map_err(|error| to_failure(&error))?;
    let address = joining.address();
    if config
        .address
        .is_some_and(|configured| configured != address)
    {
        return Err(Failure::Usage(format!(
            "--address: the token was issued for {address}; remove the flag, or issue a token for the other address"
        )));
    }
    let target = ControlPlaneTarget {
        addresses: vec![api_url(peer, config.default_port)?],
        ca: joining.ca().to_owned(),
        token: Some(RedactedString::new(&token)),
        warnings: Vec::new(),
        origin: None,
    };
    // Raft traffic between nodes never uses a proxy either.
    let client = RestClient::via(&target, &torii_client::ConnectVia::Direct)?;
    let response = client.join(&joining.join_request()).await?;
    joining
        .write_node_dir(response, &dir, &config.store_dir)
        .map_err(|error| to_failure(&error))?;
    tracing::info!(%peer, dir = %dir.display(), "joined the cluster and received a node certificate");
    Ok(config.address)
}

/// Checks that the join token is for the node that owns the directory. Otherwise the existing node,
/// with its own cluster, would start instead of the new one.
fn ensure_same_node(token: &str, existing: &str, data_dir: &Path) -> Result<(), Failure> {
    match read_node(token) {
        Ok(claims) if claims.node != existing => Err(Failure::Usage(format!(
            "--join: the token is for node {}, but {} already contains node {existing}; use --data-dir to give the new node its own directory",
            claims.node,
            data_dir.display()
        ))),
        // A missing or used token is fine because the node has already joined.
        _ => Ok(()),
    }
}

/// Returns the REST API URL for `HOST[:PORT]`.
fn api_url(peer: &str, default_port: u16) -> Result<Uri, Failure> {
    let is_port = |text: &str| text.parse::<u16>().is_ok();
    let authority = match peer.parse::<IpAddr>() {
        Ok(IpAddr::V6(address)) => format!("[{address}]:{default_port}"),
        Err(_) if peer.rsplit(':').next().is_some_and(is_port) => peer.to_owned(),
        Ok(IpAddr::V4(_)) | Err(_) => format!("{peer}:{default_port}"),
    };
    let uri = Uri::builder()
        .scheme("https")
        .authority(authority)
        .path_and_query("/");
    uri.build().map_err(|_| {
        Failure::Usage(format!(
            "--join: invalid address {peer:?}: expected HOST[:PORT], e.g. 10.0.0.1"
        ))
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use torii_auth::token::issue;
    use torii_auth::{NodeClaims, SigningKey};

    use super::*;

    #[test]
    fn join_rejects_directory_of_another_node() {
        let claims = NodeClaims {
            node: "d".to_owned(),
            address: [127, 0, 0, 14].into(),
            ca: String::new(),
        };
        let key = SigningKey::generate().unwrap();
        let hour = Duration::from_secs(3600);
        let token = issue(&claims, &key, 1, clock::now(), hour).unwrap();
        let dir = Path::new("/data");
        let Err(Failure::Usage(reason)) = ensure_same_node(&token, "global-1", dir) else {
            panic!("expected a usage error");
        };
        assert!(reason.contains("node global-1") && reason.contains("--data-dir"));
        assert!(ensure_same_node(&token, "d", dir).is_ok());
        assert!(ensure_same_node("", "global-1", dir).is_ok());
    }

    #[test]
    fn api_url_defaults_to_rest_port() {
        for (peer, expected) in [
            ("10.0.0.1", "https://10.0.0.1:5682/"),
            ("10.0.0.1:7000", "https://10.0.0.1:7000/"),
            ("a.example.com", "https://a.example.com:5682/"),
            ("::1", "https://[::1]:5682/"),
            ("[::1]:7000", "https://[::1]:7000/"),
        ] {
            assert_eq!(api_url(peer, 5682).unwrap().to_string(), expected);
        }
        assert!(api_url("https://a", 5682).is_err());
    }
}
