//! `torii get hostnames`: lists mesh hostnames and hostname conflicts.

use torii_api::inspect::hostnames::{HostnameEntry, HostnameList};
use torii_resource::text::short_list;

use crate::error::{Exit, Failure};
use crate::output::error::print_stderr;
use crate::output::table::TextTable;
use crate::output::{OutputFormat, print, print_document};
use torii_client::RestClient;

/// Arguments that select hostnames instead of a kind.
pub(super) const KIND_ALIASES: [&str; 2] = ["hostnames", "hostname"];
/// Maximum number of meshes listed in a row.
const MAX_MESHES: usize = 3;

/// Prints all hostnames or a single one, optionally limited to one mesh.
pub(super) async fn show(
    client: &RestClient,
    mesh: Option<&str>,
    hostname: Option<&str>,
    format: OutputFormat,
) -> Result<Exit, Failure> {
    let mut list = client.hostnames().await?;
    if let Some(mesh) = mesh {
        retain_mesh(mesh, &mut list);
    }
    if let Some(hostname) = hostname {
        let hostname = hostname.trim_end_matches('.').to_ascii_lowercase();
        list.names
            .retain(|entry| entry.name == hostname || entry.aliases.contains(&hostname));
        list.unassigned
            .retain(|unassigned| unassigned.name.eq_ignore_ascii_case(&hostname));
        if list == HostnameList::default() {
            let scope = mesh.map_or_else(String::new, |mesh| format!(" in mesh {mesh}"));
            return Err(Failure::Other(format!(
                "hostname {hostname} not found{scope}; run `torii get hostnames` to list hostnames. The hostname of a removed service keeps resolving for an hour but has no endpoints"
            )));
        }
    }
    match format {
        OutputFormat::Table => print_tables(&list)?,
        format => print_document(&list, format)?,
    }
    Ok(Exit::Success)
}

/// Keeps only the assigned and unassigned hostnames that are visible in `mesh`.
fn retain_mesh(mesh: &str, list: &mut HostnameList) {
    let retain_visible = |meshes: &mut Vec<String>| {
        meshes.retain(|entry| entry == mesh);
        !meshes.is_empty()
    };
    list.names.retain_mut(|name| {
        name.ports
            .retain_mut(|port| retain_visible(&mut port.meshes));
        !name.ports.is_empty()
    });
    list.unassigned
        .retain_mut(|unassigned| retain_visible(&mut unassigned.meshes));
}

fn print_tables(list: &HostnameList) -> Result<(), Failure> {
    let mut assigned = TextTable::new(
        &["HOSTNAME", "ADDRESS", "PORT", "TARGET", "VISIBLE IN"],
        false,
    );
    for name in &list.names {
        let address = format_addresses(name);
        for hostname in [&name.name].into_iter().chain(&name.aliases) {
            for port in &name.ports {
                let number = port.port.to_string();
                let meshes = format_meshes(&port.meshes);
                assigned.plain_row([
                    hostname.as_str(),
                    &address,
                    &number,
                    &port.provider,
                    &meshes,
                ]);
            }
        }
    }
    if assigned.is_empty() {
        print_stderr("no hostnames found: there are no services or cross-mesh gateways")
    } else {
        print(&assigned.render())?
    }
    if list.unassigned.is_empty() {
        return Ok(());
    }
    let mut unassigned = TextTable::new(
        &["UNASSIGNED", "PORT", "REQUESTED BY", "VISIBLE IN", "REASON"],
        false,
    );
    for entry in &list.unassigned {
        let number = match entry.port {
            0 => "-".to_owned(),
            port => port.to_string(),
        };
        let meshes = format_meshes(&entry.meshes);
        unassigned.plain_row([
            entry.name.as_str(),
            &number,
            &entry.provider,
            &meshes,
            &entry.reason,
        ]);
    }
    print(&format!("\n{}", unassigned.render()))
}

fn format_addresses(name: &HostnameEntry) -> String {
    let current = |v4: bool| name.addresses.iter().find(|entry| entry.is_ipv4() == v4);
    let current: Vec<_> = [current(true), current(false)]
        .into_iter()
        .flatten()
        .collect();
    match current.as_slice() {
        [] => "(none yet)".to_owned(),
        addresses => addresses
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(" "),
    }
}

fn format_meshes(meshes: &[String]) -> String {
    short_list(meshes, ",", MAX_MESHES)
}
