//! `torii delete`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use torii_api::bulk_delete_exemption;
use torii_api_types::status::ControlPlaneRole;
use torii_resource::Kind as _;
use torii_resource::format::ParseMode;
use torii_resource::kinds::Zone;
use torii_resource::labels::{LabelSelector, ORIGIN_GLOBAL, ORIGIN_ZONE};
use torii_resource::meta::label;
use torii_resource::{ResourceKey, gateway_api};

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::ConnectionFlags;
use torii_client::{ClientError, RestClient};

use super::get::target::GetTarget;
use super::manifests::Manifests;
use super::resource_arg::{ResourceArg, ScopeArgs, locate};
use super::rollout::flags::EmergencyArg;
use super::unprotected_arg::UnprotectedArg;
use super::wait::{EXIT_CODES, WaitArgs};
use super::{connect, kind_arg};

const EXAMPLES: &str = "\
Examples:
  torii delete httproute shop
  torii delete httproutes shop blog -n sales
  torii delete httproute/shop gateway/edge --dry-run
  torii delete -f gateway.yaml                delete every resource in the file
  torii delete gateway edge --wait
  torii delete httproutes -l team=shop --dry-run
  torii delete all -A -l torii.io/owner=shop  delete what `torii apply --owner shop` applied

All resources are deleted in one revision, or none is. With --selector, KIND can also be comma-separated kinds, or all for
every kind except Meshes, Zones and credentials.";

/// Delete resources
#[derive(Args, Debug)]
#[command(after_help = format!("{EXAMPLES}\n\n{EXIT_CODES}"))]
pub(crate) struct Delete {
    #[command(flatten)]
    resource: Option<ResourceArg>,

    /// Further names, or further KIND/NAME
    #[arg(value_name = "NAME")]
    more: Vec<String>,

    /// Delete the resources in this file or directory (- for standard input)
    #[arg(short = 'f', long = "file", value_name = "FILE", conflicts_with_all = ["kind", "name", "namespace", "selector", "all_meshes"])]
    files: Vec<PathBuf>,

    /// Delete the resources of KIND whose labels match, e.g. 'team=shop,env in (dev,test)'
    #[arg(short = 'l', long, value_name = "SELECTOR", conflicts_with = "name")]
    selector: Option<LabelSelector>,

    /// With --selector, delete in all meshes
    #[arg(short = 'A', long, requires = "selector", conflicts_with = "name")]
    all_meshes: bool,

    /// List the resources and warn about the problems that would result, without deleting them
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,

    #[command(flatten)]
    scope: ScopeArgs,

    /// Succeed even if a resource does not exist
    #[arg(long)]
    ignore_not_found: bool,

    #[command(flatten)]
    wait: WaitArgs,

    #[command(flatten)]
    emergency: EmergencyArg,

    #[command(flatten)]
    unprotected: UnprotectedArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Result of deleting one resource.
enum DeleteOutcome {
    /// Deleted at this revision, if the control plane reported it.
    Deleted(Option<u64>),
    /// The resource with this title did not exist.
    NotFound(String),
}

impl Delete {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let (mut keys, client) =
            if let (Some(kinds), Some(selector)) = (&self.resource, &self.selector) {
                let target = GetTarget::parse(&kinds.kind, kinds.name.as_deref())?;
                let client = connect(&self.connection, terminal)?;
                (
                    self.select(&client, &target, selector, terminal).await?,
                    client,
                )
            } else {
                (self.keys(terminal)?, connect(&self.connection, terminal)?)
            };
        let client = client.with_emergency(self.emergency.reason.clone());
        if self.resource.is_some() {
            for key in &mut keys {
                let named = (kind_arg::find(key.kind.as_str())?, key.clone());
                (_, *key) = locate(&client, &self.scope, named).await;
            }
        }
        if self.dry_run {
            for warning in client.preview_delete(&keys).await? {
                error::warn(&warning, terminal);
            }
        }
        let client = client.with_confirmations(self.unprotected.confirmations());
        let wait = self.wait.prepare(&client).await;
        let mut revision = None;
        let mut missing = Vec::new();
        let mut batch = None;
        if keys.len() > 1 && !self.dry_run {
            let response = client.delete_all(&keys).await?;
            for warning in &response.warnings {
                error::warn(warning, terminal);
            }
            let outcomes = response.outcomes.iter();
            let deleted =
                outcomes.map(|found| ResourceKey::new(&found.kind, &found.mesh, &found.name));
            batch = Some((response.revision, deleted.collect()));
        }
        for key in &keys {
            match self.delete(&client, key, batch.as_ref(), terminal).await? {
                DeleteOutcome::Deleted(deleted_at) => revision = revision.max(deleted_at),
                DeleteOutcome::NotFound(title) => missing.push(title),
            }
        }
        if !missing.is_empty() && !self.ignore_not_found {
            return Err(Failure::Other(format!("{} not found", missing.join(", "))));
        }
        if self.dry_run {
            print("dry run: nothing was written")?;
        }
        match wait.zip(revision) {
            Some((wait, revision)) => wait
                .run(&client, revision, keys, terminal)
                .await
                .finish(true),
            None => Ok(Exit::Success),
        }
    }

