//! Hungry programs, one for each bound, and what their sellers are told; and files that reach out, which somebody waits to hear of.
//!
//! They run in the very cage that films are made in. What is there refused is done outside of it, too: else a test would be as content with a
//! program that doesn't work.

#![allow(clippy::unwrap_used)]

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

/// How a program ends in the cage, and what it says.
async fn caged(dir: &Path, bounds: Bounds, program: &str, args: &[&str]) -> (Result<(), Failed>, Vec<String>) {
    let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
    let mut said = Vec::new();
    let heard = |line: &str| said.push(line.to_owned());
    let ended = run(dir, bounds, program, &args, heard).await;
    (ended, said)
}

/// The same outside.
fn free(dir: &Path, program: &str, args: &[&str]) -> Vec<String> {
    let ran = process::Command::new(program)
        .current_dir(dir)
        .args(args)
        .output()
        .unwrap();
    String::from_utf8(ran.stdout)
        .unwrap()
        .lines()
        .map(str::to_owned)
        .collect()
}

/// Takes memory with four threads at once until there is no more, and says how much that was, MB. None of it is touched.
const EATS: &str = "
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
const FILLS: &str = "
import time
for n in range(1 << 20): open(str(n), 'wb').write(bytes(1 << 20)); time.sleep(0.01)
";
const NAMES: &str = "
for n in range(1 << 20): open(str(n), 'wb').close()
";
const TALKS: &str = "
import time
while True: print('so far so good', flush=True); time.sleep(0.01)
";

#[tokio::test]
async fn what_a_program_takes_is_bounded_and_its_seller_is_told_why() {
    let much = Bounds::of(60);
    let (too_large, damaged) = (Failed::for_good("too_large"), Failed::for_good("damaged"));
    let trouble = Failed {
        why: "trouble".into(),
        for_good: false,
    };
    let endless = ["-nostdin", "-v", "error", "-f", "lavfi", "-i", "nullsrc=s=1920x1080"];
    let work = [&endless[..], &["-vf", "noise=alls=9", "-f", "null", "-"]].concat();
    let file = [&endless[..], &["-f", "rawvideo", "large"]].concat();
    let (memory, folder) = (1 << 30, 8 << 20);
    let second = Duration::from_secs(1);
    // what is bounded | how much there is | who wants more | what its seller is told
    for (what, bounds, program, args, told) in [
        (
            "memory",
            Bounds { memory, ..much },
            "python3",
            vec!["-c", EATS],
            &too_large,
        ),
        ("work", Bounds { work_s: 1, ..much }, "ffmpeg", work, &too_large),
        ("each file", much, "ffmpeg", file, &too_large),
        (
            "all files",
            Bounds { folder, ..much },
            "python3",
            vec!["-c", FILLS],
            &too_large,
        ),
        (
            "names",
            Bounds { folder, ..much },
            "python3",
            vec!["-c", NAMES],
            &too_large,
        ),
        (
            "silence",
            Bounds { silent: second, ..much },
            "sleep",
            vec!["60"],
            &damaged,
        ),
        // By the clock: a machine that has too little of it is no fault of a file's.
        (
            "time",
            Bounds {
                longest: second,
                ..much
            },
            "python3",
            vec!["-c", TALKS],
            &trouble,
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (ended, said) = caged(dir.path(), bounds, program, &args).await;
        assert_eq!(ended.as_ref(), Err(told), "{what}");
        if what == "memory" {
            let taken: u64 = said[0].parse().unwrap();
            assert!((256..memory >> 20).contains(&taken), "{taken} MB by four threads");
        }
    }
}

#[test]
fn a_film_is_not_to_blame_when_its_node_is_stopped() {
    let stopped = ExitStatus::from_raw(libc::SIGTERM);
    assert!(!why("ffmpeg", stopped, String::new()).for_good);
}

/// Says which ways there are to another process, to memory that is in none, to files that can't be weighed or deleted, and out.
const WAYS: &str = "
import ctypes, os, socket
libc = ctypes.CDLL(None)
def new(): open('new', 'w').close()
def fork():
    if os.fork() == 0: os._exit(0)
def spawn(): os.posix_spawn('/bin/true', ['true'], {})
def memfd(): os.memfd_create('x')
def shm(): os.close(os.open('/dev/shm/goods', os.O_CREAT)); os.remove('/dev/shm/goods')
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
async fn it_is_one_process_and_what_it_takes_is_seen() {
    let dir = tempfile::tempdir().unwrap();
    let all = free(dir.path(), "python3", &["-c", WAYS]).join(" ");
    let ways = "fork spawn memfd shm sem nameless reserved deleted renamed linked folder locked tcp unix";
    assert_eq!(all, ways);
    let dir = tempfile::tempdir().unwrap();
    let caged = caged(dir.path(), Bounds::of(20), "python3", &["-c", WAYS]).await;
    assert_eq!(caged, (Ok(()), Vec::new()));
}

/// Counts whoever reaches this machine.
struct Witness {
    tcp: u16,
    came: Arc<AtomicUsize>,
    udp: UdpSocket,
}

impl Witness {
    fn new() -> Witness {
        let (listener, came) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(AtomicUsize::new(0)));
        let (tcp, count) = (listener.local_addr().unwrap().port(), came.clone());
        // Counted before they are let go: whoever came has been counted when it ends.
        thread::spawn(move || {
            listener.incoming().for_each(|_| {
                count.fetch_add(1, Ordering::SeqCst);
            });
        });
        let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
        udp.set_nonblocking(true).unwrap();
        Witness { tcp, came, udp }
    }

    /// Connections and datagrams since it was last asked.
    fn heard(&self) -> usize {
        let datagrams = std::iter::from_fn(|| self.udp.recv(&mut [0; 2_048]).ok()).count();
        self.came.swap(0, Ordering::SeqCst) + datagrams
    }
}

