//! What `/proc` shows of timers and of `io_uring` (`proc_pid_fdinfo(5)`, `proc_pid_timers(5)`).

use super::findings::Finding;
use super::shift::{MONOTONIC, Skews, WALL, clock_of};
use nix::libc;
use std::{fs, io};

/// Flags of `io_uring_enter` (`linux/io_uring.h`).
const ENTER_REGISTERED_RING: u32 = 1 << 4;
const ENTER_ABS_TIMER: u32 = 1 << 5;

/// Flags of a timeout.
const ABS: u64 = 1;
const BOOTTIME: u64 = 1 << 2;
const REALTIME: u64 = 1 << 3;
const ETIME_SUCCESS: u64 = 1 << 5;

const POLLED: &str = "a thread of the kernel takes its requests (SQPOLL)";
const UNWATCHED: &str = "not all system calls of a Go program are watched";
const UNSHOWN: &str = "this kernel does not show its requests";

/// Fails if there is no such file descriptor.
pub(super) fn clock_of_timerfd(thread: u32, fd: i32) -> io::Result<Option<i32>> {
    Ok(field(&info(thread, fd)?, "clockid:").and_then(|id| id.parse().ok()))
}

pub(super) fn clock_of_timer(thread: u32, timer: i32) -> Option<i32> {
    let all = fs::read_to_string(format!("/proc/{thread}/timers")).ok()?;
    field(all.split_once(&format!("ID: {timer}\nsignal:"))?.1, "ClockID:")?.parse().ok()
}

/// The clocks and addresses of the absolute timeouts that `io_uring_enter` submits.
pub(super) fn of_ring(
    thread: u32,
    fd: i32,
    submitted: u32,
    flags: u32,
) -> Result<Vec<(usize, u64)>, &'static str> {
    if flags & ENTER_ABS_TIMER != 0 {
        return Err("it waits until a time of the clock of its ring");
    } else if submitted == 0 {
        return Ok(Vec::new());
    } else if flags & ENTER_REGISTERED_RING != 0 {
        return Err("its ring is registered, so its requests cannot be read");
    }
    info(thread, fd).map_or(Ok(Vec::new()), |text| timeouts(&text))
}

/// The timers of a process that a change of its clocks does not reach.
pub(super) fn out_of_reach(pid: u32, skews: &Skews, is_go: bool) -> Vec<Finding> {
    let check = |entry: fs::DirEntry| {
        let text = || info(pid, entry.file_name().to_str()?.parse().ok()?).ok();
        match fs::read_link(entry.path()).ok()?.to_str()? {
            "anon_inode:[timerfd]" => match armed(&text()?).filter(|it| skews.affects(*it))? {
                WALL => Some(Finding::wall_timer("timerfd_settime")),
                _ => is_go.then(|| Finding::hidden("timerfd_settime", UNWATCHED)),
            },
            "anon_inode:[io_uring]" if is_go => Some(Finding::hidden("io_uring_enter", UNWATCHED)),
            "anon_inode:[io_uring]" => {
                is_polled(&text()?).then(|| Finding::hidden("io_uring_enter", POLLED))
            }
            _ => None,
        }
    };
    let open = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    open.filter_map(check).collect()
}

/// The clock of a timer that is set to a time.
fn armed(timerfd: &str) -> Option<usize> {
    let flags = i32::from_str_radix(field(timerfd, "settime flags:")?, 8).ok()?;
    let is_set = flags & libc::TFD_TIMER_ABSTIME != 0 && field(timerfd, "it_value:")? != "(0, 0)";
    clock_of(field(timerfd, "clockid:")?.parse().ok()?).filter(|_| is_set)
}

fn is_polled(ring: &str) -> bool {
    field(ring, "SqThread:").is_some_and(|thread| thread != "-1")
}

fn timeouts(ring: &str) -> Result<Vec<(usize, u64)>, &'static str> {
    if is_polled(ring) {
        return Err(POLLED);
    }
    let requests: Vec<&str> = ring.lines().filter(|line| line.contains(" opcode:")).collect();
    if field(ring, "SQEs:") != Some(&requests.len().to_string()) {
        return Err(UNSHOWN);
    }
    let mut found = Vec::new();
    for request in requests {
        let part = |key: &str| request.split([' ', ',']).find_map(|it| it.strip_prefix(key));
        let number = |key| part(key).and_then(|it| u64::from_str_radix(it, 16).ok()).ok_or(UNSHOWN);
        let (opcode, flags) = (part("opcode:"), number("rw_flags:0x")?);
        match opcode {
            _ if flags & (ABS | BOOTTIME) != ABS => {}
            Some("TIMEOUT" | "LINK_TIMEOUT") if flags & !(ABS | REALTIME | ETIME_SUCCESS) == 0 => {
                let clock = if flags & REALTIME == 0 { MONOTONIC } else { WALL };
                found.push((clock, number("addr:0x")?));
            }
            Some("TIMEOUT" | "LINK_TIMEOUT") => return Err("its timeout has unknown flags"),
            Some("TIMEOUT_REMOVE") => return Err("it changes a timeout, whose clock is not shown"),
            _ => {}
        }
    }
    Ok(found)
}

fn info(thread: u32, fd: i32) -> io::Result<String> {
    let bytes = fs::read(format!("/proc/{thread}/fdinfo/{fd}"))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn field<'t>(text: &'t str, key: &str) -> Option<&'t str> {
    text.lines().find_map(|line| Some(line.strip_prefix(key)?.trim()))
}
