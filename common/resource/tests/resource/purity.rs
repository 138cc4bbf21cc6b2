//! Checks that pure crates have no direct dependency that does I/O, and that the store and the
//! renderer do not depend on the resource kinds.

use std::collections::BTreeSet;
use std::path::Path;

const NO_IO_CRATES: [&str; 13] = [
    "common/core",
    "common/gateway-api",
    "common/ir",
    "common/protection",
    "common/resource",
    "common/rollout",
    "common/status",
    "common/vip",
    "zone/explain",
    "zone/index",
    "zone/pipeline",
    "zone/render",
    "zone/translate",
];
const IO_LIBRARIES: [&str; 14] = [
    "tokio",
    "tokio-stream",
    "tokio-util",
    "tonic",
    "tonic-prost",
    "sled",
    "axum",
    "tower",
    "kube",
    "hyper",
    "hyper-util",
    "openraft",
    "rustls",
    "rand",
];

/// The crates that must not use a resource kind, and that editing one must not rebuild.
const KIND_INDEPENDENT_CRATES: [&str; 4] = ["torii-store", "torii-ir", "torii-render", "torii-ads"];
const KIND_AWARE_CRATES: [&str; 3] = ["torii-resource", "torii-index", "torii-translate"];

/// Returns the names in a manifest's `[dependencies]`, including renamed and target-specific ones.
fn dependencies(manifest: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut in_dependencies = false;
    for line in manifest.lines().map(str::trim) {
        if let Some(section) = line.strip_prefix('[') {
            let section = section.trim_end_matches(']');
            let table = section.rsplit('.').next().unwrap_or_default();
            in_dependencies = table == "dependencies";
            if let Some((_, name)) = section
                .split_once("dependencies.")
                .filter(|_| !section.contains("dev-"))
            {
                names.push(name.to_owned());
            }
        } else if in_dependencies && !line.starts_with('#') {
            let name = line.split(['=', '.']).next().unwrap_or_default().trim();
            names.extend((!name.is_empty()).then(|| name.trim_matches('"').to_owned()));
        }
    }
    names
}

/// Returns the workspace crates that the crate `name` depends on, directly or indirectly.
#[expect(clippy::expect_used, reason = "only tests call it")]
fn workspace_dependencies(name: &str) -> BTreeSet<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let workspace =
        std::fs::read_to_string(root.join("Cargo.toml")).expect("the manifest should be readable");
    let mut found = BTreeSet::new();
    let mut pending = vec![name.to_owned()];
    while let Some(name) = pending.pop() {
        let (dir, _) = workspace
            .split_once(&format!("\n{name} = {{ path = \""))
            .and_then(|(_, rest)| rest.split_once('"'))
            .expect("every crate should have a path in the manifest of the workspace");
        let manifest = std::fs::read_to_string(root.join(dir).join("Cargo.toml"))
            .expect("the manifest should be readable");
        for dependency in dependencies(&manifest) {
            if dependency.starts_with("torii-") && found.insert(dependency.clone()) {
                pending.push(dependency);
            }
        }
    }
    found
}

#[test]
fn store_and_renderer_do_not_depend_on_resource_kinds() {
    for name in KIND_INDEPENDENT_CRATES {
        let all = workspace_dependencies(name);
        for forbidden in KIND_AWARE_CRATES {
            assert!(
                !all.contains(forbidden),
                "{name} depends on {forbidden}, directly or through one of {all:?}: move what it needs to torii-core or the IR"
            );
        }
    }
}

#[test]
fn store_and_resource_kinds_do_not_depend_on_status_messages() {
    for name in ["torii-store", "torii-resource", "torii-auth"] {
        let all = workspace_dependencies(name);
        assert!(
            !all.contains("torii-status-proto"),
            "{name} depends on torii-status-proto, directly or through one of {all:?}, so every edit of status.proto rebuilds it"
        );
    }
}

#[test]
fn indirect_dependencies_are_found() {
    // The index gets torii-core only through torii-resource and the IR.
    assert!(workspace_dependencies("torii-index").contains("torii-core"));
}

#[test]
fn pure_crates_have_no_io_dependencies() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for dir in NO_IO_CRATES {
        let manifest = std::fs::read_to_string(root.join(dir).join("Cargo.toml")).unwrap();
        let names = dependencies(&manifest);
        assert!(
            !names.is_empty(),
            "{dir}: no dependencies found; the manifest parser is broken"
        );
        for name in names {
            assert!(
                !IO_LIBRARIES.contains(&name.as_str()),
                "{dir} must be pure, but depends on {name}"
            );
        }
    }
}

#[test]
fn pure_crates_ban_clock_environment_and_unordered_maps() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for dir in NO_IO_CRATES {
        let path = root.join(dir).join("clippy.toml");
        let text = std::fs::read_to_string(&path)
            .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        for name in [
            "std::time::Instant",
            "std::time::SystemTime",
            "std::collections::HashMap",
            "std::env::var",
        ] {
            assert!(
                text.contains(&format!("\"{name}\"")),
                "{} does not ban {name}",
                path.display()
            );
        }
    }
}

#[test]
fn parser_recognizes_all_dependency_forms() {
    let manifest = "[dependencies]\na.workspace = true\nb = \"1\"\n# c = 1\n[dependencies.d]\nversion = \"1\"\n\
                    [target.'cfg(unix)'.dependencies]\ne = \"1\"\n[dev-dependencies]\nf = \"1\"\n";
    assert_eq!(dependencies(manifest), ["a", "b", "d", "e"]);
}
