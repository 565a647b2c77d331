//! Compiles every `.proto` under `rushroom/` without a system `protoc` (protox is the compiler, in Rust).

use protox::prost_reflect::prost_types::{FileDescriptorSet, field_descriptor_proto::Type};
use std::path::{Path, PathBuf};

fn protos(dir: &Path, out: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            protos(&path, out)?;
        } else if path.extension().is_some_and(|e| e == "proto") {
            out.push(path);
        }
    }
    Ok(())
}

/// Generates `CommandFrame.command` as `Bytes`, so that a command's encoding can go from the edge to the log unchanged.
/// An embedded message and `bytes` have the same wire form, so the declared type remains the contract with peers.
fn keep_command_encoded(set: &mut FileDescriptorSet) -> Result<(), &'static str> {
    let field = set
        .file
        .iter_mut()
        .flat_map(|file| &mut file.message_type)
        .filter(|message| message.name() == "CommandFrame")
        .flat_map(|message| &mut message.field)
        .find(|field| field.name() == "command")
        .ok_or("CommandFrame.command is not declared")?;
    field.set_type(Type::Bytes);
    field.type_name = None;
    Ok(())
}

/// Declares the generated service traits with `erased::boxed`, whose implementations compile faster.
fn box_service_traits(out_dir: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(out_dir)? {
        let path = entry?.path();
        let code = std::fs::read_to_string(&path)?;
        std::fs::write(path, code.replace("#[async_trait]", "#[erased::boxed]"))?;
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut files = Vec::new();
    protos(Path::new("rushroom"), &mut files)?;
    files.sort();
    println!("cargo:rerun-if-changed=rushroom");
    let mut set = protox::compile(&files, ["."])?;
    keep_command_encoded(&mut set)?;
    tonic_prost_build::configure().bytes(".").compile_fds(set)?;
    box_service_traits(Path::new(&std::env::var("OUT_DIR")?))?;
    Ok(())
}
