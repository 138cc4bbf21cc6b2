//! Locates the Envoy binary, reads its version and builds its arguments.

use std::env;
use std::ffi::OsString;
use std::num::NonZero;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::thread::available_parallelism;
use std::time::Duration;

use super::DataplaneError;

/// The version that Envoy reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnvoyVersion {
    /// Version number, e.g. `1.40.0`.
    pub version: String,
    /// Full build string: revision, version, status, build type and TLS library.
    pub build: String,
}

/// Envoy command-line options.
#[derive(Clone, Debug)]
pub(crate) struct EnvoyOptions {
    /// Number of worker threads; `None` uses the CPUs available to the process.
    pub(crate) concurrency: Option<u32>,
    /// Log level.
    pub(crate) log_level: String,
    /// Per-component log levels.
    pub(crate) component_log_level: Option<String>,
    /// Time to drain the connections of a removed listener.
    pub(crate) drain_time: Duration,
}

impl EnvoyOptions {
    /// Returns the number of worker threads. Older Envoy versions would ignore CPU limits without
    /// `--cpuset-threads`, and newer ones warn about that flag.
    pub(crate) fn threads(&self) -> u32 {
        let available = available_parallelism().map_or(1, NonZero::get);
        let available = u32::try_from(available).unwrap_or(u32::MAX);
        self.concurrency.unwrap_or(available).max(1)
    }

    /// Returns Envoy's arguments (control-plane-api §15.4 point 5).
    pub(crate) fn arguments(&self, bootstrap: &Path) -> Vec<OsString> {
        let mut arguments: Vec<OsString> = vec!["--config-path".into(), bootstrap.into()];
        let mut add = |args: [&str; 2]| arguments.extend(args.map(OsString::from));
        // Envoy accepts at most `u32::MAX`.
        let drain = self.drain_time.as_secs().min(u32::MAX.into());
        add(["--drain-time-s", &drain.to_string()]);
        add(["--drain-strategy", "immediate"]);
        add(["--log-level", &self.log_level]);
        // Envoy's warning about a rejected resource quotes it with its keys. The zone logs the reason.
        let mut levels = Vec::new();
        if ["info", "warn", "warning"].contains(&self.log_level.as_str()) {
            levels.push("config:error");
        }
        levels.extend(self.component_log_level.as_deref());
        if !levels.is_empty() {
            add(["--component-log-level", &levels.join(",")]);
        }
        add(["--concurrency", &self.threads().to_string()]);
        // The default of 10 s would delay the traffic counters.
        add(["--file-flush-interval-msec", "250"]);
        arguments.push("--disable-hot-restart".into());
        arguments
    }
}

/// Finds the Envoy binary: `explicit` if given, else on `PATH`, else next to this binary, else in
/// the `.envoy/` directory that `make envoy` creates in an ancestor directory.
///
/// Only an explicit path may be writable by other users, because anyone who can replace the binary
/// can run code as this user.
///
/// # Errors
/// Fails if no usable binary is found.
pub fn find_envoy(explicit: Option<&Path>) -> Result<PathBuf, DataplaneError> {
    let current_exe = env::current_exe().unwrap_or_default();
    search(explicit, env::var_os("PATH"), &current_exe, is_trusted)
        .map_err(|searched| DataplaneError::EnvoyNotFound(searched.join(", ")))
}

fn search(
    explicit: Option<&Path>,
    path: Option<OsString>,
    current_exe: &Path,
    is_trusted: impl Fn(&Path) -> bool,
) -> Result<PathBuf, Vec<String>> {
    if let Some(explicit) = explicit.filter(|explicit| explicit.components().count() > 1) {
        return if explicit.is_file() {
            Ok(explicit.to_owned())
        } else {
            Err(vec![explicit.display().to_string()])
        };
    }
    let name = explicit.unwrap_or_else(|| Path::new("envoy"));
    let path = path.unwrap_or_default();
    let on_path = env::split_paths(&path)
        .filter(|dir| dir.is_absolute())
        .map(|dir| dir.join(name));
    let dirs = current_exe.ancestors().skip(1);
    let sibling = dirs.clone().take(1).map(|dir| dir.join(name));
    let installed = dirs.map(|dir| dir.join(".envoy/bin").join(name));
    let mut rejected = Vec::new();
    for file in on_path.chain(sibling).chain(installed) {
        if !file.is_file() {
            continue;
        }
        if is_trusted(&file) {
            return Ok(file);
        }
        rejected.push(format!(
            "{} (writable by other users; pass it with --envoy to run it anyway)",
            file.display()
        ));
    }
    let sibling = current_exe.parent().unwrap_or(current_exe);
    rejected.extend(["PATH".to_owned(), sibling.display().to_string()]);
    Err(rejected)
}

/// Returns whether only root and the current user can modify the file and each of its parent
/// directories.
fn is_trusted(path: &Path) -> bool {
    let uid = rustix::process::geteuid().as_raw();
    let Ok(path) = path.canonicalize() else {
        return false;
    };
    path.ancestors().all(|component| {
        component.metadata().is_ok_and(|metadata| {
            let world_writable = metadata.mode() & 0o002 != 0;
            // In a sticky directory such as `/tmp`, other users can add files but cannot replace
            // files that they do not own.
            let sticky = metadata.is_dir() && metadata.mode() & 0o1000 != 0;
            [0, uid].contains(&metadata.uid()) && (!world_writable || sticky)
        })
    })
}

