//! Starts the processes of a local deployment in dependency order.

use std::fs;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;

use torii_agent::find_envoy;
use torii_runtime::process::Launcher;

use super::address_lock::AddressLock;
use super::deployment::torii;
use super::layout::path_arg;
use super::{
    HttpProbe, Layout, Playground, PlaygroundError, PlaygroundOptions, PlaygroundZone, Server,
    StartupObserver, gateway, proxy, resources, route, wait_until,
};

pub(super) async fn start(options: PlaygroundOptions) -> Result<Playground, PlaygroundError> {
    let envoy = if options.gateways {
        Some(find_envoy(options.envoy.as_deref())?)
    } else {
        None
    };
    let address_lock = AddressLock::acquire(options.net)?;
    let (dir, temp_dir) = prepare_dir(options.dir.as_deref())?;
    let layout = Layout {
        net: address_lock.net,
        dir,
        nodes: options.nodes,
        zones: options.zones.clone(),
    };
    for path in layout.dirs() {
        fs::create_dir_all(&path).map_err(|error| write_error(&path, &error))?;
    }
    let builder = ProcessBuilder {
        launcher: Launcher::from_binary(&options.helper),
        options: &options,
        layout: &layout,
        envoy,
    };
    let mut playground = Playground {
        zones: (0..options.zones.len())
            .map(|index| builder.zone(index))
            .collect(),
        globals: (0..options.nodes)
            .map(|index| builder.global(index))
            .collect(),
        layout: layout.clone(),
        probe: HttpProbe::new(),
        binary: options.binary.clone(),
        launcher: builder.launcher.clone(),
        // Keep the binary even without gateways, because proxies can be added later.
        envoy: builder.envoy.clone().or_else(|| options.envoy.clone()),
        temp_dir,
        _address_lock: address_lock,
    };
    // From here on, an error drops the playground, which stops the processes already started.
    match bring_up(&playground, &options.observer).await {
        Ok(()) => Ok(playground),
        Err(source) => Err(PlaygroundError::StartupFailed {
            dir: playground.keep_files().to_owned(),
            source: Box::new(source),
        }),
    }
}

async fn bring_up(
    playground: &Playground,
    observer: &StartupObserver,
) -> Result<(), PlaygroundError> {
    observer.step(&format!(
        "generating keys for {} global nodes",
        playground.globals.len()
    ));
    init_cluster(playground).await?;
    observer.step("starting the global control plane");
    for server in &playground.globals {
        server.start().await?;
    }
    for index in 0..playground.globals.len() {
        playground.wait_global_ready(index).await?;
    }
    for zone in &playground.zones {
        let name = zone.control_plane.name();
        observer.step(&format!("starting zone {name}"));
        let token = playground
            .torii(&["generate", "zone-token", "--zone", name], "")
            .await?;
        write_private_file(&playground.layout.file(&format!("{name}.token")), &token)?;
        zone.control_plane.start().await?;
    }
    for zone in &playground.zones {
        playground
            .wait_zone_ready(zone.control_plane.name())
            .await?;
    }
    for zone in &playground.zones {
        start_app(playground, zone, observer).await?;
        start_gateway(playground, zone, observer).await?;
    }
    if playground.zones.iter().any(|zone| zone.gateway.is_some()) {
        apply_routes(playground, observer).await?;
    }
    Ok(())
}

async fn init_cluster(playground: &Playground) -> Result<(), PlaygroundError> {
    let out = path_arg(&playground.layout.cluster_dir());
    let mut arguments = vec![
        "global".to_owned(),
        "init".to_owned(),
        "--out".to_owned(),
        out,
    ];
    for index in 0..playground.globals.len() {
        let (name, address) = (
            playground.layout.node_name(index),
            playground.layout.node_address(index),
        );
        arguments.extend(["--node".to_owned(), format!("{name}={address}")]);
    }
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    playground.torii(&arguments, "").await.map(drop)
}

