//! `torii get --watch`: prints one line per change.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use torii_api::WatchChange;

use crate::commands::edit::as_written;
use crate::commands::kind_arg;
use crate::error::Failure;
use crate::output::{print_streaming, serialize_document};
use torii_client::RestClient;
use torii_resource::gateway_api::original_name;

use super::{Get, GetFormat, GetTarget, KindResources, OutputFormat};

/// Field that marks a deleted resource.
const DELETED_FIELD: &str = "deletedByRevision";

/// Prints changes to the selected resources after revision `from`, until the process exits,
/// standard output closes, or the watch falls too far behind.
pub(super) async fn watch(
    client: &RestClient,
    get: &Get,
    target: &GetTarget,
    found: &[KindResources],
    from: u64,
) -> Result<(), Failure> {
    let kinds: Vec<_> = found.iter().map(|(kind, _)| *kind).collect();
    let mut existing: BTreeSet<String> = found
        .iter()
        .flat_map(|(kind, resources)| {
            resources.iter().map(|resource| {
                let text = |field: &str| resource[field].as_str().unwrap_or_default();
                kind_arg::title(kind, text("mesh"), text("name"))
            })
        })
        .collect();
    client
        .watch(&kinds, from, |revision, change| {
            let kind = kind_arg::find(&change.r#type)?;
            if !is_selected(&change, get, target) || !get.scope.has_in_namespace(kind, &change.name)
            {
                return Ok(());
            }
            let title = kind_arg::title(kind, &change.mesh, &change.name);
            let is_match = get.selector.as_ref().is_none_or(|selector| {
                let resource = change.resource.as_ref();
                resource.is_some_and(|item| selector.matches(|key| item["labels"][key].as_str()))
            });
            if !is_match && !existing.contains(&title) {
                return Ok(());
            }
            let action = match &change.resource {
                None => {
                    existing.remove(&title);
                    "deleted"
                }
                Some(_) if !is_match => {
                    existing.remove(&title);
                    "no longer matches"
                }
                Some(_) if existing.insert(title) => "created",
                Some(_) => "updated",
            };
            let title = kind_arg::title(kind, &change.mesh, original_name(kind.name, &change.name));
            match get.output {
                GetFormat::Json => print_streaming(&document(change, revision).to_string()),
                GetFormat::Yaml => {
                    let document =
                        serialize_document(&document(change, revision), OutputFormat::Yaml)?;
                    print_streaming(&format!("---\n{document}"))
                }
                _ => print_streaming(&format!("{title} {action} at revision {revision}")),
            }
        })
        .await?;
    Err(Failure::Other(
        "the watch fell too far behind; run the command again".to_owned(),
    ))
}

/// Returns the changed resource or, for a deletion, its identity and the deleting revision.
fn document(change: WatchChange, revision: u64) -> Value {
    let WatchChange {
        r#type,
        mesh,
        name,
        resource,
    } = change;
    resource
        .map(as_written)
        .unwrap_or_else(|| match mesh.as_str() {
            "" => json!({"type": r#type, "name": name, DELETED_FIELD: revision}),
            mesh => json!({"type": r#type, "mesh": mesh, "name": name, DELETED_FIELD: revision}),
        })
}

fn is_selected(change: &WatchChange, get: &Get, target: &GetTarget) -> bool {
    let name_matches = match target {
        GetTarget::One(kind, name) => {
            let selected = get.scope.key(kind, name).name;
            selected == change.name || selected == original_name(kind.name, &change.name)
        }
        _ => true,
    };
    name_matches
        && (get.all_meshes || change.mesh.is_empty() || change.mesh == get.scope.mesh_arg.mesh())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletion_is_reported_as_document() {
        let change = |resource| WatchChange {
            r#type: "Mesh".to_owned(),
            mesh: String::new(),
            name: "shop".to_owned(),
            resource,
        };
        let resource = json!({"type": "Mesh", "name": "shop"});
        assert_eq!(document(change(Some(resource.clone())), 7), resource);
        let deleted = json!({"type": "Mesh", "name": "shop", "deletedByRevision": 7});
        assert_eq!(document(change(None), 7), deleted);
    }
}
