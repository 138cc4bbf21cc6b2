//! `torii get services`: lists the values of `kuma.io/service`, which are not resources.

use torii_api_types::inspect::ServiceInsight;
use torii_client::RestClient;

use crate::error::{Exit, Failure};
use crate::output::error::print_stderr;
use crate::output::table::TextTable;
use crate::output::{OutputFormat, print, print_document};

/// Arguments that select services instead of a kind.
pub(super) const KIND_ALIASES: [&str; 3] = ["services", "service", "svc"];

/// Prints all services or a single one, optionally limited to one mesh.
pub(super) async fn show(
    client: &RestClient,
    mesh: Option<&str>,
    name: Option<&str>,
    format: OutputFormat,
) -> Result<Exit, Failure> {
    let mut services = client.services(mesh).await?;
    if let Some(name) = name {
        services.retain(|service| service.metadata.name == name);
        if services.is_empty() {
            return Err(Failure::Other(format!(
                "service {name} not found; run `torii get services --all-meshes` to list services"
            )));
        }
    }
    match (format, &services[..]) {
        (OutputFormat::Table, []) => print_stderr("no services found"),
        (OutputFormat::Table, _) => print(&render(&services))?,
        (_, [service]) if name.is_some() => print_document(service, format)?,
        _ => {
            let list = serde_json::json!({"total": services.len(), "items": services});
            print_document(&list, format)?;
        }
    }
    Ok(Exit::Success)
}

fn render(services: &[ServiceInsight]) -> String {
    let headers = ["MESH", "NAME", "TYPE", "ZONES", "PROXIES ONLINE"];
    let mut table = TextTable::new(&headers, false);
    for service in services {
        let counts = &service.dataplanes;
        let online = match counts.total {
            0 => String::new(),
            total => format!("{}/{total}", counts.online),
        };
        let service_type = match service.service_type.as_str() {
            "" => "internal",
            "gateway_builtin" => "builtin-gateway",
            "gateway_delegated" => "delegated-gateway",
            other => other,
        };
        table.plain_row([
            service.metadata.mesh.as_deref().unwrap_or_default(),
            &service.metadata.name,
            service_type,
            &service.zones.join(","),
            &online,
        ]);
    }
    table.render()
}
