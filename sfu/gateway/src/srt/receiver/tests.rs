//! The receiver's confinement and protocol, and its entry point in the test executable.

#![allow(unsafe_code)] // The test harness owns `main`, so the entry point is an ELF constructor.

use super::wire::frame_length;
use super::*;
use std::net::UdpSocket;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{fs, thread};
use testkit::polling::block_until;

const CONFINEMENT_CHECK: &str = "srt-confinement-check";
/// Not 0, with which the test harness would exit.
const CONFINED_STATUS: i32 = 42;

#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = before_main;

extern "C" fn before_main() {
    run_srt_receiver_if_requested();
    if std::env::args_os()
        .nth(1)
        .is_some_and(|command| command == CONFINEMENT_CHECK)
    {
        check_confinement();
    }
}

fn check_confinement() -> ! {
    confinement::prepare().unwrap();
    confinement::confine().unwrap();
    for error in [
        fs::File::open("/dev/null").unwrap_err(),
        UdpSocket::bind("127.0.0.1:0").unwrap_err(),
        Command::new("/bin/true").status().unwrap_err(),
        Command::new("/bin/true").exec(),
    ] {
        assert_eq!(error.raw_os_error(), Some(libc::ENOSYS));
    }
    let mut memory = Vec::<u8>::new();
    assert!(std::hint::black_box(&mut memory).try_reserve(512 << 20).is_err());
    confinement::exit(CONFINED_STATUS)
}

fn start() -> ReceiverProcess {
    ReceiverProcess::start(UdpSocket::bind("127.0.0.1:0").unwrap(), &ReceiverSettings::default()).unwrap()
}

#[test]
fn a_confined_process_gets_no_file_socket_program_or_large_allocation() {
    let output = Command::new("/proc/self/exe").arg(CONFINEMENT_CHECK).output().unwrap();
    assert_eq!(output.status.code(), Some(CONFINED_STATUS), "{output:?}");
}

#[test]
fn a_receiver_has_no_environment_and_a_filter_on_every_thread_and_is_reaped() {
    let receiver = start();
    let directory = format!("/proc/{}", receiver.id());
    assert!(fs::read(format!("{directory}/environ")).unwrap().is_empty());
    for task in fs::read_dir(format!("{directory}/task")).unwrap() {
        let status = fs::read_to_string(task.unwrap().path().join("status")).unwrap();
        assert!(status.contains("Seccomp:\t2"), "{status}");
    }
    assert!(!fs::read_to_string("/proc/self/maps").unwrap().contains("libsrt"));
    drop(receiver);
    assert!(!fs::exists(directory).unwrap());
}

#[test]
fn a_receiver_dies_with_its_parent() {
    let mut receiver = thread::spawn(start).join().unwrap();
    block_until("the receiver exits", || receiver.next_report().is_err());
}

#[test]
fn only_whole_and_well_formed_reports_are_decoded() {
    for report in [
        ReceiverReport::Ready,
        ReceiverReport::Connected { latency_ms: 800 },
        ReceiverReport::Message {
            sequence: 7,
            data: b"media",
        },
        ReceiverReport::Closed,
        ReceiverReport::Failed(b"reason"),
    ] {
        let mut frame = Vec::new();
        report.encode(&mut frame);
        assert!((0..frame.len()).all(|length| frame_length(&frame[..length]).is_none()));
        assert_eq!(frame_length(&frame.repeat(2)), Some(frame.len()));
        assert_eq!(ReceiverReport::decode(&frame), Some(report));
    }
    assert_eq!(ReceiverReport::decode(&[9, 0, 0]), None);
    assert_eq!(ReceiverReport::decode(&[2, 0, 1, 0]), None);
    assert_eq!(ReceiverReport::Failed(b"a\nb").into_error().to_string(), "a\\nb");
}
