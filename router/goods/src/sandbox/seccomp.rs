//! What a caged program may ask of the kernel: all but what leads past its bounds, or out.
//!
//! Bounds are for a process each, so there is one: it may have threads, which share them, and no children. Nor may it have memory that is
//! in no process, nor a socket, nor what kernels had many of their own holes in. Files it can make and write, and that is all: whoever weighs
//! and deletes them finds them as they were made, in one folder. This is a program for `seccomp`, in the kernel's own form
//! (`struct sock_filter`): it sees a call's number and the lower half of one thing that is asked, and answers.

use libc::{
    BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, BPF_W, CLONE_THREAD, ENOSYS, EOPNOTSUPP, EPERM,
    O_DIRECTORY, O_TMPFILE, SECCOMP_RET_ALLOW, SECCOMP_RET_ERRNO, SECCOMP_RET_KILL_PROCESS, c_long,
};

/// By whose numbers calls are meant (`AUDIT_ARCH_*`). Elsewhere nothing runs, and there are no films.
const MACHINE: u32 = if cfg!(target_arch = "x86_64") {
    0xc000_003e
} else if cfg!(target_arch = "aarch64") {
    0xc000_00b7
} else {
    0
};
/// Calls from there on came with Linux 6.6 and later, or are the same ones in another dress (x32). Libraries do without.
const OTHERS: u32 = 452;

/// Calls that are refused.
const REFUSED: [c_long; 28] = [
    // Memory that is in no process.
    libc::SYS_memfd_create,
    libc::SYS_memfd_secret,
    libc::SYS_shmget,
    libc::SYS_msgget,
    libc::SYS_semget,
    // Ways out.
    libc::SYS_socket,
    libc::SYS_socketpair,
    libc::SYS_setns,
    libc::SYS_unshare,
    // A file that is deleted and still held isn't weighed, nor is one in a folder that can't be looked into. Folders that lie in each other by the
    // thousand can't be deleted.
    libc::SYS_unlinkat,
    libc::SYS_renameat2,
    libc::SYS_linkat,
    libc::SYS_symlinkat,
    libc::SYS_mkdirat,
    libc::SYS_fchmod,
    libc::SYS_fchmodat,
    libc::SYS_setxattr,
    libc::SYS_lsetxattr,
    libc::SYS_fsetxattr,
    // Takes a disk faster than anybody looks. `ioctl` is many calls in one, of which some do the same.
    libc::SYS_fallocate,
    libc::SYS_ioctl,
    // Ways into the kernel that no film needs.
    libc::SYS_add_key,
    libc::SYS_bpf,
    libc::SYS_io_uring_setup,
    libc::SYS_keyctl,
    libc::SYS_perf_event_open,
    libc::SYS_ptrace,
    libc::SYS_userfaultfd,
];
/// Older ways to the same.
#[cfg(target_arch = "x86_64")]
const OLDER: [c_long; 9] = [
    libc::SYS_fork,
    libc::SYS_vfork,
    libc::SYS_unlink,
    libc::SYS_rename,
    libc::SYS_renameat,
    libc::SYS_link,
    libc::SYS_symlink,
    libc::SYS_mkdir,
    libc::SYS_chmod,
];
/// `renameat`, which `libc` has no name for there.
#[cfg(not(target_arch = "x86_64"))]
const OLDER: [c_long; 1] = [38];

/// Where it finds what: in `struct seccomp_data`.
const NUMBER: u32 = 0;
const WHOSE: u32 = 4;
const FIRST: u32 = 16;

/// What opens files, and where it is told how: all that is asked takes eight bytes each.
#[cfg(target_arch = "x86_64")]
const OPENS: [(c_long, u32); 2] = [(libc::SYS_openat, FIRST + 16), (libc::SYS_open, FIRST + 8)];
#[cfg(not(target_arch = "x86_64"))]
const OPENS: [(c_long, u32); 1] = [(libc::SYS_openat, FIRST + 16)];
/// A file without a name: it isn't weighed either.
const NAMELESS: u32 = (O_TMPFILE & !O_DIRECTORY).unsigned_abs();

/// One step. A question goes on `yes` or `no` steps farther than the next.
fn step(code: u32, value: u32, yes: u8, no: u8) -> [u8; 8] {
    let ([a, b], [c, d, e, f]) = ((code as u16).to_ne_bytes(), value.to_ne_bytes());
    [a, b, yes, no, c, d, e, f]
}

fn look(at: u32) -> [u8; 8] {
    step(BPF_LD | BPF_W | BPF_ABS, at, 0, 0)
}

fn answer(what: u32) -> [u8; 8] {
    step(BPF_RET, what, 0, 0)
}

fn refuse(error: i32) -> [u8; 8] {
    answer(SECCOMP_RET_ERRNO | error.unsigned_abs())
}

/// The filter, as `bwrap --seccomp` reads it.
pub(super) fn program() -> Vec<u8> {
    let is = |call: c_long| step(BPF_JMP | BPF_JEQ, call as u32, 0, 1);
    let mut steps = vec![
        look(WHOSE),
        step(BPF_JMP | BPF_JEQ, MACHINE, 1, 0),
        answer(SECCOMP_RET_KILL_PROCESS),
        look(NUMBER),
        step(BPF_JMP | BPF_JGE, OTHERS, 0, 1),
        refuse(ENOSYS),
        // What it asks for can't be seen from here. Libraries then take the older one.
        is(libc::SYS_clone3),
        refuse(ENOSYS),
        is(libc::SYS_openat2),
        refuse(ENOSYS),
    ];
    steps.extend(REFUSED.iter().chain(&OLDER).flat_map(|call| [is(*call), refuse(EPERM)]));
    for (call, how) in OPENS {
        steps.extend([
            step(BPF_JMP | BPF_JEQ, call as u32, 0, 4),
            look(how),
            step(BPF_JMP | BPF_JSET, NAMELESS, 0, 1),
            refuse(EOPNOTSUPP),
            look(NUMBER),
        ]);
    }
    steps.extend([
        step(BPF_JMP | BPF_JEQ, libc::SYS_clone as u32, 0, 3),
        look(FIRST),
        step(BPF_JMP | BPF_JSET, CLONE_THREAD.unsigned_abs(), 1, 0),
        refuse(EPERM),
        answer(SECCOMP_RET_ALLOW),
    ]);
    steps.concat()
}
