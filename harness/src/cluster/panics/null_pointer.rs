//! Whether a process has ended at a null pointer. Unlike a panic with a message of its author, that
//! is never a program's intended reaction to an error.

use super::{EXITED, NOTE, Rank, of_process, start_note};

/// How runtimes report one: a part of the error's type, and a part of its message.
const ERRORS: [(&str, &str); 6] = [
    ("panic", "runtime error: invalid memory address or nil pointer dereference"),
    ("NullPointerException", ""),
    ("NullReferenceException", ""),
    ("AttributeError", "NoneType"),
    ("TypeError", "NoneType"),
    ("TypeError", " properties of "),
];

/// What the end of a process shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::cluster) enum NullPointer {
    None,
    /// The process has logged one, and a few more lines before its exit.
    Nearby,
    Fatal,
}

impl NullPointer {
    /// Of the last process in this log, which has ended with this status.
    pub(in crate::cluster) fn of(log: &str, status: &str) -> Self {
        let own = log.rsplit(&start_note()).next().unwrap_or_default();
        let output: String = own.split_inclusive('\n').filter(|it| !it.starts_with(NOTE)).collect();
        let with_exit = format!("{output}{NOTE} {EXITED}: {status}\n");
        let found = of_process(&with_exit, true);
        match found.map(|it| (it.rank, is_null_pointer(&it.trace.summary))) {
            _ if status.ends_with("status: 0") => Self::None,
            Some((Rank::Fatal, true)) => Self::Fatal,
            // `abort` may end with that signal.
            Some((Rank::Fatal, false)) => Self::None,
            _ if status.contains("SIGSEGV") => Self::Fatal,
            Some((Rank::BeforeExit, true)) => Self::Nearby,
            _ => Self::None,
        }
    }
}

fn is_null_pointer(error: &str) -> bool {
    let (kind, message) = error.split_once(": ").unwrap_or((error, ""));
    ERRORS.iter().any(|it| kind.contains(it.0) && message.contains(it.1))
}

#[cfg(test)]
mod tests {
    use super::super::traces::TRACEBACK;
    use super::NullPointer::{self, Fatal, Nearby};

    const FAILED: &str = "exit status: 1";
    const NONE: &str = "AttributeError: 'NoneType' object has no attribute 'write'";

    fn python(error: &str) -> String {
        format!("{TRACEBACK}:\n  File \"a.py\", line 1, in save\n    f()\n{error}\n")
    }

    fn go(message: &str) -> String {
        format!("panic: {message}\n\ngoroutine 1 [running]:\nf()\n\t/db.go:8\n")
    }

    fn java(error: &str) -> String {
        format!("Exception in thread \"main\" java.lang.{error}\n\tat Log.save(Log.java:8)\n")
    }

    #[test]
    fn the_type_of_the_error_decides() {
        for (output, is_null_pointer) in [
            (go("runtime error: invalid memory address or nil pointer dereference"), true),
            (go("no space left on device\n\tpanic: runtime error: invalid memory address"), false),
            (java("NullPointerException"), true),
            (java("NullPointerException: Cannot invoke \"File.sync()\""), true),
            (java("IllegalStateException: java.lang.NullPointerException"), false),
            (python(NONE), true),
            (python("TypeError: cannot unpack non-iterable NoneType object"), true),
            (python(&format!("RuntimeError: cannot write the log: {NONE}")), false),
        ] {
            assert_eq!(NullPointer::of(&output, FAILED) == Fatal, is_null_pointer, "{output}");
        }
    }

    #[test]
    fn it_has_to_be_the_end_of_the_last_process() {
        for (later, status, expected) in [
            ("--- raftq: \"full\" ends\n", FAILED, Fatal),
            ("shutting down\n", FAILED, Nearby),
            ("", "exit status: 0", NullPointer::None),
            (&"up\n".repeat(20), FAILED, NullPointer::None),
            ("--- raftq: start 2 of kvd\n", FAILED, NullPointer::None),
            ("--- raftq: start 2 of kvd\n", "signal: 11 (SIGSEGV)", Fatal),
            ("--- raftq: start 2 of kvd\n", "signal: 7 (SIGBUS)", NullPointer::None),
        ] {
            assert_eq!(NullPointer::of(&(python(NONE) + later), status), expected, "{later}");
        }
    }
}