/// Runs `envoy --version` and parses the output.
///
/// # Errors
/// Fails if the binary does not run or its output is not Envoy's.
pub(crate) async fn read_version(envoy: &Path) -> Result<EnvoyVersion, DataplaneError> {
    let invalid = |reason: String| DataplaneError::InvalidEnvoy {
        path: envoy.to_owned(),
        reason,
    };
    let mut command = tokio::process::Command::new(envoy);
    command
        .arg("--version")
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = tokio::time::timeout(Duration::from_secs(30), command.output())
        .await
        .map_err(|_| invalid("--version timed out after 30 s".to_owned()))?
        .map_err(|error| invalid(error.to_string()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    parse_version(&text).ok_or_else(|| {
        let excerpt: String = text.trim().chars().take(200).collect();
        invalid(format!(
            "--version finished with {} and printed {excerpt:?}",
            output.status
        ))
    })
}

/// Parses `envoy  version: REVISION/1.40.0/Clean/RELEASE/BoringSSL`.
fn parse_version(text: &str) -> Option<EnvoyVersion> {
    let build = text.split_once("version:")?.1.trim();
    let parts: Vec<&str> = build.split('/').collect();
    let [_, version, _, _, _] = parts[..] else {
        return None;
    };
    Some(EnvoyVersion {
        version: version.to_owned(),
        build: build.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_requires_five_parts() {
        let text = "\n/usr/bin/envoy  version: 9e55/1.40.0/Clean/RELEASE/BoringSSL\n\n";
        let version = parse_version(text).unwrap();
        assert_eq!(version.version, "1.40.0");
        assert_eq!(version.build, "9e55/1.40.0/Clean/RELEASE/BoringSSL");
        assert_eq!(parse_version("version: 1.40.0"), None);
        assert_eq!(parse_version("usage: envoy"), None);
    }

    #[test]
    fn arguments_match_kuma_dp() {
        let options = EnvoyOptions {
            concurrency: Some(2),
            log_level: "warn".to_owned(),
            component_log_level: None,
            drain_time: Duration::from_secs(30),
        };
        let text = |options: EnvoyOptions| {
            let arguments = options.arguments(Path::new("/w/bootstrap.yaml"));
            let args = arguments.iter().map(|arg| arg.to_string_lossy());
            args.collect::<Vec<_>>().join(" ")
        };
        let forever = EnvoyOptions {
            drain_time: Duration::MAX,
            ..options.clone()
        };
        assert!(text(forever).contains("--drain-time-s 4294967295 "));
        assert_eq!(
            text(options),
            "--config-path /w/bootstrap.yaml --drain-time-s 30 --drain-strategy immediate --log-level warn \
             --component-log-level config:error --concurrency 2 --file-flush-interval-msec 250 --disable-hot-restart"
        );
    }

    #[test]
    fn search_prefers_explicit_then_path_then_binary_location() {
        let dir = tempfile::tempdir().unwrap();
        let at = |path: &str| dir.path().join(path);
        let installed = at(".envoy/bin/envoy");
        let on_path = at("bin/envoy");
        let sibling = at("target/envoy");
        for file in [&installed, &on_path] {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
        let current_exe = at("target/torii");
        let path = Some(OsString::from(on_path.parent().unwrap()));
        let find = |path| search(None, path, &current_exe, is_trusted);
        assert_eq!(
            search(Some(&installed), path.clone(), &current_exe, is_trusted),
            Ok(installed.clone())
        );
        assert_eq!(find(path), Ok(on_path));
        assert_eq!(find(None), Ok(installed));
        std::fs::create_dir_all(sibling.parent().unwrap()).unwrap();
        std::fs::write(&sibling, "").unwrap();
        assert_eq!(find(None), Ok(sibling));
        let missing = at("none/envoy");
        assert!(search(Some(&missing), None, &current_exe, is_trusted).is_err());
    }

    #[test]
    fn world_writable_envoy_requires_explicit_path() {
        use std::os::unix::fs::PermissionsExt as _;

        let dir = tempfile::tempdir().unwrap();
        let bin = dir.path().join("bin");
        std::fs::create_dir(&bin).unwrap();
        let envoy = bin.join("envoy");
        std::fs::write(&envoy, "").unwrap();
        std::fs::set_permissions(&bin, std::fs::Permissions::from_mode(0o777)).unwrap();
        let path = Some(OsString::from(&bin));
        let current_exe = dir.path().join("torii");
        let searched = search(None, path.clone(), &current_exe, is_trusted).unwrap_err();
        assert!(
            searched[0].contains("writable by other users"),
            "{searched:?}"
        );
        assert_eq!(
            search(Some(&envoy), path, &current_exe, is_trusted),
            Ok(envoy)
        );
        // Relative `PATH` entries are ignored.
        let relative = Some(OsString::from(".:"));
        assert!(search(None, relative, &current_exe, |_| true).is_err());
    }
}
