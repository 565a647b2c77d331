//! Tests that the sandbox enforces each resource limit and blocks network access.
//!
//! They use the production sandbox. Each forbidden operation is also run outside it as a control, so that a broken test
//! program cannot pass.

use super::*;
use std::{
    net::{TcpListener, UdpSocket},
    os::unix::process::ExitStatusExt,
    process,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};
use tokio::io::AsyncWriteExt;

/// Runs a program in the sandbox. Returns its result and its stdout lines.
async fn run_sandboxed(
    dir: &Path,
    limits: Limits,
    program: &str,
    args: &[&str],
) -> (Result<(), ProcessError>, Vec<String>) {
    let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
    let mut lines = Vec::new();
    let on_line = |line: &str| lines.push(line.to_owned());
    let result = run(dir, limits, program, &args, on_line).await;
    (result, lines)
}

/// Runs a program outside the sandbox. Returns its stdout lines.
fn run_unsandboxed(dir: &Path, program: &str, args: &[&str]) -> Vec<String> {
    let output = process::Command::new(program)
        .current_dir(dir)
        .args(args)
        .output()
        .unwrap();
    String::from_utf8(output.stdout)
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect()
}

/// Maps memory from four threads until that fails, then prints the total in MB. The memory is never touched.
const EXHAUST_MEMORY: &str = "
import mmap, threading
held, go = [], threading.Barrier(4)
def eat():
    go.wait()
    while True: held.append(mmap.mmap(-1, 16 << 20))
def quietly():
    try: eat()
    except OSError: pass
threads = [threading.Thread(target=quietly) for _ in range(3)]
for thread in threads: thread.start()
try: eat()
finally:
    for thread in threads: thread.join()
    taken = 16 * len(held)
    held.clear()
    print(taken, flush=True)
";
const FILL_DISK: &str = "
import time
for n in range(1 << 20): open(str(n), 'wb').write(bytes(1 << 20)); time.sleep(0.01)
";
const CREATE_EMPTY_FILES: &str = "
for n in range(1 << 20): open(str(n), 'wb').close()
";
const PRINT_FOREVER: &str = "
import time
while True: print('so far so good', flush=True); time.sleep(0.01)
";

#[tokio::test]
async fn each_limit_is_enforced_and_classified() {
    let ample = Limits::with_cpu_s(60);
    let (too_large, damaged) = (ProcessError::permanent("too_large"), ProcessError::permanent("damaged"));
    let transient = ProcessError {
        code: "trouble".into(),
        permanent: false,
    };
    let endless = ["-nostdin", "-v", "error", "-f", "lavfi", "-i", "nullsrc=s=1920x1080"];
    let burn_cpu = [&endless[..], &["-vf", "noise=alls=9", "-f", "null", "-"]].concat();
    let file = [&endless[..], &["-f", "rawvideo", "large"]].concat();
    let (memory, disk_bytes) = (1 << 30, 8 << 20);
    let second = Duration::from_secs(1);
    // Limit under test, limits, program, arguments, expected failure.
    for (what, limits, program, args, expected) in [
        (
            "memory",
            Limits { memory, ..ample },
            "python3",
            vec!["-c", EXHAUST_MEMORY],
            &too_large,
        ),
        ("CPU time", Limits { cpu_s: 1, ..ample }, "ffmpeg", burn_cpu, &too_large),
        ("each file", ample, "ffmpeg", file, &too_large),
        (
            "all files",
            Limits { disk_bytes, ..ample },
            "python3",
            vec!["-c", FILL_DISK],
            &too_large,
        ),
        (
            "directory entries",
            Limits { disk_bytes, ..ample },
            "python3",
            vec!["-c", CREATE_EMPTY_FILES],
            &too_large,
        ),
        (
            "idle timeout",
            Limits {
                idle_timeout: second,
                ..ample
            },
            "sleep",
            vec!["60"],
            &damaged,
        ),
        // A wall-clock timeout is the machine's fault, so it is transient.
        (
            "wall-clock time",
            Limits {
                timeout: second,
                ..ample
            },
            "python3",
            vec!["-c", PRINT_FOREVER],
            &transient,
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (result, lines) = run_sandboxed(dir.path(), limits, program, &args).await;
        assert_eq!(result.as_ref(), Err(expected), "{what}");
        if what == "memory" {
            let mb: u64 = lines[0].parse().unwrap();
            assert!((256..memory >> 20).contains(&mb), "{mb} MB by four threads");
        }
    }
}

#[test]
fn being_killed_at_shutdown_is_transient() {
    let stopped = ExitStatus::from_raw(libc::SIGTERM);
    assert!(!classify_failure("ffmpeg", stopped, String::new()).permanent);
}

#[tokio::test]
async fn a_missing_program_is_reported_with_its_package() {
    let missing = Tool::new("no-such-decoder", "--version", "decoder-tools");
    let error = missing.ready(&std::env::temp_dir()).await.unwrap_err();
    assert!(error.contains("packages decoder-tools and bubblewrap"), "{error}");
}

#[tokio::test]
async fn a_missing_filter_is_not_blamed_on_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["-v", "error", "-filter_complex", "absent", "-f", "null", "-"];
    let (result, _) = run_sandboxed(dir.path(), Limits::with_cpu_s(20), "ffmpeg", &args).await;
    assert!(!result.unwrap_err().permanent);
}

