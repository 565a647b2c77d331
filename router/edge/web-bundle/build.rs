//! Builds the web app (`router/web`) with npm and Vite, for `src/lib.rs` to embed.
//!
//! The build runs on a copy in `OUT_DIR`, because a build script must not write to its source tree. To embed an app that
//! is already built, and so build without Node.js, set `RUSHROOM_WEB_DIST` to the absolute path of its directory.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs, io};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const SOURCES: &str = "../../web";
const LOCKFILE: &str = "package-lock.json";
/// The files and directories of the web app that the build reads.
const INPUTS: &[&str] = &[
    ".npmrc",
    "index.html",
    "package.json",
    LOCKFILE,
    "public",
    "src",
    "tsconfig.json",
    "vite.config.ts",
];

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot build the web app: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let out_dir = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo did not set OUT_DIR")?);
    println!("cargo::rerun-if-env-changed=RUSHROOM_WEB_DIST");
    let dist = match env::var_os("RUSHROOM_WEB_DIST") {
        Some(dist) => prebuilt(dist.into())?,
        None => build(&out_dir.join("web"))?,
    };
    // The attribute takes only a string literal, so the whole item is generated.
    let item = format!("#[derive(RustEmbed)]\n#[folder = {dist:?}]\nstruct Dist;\n");
    Ok(fs::write(out_dir.join("dist.rs"), item)?)
}

fn prebuilt(dist: PathBuf) -> Result<PathBuf> {
    if !dist.is_absolute() || !dist.join("index.html").is_file() {
        return Err(
            format!("RUSHROOM_WEB_DIST is {dist:?}, not the absolute path of a directory with index.html").into(),
        );
    }
    println!("cargo::rerun-if-changed={}", dist.display());
    Ok(dist)
}

/// Builds the app in `work_dir` and returns the directory of the bundle.
fn build(work_dir: &Path) -> Result<PathBuf> {
    for tool in ["node", "npm"] {
        Command::new(tool).arg("--version").output().map_err(|error| {
            format!("`{tool}` cannot be run ({error}). Install Node.js 26 or later with npm, and put it on PATH.")
        })?;
    }
    fs::create_dir_all(work_dir)?;
    for input in INPUTS {
        println!("cargo::rerun-if-changed={SOURCES}/{input}");
        replace(&Path::new(SOURCES).join(input), &work_dir.join(input))
            .map_err(|error| format!("copying {SOURCES}/{input}: {error}"))?;
    }
    let lockfile = fs::read(work_dir.join(LOCKFILE))?;
    let installed_lockfile = work_dir.join("node_modules/.installed-lockfile");
    if fs::read(&installed_lockfile).ok().as_ref() != Some(&lockfile) {
        npm(
            work_dir,
            "ci --include=dev --engine-strict --ignore-scripts --prefer-offline",
        )?;
        fs::write(installed_lockfile, lockfile)?;
    }
    npm(work_dir, "exec --no -- vite build")?;
    Ok(work_dir.join("dist"))
}

fn npm(work_dir: &Path, args: &str) -> Result<()> {
    // Cargo reads directives from this script's stdout, so npm must not write there.
    let status = Command::new("npm")
        .args(args.split(' '))
        .current_dir(work_dir)
        .stdout(io::stderr())
        .status()?;
    if !status.success() {
        return Err(format!("`npm {args}` failed ({status}); its output is above").into());
    }
    Ok(())
}

/// Makes `to` a copy of the file or directory `from`, without the files that `from` no longer has.
fn replace(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        // Not `fs::copy`, which would carry over a read-only mode and fail the next time.
        return fs::write(to, fs::read(from)?);
    }
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        replace(&entry.path(), &to.join(entry.file_name()))?;
    }
    Ok(())
}
