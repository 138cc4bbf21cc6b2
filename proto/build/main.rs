//! Compiles all `.proto` files of this crate with protox, so that the build does not need `protoc`.

use std::path::{Path, PathBuf};

use prost::Message as _;

mod envoy;
mod layouts;

const CODEC: &str = "crate::codec::LimitedCodec";

/// Directories that contain the `.proto` files.
const PROTO_DIRS: [&str; 2] = ["kuma", "torii"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    let mut files = Vec::new();
    for dir in PROTO_DIRS {
        println!("cargo::rerun-if-changed={dir}");
        find_proto_files(Path::new(dir), &mut files)?;
    }
    // Sort for reproducible output.
    files.sort();
    let descriptors = protox::compile(files, ["."])?;
    // The descriptors are embedded in every binary. Of their source information, keep only the
    // comments that describe the fields of resources.
    let mut stripped = descriptors.clone();
    for file in &mut stripped.file {
        let is_kuma = file.name().starts_with("kuma/");
        if let Some(source) = &mut file.source_code_info {
            let locations = &mut source.location;
            locations.retain(|location| is_kuma && location.leading_comments.is_some());
        }
    }
    std::fs::write(out.join("torii.descriptors.bin"), stripped.encode_to_vec())?;

    std::fs::write(out.join("layouts.rs"), layouts::generate(&descriptors)?)?;
    let mut config = prost_build::Config::new();
    // Use ordered maps so that encoding is deterministic (kds §1.5).
    config.btree_map(["."]);
    tonic_prost_build::configure()
        .codec_path(CODEC)
        .out_dir(&out)
        .compile_fds_with_config(descriptors, config)?;
    generate_kds_service(&out);
    generate_envoy_messages(&out.join("envoy"))
}

/// Generates Envoy's messages from the descriptors written by `regenerate-envoy-descriptors.sh`.
fn generate_envoy_messages(out: &Path) -> Result<(), Box<dyn std::error::Error>> {
    const DESCRIPTORS_FILE: &str = "envoy.descriptors.bin.z";
    const MESSAGE_LIST_FILE: &str = "envoy.messages";
    println!("cargo::rerun-if-changed={DESCRIPTORS_FILE}");
    println!("cargo::rerun-if-changed={MESSAGE_LIST_FILE}");
    std::fs::create_dir_all(out)?;
    let descriptors = envoy::pruned_descriptors(
        &std::fs::read(DESCRIPTORS_FILE)?,
        &std::fs::read_to_string(MESSAGE_LIST_FILE)?,
    )?;
    std::fs::write(out.join("layouts.rs"), layouts::generate(&descriptors)?)?;
    let mut config = prost_build::Config::new();
    config
        .btree_map(["."])
        .enable_type_names()
        .type_name_domain(["."], "type.googleapis.com")
        .include_file("mod.rs");
    tonic_prost_build::configure()
        .codec_path(CODEC)
        .out_dir(out)
        .compile_well_known_types(true)
        .compile_fds_with_config(descriptors, config)?;
    Ok(())
}

/// Recursively collects the `.proto` files in `dir`.
fn find_proto_files(dir: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            find_proto_files(&path, files)?;
        } else if path
            .extension()
            .is_some_and(|extension| extension == "proto")
        {
            files.push(path);
        }
    }
    Ok(())
}

/// Generates the stubs of Kuma's KDS service. The service uses Envoy's delta xDS messages, so it is
/// defined here instead of in a `.proto` file that would have to import Envoy's API.
fn generate_kds_service(out: &Path) {
    const REQUEST: &str = "crate::envoy::service::discovery::v3::DeltaDiscoveryRequest";
    const RESPONSE: &str = "crate::envoy::service::discovery::v3::DeltaDiscoveryResponse";
    let method = |name: &str, route: &str, input: &str, output: &str| {
        tonic_build::manual::Method::builder()
            .name(name)
            .route_name(route)
            .input_type(input)
            .output_type(output)
            .codec_path(CODEC)
            .client_streaming()
            .server_streaming()
            .build()
    };
    let service = tonic_build::manual::Service::builder()
        .name("KDSSyncService")
        .package("kuma.mesh.v1alpha1")
        .method(method(
            "global_to_zone_sync",
            "GlobalToZoneSync",
            REQUEST,
            RESPONSE,
        ))
        .method(method(
            "zone_to_global_sync",
            "ZoneToGlobalSync",
            RESPONSE,
            REQUEST,
        ))
        .build();
    tonic_build::manual::Builder::new()
        .out_dir(out)
        .compile(&[service]);
}
