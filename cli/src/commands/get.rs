//! `torii get`.

use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use jiff::Timestamp;
use serde_json::{Value, json};
use torii_resource::kind::Descriptor;
use torii_resource::kinds::{Mesh, access_role};
use torii_resource::labels::LabelSelector;
use torii_resource::{Kind as _, ResourceKey};

use crate::error::{Exit, Failure};
use crate::output::error::{print_stderr, warn};
use crate::output::{OutputFormat, Terminal, print, print_document};
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;

use super::connect;
use super::edit::as_written;
use super::kind_arg::{confusable_with, has_placement, plural, read_failure};
use super::resource_arg::{ScopeArgs, locate, read, split};

mod column;
mod columns;
mod edge_columns;
mod gateway_columns;
mod hostnames;
mod live_state;
mod services;
pub(super) mod target;
mod watch;

use columns::{ZONES, render_table};
use target::{GetTarget, KindResources};

const EXAMPLES: &str = "\
Examples:
  torii get gateways
  torii get httproute shop -n sales -o yaml   print in a form that `torii apply -f` accepts
  torii get dataplanes --all-meshes -o wide
  torii get gateways,httproutes --watch
  torii get all
  torii get all -A -l torii.io/owner=shop     list what `torii apply --owner shop` applied
  torii get gateway edge --revision 1207
  torii get zones -o json
  torii get services                          list services, their zones, and how many of their proxies are online
  torii get hostnames                         list mesh hostnames and their VIPs, in all meshes unless -m is set

`torii api-resources` lists the kinds. STATUS is the state that `torii status` shows. A Dataplane has the status no-proxy
if its zone neither has nor expects a proxy for it, as for an application without a sidecar.";

