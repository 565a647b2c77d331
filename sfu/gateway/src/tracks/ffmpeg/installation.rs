//! The operator's ffmpeg: the files that it needs in the sandbox, its encoders, and how it is started.

use super::{
    child,
    job::{Job, Target},
    process::{Exit, Launcher, Link},
};
use bytes::Bytes;
use media_sandbox::{Sandbox, StreamingChild};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{fs, io::AsyncReadExt, sync::mpsc};
use tracing::Instrument;

const INSPECTION_TIMEOUT: Duration = Duration::from_secs(30);
const AUDIO_MEMORY_BYTES: u64 = 1 << 30;
const VIDEO_MEMORY_BYTES: u64 = 2 << 30;
/// A low layer yields to copied streams and audio, which may run on the transcoders' CPUs.
const LOW_LAYER_NICENESS: u8 = 5;
/// Makes the program the OOM killer's first choice. Setting the score from outside would race with `bwrap`'s fork.
const OOM_WRAPPER: &str = "echo 1000 2>/dev/null >/proc/self/oom_score_adj; exec \"$@\"";
const CODEC_LIBRARIES: [&str; 3] = ["libavcodec.so", "libopus.so", "libx264.so"];

/// The encoders that work in the sandbox.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Encoders {
    pub(crate) has_opus: bool,
    pub(crate) has_x264: bool,
}

impl Encoders {
    pub(crate) const ALL: Encoders = Encoders {
        has_opus: true,
        has_x264: true,
    };
}

#[derive(Default)]
pub(crate) struct Inspection {
    pub(crate) encoders: Encoders,
    pub(crate) warnings: Vec<String>,
}

#[derive(Clone)]
pub(crate) struct Installation {
    program: PathBuf,
    mounts: Vec<PathBuf>,
}

impl Installation {
    /// A prefix may also hold keys, so the sandbox gets only the program and a directory with its libraries.
    pub(crate) async fn locate(ffmpeg: &Path) -> io::Result<Installation> {
        let program = fs::canonicalize(ffmpeg).await?;
        let mut mounts = vec![program.clone()];
        if let Some(prefix) = program.ancestors().nth(2) {
            for directory in [prefix.join("lib"), prefix.join("lib64")] {
                if has_codec_library(&directory).await.unwrap_or(false) {
                    mounts.push(directory);
                }
            }
        }
        Ok(Installation { program, mounts })
    }

    pub(crate) async fn inspect(&self) -> Inspection {
        let listed = tokio::time::timeout(INSPECTION_TIMEOUT, self.list_encoders()).await;
        let program = self.program.display();
        let mut found = Inspection::default();
        match listed {
            Ok(Ok(list)) => {
                found.encoders.has_opus = list.contains(" libopus ");
                found.encoders.has_x264 = list.contains(" libx264 ");
                if !found.encoders.has_opus {
                    found
                        .warnings
                        .push(format!("{program} has no libopus, so every stream will be silent"));
                }
                if !found.encoders.has_x264 {
                    found
                        .warnings
                        .push(format!("{program} has no libx264, so no video will be transcoded"));
                }
            }
            Ok(Err(error)) => found.warnings.push(format!(
                "cannot run {program} in the sandbox, so every stream will be silent and no video will be transcoded: \
                 install bubblewrap, allow it to create user namespaces, and restart the gateway ({error})"
            )),
            // A machine that is busy now must not lose its audio until the next restart.
            Err(_) => {
                found.encoders = Encoders::ALL;
                found.warnings.push(format!(
                    "cannot check {program}, because it did not list its encoders in time"
                ));
            }
        }
        found
    }

    async fn list_encoders(&self) -> io::Result<String> {
        let arguments = ["-hide_banner", "-encoders"].map(str::to_owned);
        let mut process = self.spawn(Target::Audio, &[], &arguments)?;
        let mut list = String::new();
        let mut log = String::new();
        tokio::try_join!(
            process.output.read_to_string(&mut list),
            process.stderr.read_to_string(&mut log)
        )?;
        let status = process.child.wait().await?;
        if !status.success() {
            return Err(io::Error::other(format!("{status}, stderr {:?}", log.trim_end())));
        }
        Ok(list)
    }

    fn spawn(&self, target: Target, cpus: &[usize], arguments: &[String]) -> io::Result<StreamingChild> {
        let sandbox = Sandbox {
            memory_bytes: if target == Target::Audio {
                AUDIO_MEMORY_BYTES
            } else {
                VIDEO_MEMORY_BYTES
            },
            // A show may last for days.
            cpu_s: None,
            niceness: if target == Target::LowLayer {
                LOW_LAYER_NICENESS
            } else {
                0
            },
            cpus,
            mounts: &self.mounts,
        };
        let program = self
            .program
            .to_str()
            .ok_or_else(|| io::Error::other("the path of ffmpeg is not UTF-8"))?;
        let wrapper = ["-c", OOM_WRAPPER, "sh", program].map(str::to_owned);
        sandbox.spawn_streaming(Path::new("/bin/sh"), &[wrapper.as_slice(), arguments].concat())
    }

    async fn run(&self, job: &Job, link: &Link, output: mpsc::Sender<Bytes>) {
        let spawned = self.spawn(job.target, &job.cpus, &job.arguments());
        let exit = match spawned {
            Ok(process) => child::serve(process, link, output).await,
            Err(error) => {
                tracing::error!("cannot run ffmpeg: {error}");
                Exit::NotStarted
            }
        };
        let _ = link.exit.set(exit);
    }
}

impl Launcher for Installation {
    fn launch(&self, job: Job, link: Arc<Link>, output: mpsc::Sender<Bytes>) {
        let installation = self.clone();
        let task = async move {
            job.stop
                .run_until_cancelled(installation.run(&job, &link, output))
                .await;
        };
        erased::spawn(task.in_current_span());
    }
}

async fn has_codec_library(directory: &Path) -> io::Result<bool> {
    let mut entries = fs::read_dir(directory).await?;
    while let Some(entry) = entries.next_entry().await? {
        let name = entry.file_name();
        if CODEC_LIBRARIES
            .iter()
            .any(|library| name.to_string_lossy().starts_with(library))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_child_is_the_oom_killers_first_choice() {
        let cat = Installation::locate(Path::new("/bin/cat")).await.unwrap();
        let arguments = ["/proc/self/oom_score_adj".to_owned()];
        let mut process = cat.spawn(Target::Audio, &[], &arguments).unwrap();
        let mut score = String::new();
        process.output.read_to_string(&mut score).await.unwrap();
        assert_eq!(score, "1000\n");
    }
}
