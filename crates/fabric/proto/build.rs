//! Compiles all files under `proto/`, without `protoc`.

use std::{
    error::Error,
    path::{Path, PathBuf},
};

fn main() -> Result<(), Box<dyn Error>> {
    // Read the path at run time, because the checkout may have moved since this program was
    // compiled.
    let package = std::env::var("CARGO_MANIFEST_DIR")?;
    let root = Path::new(&package).join("../../../proto");
    println!("cargo:rerun-if-changed={}", root.display());
    let files = proto_files(&root)?;
    let descriptors = protox::compile(&files, [&root])?;
    tonic_prost_build::configure()
        // Payloads remain slices of the received message, without a copy.
        .bytes(".")
        .build_transport(false)
        .codec_path("crate::codec::SmallBufferCodec")
        .compile_fds(descriptors)?;
    Ok(())
}

/// Returns all `.proto` files below `folder`, sorted by name, so that builds are reproducible.
fn proto_files(folder: &Path) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(proto_files(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}
