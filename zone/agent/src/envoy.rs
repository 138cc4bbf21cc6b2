//! The Envoy to run: program, version, arguments.

use std::env;
use std::ffi::OsString;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use super::DataplaneError;

/// Envoy's version as it reports itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnvoyVersion {
    /// E.g. `1.40.0`.
    pub version: String,
    /// All five parts: revision, version, status, build type, TLS library.
    pub build: String,
}

/// Settings with which Envoy is run.
#[derive(Clone, Debug)]
pub(crate) struct EnvoyOptions {
    /// Worker threads; `None`: as many as the CPUs that the process may use.
    pub(crate) concurrency: Option<u32>,
    /// Log level.
    pub(crate) log_level: String,
    /// Log levels of single components.
    pub(crate) component_log_level: Option<String>,
    /// Longest time that connections of a removed listener may go on.
    pub(crate) drain_time: Duration,
}

impl EnvoyOptions {
    /// Envoy's arguments (control-plane-api §15.4 point 5).
    pub(crate) fn arguments(&self, bootstrap: &Path) -> Vec<OsString> {
        let mut arguments: Vec<OsString> = vec!["--config-path".into(), bootstrap.into()];
        let mut add = |words: [&str; 2]| arguments.extend(words.map(OsString::from));
        // Envoy takes no larger number.
        let drain = self.drain_time.as_secs().min(u32::MAX.into());
        add(["--drain-time-s", &drain.to_string()]);
        add(["--drain-strategy", "immediate"]);
        add(["--log-level", &self.log_level]);
        if let Some(levels) = &self.component_log_level {
            add(["--component-log-level", levels]);
        }
        if let Some(count) = self.concurrency {
            add(["--concurrency", &count.to_string()]);
        } else if cfg!(target_os = "linux") {
            arguments.push("--cpuset-threads".into());
        }
        arguments.push("--disable-hot-restart".into());
        arguments
    }
}

/// The Envoy to use: the one named, else the one on PATH, else one beside this program, else the one that `make envoy`
/// installs into `.envoy/` of a folder above this program. Only a named one may lie where others can write: whoever can
/// put a program there would run as us.
///
/// # Errors
/// When there is none.
pub fn find_envoy(named: Option<&Path>) -> Result<PathBuf, DataplaneError> {
    let program = env::current_exe().unwrap_or_default();
    search(named, env::var_os("PATH"), &program, is_ours)
        .map_err(|looked| DataplaneError::NoEnvoy(looked.join(", ")))
}

fn search(
    named: Option<&Path>,
    path: Option<OsString>,
    program: &Path,
    is_ours: impl Fn(&Path) -> bool,
) -> Result<PathBuf, Vec<String>> {
    if let Some(named) = named.filter(|named| named.components().count() > 1) {
        return if named.is_file() {
            Ok(named.to_owned())
        } else {
            Err(vec![named.display().to_string()])
        };
    }
    let name = named.unwrap_or_else(|| Path::new("envoy"));
    let path = path.unwrap_or_default();
    let on_path = env::split_paths(&path).filter(|folder| folder.is_absolute());
    let on_path = on_path.map(|folder| folder.join(name));
    let folders = program.ancestors().skip(1);
    let beside = folders.clone().take(1).map(|folder| folder.join(name));
    let installed = folders.map(|folder| folder.join(".envoy/bin").join(name));
    let mut others = Vec::new();
    for file in on_path.chain(beside).chain(installed) {
        if !file.is_file() {
            continue;
        }
        if is_ours(&file) {
            return Ok(file);
        }
        others.push(format!(
            "{} (others can write there: name it with --envoy to run it all the same)",
            file.display()
        ));
    }
    let beside = program.parent().unwrap_or(program);
    others.extend(["PATH".to_owned(), beside.display().to_string()]);
    Err(others)
}

/// Whether nobody but root and us can change what is at this path: the file itself, and each folder that leads to it.
fn is_ours(path: &Path) -> bool {
    let us = rustix::process::geteuid().as_raw();
    let Ok(path) = path.canonicalize() else {
        return false;
    };
    path.ancestors().all(|part| {
        part.metadata().is_ok_and(|found| {
            let by_others = found.mode() & 0o002 != 0;
            // In a folder like /tmp others can add files, and not touch those of ours.
            let sticky = found.is_dir() && found.mode() & 0o1000 != 0;
            [0, us].contains(&found.uid()) && (!by_others || sticky)
        })
    })
}

