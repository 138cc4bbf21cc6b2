//! Compiles the `.proto` files of this crate with protox, so that the build does not need `protoc`.

use std::path::PathBuf;

use prost::Message as _;

#[path = "../build/layouts.rs"]
mod layouts;

const FILES: [&str; 3] = [
    "torii/status/v1/status.proto",
    "torii/traffic/v1/rate_limit.proto",
    "torii/traffic/v1/traffic.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=torii");
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    let descriptors = protox::compile(FILES, ["."])?;
    std::fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    std::fs::write(out.join("layouts.rs"), layouts::generate(&descriptors)?)?;

    let mut config = prost_build::Config::new();
    // Use ordered maps so that encoding is deterministic.
    config.btree_map(["."]);
    tonic_prost_build::configure()
        .codec_path("torii_proto::codec::LimitedCodec")
        .compile_fds_with_config(descriptors, config)?;
    Ok(())
}
