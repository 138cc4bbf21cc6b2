//! `torii-kube while-active`: the first process of a container that runs only in the active replica.

use std::process::Command;
use std::time::Duration;

use tokio::net::TcpListener;
use torii_runtime::process::Child;
use torii_runtime::{Readiness, ServeOptions, Shutdown};
use torii_telemetry::{Metrics, diagnostics};

use super::state_file::{ReplicaState, StateFile};
use crate::config::WhileActiveFlags;
use crate::run::RunError;
use crate::telemetry;

/// More than a control plane takes to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Runs the command until the replica retires. A signal does not stop it, because it must serve until then.
pub(crate) async fn while_active(flags: WhileActiveFlags) -> Result<(), RunError> {
    telemetry::init_logging()?;
    let metrics = Metrics::install(&[])?;
    let signals = Shutdown::new();
    signals.listen_for_signals()?;
    let state = StateFile::new(&flags.state_file);
    loop {
        // The probes of the container must succeed, and the command then needs their port.
        let probes = signals.child();
        let server = torii_runtime::serve_plain(
            TcpListener::bind(flags.diagnostics_address).await?,
            diagnostics::router(Readiness::new(), metrics.clone()),
            probes.token(),
            ServeOptions::for_unauthenticated("diagnostics"),
        );
        let activation = async {
            let active = state.wait_for(ReplicaState::Active);
            probes.token().run_until_cancelled(active).await;
            probes.token().cancel();
        };
        tokio::join!(server, activation).0?;
        if signals.is_stopping() {
            return Ok(());
        }
        let mut command = Command::new(&flags.program);
        command.args(&flags.arguments);
        let mut child = Child::spawn(command).await?;
        tokio::select! {
            // The kubelet restarts the container.
            status = child.wait() => return Err(RunError::Failed(format!("the control plane has ended: {}", status?))),
            () = state.wait_for(ReplicaState::Retired) => {}
        }
        child.stop(STOP_TIMEOUT).await?;
    }
}
