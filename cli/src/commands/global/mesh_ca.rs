//! `torii global mesh-ca` (decision 040).

mod secrets;

use std::path::{Path, PathBuf};

use clap::Args;
use jiff::Timestamp;
use serde::Serialize;

use torii_auth::Validity;
use torii_auth::mesh_ca;
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;
use torii_global::mesh_ca_rotation::{CaPem, Phase, advance, is_confirmed};
use torii_resource::duration::DurationArg;

use crate::commands::connect;
use crate::commands::wait::Wait;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use secrets::CaSecrets;

const EXAMPLES: &str = "\
A rotation has three phases and fails no request:
  1. Proxies learn to trust the new CA.
  2. Proxies get certificates from the new CA.
  3. Proxies stop trusting the old CA.
Each phase waits for every zone and proxy of the mesh. If one does not confirm it, the command lists it and exits with 3.
Run the command again to resume. A builtin CA also rotates by itself, after two thirds of its lifetime.

Examples:
  torii global mesh-ca default                                                show the CA and the phase
  torii global mesh-ca default --rotate                                       rotate a builtin CA, or resume
  torii global mesh-ca default --rotate --cert-file ca.crt --key-file ca.key  switch to your own CA";

/// Show or rotate the CA of a mesh
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct MeshCaCommand {
    /// Name of the mesh
    #[arg(value_name = "MESH")]
    mesh: String,

    /// Start or resume a rotation
    #[arg(long)]
    rotate: bool,

    /// Certificates of the new CA (PEM), the signing one first [default: generate a builtin CA]
    #[arg(long, value_name = "FILE", requires = "rotate", requires = "key_file")]
    cert_file: Option<PathBuf>,

    /// Private key of the new CA (PEM)
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    key_file: Option<PathBuf>,

    /// Leave the current phase even if a zone or proxy has not confirmed it, which breaks its mTLS until it reconnects. Later phases still wait
    #[arg(long, requires = "rotate")]
    force: bool,

    /// Time to wait in each phase
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "2m",
        requires = "rotate"
    )]
    timeout: DurationArg,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CaReport<'a> {
    mesh: &'a str,
    phase: Phase,
    /// Expiry of the certificate that signs.
    expires_at: Option<Timestamp>,
}