async fn start_app(
    playground: &Playground,
    zone: &PlaygroundZone,
    observer: &StartupObserver,
) -> Result<(), PlaygroundError> {
    let Some(app) = &zone.app else { return Ok(()) };
    observer.step(&format!("starting {}", app.name()));
    app.start().await?;
    let (address, port) = playground.layout.app_address(zone.index);
    playground
        .wait_ready(app, &format!("http://{address}:{port}/"))
        .await?;
    let document = resources::app_dataplane(app.name(), address, port);
    let zone = zone.control_plane.name();
    playground
        .torii_in(zone, &["apply", "-f", "-"], &document)
        .await
        .map(drop)
}

async fn start_gateway(
    playground: &Playground,
    zone: &PlaygroundZone,
    observer: &StartupObserver,
) -> Result<(), PlaygroundError> {
    let Some(server) = &zone.gateway else {
        return Ok(());
    };
    let name = server.name();
    observer.step(&format!("starting {name}"));
    let address = playground.layout.zone_address(zone.index);
    let document = resources::gateway_dataplane(name, address);
    write_private_file(&playground.layout.file(&format!("{name}.yaml")), &document)?;
    let token_args = ["generate", "dataplane-token", "--dataplane-file", "-"];
    let token = torii(
        &playground.binary,
        &playground.layout.zone_context(zone.control_plane.name()),
        &token_args,
        &document,
    )
    .await?;
    write_private_file(&playground.layout.file(&format!("{name}.token")), &token)?;
    server.start().await
}

/// Applies the gateway and its route, then waits for a response through every gateway.
async fn apply_routes(
    playground: &Playground,
    observer: &StartupObserver,
) -> Result<(), PlaygroundError> {
    observer.step("applying MeshGateway and MeshGatewayRoute");
    let file = playground.layout.file("gateway.yaml");
    write_private_file(&file, &format!("{}---\n{}", gateway(), route()))?;
    let apply = ["apply", "-f", &path_arg(&file), "--wait=60s"];
    if playground.zones.iter().all(|zone| zone.app.is_some()) {
        playground.torii(&apply, "").await?;
    } else {
        // The route has no backend yet, so `--wait` would fail.
        playground.torii(&apply[..3], "").await?;
        playground.wait_for_proxies().await?;
    }
    for zone in playground
        .zones
        .iter()
        .filter(|zone| zone.gateway.is_some() && zone.app.is_some())
    {
        let name = zone.control_plane.name();
        observer.step(&format!(
            "sending a request through the gateway in zone {name}"
        ));
        let condition = format!("the gateway in zone {name} responds with the zone's name");
        wait_until(&condition, Duration::from_secs(60), || async {
            let response = playground.request(name, "/").await?;
            if response.status.is_success() && response.body == name {
                Ok(())
            } else {
                Err(format!("{} {:?}", response.status, response.body))
            }
        })
        .await?;
    }
    Ok(())
}

/// Builds the command lines of the deployment's processes.
struct ProcessBuilder<'a> {
    launcher: Launcher,
    options: &'a PlaygroundOptions,
    layout: &'a Layout,
    envoy: Option<PathBuf>,
}

