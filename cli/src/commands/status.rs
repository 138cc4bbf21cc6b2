//! `torii status`.

use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use torii_api_types::status::{Severity, Status};

use crate::error::{Exit, Failure};
use crate::output::issue::{self, StatusIssue};
use crate::output::terminal::TextStyle;
use crate::output::{OutputFormat, Terminal, expiry, print, print_on, status, written};
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;

use super::connect;

const EXAMPLES: &str = "\
Examples:
  torii status                 nodes and leader, zones, gateways with the revision that each has acknowledged
  torii status -o json
  torii status --context east  as the zone east sees it
  torii status --watch         again and again, as it changes
  torii status --check         for scripts: exit code 3 when anything is not served as it should be, else 0

Beneath the tables stands what is wrong: which gateway is missing, and why; what an Envoy rejected, in its own words; what
a gateway cannot serve; why a zone holds back. Whatever is not heard of is shown as unknown. A gateway that is lost stays
in the list until it is back, or until you say that it is gone for good:

  torii delete dataplane NAME --context ZONE";

/// Interval at which `--watch` asks for the status.
const PAUSE: Duration = Duration::from_secs(1);

/// Show who serves what, and what is wrong
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ShowStatus {
    /// How to print it
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    /// End with exit code 3 when anything is not served as it should be
    #[arg(long, conflicts_with = "watch")]
    check: bool,

    /// Show it again whenever it changes
    #[arg(short, long)]
    watch: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl ShowStatus {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let document = client.status().await?;
        if self.watch {
            return self.follow(&client, document, terminal).await;
        }
        print(&self.text(&document, terminal)?)?;
        let fails = |one: &StatusIssue| one.severity >= Severity::Degraded;
        if self.check && issue::of_status(&document).iter().any(fails) {
            return Err(Failure::NotServed);
        }
        Ok(Exit::Success)
    }

    /// Shows it and each change, until the process ends, nobody reads it, or the control plane does not answer.
    async fn follow(
        &self,
        client: &RestClient,
        mut shown: Status,
        terminal: Terminal,
    ) -> Result<Exit, Failure> {
        print_on(&self.text(&shown, terminal)?)?;
        loop {
            tokio::time::sleep(PAUSE).await;
            let document = client.status().await?;
            if document != shown {
                let next = self.between(terminal) + &self.text(&document, terminal)?;
                print_on(&next)?;
                shown = document;
            }
        }
    }

    fn text(&self, document: &Status, terminal: Terminal) -> Result<String, Failure> {
        if self.output != OutputFormat::Table {
            return written(document, self.output);
        }
        let tables = status::render(document, terminal.paint_out);
        let ends = expiry::render(&document.ends, Timestamp::now(), terminal.paint_out);
        let gap = if ends.is_empty() { "" } else { "\n" };
        Ok(format!("{tables}{gap}{ends}"))
    }

    /// Text between two states: programs read one document after the other.
    fn between(&self, terminal: Terminal) -> String {
        match self.output {
            OutputFormat::Table => {
                let time = Timestamp::now().strftime("%H:%M:%SZ").to_string();
                format!("\n{}\n", TextStyle::Faint.on(&time, terminal.paint_out))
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
    struct Line {
        #[command(flatten)]
        status: ShowStatus,
    }

    #[test]
    fn programs_read_each_state_that_they_are_told() {
        let terminal = Terminal::detect();
        let told = |format: &str| {
            let line = Line::try_parse_from(["status", "--watch", "-o", format]);
            let status = line.unwrap().status;
            let state = |name: &str| {
                let document = Status {
                    name: name.to_owned(),
                    ..Status::default()
                };
                status.text(&document, terminal).unwrap()
            };
            // Each is printed with a line's end.
            let first = state("one");
            format!(
                "{}\n{}{}",
                first.trim_end(),
                status.between(terminal),
                state("two")
            )
        };
        let name = |document: Value| document["name"].clone();
        let json = told("json");
        let documents = serde_json::Deserializer::from_str(&json).into_iter::<Value>();
        let names: Vec<Value> = documents.map(|one| name(one.unwrap())).collect();
        assert_eq!(names, [json!("one"), json!("two")]);
        let documents: Vec<Value> = serde_saphyr::from_multiple(&told("yaml")).unwrap();
        let names: Vec<Value> = documents.into_iter().map(name).collect();
        assert_eq!(names, [json!("one"), json!("two")]);
    }
}
