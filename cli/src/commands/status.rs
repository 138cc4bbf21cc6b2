//! `torii status`.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use torii_api_types::status::{ReportedProblem, Status};

use crate::error::{Exit, Failure};
use crate::output::terminal::TextStyle;
use crate::output::{
    OutputFormat, Terminal, expiry, print, print_streaming, resource_status, serialize_document,
    status,
};
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;
use torii_resource::Kind as _;
use torii_resource::kinds::Mesh;

use super::connect;

const EXAMPLES: &str = "\
Examples:
  torii status                 show nodes, zones and proxies, with the revision that each has acknowledged
  torii status -o json
  torii status --context east  show the view of zone east
  torii status --watch         print the status again whenever it changes
  torii status --check         for scripts: exit with 3 if there is an error
  torii status --resources     show whether each gateway, route and policy is served, the worst first
  torii status -m shop         consider only the mesh shop

Problems are listed below the tables. An error means that something declared is not in effect, or that its state is
unknown. A warning means that everything is still served. A disconnected proxy stays listed until it reconnects or you
delete it:

  torii delete dataplane NAME --context ZONE";

/// Polling interval of `--watch`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Show the status of nodes, zones and proxies, and any problems
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ShowStatus {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    /// Omit the proxies and problems of other meshes
    #[arg(short, long, value_name = "MESH")]
    mesh: Option<String>,

    /// Exit with code 3 if there is an error. Warnings do not count
    #[arg(long, conflicts_with = "watch")]
    check: bool,

    /// List the state of each gateway, route and policy instead
    #[arg(long, conflicts_with_all = ["watch", "check"])]
    resources: bool,

    /// Print the status again whenever it changes
    #[arg(short, long)]
    watch: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl ShowStatus {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let result = self.show(terminal).await;
        if let Err(Failure::Client(_) | Failure::Context(_)) = result {
            super::host::print_local_problems(terminal).await;
        }
        result
    }

    async fn show(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        if let Some(mesh) = &self.mesh {
            // A misspelled mesh would have no problems.
            client.get(&Mesh::DESCRIPTOR, "", mesh).await?;
        }
        if self.resources {
            return self.list_resources(&client, terminal).await;
        }
        let document = self.fetch(&client).await?;
        if self.watch {
            return self.run_watch(&client, document, terminal).await;
        }
        print(&self.render(&document, terminal)?)?;
        if self.check && document.problems.iter().any(ReportedProblem::is_error) {
            return Err(Failure::NotServed);
        }
        Ok(Exit::Success)
    }

    async fn list_resources(
        &self,
        client: &RestClient,
        terminal: Terminal,
    ) -> Result<Exit, Failure> {
        let mut statuses = client.resource_statuses(None).await?;
        if let Some(mesh) = &self.mesh {
            statuses.retain(|status| ["", mesh].contains(&status.resource.mesh.as_str()));
        }
        statuses.sort_by_key(|status| std::cmp::Reverse(status.state));
        print(&match self.output {
            OutputFormat::Table => resource_status::render_table(&statuses, terminal.color_stdout),
            format => serialize_document(&statuses, format)?,
        })?;
        Ok(Exit::Success)
    }

    async fn fetch(&self, client: &RestClient) -> Result<Status, Failure> {
        let mut status = client.status().await?;
        status.set_client_version(env!("CARGO_PKG_VERSION"));
        if let Some(mesh) = &self.mesh {
            status.retain_mesh(mesh);
        }
        Ok(status)
    }

    /// Prints the status and each change until the process exits, standard output closes, or a
    /// request fails.
    async fn run_watch(
        &self,
        client: &RestClient,
        mut previous: Status,
        terminal: Terminal,
    ) -> Result<Exit, Failure> {
        print_streaming(&self.render(&previous, terminal)?)?;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let document = self.fetch(client).await?;
            if document != previous {
                let next = self.separator(terminal) + &self.render(&document, terminal)?;
                print_streaming(&next)?;
                previous = document;
            }
        }
    }

    fn render(&self, document: &Status, terminal: Terminal) -> Result<String, Failure> {
        if self.output != OutputFormat::Table {
            return serialize_document(document, self.output);
        }
        let tables = status::render(document, terminal.color_stdout);
        let expirations = expiry::render(
            &document.expirations,
            Timestamp::now(),
            terminal.color_stdout,
        );
        let gap = if expirations.is_empty() { "" } else { "\n" };
        Ok(format!("{tables}{gap}{expirations}"))
    }

    /// Returns the separator between two statuses. JSON and YAML output stays a valid document
    /// stream.
    fn separator(&self, terminal: Terminal) -> String {
        match self.output {
            OutputFormat::Table => {
                let time = Timestamp::now().strftime("%H:%M:%SZ").to_string();
                format!(
                    "\n{}\n",
                    TextStyle::Faint.apply(&time, terminal.color_stdout)
                )
            }
            OutputFormat::Yaml => "---\n".to_owned(),
            OutputFormat::Json => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::{Value, json};

    use super::*;

    #[derive(Debug, Parser)]
    struct TestCli {
        #[command(flatten)]
        status: ShowStatus,
    }

    #[test]
    fn watch_output_is_valid_document_stream() {
        let terminal = Terminal::detect();
        let output = |format: &str| {
            let cli = TestCli::try_parse_from(["status", "--watch", "-o", format]);
            let status = cli.unwrap().status;
            let state = |name: &str| {
                let document = Status {
                    name: name.to_owned(),
                    ..Status::default()
                };
                status.render(&document, terminal).unwrap()
            };
            // Each status is printed with a trailing newline.
            let first = state("one");
            format!(
                "{}\n{}{}",
                first.trim_end(),
                status.separator(terminal),
                state("two")
            )
        };
        let name = |document: Value| document["name"].clone();
        let json = output("json");
        let documents = serde_json::Deserializer::from_str(&json).into_iter::<Value>();
        let names: Vec<Value> = documents.map(|item| name(item.unwrap())).collect();
        assert_eq!(names, [json!("one"), json!("two")]);
        let documents: Vec<Value> = serde_saphyr::from_multiple(&output("yaml")).unwrap();
        let names: Vec<Value> = documents.into_iter().map(name).collect();
        assert_eq!(names, [json!("one"), json!("two")]);
    }
}