impl ProcessBuilder<'_> {
    fn global(&self, index: usize) -> Server {
        let name = self.layout.node_name(index);
        let mut arguments = to_args(["global", "run"]);
        add_flag(
            &mut arguments,
            "--dir",
            path_arg(&self.layout.cluster_dir().join(&name)),
        );
        add_flag(
            &mut arguments,
            "--address",
            self.layout.node_address(index).to_string(),
        );
        add_flag(
            &mut arguments,
            "--data-dir",
            path_arg(&self.layout.data_dir(&name)),
        );
        arguments.extend(self.options.global_arguments.iter().cloned());
        let server = self.server(&name, arguments);
        for (variable, value) in &self.options.global_environment {
            server.set_variable(variable, Some(value));
        }
        server
    }

    fn zone(&self, index: usize) -> PlaygroundZone {
        let name = self.options.zones.get(index).cloned().unwrap_or_default();
        let globals = (0..self.options.nodes)
            .map(|node| format!("grpcs://{}:5685", self.layout.node_address(node)));
        let mut arguments = to_args(["zone", "run"]);
        add_flag(&mut arguments, "--name", name.clone());
        add_flag(
            &mut arguments,
            "--address",
            self.layout.zone_address(index).to_string(),
        );
        add_flag(
            &mut arguments,
            "--global-address",
            globals.collect::<Vec<_>>().join(","),
        );
        add_flag(
            &mut arguments,
            "--global-ca-file",
            path_arg(&self.layout.global_ca()),
        );
        add_flag(
            &mut arguments,
            "--token-file",
            path_arg(&self.layout.file(&format!("{name}.token"))),
        );
        add_flag(
            &mut arguments,
            "--data-dir",
            path_arg(&self.layout.data_dir(&name)),
        );
        arguments.extend(self.options.zone_arguments.iter().cloned());
        PlaygroundZone {
            gateway: self.gateway(index, &name),
            app: self.options.apps.then(|| self.app(index, &name)),
            control_plane: self.server(&name, arguments),
            index,
        }
    }

    fn app(&self, index: usize, zone: &str) -> Server {
        let (address, port) = self.layout.app_address(index);
        let mut arguments = to_args(["demo-app", "--message", zone]);
        add_flag(&mut arguments, "--address", format!("{address}:{port}"));
        let server = self.server(&format!("app-{zone}"), arguments);
        server.set_binary(&self.options.helper);
        server
    }

    fn gateway(&self, index: usize, zone: &str) -> Option<Server> {
        let envoy = self.envoy.as_deref()?;
        let name = format!("gateway-{zone}");
        let arguments = proxy::arguments(self.layout, index, &name, envoy);
        Some(self.server(&name, arguments))
    }

    fn server(&self, name: &str, arguments: Vec<String>) -> Server {
        let (log, context) = (self.layout.log(name), self.layout.global_context());
        Server::new(
            name,
            self.launcher.clone(),
            &self.options.binary,
            arguments,
            log,
            context,
        )
    }
}

/// Creates a stopped node that joins the deployment's cluster when started.
pub(super) fn joining_node(playground: &Playground, index: usize) -> Server {
    let name = playground.layout.node_name(index);
    let mut arguments = to_args(["global", "run"]);
    let first = playground.layout.node_address(0).to_string();
    add_flag(&mut arguments, "--join", first);
    let token = playground.layout.file(&format!("{name}.token"));
    add_flag(&mut arguments, "--token-file", path_arg(&token));
    add_flag(
        &mut arguments,
        "--data-dir",
        path_arg(&playground.layout.data_dir(&name)),
    );
    // The join token does not include this SAN, so the node must get a new certificate while it
    // joins.
    add_flag(&mut arguments, "--san", format!("{name}.example.com"));
    Server::new(
        &name,
        playground.launcher.clone(),
        &playground.binary,
        arguments,
        playground.layout.log(&name),
        playground.layout.global_context(),
    )
}

pub(super) fn to_args<const N: usize>(args: [&str; N]) -> Vec<String> {
    args.map(str::to_owned).into()
}

pub(super) fn add_flag(arguments: &mut Vec<String>, flag: &str, value: String) {
    arguments.extend([flag.to_owned(), value]);
}

/// Returns the requested directory as an absolute path, or creates a temporary one. Fails if it
/// holds an earlier deployment.
fn prepare_dir(requested: Option<&Path>) -> Result<(PathBuf, Option<TempDir>), PlaygroundError> {
    let Some(requested) = requested else {
        let parent = std::env::temp_dir();
        let temp_dir = tempfile::Builder::new()
            .permissions(fs::Permissions::from_mode(0o700))
            .prefix("torii-demo-")
            .tempdir();
        let temp_dir = temp_dir.map_err(|error| write_error(&parent, &error))?;
        return Ok((temp_dir.path().to_owned(), Some(temp_dir)));
    };
    let dir = std::path::absolute(requested).map_err(|error| write_error(requested, &error))?;
    if dir.join("global").exists() {
        return Err(PlaygroundError::File {
            path: dir,
            reason: "the directory contains an earlier deployment; remove it or choose another"
                .to_owned(),
        });
    }
    Ok((dir, None))
}

/// Writes an owner-only file, because some of these files are tokens.
pub(super) fn write_private_file(path: &Path, text: &str) -> Result<(), PlaygroundError> {
    use std::io::Write as _;

    let mut options = fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let written = options
        .open(path)
        .and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| write_error(path, &error))
}

fn write_error(path: &Path, error: &std::io::Error) -> PlaygroundError {
    PlaygroundError::File {
        path: path.to_owned(),
        reason: error.to_string(),
    }
}
