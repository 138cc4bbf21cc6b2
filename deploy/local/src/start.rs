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
    GatewayKind, HttpProbe, Layout, LocalDeployment, LocalError, LocalOptions, LocalZone, Server,
    StartupObserver, kuma, proxy, resources, wait_until,
};

pub(super) async fn start(options: LocalOptions) -> Result<LocalDeployment, LocalError> {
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
    let mut deployment = LocalDeployment {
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
    // From here on, an error drops the deployment, which stops the processes already started.
    match bring_up(&deployment, options.gateway_kind, &options.observer).await {
        Ok(()) => Ok(deployment),
        Err(source) => Err(LocalError::StartupFailed {
            dir: deployment.keep_files().to_owned(),
            source: Box::new(source),
        }),
    }
}

async fn bring_up(
    deployment: &LocalDeployment,
    kind: GatewayKind,
    observer: &StartupObserver,
) -> Result<(), LocalError> {
    observer.step(&format!(
        "generating keys for {} global nodes",
        deployment.globals.len()
    ));
    init_cluster(deployment).await?;
    observer.step("starting the global control plane");
    for server in &deployment.globals {
        server.start().await?;
    }
    for index in 0..deployment.globals.len() {
        deployment.wait_global_ready(index).await?;
    }
    for zone in &deployment.zones {
        let name = zone.control_plane.name();
        observer.step(&format!("starting zone {name}"));
        let token = deployment
            .torii(&["generate", "zone-token", "--zone", name], "")
            .await?;
        write_private_file(&deployment.layout.file(&format!("{name}.token")), &token)?;
        zone.control_plane.start().await?;
    }
    for zone in &deployment.zones {
        deployment
            .wait_zone_ready(zone.control_plane.name())
            .await?;
    }
    for zone in &deployment.zones {
        start_app(deployment, zone, observer).await?;
        start_gateway(deployment, zone, kind, observer).await?;
    }
    if deployment.zones.iter().any(|zone| zone.gateway.is_some()) {
        apply_routes(deployment, kind, observer).await?;
    }
    Ok(())
}

async fn init_cluster(deployment: &LocalDeployment) -> Result<(), LocalError> {
    let out = path_arg(&deployment.layout.cluster_dir());
    let mut arguments = vec![
        "global".to_owned(),
        "init".to_owned(),
        "--out".to_owned(),
        out,
    ];
    for index in 0..deployment.globals.len() {
        let name = deployment.layout.node_name(index);
        let address = deployment.layout.node_address(index);
        arguments.extend(["--node".to_owned(), format!("{name}={address}")]);
    }
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    deployment.torii(&arguments, "").await.map(drop)
}

async fn start_app(
    deployment: &LocalDeployment,
    zone: &LocalZone,
    observer: &StartupObserver,
) -> Result<(), LocalError> {
    let Some(app) = &zone.app else { return Ok(()) };
    observer.step(&format!("starting {}", app.name()));
    app.start().await?;
    let (address, port) = deployment.layout.app_address(zone.index);
    deployment
        .wait_ready(app, &format!("http://{address}:{port}/"))
        .await?;
    let document = resources::app_dataplane(app.name(), address, port);
    let zone = zone.control_plane.name();
    deployment
        .torii_in(zone, &["apply", "-f", "-"], &document)
        .await
        .map(drop)
}

async fn start_gateway(
    deployment: &LocalDeployment,
    zone: &LocalZone,
    kind: GatewayKind,
    observer: &StartupObserver,
) -> Result<(), LocalError> {
    let Some(server) = &zone.gateway else {
        return Ok(());
    };
    let name = server.name();
    observer.step(&format!("starting {name}"));
    let address = deployment.layout.zone_address(zone.index);
    let document = match kind {
        GatewayKind::Gateway => resources::gateway_dataplane(name, address),
        GatewayKind::MeshGateway => kuma::gateway_dataplane(name, address),
    };
    write_private_file(&deployment.layout.file(&format!("{name}.yaml")), &document)?;
    let token_args = ["generate", "dataplane-token", "--dataplane-file", "-"];
    let token = torii(
        &deployment.binary,
        &deployment.layout.zone_context(zone.control_plane.name()),
        &token_args,
        &document,
    )
    .await?;
    write_private_file(&deployment.layout.file(&format!("{name}.token")), &token)?;
    server.start().await
}

/// Applies the gateway and its route, then waits for a response through every gateway.
async fn apply_routes(
    deployment: &LocalDeployment,
    kind: GatewayKind,
    observer: &StartupObserver,
) -> Result<(), LocalError> {
    observer.step("applying the gateway and its route");
    let documents = match kind {
        GatewayKind::Gateway => [resources::gateway(), resources::route()],
        GatewayKind::MeshGateway => [kuma::gateway(), kuma::route()],
    };
    let file = deployment.layout.file("gateway.yaml");
    write_private_file(&file, &documents.join("---\n"))?;
    let apply = ["apply", "-f", &path_arg(&file), "--wait=60s"];
    if deployment.zones.iter().all(|zone| zone.app.is_some()) {
        deployment.torii(&apply, "").await?;
    } else {
        // The route has no backend yet, so `--wait` would fail.
        deployment.torii(&apply[..3], "").await?;
        deployment.wait_for_proxies().await?;
    }
    for zone in deployment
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
            let response = deployment.request(name, "/").await?;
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
    options: &'a LocalOptions,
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

    fn zone(&self, index: usize) -> LocalZone {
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
        LocalZone {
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
        Some(proxy::with_state_dir(
            self.server(&name, arguments),
            self.layout,
        ))
    }

    fn server(&self, name: &str, arguments: Vec<String>) -> Server {
        let log = self.layout.log(name);
        let context = self.layout.global_context();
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
pub(super) fn joining_node(deployment: &LocalDeployment, index: usize) -> Server {
    let name = deployment.layout.node_name(index);
    let mut arguments = to_args(["global", "run"]);
    let first = deployment.layout.node_address(0).to_string();
    add_flag(&mut arguments, "--join", first);
    let token = deployment.layout.file(&format!("{name}.token"));
    add_flag(&mut arguments, "--token-file", path_arg(&token));
    add_flag(
        &mut arguments,
        "--data-dir",
        path_arg(&deployment.layout.data_dir(&name)),
    );
    // The join token does not include this SAN, so the node must get a new certificate while it
    // joins.
    add_flag(&mut arguments, "--san", format!("{name}.example.com"));
    Server::new(
        &name,
        deployment.launcher.clone(),
        &deployment.binary,
        arguments,
        deployment.layout.log(&name),
        deployment.layout.global_context(),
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
fn prepare_dir(requested: Option<&Path>) -> Result<(PathBuf, Option<TempDir>), LocalError> {
    let Some(requested) = requested else {
        let parent = std::env::temp_dir();
        let temp_dir = tempfile::Builder::new()
            .permissions(fs::Permissions::from_mode(0o700))
            .prefix("torii-demo-")
            .tempdir()
            .map_err(|error| write_error(&parent, &error))?;
        return Ok((temp_dir.path().to_owned(), Some(temp_dir)));
    };
    let dir = std::path::absolute(requested).map_err(|error| write_error(requested, &error))?;
    if dir.join("global").exists() {
        return Err(LocalError::File {
            path: dir,
            reason: "the directory contains an earlier deployment; remove it or choose another"
                .to_owned(),
        });
    }
    Ok((dir, None))
}

/// Writes an owner-only file, because some of these files are tokens.
pub(super) fn write_private_file(path: &Path, text: &str) -> Result<(), LocalError> {
    use std::io::Write as _;

    let mut options = fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    let written = options
        .open(path)
        .and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| write_error(path, &error))
}

fn write_error(path: &Path, error: &std::io::Error) -> LocalError {
    LocalError::File {
        path: path.to_owned(),
        reason: error.to_string(),
    }
}