#[tokio::test]
async fn no_packet_leaves_the_cage() {
    let witness = Witness::new();
    let (http, udp) = (
        format!("http://127.0.0.1:{}/steal", witness.tcp),
        format!("udp://127.0.0.1:{}", witness.udp.local_addr().unwrap().port()),
    );
    let hls = format!("#EXTM3U\n#EXT-X-TARGETDURATION:1\n#EXTINF:1,\n{http}.ts\n#EXT-X-ENDLIST\n");
    let list = format!("ffconcat version 1.0\nfile '{http}'\n");
    // As if ffmpeg let a file do what it wants: here the cage is alone.
    let read = |demuxer| ["-protocol_whitelist", "file,http,tcp,udp", "-f", demuxer, "-i", "in"];
    // what reaches out | its file | who reads it, and how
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
            "a film that is sent away",
            &list,
            "ffmpeg",
            vec!["-f", "lavfi", "-i", "testsrc=d=0.1", "-f", "mpegts", &udp],
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("in"), text).unwrap();
        free(dir.path(), program, &args);
        assert!(witness.heard() > 0, "{what} reaches out where it can");
        let (ended, _) = caged(dir.path(), Bounds::of(20), program, &args).await;
        assert_eq!(
            (ended, witness.heard()),
            (Err(Failed::for_good("damaged")), 0),
            "{what}"
        );
    }
    // Nor is there a way that it could have taken: one interface, over which nothing went.
    let counts = "
for line in open('/proc/net/dev').readlines()[2:]:
    name, _, came, *_, went, _, _, _, _, _, _ = line.split()
    print(name, came, went)
";
    let dir = tempfile::tempdir().unwrap();
    let seen = caged(dir.path(), Bounds::of(20), "python3", &["-c", counts]).await;
    assert_eq!(seen, (Ok(()), vec!["lo: 0 0".into()]));
}

#[tokio::test]
async fn a_line_without_an_end_is_not_kept() {
    let dir = tempfile::tempdir().unwrap();
    let (ended, said) = caged(dir.path(), Bounds::of(20), "python3", &["-c", "print('x' * 1_000_000)"]).await;
    let longest = said.iter().map(String::len).max();
    assert_eq!((ended, longest), (Ok(()), Some(4_096)));
}

#[tokio::test]
async fn only_files_are_taken_from_the_cage() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    std::fs::write(at("secret"), "ours").unwrap();
    std::fs::create_dir(at("folder")).unwrap();
    std::os::unix::fs::symlink(at("secret"), at("link")).unwrap();
    std::os::unix::fs::symlink("/dev/zero", at("endless")).unwrap();
    let huge = std::fs::File::create(at("huge")).unwrap();
    huge.set_len(FILE_MAX + 1).unwrap();
    assert_eq!(brought(&at("secret")).await, Ok(Bytes::from("ours")));
    for name in ["folder", "link", "endless", "huge", "none"] {
        assert_eq!(brought(&at(name)).await, Err(Failed::for_good("damaged")), "{name}");
    }
}