/// List or show resources
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Get {
    /// Resource kind (e.g. httproutes or HTTPRoute), comma-separated kinds, KIND/NAME, all,
    /// services, or hostnames
    #[arg(value_name = "KIND")]
    kind: String,

    /// Resource name [default: all resources of the kind]
    #[arg(value_name = "NAME")]
    name: Option<String>,

    #[command(flatten)]
    scope: ScopeArgs,

    /// List resources in all meshes
    #[arg(short = 'A', long, conflicts_with = "name")]
    all_meshes: bool,

    /// List only resources whose labels match, e.g. 'team=shop,env notin (dev,test),!canary'
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    selector: Option<LabelSelector>,

    /// Watch for changes; with -o json or yaml, deleted resources have a deletedByRevision field
    #[arg(short, long, conflicts_with_all = ["revision", "stale"])]
    watch: bool,

    /// Read as of this revision; `torii audit KIND NAME` lists revisions
    #[arg(long, value_name = "REVISION")]
    revision: Option<u64>,

    /// Read from a single node, which may be behind; works without a quorum
    #[arg(long)]
    stale: bool,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: GetFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Output format of `torii get`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum GetFormat {
    /// Human-readable table
    #[default]
    Table,
    /// Table with additional columns
    Wide,
    /// One KIND/NAME per line
    Name,
    /// JSON
    Json,
    /// YAML, as accepted by `torii apply -f`
    Yaml,
}

impl Get {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let (kind, name) = split(&self.kind, self.name.as_deref())?;
        if name.is_some() && self.selector.is_some() {
            let reason = "a name and --selector exclude each other; remove one";
            return Err(Failure::Usage(reason.to_owned()));
        }
        let kind = kind.to_ascii_lowercase();
        if ["rollout", "rollouts"].contains(&kind.as_str()) {
            let reason = "rollouts are not resources; run `torii rollout list`";
            return Err(Failure::Usage(reason.to_owned()));
        }
        if hostnames::KIND_ALIASES.contains(&kind.as_str()) {
            let mesh = if self.all_meshes {
                None
            } else {
                self.scope.mesh_arg.explicit()
            };
            let (client, format) = self.prepare_derived("hostnames", mesh, terminal).await?;
            return hostnames::show(&client, mesh, name, format).await;
        }
        if services::KIND_ALIASES.contains(&kind.as_str()) {
            if self.revision.is_some() {
                let reason = "services have no history; remove --revision";
                return Err(Failure::Usage(reason.to_owned()));
            }
            let mesh = (!self.all_meshes).then_some(self.scope.mesh_arg.mesh());
            let (client, format) = self.prepare_derived("services", mesh, terminal).await?;
            return services::show(&client, mesh, name, format).await;
        }
        let target = GetTarget::parse(&self.kind, self.name.as_deref())?;
        let client = connect(&self.connection, terminal)?
            .at_revision(self.revision)
            .stale(self.stale);
        // Read the revision first, so that a concurrent change is shown twice rather than missed.
        let from = if self.watch {
            Some(client.revision().await?)
        } else {
            None
        };
        let mut found = self.fetch(&client, &target).await?;
        if self.shows_current_state()
            && let Err(error) = live_state::add(&client, &mut found).await
        {
            warn(&format!("failed to read the status: {error}"), terminal);
        }
        self.show(&target, &found)?;
        if let [(kind, resources)] = &found[..]
            // Every mesh has Secrets of its own, so that list is never empty.
&& (resources.is_empty() || kind.name == "Secret" && matches!(target, GetTarget::Kinds(_)))
&& self.selector.is_none()
            && self.shows_current_state()
        {
            self.suggest_other_kinds(&client, kind).await;
        }
        if let Some(from) = from {
            watch::watch(&client, &self, &target, &found, from).await?;
        }
        Ok(Exit::Success)
    }

    /// Names the kinds that the user may have meant and that have resources.
    async fn suggest_other_kinds(&self, client: &RestClient, kind: &Descriptor) {
        for other in confusable_with(kind) {
            let target = GetTarget::Kinds(vec![other]);
            let found = target.list(client, &self.scope, self.all_meshes, None);
            // The user may not be allowed to read that kind.
            let found = found.await.unwrap_or_default();
            if found.iter().any(|(_, resources)| !resources.is_empty()) {
                let name = plural(other);
                print_stderr(&format!("there are {name}; run `torii get {name}`"));
            }
        }
    }

    /// Checks the flags and the mesh for `items` that are derived from resources and have their own
    /// endpoint. Returns the client and the output format.
    async fn prepare_derived(
        &self,
        items: &str,
        mesh: Option<&str>,
        terminal: Terminal,
    ) -> Result<(RestClient, OutputFormat), Failure> {
        let format = match self.output {
            GetFormat::Table | GetFormat::Wide => OutputFormat::Table,
            GetFormat::Json => OutputFormat::Json,
            GetFormat::Yaml => OutputFormat::Yaml,
            GetFormat::Name => {
                return Err(Failure::Usage(format!(
                    "{items} have no kind; remove `-o name`"
                )));
            }
        };
        if self.selector.is_some() {
            return Err(Failure::Usage(format!(
                "{items} have no labels; remove --selector"
            )));
        }
        if self.watch {
            return Err(Failure::Usage(format!(
                "{items} cannot be watched; remove --watch"
            )));
        }
        let client = connect(&self.connection, terminal)?;
        let client = client.at_revision(self.revision).stale(self.stale);
        if let Some(mesh) = mesh {
            let kind = &Mesh::DESCRIPTOR;
            let key = ResourceKey::of::<Mesh>("", mesh);
            let found = client.get(kind, "", mesh).await;
            found.map_err(|error| read_failure(error, kind, &key))?;
        }
        Ok((client, format))
    }

    /// Fetches the resources, grouped by kind.
    async fn fetch(
        &self,
        client: &RestClient,
        target: &GetTarget,
    ) -> Result<Vec<KindResources>, Failure> {
        if let GetTarget::One(kind, name) = target {
            let (kind, key) = locate(client, &self.scope, (kind, self.scope.key(kind, name))).await;
            let resource = read(client, kind, &key).await?;
            return Ok(vec![(kind, vec![resource])]);
        }
        let selector = self.selector.as_ref();
        let mut found = target
            .list(client, &self.scope, self.all_meshes, selector)
            .await?;
        for (kind, resources) in &mut found {
            if has_placement(kind) && self.shows_current_state() {
                add_secret_zones(client, resources).await;
            }
        }
        Ok(found)
    }

    /// Returns whether to show the status of proxies and zones, and the zones of each Secret. These
    /// are known only for the current revision.
    fn shows_current_state(&self) -> bool {
        matches!(self.output, GetFormat::Table | GetFormat::Wide) && self.revision.is_none()
    }

    fn show(&self, target: &GetTarget, found: &[KindResources]) -> Result<(), Failure> {
        let all = || found.iter().flat_map(|(_, resources)| resources);
        match self.output {
            GetFormat::Table | GetFormat::Wide => self.print_tables(target, found),
            GetFormat::Name => {
                for (kind, resources) in found {
                    for resource in resources {
                        print(&qualified_name(kind, resource))?;
                    }
                }
                Ok(())
            }
            GetFormat::Json | GetFormat::Yaml => {
                let format = match self.output {
                    GetFormat::Json => OutputFormat::Json,
                    _ => OutputFormat::Yaml,
                };
                let all = || all().cloned().map(as_written);
                if matches!(target, GetTarget::One(..)) {
                    return all().try_for_each(|resource| print_document(&resource, format));
                }
                if format == OutputFormat::Json {
                    let items: Vec<Value> = all().collect();
                    return print_document(&json!({"total": items.len(), "items": items}), format);
                }
                all().try_for_each(|resource| {
                    print("---")?;
                    print_document(&resource, format)
                })
            }
        }
    }

    fn print_tables(&self, target: &GetTarget, found: &[KindResources]) -> Result<(), Failure> {
        let now = Timestamp::now();
        let multiple_kinds = found.len() > 1;
        let mut first = true;
        for (kind, resources) in found {
            if access_role::is_kind(kind.name) && *target != GetTarget::All {
                print_stderr(
                    "not listed unless you replace them: the shipped roles viewer, route-editor and admin, and the binding default",
                );
            }
            if resources.is_empty() {
                if *target != GetTarget::All {
                    print_stderr(&format!("no {} found", plural(kind)));
                }
                continue;
            }
            if multiple_kinds {
                let gap = if std::mem::take(&mut first) { "" } else { "\n" };
                print(&format!("{gap}{}", plural(kind)))?;
            }
            print(&render_table(
                kind,
                resources,
                self.output == GetFormat::Wide,
                now,
            ))?;
        }
        Ok(())
    }
}

/// Adds to each Secret the zones that receive it. Only the global control plane has this
/// information.
async fn add_secret_zones(client: &RestClient, secrets: &mut [Value]) {
    let placements = client.secret_placements().await.unwrap_or_default();
    let mut zones: BTreeMap<_, _> = placements
        .into_iter()
        .map(|placement| {
            (
                [placement.kind, placement.mesh, placement.name],
                placement.zones,
            )
        })
        .collect();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    for secret in secrets {
        let key = ["type", "mesh", "name"].map(|field| text(&secret[field]));
        if let Some(zones) = zones.remove(&key) {
            secret[ZONES] = zones.into();
        }
    }
}

fn qualified_name(kind: &Descriptor, resource: &Value) -> String {
    let name = resource["name"].as_str().unwrap_or_default();
    format!("{}/{name}", kind.name.to_lowercase())
}