/// Prints each operation that succeeds: new processes, uncharged memory, files that evade measuring or deletion, and
/// sockets.
const TRY_ESCAPES: &str = "
import ctypes, os, socket
libc = ctypes.CDLL(None)
def new(): open('new', 'w').close()
def fork():
    if os.fork() == 0: os._exit(0)
def spawn(): os.posix_spawn('/bin/true', ['true'], {})
def memfd():
    if libc.memfd_create(b'x', 0) < 0: raise OSError
def shm(): os.close(os.open('/dev/shm/probe', os.O_CREAT)); os.remove('/dev/shm/probe')
def sem():
    sem = libc.semget(0, 1, 0o600)
    if sem < 0: raise OSError
    libc.semctl(sem, 0, 0)
def nameless(): os.close(os.open('.', os.O_TMPFILE | os.O_RDWR))
def reserved(): new(); os.posix_fallocate(os.open('new', os.O_RDWR), 0, 4096)
def deleted(): new(); os.remove('new')
def renamed(): new(); os.rename('new', 'old')
def linked(): os.symlink('old', 'link')
def folder(): os.mkdir('folder')
def locked(): os.chmod('.', 0o700)
def tcp(): socket.socket()
def unix(): socket.socketpair()
for way in fork, spawn, memfd, shm, sem, nameless, reserved, deleted, renamed, linked, folder, locked, tcp, unix:
    try: way()
    except OSError: continue
    print(way.__name__, flush=True)
";

#[tokio::test]
async fn seccomp_blocks_every_escape() {
    let dir = tempfile::tempdir().unwrap();
    let all = run_unsandboxed(dir.path(), "python3", &["-c", TRY_ESCAPES]).join(" ");
    let escapes = "fork spawn memfd shm sem nameless reserved deleted renamed linked folder locked tcp unix";
    assert_eq!(all, escapes);
    let dir = tempfile::tempdir().unwrap();
    let result = run_sandboxed(dir.path(), Limits::with_cpu_s(20), "python3", &["-c", TRY_ESCAPES]).await;
    assert_eq!(result, (Ok(()), Vec::new()));
}

/// Counts the TCP connections and UDP datagrams that reach it on loopback.
struct TrafficCounter {
    tcp: u16,
    connections: Arc<AtomicUsize>,
    udp: UdpSocket,
}

impl TrafficCounter {
    fn new() -> TrafficCounter {
        let (listener, connections) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(AtomicUsize::new(0)));
        let (tcp, count) = (listener.local_addr().unwrap().port(), connections.clone());
        // A connection is counted before it is closed, so the count is complete when the client exits.
        thread::spawn(move || {
            listener.incoming().for_each(|_| {
                count.fetch_add(1, Ordering::SeqCst);
            });
        });
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        udp.set_nonblocking(true).unwrap();
        TrafficCounter { tcp, connections, udp }
    }

    /// Connections and datagrams since the last call.
    fn take_count(&self) -> usize {
        let datagrams = std::iter::from_fn(|| self.udp.recv(&mut [0; 2_048]).ok()).count();
        self.connections.swap(0, Ordering::SeqCst) + datagrams
    }
}

