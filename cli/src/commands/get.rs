//! `torii get`.

use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use jiff::Timestamp;
use serde_json::{Value, json};
use torii_resource::kind::Descriptor;
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::{Kind as _, ResourceKey};

use crate::error::{Exit, Failure};
use crate::output::error::tell;
use crate::output::{OutputFormat, Terminal, print, print_document};
use torii_client::context::ConnectionFlags;
use torii_client::{ClientError, RestClient};

use super::connect;
use super::kind_arg::missing;
use super::resource_arg::MeshArg;

mod columns;
mod hostnames;
mod target;
mod watch;

use columns::{ZONES, table};
use target::GetTarget;

const EXAMPLES: &str = "\
Examples:
  torii get meshgateways                      in mesh default
  torii get meshgateway edge-gateway -o yaml  as `torii apply -f` takes it
  torii get dataplanes --all-meshes -o wide
  torii get meshgateways,meshgatewayroutes --watch
  torii get all
  torii get meshgateway edge-gateway --revision 1207
  torii get zones -o json
  torii get names                             what applications may ask for, and the addresses; of all meshes without -m";

/// Show resources
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Get {
    /// Kind, e.g. meshgateways or MeshGateway; several with commas; KIND/NAME; all; or names
    #[arg(value_name = "KIND")]
    kind: String,

    /// Name of one resource; all of the kind without it
    #[arg(value_name = "NAME")]
    name: Option<String>,

    #[command(flatten)]
    within: MeshArg,

    /// Look in all meshes
    #[arg(short = 'A', long, conflicts_with = "name")]
    all_meshes: bool,

    /// Go on with each change, as it comes; with -o json or yaml what is gone has a field deletedByRevision
    #[arg(short, long, conflicts_with_all = ["revision", "stale"])]
    watch: bool,

    /// As it was at this revision; `torii audit KIND NAME` lists them
    #[arg(long, value_name = "REVISION")]
    revision: Option<u64>,

    /// Take what one node has, though it may be behind; works without a majority of the nodes
    #[arg(long)]
    stale: bool,

    /// How to print it
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: Shape,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Formats of resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Shape {
    /// For people
    #[default]
    Table,
    /// With more columns
    Wide,
    /// KIND/NAME, a line each
    Name,
    /// For programs
    Json,
    /// For people and programs; what `torii apply -f` takes
    Yaml,
}

impl Get {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if hostnames::NAMES.contains(&self.kind.as_str()) {
            return self.names(terminal).await;
        }
        let wanted = GetTarget::parse(&self.kind, self.name.as_deref())?;
        let client = connect(&self.connection, terminal)?
            .at(self.revision)
            .stale(self.stale);
        // Before the resources: what changes between the two is shown twice, not never.
        let from = match self.watch {
            true => Some(client.revision().await?),
            false => None,
        };
        let found = self.find(&client, &wanted).await?;
        self.show(&wanted, &found)?;
        if let Some(from) = from {
            watch::watch(&client, &self, &wanted, &found, from).await?;
        }
        Ok(Exit::Success)
    }

    /// Names are no resources: they follow from them.
    async fn names(&self, terminal: Terminal) -> Result<Exit, Failure> {
        let format = match self.output {
            Shape::Table | Shape::Wide => OutputFormat::Table,
            Shape::Json => OutputFormat::Json,
            Shape::Yaml => OutputFormat::Yaml,
            Shape::Name => {
                return Err(Failure::Usage(
                    "names have no kind: leave `-o name` out".to_owned(),
                ));
            }
        };
        if self.watch {
            return Err(Failure::Usage(
                "names cannot be watched: leave --watch out".to_owned(),
            ));
        }
        let client = connect(&self.connection, terminal)?;
        let client = client.at(self.revision).stale(self.stale);
        let mesh = self.within.said().filter(|_| !self.all_meshes);
        if let Some(mesh) = mesh {
            let (kind, key) = (&Mesh::DESCRIPTOR, ResourceKey::of::<Mesh>("", mesh));
            let found = client.get(kind, "", mesh).await;
            found.map_err(|error| missing(error, kind, &key))?;
        }
        hostnames::show(&client, mesh, self.name.as_deref(), format).await
    }

    /// The resources, kind by kind.
    async fn find(&self, client: &RestClient, wanted: &GetTarget) -> Result<Vec<OfKind>, Failure> {
        if let GetTarget::One(kind, name) = wanted {
            let key = self.within.key(kind, name);
            let resource = client.get(kind, &key.mesh, name).await;
            let resource = resource.map_err(|error| missing(error, kind, &key))?;
            return Ok(vec![(kind, vec![resource])]);
        }
        let mesh = (!self.all_meshes).then_some(self.within.mesh());
        let mut found = Vec::new();
        for kind in wanted.kinds() {
            match client.list(kind, mesh).await {
                Ok(mut resources) => {
                    if kind.name == Secret::DESCRIPTOR.name && self.tells_zones() {
                        locate(client, &mut resources).await;
                    }
                    found.push((kind, resources));
                }
                Err(ClientError::Refused(problem))
                    if *wanted == GetTarget::All && problem.status == 403 => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(found)
    }

    /// Whether people are told where Secrets are: that is known of the present alone.
    fn tells_zones(&self) -> bool {
        matches!(self.output, Shape::Table | Shape::Wide) && self.revision.is_none()
    }

    fn show(&self, wanted: &GetTarget, found: &[OfKind]) -> Result<(), Failure> {
        let every = || found.iter().flat_map(|(_, resources)| resources);
        match self.output {
            Shape::Table | Shape::Wide => self.tables(wanted, found),
            Shape::Name => {
                for (kind, resources) in found {
                    for resource in resources {
                        print(&named(kind, resource))?;
                    }
                }
                Ok(())
            }
            Shape::Json | Shape::Yaml => {
                let format = match self.output {
                    Shape::Json => OutputFormat::Json,
                    _ => OutputFormat::Yaml,
                };
                if matches!(wanted, GetTarget::One(..)) {
                    return every().try_for_each(|resource| print_document(resource, format));
                }
                if format == OutputFormat::Json {
                    let items: Vec<&Value> = every().collect();
                    return print_document(&json!({"total": items.len(), "items": items}), format);
                }
                every().try_for_each(|resource| {
                    print("---")?;
                    print_document(resource, format)
                })
            }
        }
    }

    fn tables(&self, wanted: &GetTarget, found: &[OfKind]) -> Result<(), Failure> {
        let now = Timestamp::now();
        let several = found.len() > 1;
        let mut first = true;
        for (kind, resources) in found {
            if resources.is_empty() {
                if *wanted != GetTarget::All {
                    tell(&format!("no {} found", kind.plural));
                }
                continue;
            }
            if several {
                let gap = if std::mem::take(&mut first) { "" } else { "\n" };
                print(&format!("{gap}{}", kind.plural))?;
            }
            print(&table(kind, resources, self.output == Shape::Wide, now))?;
        }
        Ok(())
    }
}

/// Writes into Secrets which zones have them. Only a global knows.
async fn locate(client: &RestClient, secrets: &mut [Value]) {
    let holdings = client.holdings().await.unwrap_or_default();
    let holdings = holdings.into_iter();
    let mut zones: BTreeMap<_, _> = holdings.map(|it| ((it.mesh, it.name), it.zones)).collect();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    for secret in secrets {
        let key = (text(&secret["mesh"]), text(&secret["name"]));
        if let Some(zones) = zones.remove(&key) {
            secret[ZONES] = zones.into();
        }
    }
}

/// Resources of one kind.
type OfKind = (&'static Descriptor, Vec<Value>);

fn named(kind: &Descriptor, resource: &Value) -> String {
    let name = resource["name"].as_str().unwrap_or_default();
    format!("{}/{name}", kind.name.to_lowercase())
}
