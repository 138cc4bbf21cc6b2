//! `torii get names`: what applications may ask for, and who lost a name to whom.

use torii_api::inspect::hostnames::{HostnameEntry, HostnameList};

use crate::error::{Exit, Failure};
use crate::output::error::tell;
use crate::output::table::TextTable;
use crate::output::{OutputFormat, print, print_document};
use torii_client::RestClient;

/// Words for the names of the mesh, in the place of a kind.
pub(super) const NAMES: [&str; 4] = ["hostnames", "hostname", "names", "name"];
/// Most meshes that a row names.
const MESHES: usize = 3;

/// Shows them all, or one; those of a mesh, or of all.
pub(super) async fn show(
    client: &RestClient,
    mesh: Option<&str>,
    wanted: Option<&str>,
    format: OutputFormat,
) -> Result<Exit, Failure> {
    let mut names = client.names().await?;
    if let Some(mesh) = mesh {
        keep_those_of(mesh, &mut names);
    }
    if let Some(wanted) = wanted {
        let wanted = wanted.trim_end_matches('.').to_ascii_lowercase();
        names
            .names
            .retain(|one| one.name == wanted || one.aliases.contains(&wanted));
        names
            .lost
            .retain(|lost| lost.name.eq_ignore_ascii_case(&wanted));
        if names == HostnameList::default() {
            let place = mesh.map_or_else(String::new, |mesh| format!(" in mesh {mesh}"));
            return Err(Failure::Other(format!(
                "nothing gives the name {wanted}{place}: `torii get names` shows those that there are. The name of a service that has gone still resolves for an hour, and leads to nobody"
            )));
        }
    }
    match format {
        OutputFormat::Table => tables(&names)?,
        format => print_document(&names, format)?,
    }
    Ok(Exit::Success)
}

/// Leaves what applications of one mesh get, and do not get.
fn keep_those_of(mesh: &str, names: &mut HostnameList) {
    let is_among = |meshes: &mut Vec<String>| {
        meshes.retain(|one| one == mesh);
        !meshes.is_empty()
    };
    names.names.retain_mut(|name| {
        name.ports.retain_mut(|port| is_among(&mut port.meshes));
        !name.ports.is_empty()
    });
    names.lost.retain_mut(|lost| is_among(&mut lost.meshes));
}

fn tables(names: &HostnameList) -> Result<(), Failure> {
    let mut served = TextTable::new(&["NAME", "ADDRESS", "PORT", "LEADS TO", "FROM MESH"], false);
    for name in &names.names {
        let address = address(name);
        for port in &name.ports {
            let (number, meshes) = (port.port.to_string(), meshes(&port.meshes));
            served.plain([
                name.name.as_str(),
                &address,
                &number,
                &port.provider,
                &meshes,
            ]);
        }
    }
    match served.is_empty() {
        true => {
            tell("no names: there are no services, and no gateways that are open to all meshes")
        }
        false => print(&served.render())?,
    }
    if names.lost.is_empty() {
        return Ok(());
    }
    let mut lost = TextTable::new(
        &["NOT GIVEN", "PORT", "WANTED BY", "FROM MESH", "WHY"],
        false,
    );
    for one in &names.lost {
        let number = match one.port {
            0 => "-".to_owned(),
            port => port.to_string(),
        };
        let meshes = meshes(&one.meshes);
        lost.plain([
            one.name.as_str(),
            &number,
            &one.provider,
            &meshes,
            &one.reason,
        ]);
    }
    print(&format!("\n{}", lost.render()))
}

fn address(name: &HostnameEntry) -> String {
    let of_now = |v4: bool| name.addresses.iter().find(|one| one.is_ipv4() == v4);
    let of_now: Vec<_> = [of_now(true), of_now(false)]
        .into_iter()
        .flatten()
        .collect();
    match of_now.as_slice() {
        [] => "(none yet)".to_owned(),
        some => some
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" "),
    }
}

fn meshes(meshes: &[String]) -> String {
    match meshes.len().saturating_sub(MESHES) {
        0 => meshes.join(","),
        more => format!("{} and {more} more", meshes[..MESHES].join(",")),
    }
}
