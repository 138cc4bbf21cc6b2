//! The first start of a machine that joins a cluster: its certificate and its folder.

use std::net::IpAddr;
use std::path::Path;

use http::Uri;
use torii_auth::token::read_node;
use torii_global::config::{API_PORT, GlobalConfig};
use torii_global::members::join::{JoiningNode, moved};
use torii_global::node_dir::NodeDir;
use torii_runtime::clock;

use crate::error::Failure;
use torii_client::RestClient;
use torii_client::context::{ControlPlaneTarget, RedactedString};

/// Makes the node's folder if it is to join and has none yet. One that has is where its newest invitation says.
pub(super) async fn join(config: &mut GlobalConfig) -> Result<(), Failure> {
    let folder = config.folder();
    let (Some(at), Some(file)) = (&config.join, &config.token_file) else {
        return Ok(());
    };
    if NodeDir::exists(&folder) {
        tracing::info!(folder = %folder.display(), "this node has a folder already: it does not join again");
        let token = std::fs::read_to_string(file).unwrap_or_default();
        let known = NodeDir::read(&folder).map_err(|error| Failure::Other(error.to_string()))?;
        same_node(&token, &known.cluster.name, &config.data_dir)?;
        config.address = config
            .address
            .or_else(|| moved(&token, &folder, clock::now()));
        return Ok(());
    }
    let token = std::fs::read_to_string(file).map_err(|source| Failure::Read {
        path: file.clone(),
        source,
    })?;
    let other = |error: &dyn std::fmt::Display| Failure::Other(error.to_string());
    let newcomer = JoiningNode::new(&token).map_err(|error| other(&error))?;
    let address = newcomer.address();
    if config.address.is_some_and(|given| given != address) {
        return Err(Failure::Usage(format!(
            "--address: the token is for {address}; leave the flag out, or make a token for the other address"
        )));
    }
    let client = RestClient::new(&ControlPlaneTarget {
        addresses: vec![rest(at)?],
        ca: newcomer.ca().to_owned(),
        token: Some(RedactedString::new(&token)),
        warnings: Vec::new(),
        origin: None,
    })?;
    let admission = client.join(&newcomer.application()).await?;
    newcomer
        .settle(admission, &folder, &config.store())
        .map_err(|error| other(&error))?;
    tracing::info!(%at, folder = %folder.display(), "the cluster has given this node its certificate");
    Ok(())
}

/// Whether the invitation is for the node whose folder this is: it would start instead of the new one, with a cluster of its own.
fn same_node(token: &str, known: &str, data_dir: &Path) -> Result<(), Failure> {
    match read_node(token) {
        Ok(invited) if invited.node != known => Err(Failure::Usage(format!(
            "--join: the token is for node {}, and {} has node {known} already: give the new node a folder of its own, with --data-dir",
            invited.node,
            data_dir.display()
        ))),
        // A token that is gone or spent is of no use any more, and none is needed.
        _ => Ok(()),
    }
}

/// The REST API at `HOST[:PORT]`.
fn rest(at: &str) -> Result<Uri, Failure> {
    let port = |text: &str| text.parse::<u16>().is_ok();
    let authority = match at.parse::<IpAddr>() {
        Ok(IpAddr::V6(address)) => format!("[{address}]:{API_PORT}"),
        Err(_) if at.rsplit(':').next().is_some_and(port) => at.to_owned(),
        Ok(IpAddr::V4(_)) | Err(_) => format!("{at}:{API_PORT}"),
    };
    let uri = Uri::builder()
        .scheme("https")
        .authority(authority)
        .path_and_query("/");
    uri.build().map_err(|_| {
        Failure::Usage(format!(
            "--join: {at:?} is not of the form HOST[:PORT], e.g. 10.0.0.1"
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
    fn a_machine_that_has_another_node_does_not_start_that_one_instead() {
        let claims = NodeClaims {
            node: "d".to_owned(),
            address: [127, 0, 0, 14].into(),
            ca: String::new(),
        };
        let key = SigningKey::generate().unwrap();
        let hour = Duration::from_secs(3600);
        let token = issue(&claims, &key, 1, clock::now(), hour).unwrap();
        let folder = Path::new("/data");
        let Err(Failure::Usage(reason)) = same_node(&token, "global-1", folder) else {
            panic!("it is not refused");
        };
        assert!(reason.contains("node global-1") && reason.contains("--data-dir"));
        assert!(same_node(&token, "d", folder).is_ok());
        assert!(same_node("", "global-1", folder).is_ok());
    }

    #[test]
    fn the_port_of_the_rest_api_need_not_be_said() {
        for (given, wanted) in [
            ("10.0.0.1", "https://10.0.0.1:5682/"),
            ("10.0.0.1:7000", "https://10.0.0.1:7000/"),
            ("a.example.com", "https://a.example.com:5682/"),
            ("::1", "https://[::1]:5682/"),
            ("[::1]:7000", "https://[::1]:7000/"),
        ] {
            assert_eq!(rest(given).unwrap().to_string(), wanted);
        }
        assert!(rest("https://a").is_err());
    }
}
