//! Traces threads of other processes (`ptrace(2)`). One thread has to make all these calls.
//!
//! Signals are numbers here, because the wrappers of `nix` cannot pass real-time signals on.

#![expect(unsafe_code, reason = "ptrace, and waiting for what it reports")]

use nix::errno::Errno;
use std::io;

/// Sets of registers (`linux/elf.h`).
const NT_PRSTATUS: usize = 1;
const NT_ARM_SYSTEM_CALL: usize = 0x404;

/// The words of `struct user_regs_struct` on arm64 and on x86-64, and those that have the number of
/// a system call and its result.
const REGISTERS: usize = if cfg!(target_arch = "aarch64") { 34 } else { 27 };
const NUMBER: usize = if cfg!(target_arch = "aarch64") { 8 } else { 15 };
const RESULT: usize = if cfg!(target_arch = "aarch64") { 0 } else { 10 };

/// Why a traced thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// It has ended.
    Gone,
    /// It has loaded another program, which has not run yet. Before that it had this id.
    Exec(u32),
    /// It has started a thread or a process with this id, which is traced, too.
    Spawned(u32),
    /// It enters or leaves a system call.
    Call,
    /// It is about to get this signal.
    Signal(usize),
    /// Its process is paused by a signal.
    Paused,
    /// It was interrupted, has just begun, or is no longer paused.
    Idle,
}

/// Where a stopped thread is: the beginning of `struct ptrace_syscall_info`.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub struct Position {
    op: u8,
    arch: u32,
    /// The address of its next instruction.
    pub instruction: u64,
    stack: u64,
    /// The number of the system call that it enters, or the result of the one that it leaves.
    pub number: i64,
    /// The arguments of the one that it enters.
    pub args: [u64; 6],
}

impl Position {
    /// Whether it enters a system call.
    #[must_use]
    pub fn is_entry(&self) -> bool {
        self.op == libc::PTRACE_SYSCALL_INFO_ENTRY
    }
}

/// Starts to trace a thread, and all that it starts from now on.
pub fn seize(thread: u32) -> io::Result<()> {
    let spawns = libc::PTRACE_O_TRACECLONE | libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK;
    let options = spawns | libc::PTRACE_O_TRACEEXEC | libc::PTRACE_O_TRACESYSGOOD;
    request(libc::PTRACE_SEIZE, thread, options.cast_unsigned() as usize)
}

/// Makes a thread stop soon.
pub fn interrupt(thread: u32) -> io::Result<()> {
    request(libc::PTRACE_INTERRUPT, thread, 0)
}

/// Lets a thread go on as if it were not traced; with `calls` until its next system call.
pub fn resume(thread: u32, stop: Stop, calls: bool) -> io::Result<()> {
    let how = match stop {
        Stop::Paused => libc::PTRACE_LISTEN,
        _ if calls => libc::PTRACE_SYSCALL,
        _ => libc::PTRACE_CONT,
    };
    request(how, thread, signal(stop))
}

/// Ends the tracing of a stopped thread.
pub fn detach(thread: u32, stop: Stop) -> io::Result<()> {
    request(libc::PTRACE_DETACH, thread, signal(stop))
}

/// Where a stopped thread is. Needs Linux 5.3.
pub fn position(thread: u32) -> io::Result<Position> {
    let mut at = Position::default();
    // SAFETY: the kernel writes at most the given size, and any bytes are valid numbers.
    Errno::result(unsafe {
        libc::ptrace(libc::PTRACE_GET_SYSCALL_INFO, thread, size_of::<Position>(), &raw mut at)
    })?;
    Ok(at)
}

/// Makes a thread that enters a system call enter another one, with the same arguments.
pub fn set_number(thread: u32, number: i64) -> io::Result<()> {
    set_register(thread, NUMBER, number)?;
    if cfg!(target_arch = "aarch64") {
        registers(libc::PTRACE_SETREGSET, thread, NT_ARM_SYSTEM_CALL, &mut [number as i32])?;
    }
    Ok(())
}

/// Changes the result of the system call that a thread leaves.
pub fn set_result(thread: u32, result: i64) -> io::Result<()> {
    set_register(thread, RESULT, result)
}

/// The next thread that has stopped, without waiting. SIGCHLD announces it.
#[must_use]
pub fn next() -> Option<(u32, Stop)> {
    let mut status = 0;
    // SAFETY: the kernel writes one integer.
    let found = unsafe {
        libc::waitpid(-1, &raw mut status, libc::WNOHANG | libc::__WALL | libc::__WNOTHREAD)
    };
    let thread = u32::try_from(found).ok().filter(|thread| *thread > 0)?;
    let other = || {
        let mut id: libc::c_ulong = 0;
        // SAFETY: the kernel writes one `unsigned long`.
        unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, thread, 0_usize, &raw mut id) };
        u32::try_from(id).ok().filter(|id| *id > 0).unwrap_or(thread)
    };
    let stop = match (status >> 16, libc::WSTOPSIG(status)) {
        _ if !libc::WIFSTOPPED(status) => Stop::Gone,
        (0, signal) if signal == libc::SIGTRAP | 0x80 => Stop::Call,
        (0, signal) => Stop::Signal(signal.cast_unsigned() as usize),
        (libc::PTRACE_EVENT_EXEC, _) => Stop::Exec(other()),
        (libc::PTRACE_EVENT_STOP, libc::SIGTRAP) => Stop::Idle,
        (libc::PTRACE_EVENT_STOP, _) => Stop::Paused,
        _ => Stop::Spawned(other()),
    };
    Some((thread, stop))
}

fn set_register(thread: u32, index: usize, value: i64) -> io::Result<()> {
    let mut all = [0_i64; REGISTERS];
    registers(libc::PTRACE_GETREGSET, thread, NT_PRSTATUS, &mut all)?;
    all[index] = value;
    registers(libc::PTRACE_SETREGSET, thread, NT_PRSTATUS, &mut all)
}

/// Reads or writes a set of registers. `T` is an integer.
fn registers<T: Into<i64>>(
    what: libc::c_uint,
    thread: u32,
    set: usize,
    values: &mut [T],
) -> io::Result<()> {
    let mut buffer =
        libc::iovec { iov_base: values.as_mut_ptr().cast(), iov_len: size_of_val(values) };
    // SAFETY: the kernel uses at most the given length, and any bytes are valid integers.
    Errno::result(unsafe { libc::ptrace(what, thread, set, &raw mut buffer) })?;
    Ok(())
}

fn signal(stop: Stop) -> usize {
    if let Stop::Signal(number) = stop { number } else { 0 }
}

fn request(what: libc::c_uint, thread: u32, data: usize) -> io::Result<()> {
    // SAFETY: for the requests of this file's callers, `data` is a number and no address.
    Errno::result(unsafe { libc::ptrace(what, thread, 0_usize, data) })?;
    Ok(())
}
