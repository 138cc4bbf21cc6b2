//! Builds the Debian package from the binary under test, installs it in a temporary environment and
//! starts it as its systemd unit would.

use std::process::Command;

use crate::binary;

/// Exit code of `deploy/package/try.sh` if the host cannot run the test.
const EXIT_SKIPPED: i32 = 77;

#[test]
fn debian_package_installs_starts_and_stops() {
    let dir = tempfile::tempdir().unwrap();
    let scripts = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/package");
    let run = |command: &mut Command| {
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        (
            output.status.code(),
            text,
            String::from_utf8_lossy(&output.stderr).into_owned(),
        )
    };
    let is_installed = |tool| Command::new(tool).arg("--version").output().is_ok();
    if !(cfg!(target_arch = "x86_64") && is_installed("dpkg-deb") && is_installed("setpriv")) {
        torii_testing::skip("package", "the package test requires Debian on x86-64");
        return;
    }
    let mut build = Command::new(format!("{scripts}/make.sh"));
    build
        .env("COMPRESS", "none")
        .arg(binary())
        .arg("amd64")
        .arg(dir.path())
        .arg("deb");
    let (code, package, errors) = run(&mut build);
    assert_eq!(code, Some(0), "{package}{errors}");
    let (code, output, errors) = run(Command::new(format!("{scripts}/try.sh")).arg(package.trim()));
    if code == Some(EXIT_SKIPPED) {
        torii_testing::skip("package", output.trim());
        return;
    }
    assert_eq!(code, Some(0), "{output}{errors}");
}
