//! `torii get --watch`: a line for each change.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use torii_api::WatchChange;

use crate::commands::kind_arg;
use crate::error::Failure;
use crate::output::{print_on, written};
use torii_client::RestClient;

use super::{Get, GetTarget, OfKind, OutputFormat, Shape};

/// Field of what is gone.
const DELETED: &str = "deletedByRevision";

/// Prints what happens after `from` to what is wanted, until the process ends, nobody reads it, or the control plane has lost the thread.
pub(super) async fn watch(
    client: &RestClient,
    get: &Get,
    wanted: &GetTarget,
    found: &[OfKind],
    from: u64,
) -> Result<(), Failure> {
    let kinds: Vec<_> = found.iter().map(|(kind, _)| *kind).collect();
    let mut known: BTreeSet<String> = found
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
            if !concerns(&change, get, wanted) {
                return Ok(());
            }
            let kind = kind_arg::find(&change.r#type)?;
            let title = kind_arg::title(kind, &change.mesh, &change.name);
            let what = match &change.resource {
                None => {
                    known.remove(&title);
                    "deleted"
                }
                Some(_) if known.insert(title.clone()) => "created",
                Some(_) => "updated",
            };
            match get.output {
                Shape::Json => print_on(&document(change, revision).to_string()),
                Shape::Yaml => {
                    let document = written(&document(change, revision), OutputFormat::Yaml)?;
                    print_on(&format!("---\n{document}"))
                }
                _ => print_on(&format!("{title} {what} by revision {revision}")),
            }
        })
        .await?;
    Err(Failure::Other(
        "too much has changed at once to tell it all: start again".to_owned(),
    ))
}

/// The changed resource; of one that is gone, what it was and which revision deleted it.
fn document(change: WatchChange, revision: u64) -> Value {
    let WatchChange {
        r#type,
        mesh,
        name,
        resource,
    } = change;
    resource.unwrap_or_else(|| match mesh.as_str() {
        "" => json!({"type": r#type, "name": name, DELETED: revision}),
        mesh => json!({"type": r#type, "mesh": mesh, "name": name, DELETED: revision}),
    })
}

fn concerns(change: &WatchChange, get: &Get, wanted: &GetTarget) -> bool {
    let named = match wanted {
        GetTarget::One(_, name) => *name == change.name,
        _ => true,
    };
    named && (get.all_meshes || change.mesh.is_empty() || change.mesh == get.within.mesh())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_told_of_deletions_as_they_are_told_of_resources() {
        let change = |resource| WatchChange {
            r#type: "Mesh".to_owned(),
            mesh: String::new(),
            name: "shop".to_owned(),
            resource,
        };
        let resource = json!({"type": "Mesh", "name": "shop"});
        assert_eq!(document(change(Some(resource.clone())), 7), resource);
        let gone = json!({"type": "Mesh", "name": "shop", "deletedByRevision": 7});
        assert_eq!(document(change(None), 7), gone);
    }
}
