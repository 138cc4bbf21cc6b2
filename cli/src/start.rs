//! Entry point: parses the command line, runs the command and returns its exit code.

use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;

use crate::args::{Command, Torii};
use crate::argv::normalize;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error};

/// Worker threads of the agent and of `torii run`. Each has its own stack and heap, and the default of one per core would
/// make the agent's memory grow with the size of the node.
const AGENT_THREADS: usize = 2;
/// Half of mimalloc's own delay, so a busy process faults its pages in at most twice as often.
const RELEASE_INTERVAL: Duration = Duration::from_secs(2);

/// Parses the process arguments, runs the command and prints any error.
pub fn main() -> ExitCode {
    // Parsing the arguments already allocates.
    torii_runtime::memory::disable_huge_pages();
    let torii = match Torii::parse_args(normalize(std::env::args_os())) {
        Ok(torii) => torii,
        Err(error) => return print_parse_error(&error).into(),
    };
    let terminal = Terminal::detect();
    match run(torii.command, terminal) {
        Ok(exit) => exit.into(),
        Err(failure) => {
            error::report(&failure, terminal);
            torii_host::notify_failure(&failure);
            failure.exit().into()
        }
    }
}

/// Prints the help, version or usage error, ignoring a broken pipe.
fn print_parse_error(error: &clap::Error) -> Exit {
    let _ = error.print();
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Exit::Success,
        _ => Exit::Usage,
    }
}

fn run(command: Command, terminal: Terminal) -> Result<Exit, Failure> {
    // This command replaces the process, so it runs before the runtime starts.
    if let Command::ExecChild(exec) = command {
        return Err(exec.run());
    }
    torii_auth::tls::install_provider();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if matches!(command, Command::Dp(_) | Command::Run(_)) {
        runtime.worker_threads(AGENT_THREADS);
    }
    let runtime = runtime
        .enable_all()
        .build()
        .map_err(|error| Failure::Other(format!("failed to start the runtime: {error}")))?;
    // Each thread has its own pages, and this one has just freed the description of all commands.
    mimalloc::collect(true);
    runtime.spawn(release_freed_memory());
    let exit = runtime.block_on(dispatch(command, terminal));
    // Do not wait for remaining tasks, such as a blocked read of standard input.
    runtime.shutdown_background();
    exit
}

/// Returns freed memory to the kernel. mimalloc does that only during later calls, which an idle process does not make.
async fn release_freed_memory() {
    loop {
        tokio::time::sleep(RELEASE_INTERVAL).await;
        mimalloc::collect(true);
    }
}

async fn dispatch(command: Command, terminal: Terminal) -> Result<Exit, Failure> {
    match command {
        Command::Run(command) => Box::pin(command.run(terminal)).await,
        Command::Host(command) => Box::pin(command.run(terminal)).await,
        Command::Apply(command) => command.run(terminal).await,
        Command::Create(command) => command.run(terminal).await,
        Command::Get(command) => command.run(terminal).await,
        Command::Describe(command) => command.run(terminal).await,
        Command::Edit(command) => Box::pin(command.run(terminal)).await,
        Command::Diff(command) => command.run(terminal).await,
        Command::Plan(command) => command.run(terminal).await,
        Command::Rollout(command) => Box::pin(command.run(terminal)).await,
        Command::Undo(command) => command.run(terminal).await,
        Command::Delete(command) => command.run(terminal).await,
        Command::Status(command) => command.run(terminal).await,
        Command::Top(command) => command.run(terminal).await,
        Command::Failures(command) => command.run(terminal).await,
        Command::Console(command) => command.run(terminal).await,
        Command::Explain(command) => command.run(terminal).await,
        Command::ApiResources(command) => command.run(terminal).await,
        Command::Audit(command) => Box::pin(command.run(terminal)).await,
        Command::Translate(command) => command.run(terminal),
        Command::Test(command) => command.run(terminal),
        Command::Inspect(command) => command.run(terminal).await,
        Command::Migrate(command) => Box::pin(command.run(terminal)).await,
        Command::Generate(command) => command.run(terminal).await,
        Command::Tokens(command) => command.run(terminal).await,
        Command::Auth(command) => command.run(terminal).await,
        Command::Global(command) => Box::pin(command.run(terminal)).await,
        Command::Zone(command) => Box::pin(command.run(terminal)).await,
        Command::Dp(command) => Box::pin(command.run(terminal)).await,
        Command::Install(command) => command.run(terminal),
        Command::Uninstall(command) => command.run(terminal),
        Command::Login(command) => Box::pin(command.run(terminal)).await,
        Command::Logout(command) => command.run(terminal).await,
        Command::Context(command) => command.run(terminal).await,
        Command::Demo(command) => Box::pin(command.run(terminal)).await,
        Command::Version(command) => command.run(),
        Command::Completions(command) => command.run(terminal).await,
        Command::DemoApp(command) => command.run().await,
        Command::ExecChild(command) => Err(command.run()),
    }
}
