//! `torii generate`: issues tokens.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};

use crate::error::{Exit, Failure};
use crate::output::Terminal;

mod dataplane_token;
mod user_token;
pub(super) mod zone_token;

/// Issue tokens
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(
    after_help = "Examples:\n  torii generate zone-token --zone east > east.token\n  torii generate dataplane-token --dataplane-file gateway.yaml > gateway.token"
)]
pub(crate) struct Generate {
    #[command(subcommand)]
    command: GenerateSubcommand,
}

#[derive(Debug, Subcommand)]
enum GenerateSubcommand {
    #[command(name = "zone-token")]
    Zone(zone_token::ZoneToken),
    #[command(name = "dataplane-token")]
    Dataplane(dataplane_token::DataplaneToken),
    #[command(name = "user-token")]
    User(user_token::UserToken),
}

impl Generate {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            GenerateSubcommand::Zone(token) => token.run(terminal).await,
            GenerateSubcommand::Dataplane(token) => token.run(terminal).await,
            GenerateSubcommand::User(token) => token.run(terminal).await,
        }
    }
}

/// Parses the `key=value` argument of `--tag`.
fn parse_tag(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() && !value.is_empty() => {
            Ok((key.to_owned(), value.to_owned()))
        }
        _ => Err(format!(
            "invalid tag {text:?}: expected key=value, e.g. kuma.io/service=web"
        )),
    }
}

/// Groups values by key, preserving their order.
fn group_by_key(tags: &[(String, String)]) -> BTreeMap<String, Vec<String>> {
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (key, value) in tags {
        groups.entry(key.clone()).or_default().push(value.clone());
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_tag_key_has_multiple_values() {
        let tags: Vec<_> = ["kuma.io/service=web", "kuma.io/service=api", "a=b=c"]
            .map(|text| parse_tag(text).unwrap())
            .into();
        let groups = group_by_key(&tags);
        assert_eq!(groups["kuma.io/service"], ["web", "api"]);
        assert_eq!(groups["a"], ["b=c"]);
        assert!(parse_tag("=x").is_err() && parse_tag("x=").is_err() && parse_tag("x").is_err());
    }
}