    fn keys(&self, terminal: Terminal) -> Result<Vec<ResourceKey>, Failure> {
        if let Some(resource) = &self.resource {
            return resource.find_all(&self.more, &self.scope);
        }
        let manifests = Manifests::read(&self.files, ParseMode::Write, terminal)?;
        for warning in manifests.warnings() {
            error::warn(&warning, terminal);
        }
        if let Some(mesh) = self.scope.mesh_arg.explicit() {
            let warning = format!("mesh {mesh:?} is ignored: the documents name their meshes");
            error::warn(&warning, terminal);
        }
        // Files list a resource after those it references.
        Ok(manifests.keys().rev().cloned().collect())
    }

    /// Returns the keys that `selector` selects, and warns about matches that must stay.
    async fn select(
        &self,
        client: &RestClient,
        target: &GetTarget,
        selector: &LabelSelector,
        terminal: Terminal,
    ) -> Result<Vec<ResourceKey>, Failure> {
        if matches!(target, GetTarget::One(..)) {
            let reason = "a name and --selector exclude each other; remove one";
            return Err(Failure::Usage(reason.to_owned()));
        }
        let foreign_origin = if client.status().await?.role == ControlPlaneRole::Zone {
            ORIGIN_GLOBAL
        } else {
            ORIGIN_ZONE
        };
        let found = target.list(client, &self.scope, self.all_meshes, Some(selector));
        let mut keys = Vec::new();
        for (kind, resources) in found.await? {
            for resource in resources {
                let text = |field: &str| resource[field].as_str().unwrap_or_default();
                let key = ResourceKey::new(kind.name, text("mesh"), text("name"));
                let exemption = if resource["labels"][label::ORIGIN] == foreign_origin {
                    Some("it is a copy from another control plane")
                } else if *target != GetTarget::All {
                    None
                } else if self.scope.namespace.is_some() && !kind.namespaced {
                    Some("it is in no namespace")
                } else {
                    bulk_delete_exemption(&key)
                };
                match exemption {
                    Some(reason) => {
                        error::warn(&format!("{key}: not deleted, because {reason}"), terminal)
                    }
                    None => keys.push(key),
                }
            }
        }
        if keys.is_empty() {
            error::note("nothing to delete", terminal);
        }
        // Deleting a Mesh or a Zone deletes its resources, which would then not be found.
        keys.sort_by_key(|key| bulk_delete_exemption(key).is_some());
        Ok(keys)
    }

    /// Deletes one resource, unless `batch` has the revision and the deleted keys of a request for all. Prints the result.
    async fn delete(
        &self,
        client: &RestClient,
        key: &ResourceKey,
        batch: Option<&(u64, BTreeSet<ResourceKey>)>,
        terminal: Terminal,
    ) -> Result<DeleteOutcome, Failure> {
        let kind = kind_arg::find(key.kind.as_str())?;
        let title = kind_arg::title(kind, &key.mesh, &key.name);
        let result = match batch {
            Some((revision, deleted)) => {
                Ok(deleted.contains(key).then(|| (Some(*revision), Vec::new())))
            }
            None if self.dry_run => {
                let found = client.get(kind, &key.mesh, &key.name).await;
                found.map(|_| Some((None, Vec::new())))
            }
            None => client.delete(kind, &key.mesh, &key.name).await.map(Some),
        };
        let deleted = match result {
            Err(ClientError::Rejected(problem)) if problem.status == 404 => None,
            result => result?,
        };
        let Some((revision, warnings)) = deleted else {
            let copy = gateway_api::copy_name(&key.name);
            if gateway_api::is_kind(kind.name) && client.get(kind, "", &copy).await.is_ok() {
                return Err(Failure::Other(format!(
                    "{title} is owned by the global control plane; delete it there"
                )));
            }
            if self.ignore_not_found {
                print(&format!("{title} not found"))?;
            }
            return Ok(DeleteOutcome::NotFound(title));
        };
        let prefix = format!("{title}: ");
        for warning in warnings {
            // The warnings that batches also return already name the resource.
            let text = warning.strip_prefix(&prefix).unwrap_or(&warning);
            error::warn(&format!("{prefix}{text}"), terminal);
        }
        if kind.name == Zone::DESCRIPTOR.name {
            let warning = "it can connect again while its token is valid. See `torii tokens list`, and `torii tokens revoke`";
            error::warn(&format!("{prefix}{warning}"), terminal);
        }
        let verb = if self.dry_run {
            "would be deleted"
        } else {
            "deleted"
        };
        print(&format!("{title} {verb}"))?;
        Ok(DeleteOutcome::Deleted(revision))
    }
}
