//! Generates `configuration.md` from the flags of the long-running `torii` commands.

use clap::Command;
use serde::de::DeserializeOwned;
use torii_global::config::GlobalFlags;
use torii_zone::config::ZoneFlags;

use torii_testing::cli_reference::{arguments, row, rows};
use torii_testing::reference_page::{check, code, table};

const INTRODUCTION: &str = "\
# Configuration

This page lists the settings of the control planes and the data plane agent. On Kubernetes, set
[Helm values](helm-values.md) instead. Torii takes each setting from the first of these sources that has it:

1. The command-line flag.
2. The environment variable. An empty variable counts as unset.
3. The key in the YAML file that `--config` names. `torii dp run` has no configuration file.
4. The default.

Lists from different sources are not merged. A list is comma-separated in a flag or variable, and a YAML sequence in the
file. An empty flag, such as `--san=`, replaces the file's list with an empty one.

A switch takes `true` or `false`. `--http` is short for `--http=true`, and `--http=false` overrides a variable or the file.

A duration is a sequence of numbers with units, such as `30s`, `1.5h` or `1h30m`. The units are `ns`, `us`, `ms`, `s`, `m`, `h`
and `d` (24 hours). A whole number without a unit means seconds. This applies to the flags of all commands, except
that `--valid-for` requires a unit. Durations in
resources and REST requests follow Kuma: they need a unit, and have none for days.

Torii reads the file once, at startup, and rejects unknown keys. This is an example for `torii zone run --config zone.yaml`:";

const EXAMPLE: &str = "\
name: east
address: 10.0.1.5
global-address:
  - grpcs://10.0.0.1:5685
  - grpcs://10.0.0.2:5685
global-ca-file: /etc/torii/global-ca.crt
token-file: /etc/torii/zone.token";

#[test]
fn page_is_up_to_date() {
    serde_saphyr::from_str::<ZoneFlags>(EXAMPLE).unwrap();
    let mut torii = torii_cli::command();
    torii.build();
    let run = |name| {
        let parent = torii.find_subcommand(name).unwrap();
        parent.find_subcommand("run").unwrap()
    };
    let columns = ["Flag", "Variable", "Default", "Description"];
    let blocks = [
        INTRODUCTION.to_owned(),
        format!("```yaml\n{EXAMPLE}\n```"),
        "## Global control plane\n\nSettings of [`torii global run`](cli.md#torii-global-run):"
            .to_owned(),
        settings::<GlobalFlags>(run("global")),
        "## Zone control plane\n\nSettings of [`torii zone run`](cli.md#torii-zone-run):"
            .to_owned(),
        settings::<ZoneFlags>(run("zone")),
        "## Data plane agent\n\nSettings of [`torii dp run`](cli.md#torii-dp-run):".to_owned(),
        table(columns, rows(run("dp"))),
    ];
    check("configuration.md", &blocks);
}

/// Renders the flags of `command`, with the matching keys of the configuration file type `File`.
fn settings<File: DeserializeOwned>(command: &Command) -> String {
    let is_key = |key: &&str| {
        let error = serde_json::from_value::<File>(serde_json::json!({ *key: null })).err();
        !error.is_some_and(|error| error.to_string().starts_with("unknown field"))
    };
    let rows = arguments(command).map(|argument| {
        let key = code(argument.get_long().filter(is_key));
        let [flag, variable, default, description] = row(argument);
        [key, flag, variable, default, description]
    });
    let columns = ["File key", "Flag", "Variable", "Default", "Description"];
    table(columns, rows)
}