/// Asks an Envoy for its version.
///
/// # Errors
/// When it does not run or answers otherwise than Envoy does.
pub(crate) async fn version(envoy: &Path) -> Result<EnvoyVersion, DataplaneError> {
    let bad = |reason: String| DataplaneError::BadEnvoy {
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
        .map_err(|_| bad("no answer to --version within 30 s".to_owned()))?
        .map_err(|error| bad(error.to_string()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    parse_version(&text).ok_or_else(|| {
        let words: String = text.trim().chars().take(200).collect();
        bad(format!(
            "--version ended with {} and said {words:?}",
            output.status
        ))
    })
}

/// `envoy  version: REVISION/1.40.0/Clean/RELEASE/BoringSSL`
fn parse_version(text: &str) -> Option<EnvoyVersion> {
    let build = text.split_once("version:")?.1.trim();
    let parts: Vec<&str> = build.split('/').collect();
    let version = parts.get(1).filter(|_| parts.len() == 5)?;
    Some(EnvoyVersion {
        version: (*version).to_owned(),
        build: build.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_has_five_parts() {
        let text = "\n/usr/bin/envoy  version: 9e55/1.40.0/Clean/RELEASE/BoringSSL\n\n";
        let version = parse_version(text).unwrap();
        assert_eq!(version.version, "1.40.0");
        assert_eq!(version.build, "9e55/1.40.0/Clean/RELEASE/BoringSSL");
        assert_eq!(parse_version("version: 1.40.0"), None);
        assert_eq!(parse_version("usage: envoy"), None);
    }

    #[test]
    fn arguments_are_those_of_kuma_dp() {
        let options = EnvoyOptions {
            concurrency: Some(2),
            log_level: "warn".to_owned(),
            component_log_level: None,
            drain_time: Duration::from_secs(30),
        };
        let text = |options: EnvoyOptions| {
            let arguments = options.arguments(Path::new("/w/bootstrap.yaml"));
            let words = arguments.iter().map(|word| word.to_string_lossy());
            Vec::from_iter(words).join(" ")
        };
        let forever = EnvoyOptions {
            drain_time: Duration::MAX,
            ..options.clone()
        };
        assert!(text(forever).contains("--drain-time-s 4294967295 "));
        assert_eq!(
            text(options),
            "--config-path /w/bootstrap.yaml --drain-time-s 30 --drain-strategy immediate --log-level warn \
             --concurrency 2 --disable-hot-restart"
        );
    }

    #[test]
    fn a_named_envoy_wins_then_path_then_what_is_beside_or_above_this_program() {
        let folder = tempfile::tempdir().unwrap();
        let at = |path: &str| folder.path().join(path);
        let (installed, on_path, beside) =
            (at(".envoy/bin/envoy"), at("bin/envoy"), at("target/envoy"));
        for file in [&installed, &on_path] {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
        let program = at("target/torii");
        let path = Some(OsString::from(on_path.parent().unwrap()));
        let find = |path| search(None, path, &program, is_ours);
        assert_eq!(
            search(Some(&installed), path.clone(), &program, is_ours),
            Ok(installed.clone())
        );
        assert_eq!(find(path), Ok(on_path));
        assert_eq!(find(None), Ok(installed));
        std::fs::create_dir_all(beside.parent().unwrap()).unwrap();
        std::fs::write(&beside, "").unwrap();
        assert_eq!(find(None), Ok(beside));
        let missing = at("none/envoy");
        assert!(search(Some(&missing), None, &program, is_ours).is_err());
    }

    #[test]
    fn an_envoy_that_others_could_have_put_there_is_not_run_unless_it_is_named() {
        use std::os::unix::fs::PermissionsExt as _;

        let folder = tempfile::tempdir().unwrap();
        let bin = folder.path().join("bin");
        std::fs::create_dir(&bin).unwrap();
        let envoy = bin.join("envoy");
        std::fs::write(&envoy, "").unwrap();
        std::fs::set_permissions(&bin, std::fs::Permissions::from_mode(0o777)).unwrap();
        let (path, program) = (Some(OsString::from(&bin)), folder.path().join("torii"));
        let refused = search(None, path.clone(), &program, is_ours).unwrap_err();
        assert!(refused[0].contains("others can write there"), "{refused:?}");
        assert_eq!(search(Some(&envoy), path, &program, is_ours), Ok(envoy));
        // A folder of PATH that depends on where one stands is nobody's.
        let here = Some(OsString::from(".:"));
        assert!(search(None, here, &program, |_| true).is_err());
    }
}