#[tokio::test]
async fn no_packet_leaves_the_sandbox() {
    let counter = TrafficCounter::new();
    let (http, udp) = (
        format!("http://127.0.0.1:{}/steal", counter.tcp),
        format!("udp://127.0.0.1:{}", counter.udp.local_addr().unwrap().port()),
    );
    let hls = format!("#EXTM3U\n#EXT-X-TARGETDURATION:1\n#EXTINF:1,\n{http}.ts\n#EXT-X-ENDLIST\n");
    let list = format!("ffconcat version 1.0\nfile '{http}'\n");
    // Allow every protocol in ffmpeg, so that only the sandbox can block the request.
    let read = |demuxer| ["-protocol_whitelist", "file,http,tcp,udp", "-f", demuxer, "-i", "in"];
    // Description, input file, program, arguments.
    for (what, text, program, args) in [
        (
            "a playlist",
            &hls,
            "ffprobe",
            [&["-allowed_extensions", "ALL"][..], &read("hls")].concat(),
        ),
        (
            "a list of files",
            &list,
            "ffprobe",
            [&["-safe", "0"][..], &read("concat")].concat(),
        ),
        ("an address", &list, "ffprobe", vec!["-i", &http]),
        (
            "a UDP output",
            &list,
            "ffmpeg",
            vec!["-f", "lavfi", "-i", "testsrc=d=0.1", "-f", "mpegts", &udp],
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("in"), text).unwrap();
        run_unsandboxed(dir.path(), program, &args);
        assert!(
            counter.take_count() > 0,
            "{what} must reach the listener outside the sandbox"
        );
        let (result, _) = run_sandboxed(dir.path(), Limits::with_cpu_s(20), program, &args).await;
        assert_eq!(
            (result, counter.take_count()),
            (Err(ProcessError::permanent("damaged")), 0),
            "{what}"
        );
    }
    // The sandbox has only a loopback interface, and it has carried no traffic.
    let counts = "
for line in open('/proc/net/dev').readlines()[2:]:
    name, _, came, *_, went, _, _, _, _, _, _ = line.split()
    print(name, came, went)
";
    let dir = tempfile::tempdir().unwrap();
    let interfaces = run_sandboxed(dir.path(), Limits::with_cpu_s(20), "python3", &["-c", counts]).await;
    assert_eq!(interfaces, (Ok(()), vec!["lo: 0 0".into()]));
}

#[tokio::test]
async fn long_output_lines_are_split() {
    let dir = tempfile::tempdir().unwrap();
    let (result, lines) = run_sandboxed(
        dir.path(),
        Limits::with_cpu_s(20),
        "python3",
        &["-c", "print('x' * 1_000_000)"],
    )
    .await;
    let longest = lines.iter().map(String::len).max();
    assert_eq!((result, longest), (Ok(()), Some(4_096)));
}

#[tokio::test]
async fn only_regular_output_files_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    std::fs::write(at("secret"), "ours").unwrap();
    std::fs::create_dir(at("folder")).unwrap();
    std::os::unix::fs::symlink(at("secret"), at("link")).unwrap();
    std::os::unix::fs::symlink("/dev/zero", at("endless")).unwrap();
    let huge = std::fs::File::create(at("huge")).unwrap();
    huge.set_len(FILE_MAX + 1).unwrap();
    assert_eq!(read_output(&at("secret")).await, Ok(Bytes::from("ours")));
    for name in ["folder", "link", "endless", "huge", "none"] {
        assert_eq!(
            read_output(&at(name)).await,
            Err(ProcessError::permanent("damaged")),
            "{name}"
        );
    }
}

/// Echoes one line, then fails to create a file, a process and a socket.
const ECHO_AND_TRY_ESCAPES: &str = "
import os, socket, sys
print(input().upper(), flush=True)
for escape in lambda: open('new', 'w'), lambda: open('/dev/new', 'w'), os.fork, socket.socket:
    try: escape()
    except OSError: continue
    print('escaped', flush=True)
sys.exit('done')
";

#[tokio::test]
async fn a_streaming_process_is_confined_and_reports_its_exit() {
    let mut process = streaming::spawn("python3", &["-c".into(), ECHO_AND_TRY_ESCAPES.into()]).unwrap();
    process.input.write_all(b"going once\n").await.unwrap();
    assert_eq!(process.exit.await, "exit status: 1, stderr \"done\"");
    let mut output = String::new();
    process.output.read_to_string(&mut output).await.unwrap();
    assert_eq!(output, "GOING ONCE\n");
}

#[tokio::test]
async fn dropping_a_streaming_process_kills_it() {
    let script = "import time; print(end='!', flush=True); time.sleep(600)";
    let mut process = streaming::spawn("python3", &["-c".into(), script.into()]).unwrap();
    assert_eq!(process.output.read_u8().await.unwrap(), b'!');
    drop(process.exit);
    // The socket closes only when every process in the sandbox has exited.
    let closed = time::timeout(Duration::from_secs(60), process.output.read_u8()).await;
    assert_eq!(closed.unwrap().unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
}

#[tokio::test]
async fn no_process_in_the_sandbox_has_the_environment_of_the_node() {
    // The shell that starts the sandbox sets some variables itself.
    let harmless = ["PATH", "PWD", "SHLVL", "_"];
    assert!(std::env::vars().any(|(name, _)| !harmless.contains(&name.as_str())));
    let script = "for entry in open('/proc/1/environ').read().split('\\0')[:-1]: print(entry.split('=')[0])";
    let dir = tempfile::tempdir().unwrap();
    let (result, mut names) = run_sandboxed(dir.path(), Limits::with_cpu_s(20), "python3", &["-c", script]).await;
    names.retain(|name| !harmless.contains(&name.as_str()));
    assert_eq!((result, names), (Ok(()), Vec::new()));
}
