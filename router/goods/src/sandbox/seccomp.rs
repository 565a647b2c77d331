//! The sandbox's seccomp filter: a denylist of system calls that could evade its resource limits or escape it.
//!
//! Limits are per process, so threads are allowed and child processes are not. Also denied are memory that belongs to
//! no process, sockets, and kernel interfaces with a record of vulnerabilities. Files can only be created and written,
//! so the code that measures and deletes them finds them all in place.
//!
//! The filter is classic BPF (`struct sock_filter`). It inspects the system call number and the low 32 bits of one
//! argument.

use libc::{
    BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, BPF_W, CLONE_THREAD, ENOSYS, EOPNOTSUPP, EPERM,
    O_DIRECTORY, O_TMPFILE, SECCOMP_RET_ALLOW, SECCOMP_RET_ERRNO, SECCOMP_RET_KILL_PROCESS, c_long,
};

/// The `AUDIT_ARCH_*` value that the system call numbers belong to. On other architectures the filter kills the
/// process, so videos cannot be processed.
const AUDIT_ARCH: u32 = if cfg!(target_arch = "x86_64") {
    0xc000_003e
} else if cfg!(target_arch = "aarch64") {
    0xc000_00b7
} else {
    0
};
/// System calls from this number up were added in Linux 6.6 or later, or belong to the x32 ABI. They fail with ENOSYS,
/// and libraries fall back to older calls.
const FIRST_UNKNOWN_SYSCALL: u32 = 452;

/// System calls that fail with EPERM.
const DENIED: [c_long; 28] = [
    // Memory that is not charged to the process.
    libc::SYS_memfd_create,
    libc::SYS_memfd_secret,
    libc::SYS_shmget,
    libc::SYS_msgget,
    libc::SYS_semget,
    // Sockets and namespaces.
    libc::SYS_socket,
    libc::SYS_socketpair,
    libc::SYS_setns,
    libc::SYS_unshare,
    // Disk usage would miss a file that is unlinked but still open, or inside an unreadable directory. Directories
    // nested thousands deep cannot be deleted.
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
    // These can fill a disk between two usage polls. Some `ioctl` requests do the same as `fallocate`.
    libc::SYS_fallocate,
    libc::SYS_ioctl,
    // Kernel attack surface that transcoding does not need.
    libc::SYS_add_key,
    libc::SYS_bpf,
    libc::SYS_io_uring_setup,
    libc::SYS_keyctl,
    libc::SYS_perf_event_open,
    libc::SYS_ptrace,
    libc::SYS_userfaultfd,
];
/// Legacy equivalents of the denied calls.
#[cfg(target_arch = "x86_64")]
const DENIED_LEGACY: [c_long; 9] = [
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
/// `renameat`, for which `libc` has no constant on aarch64.
#[cfg(not(target_arch = "x86_64"))]
const DENIED_LEGACY: [c_long; 1] = [38];

/// Field offsets in `struct seccomp_data`.
const NR_OFFSET: u32 = 0;
const ARCH_OFFSET: u32 = 4;
const ARGS_OFFSET: u32 = 16;

/// The calls that open files, with the offset of their flags argument. Each argument takes 8 bytes.
#[cfg(target_arch = "x86_64")]
const OPEN_CALLS: [(c_long, u32); 2] = [(libc::SYS_openat, ARGS_OFFSET + 16), (libc::SYS_open, ARGS_OFFSET + 8)];
#[cfg(not(target_arch = "x86_64"))]
const OPEN_CALLS: [(c_long, u32); 1] = [(libc::SYS_openat, ARGS_OFFSET + 16)];
/// The bit that distinguishes `O_TMPFILE`. Disk usage would miss an unnamed file too.
const TMPFILE_BIT: u32 = (O_TMPFILE & !O_DIRECTORY).unsigned_abs();

/// Encodes one BPF instruction. A conditional jump skips `jump_true` or `jump_false` instructions.
fn instruction(code: u32, value: u32, jump_true: u8, jump_false: u8) -> [u8; 8] {
    let ([a, b], [c, d, e, f]) = ((code as u16).to_ne_bytes(), value.to_ne_bytes());
    [a, b, jump_true, jump_false, c, d, e, f]
}

fn load(offset: u32) -> [u8; 8] {
    instruction(BPF_LD | BPF_W | BPF_ABS, offset, 0, 0)
}

fn ret(action: u32) -> [u8; 8] {
    instruction(BPF_RET, action, 0, 0)
}

fn deny(error: i32) -> [u8; 8] {
    ret(SECCOMP_RET_ERRNO | error.unsigned_abs())
}

/// The compiled filter, in the format that `bwrap --seccomp` reads.
pub(super) fn program() -> Vec<u8> {
    let if_syscall = |call: c_long| instruction(BPF_JMP | BPF_JEQ, call as u32, 0, 1);
    let mut instructions = vec![
        load(ARCH_OFFSET),
        instruction(BPF_JMP | BPF_JEQ, AUDIT_ARCH, 1, 0),
        ret(SECCOMP_RET_KILL_PROCESS),
        load(NR_OFFSET),
        instruction(BPF_JMP | BPF_JGE, FIRST_UNKNOWN_SYSCALL, 0, 1),
        deny(ENOSYS),
        // These take their flags in a struct, which BPF cannot read. On ENOSYS, libraries fall back to `clone` and
        // `openat`.
        if_syscall(libc::SYS_clone3),
        deny(ENOSYS),
        if_syscall(libc::SYS_openat2),
        deny(ENOSYS),
    ];
    instructions.extend(
        DENIED
            .iter()
            .chain(&DENIED_LEGACY)
            .flat_map(|call| [if_syscall(*call), deny(EPERM)]),
    );
    for (call, flags_offset) in OPEN_CALLS {
        instructions.extend([
            instruction(BPF_JMP | BPF_JEQ, call as u32, 0, 4),
            load(flags_offset),
            instruction(BPF_JMP | BPF_JSET, TMPFILE_BIT, 0, 1),
            deny(EOPNOTSUPP),
            load(NR_OFFSET),
        ]);
    }
    instructions.extend([
        instruction(BPF_JMP | BPF_JEQ, libc::SYS_clone as u32, 0, 3),
        load(ARGS_OFFSET),
        instruction(BPF_JMP | BPF_JSET, CLONE_THREAD.unsigned_abs(), 1, 0),
        deny(EPERM),
        ret(SECCOMP_RET_ALLOW),
    ]);
    instructions.concat()
}