impl MeshCaCommand {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let secrets = CaSecrets::find(&client, &self.mesh).await?;
        if self.rotate {
            self.rotate(&client, &secrets, terminal).await?;
        }
        let (current, next) = secrets.read(&client).await?;
        let report = CaReport {
            mesh: &self.mesh,
            phase: Phase::of(&current, next.as_ref()),
            expires_at: validity(&current).map(|validity| validity.until),
        };
        match (self.output, report.expires_at) {
            (OutputFormat::Table, Some(time)) => print(&format!(
                "the CA expires at {time:.0}; {}\n",
                report.phase.describe()
            ))?,
            (OutputFormat::Table, None) => {
                print(&format!("the CA is invalid; {}\n", report.phase.describe()))?
            }
            (format, _) => print_document(&report, format)?,
        }
        Ok(Exit::Success)
    }

    async fn rotate(
        &self,
        client: &RestClient,
        secrets: &CaSecrets,
        terminal: Terminal,
    ) -> Result<(), Failure> {
        let given = self.read_files()?;
        let (current, stored) = secrets.read(client).await?;
        let write = async |current: &CaPem, next: Option<&CaPem>| {
            for warning in secrets.write(client, current, next).await? {
                error::warn(&warning, terminal);
            }
            Ok::<_, Failure>(())
        };
        let mut force = self.force && stored.is_some();
        let target = match (stored, given) {
            (Some(stored), Some(given)) if stored != given => {
                return Err(Failure::Other(
                    "a rotation to another CA is in progress; finish it first, without --cert-file"
                        .to_owned(),
                ));
            }
            (Some(stored), _) => stored,
            (None, given) => {
                let next = given.map_or_else(|| self.generate(secrets), Ok)?;
                let Some(first) = advance(&current, &next) else {
                    error::note("the mesh already has this CA", terminal);
                    return Ok(());
                };
                // Generating a key takes long enough for another rotation, whose CA this would undo.
                if secrets.read(client).await? != (current, None) {
                    return Err(Failure::Other(
                        "another rotation has started meanwhile; run the command again".to_owned(),
                    ));
                }
                write(&first, Some(&next)).await?;
                next
            }
        };
        while let (current, Some(next)) = secrets.read(client).await? {
            error::note(Phase::of(&current, Some(&next)).describe(), terminal);
            if std::mem::take(&mut force) {
                error::warn(
                    "--force: a zone or proxy that has missed this phase fails mTLS until it reconnects",
                    terminal,
                );
            } else {
                self.wait(client, secrets, terminal).await?;
            }
            // The wait says nothing about what another run has written meanwhile.
            if secrets.read(client).await? != (current.clone(), Some(next.clone())) {
                continue;
            }
            match advance(&current, &next) {
                Some(step) => write(&step, None).await?,
                None => secrets.delete_next(client).await?,
            }
        }
        if secrets.read(client).await?.0 != target {
            return Err(Failure::Other(
                "the rotation was undone; see `torii audit`, check the clocks, and run the command again".to_owned(),
            ));
        }
        Ok(())
    }

    /// Waits until every zone and proxy has the CA as it is stored.
    async fn wait(
        &self,
        client: &RestClient,
        secrets: &CaSecrets,
        terminal: Terminal,
    ) -> Result<(), Failure> {
        let wait = Wait::for_current_version(self.timeout);
        let keys = secrets.current.to_vec();
        let mut result = wait
            .run(client, client.revision().await?, keys, terminal)
            .await;
        result.status.done = is_confirmed(&result.status);
        // What does not hold the rotation up would be repeated in each phase.
        if result.status.done {
            result.status.problems.clear();
        }
        result.finish(false).map(drop).inspect_err(|_| {
            let advice = "the rotation is paused. Fix what is listed above, and run the command again. Delete a zone that is gone \
                          for good, or such a proxy with --context ZONE, or leave this phase with --force";
            error::note(advice, terminal);
        })
    }

    /// Reads and checks the CA in --cert-file and --key-file.
    fn read_files(&self) -> Result<Option<CaPem>, Failure> {
        let (Some(cert_file), Some(key_file)) = (&self.cert_file, &self.key_file) else {
            return Ok(None);
        };
        let read = |path: &Path| {
            std::fs::read_to_string(path).map_err(|source| Failure::Read {
                path: path.to_owned(),
                source,
            })
        };
        let ca = CaPem {
            certificates: read(cert_file)?,
            key: read(key_file)?,
        };
        let invalid = |reason: String| {
            Failure::Other(format!("invalid CA in {}: {reason}", cert_file.display()))
        };
        // Every zone and proxy of the mesh receives the certificates.
        if ca.certificates.contains("PRIVATE KEY") {
            return Err(invalid(
                "it contains a private key; keep that in --key-file only".to_owned(),
            ));
        }
        mesh_ca::MeshCa::from_pem(ca.certificates.as_bytes(), ca.key.as_bytes())
            .map_err(|error| invalid(error.to_string()))?;
        mesh_ca::check_usable(ca.certificates.as_bytes(), Timestamp::now())
            .map_err(|error| invalid(error.to_string()))?;
        Ok(Some(ca))
    }

    fn generate(&self, secrets: &CaSecrets) -> Result<CaPem, Failure> {
        let Some(config) = secrets.builtin else {
            return Err(Failure::Usage(format!(
                "Mesh {} has a provided CA; give the new one with --cert-file and --key-file",
                self.mesh
            )));
        };
        CaPem::generate(&self.mesh, config, Timestamp::now())
            .map_err(|error| Failure::Other(error.to_string()))
    }
}

fn validity(ca: &CaPem) -> Option<Validity> {
    Validity::from_pem(ca.certificates.as_bytes())
}
