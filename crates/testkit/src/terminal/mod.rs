//! A terminal without a display: runs a program, and gives access to what is on its screen.
//!
//! ```text
//! lib.rs   the pseudo-terminal, its program, and the screen contents
//! svg.rs   a screen as a picture
//! main.rs  `raftq-picture`: runs a program, presses keys, saves the picture
//! ```

pub mod svg;

use portable_pty::{Child, CommandBuilder, MasterPty, PtySize, native_pty_system};
use raftq_common::clock::wait_for;
use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::num::NonZeroU16;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// How long a program may take to exit after its terminal was closed, and how often that is
/// checked.
const TIMEOUT: Duration = Duration::from_secs(2);
const STEP: Duration = Duration::from_millis(10);

/// Columns and rows.
pub type Size = (u16, u16);

/// A terminal with a program on it. Dropping it ends the program by SIGHUP, as closing a terminal
/// does, and by SIGKILL if it still runs after two seconds.
pub struct Terminal {
    master: Box<dyn MasterPty + Send>,
    keys: Box<dyn Write + Send>,
    /// None after `close` has returned it to the caller.
    child: Option<Box<dyn Child + Send + Sync>>,
    screen: Arc<Mutex<vt100::Parser>>,
    closed: Arc<AtomicBool>,
    reader: Option<JoinHandle<()>>,
    before: String,
}

impl Terminal {
    /// Starts a program on a new terminal. `env` is added to the inherited environment.
    pub fn start(
        program: &OsStr,
        args: &[&OsStr],
        env: &[(&str, &OsStr)],
        size: Size,
    ) -> io::Result<Self> {
        let pair = native_pty_system().openpty(pty_size(size)).map_err(io::Error::other)?;
        let mut command = CommandBuilder::new(program);
        command.args(args);
        // The default would be the user's home.
        command.cwd(std::env::current_dir()?);
        command.env("TERM", "xterm-256color");
        for (name, value) in env {
            command.env(name, value);
        }
        let before = modes(&*pair.master);
        let mut output = pair.master.try_clone_reader().map_err(io::Error::other)?;
        let keys = pair.master.take_writer().map_err(io::Error::other)?;
        let child = pair.slave.spawn_command(command).map_err(io::Error::other)?;
        // Only the program holds the slave side now, so that the reader sees when it is closed.
        drop(pair.slave);
        let screen = Arc::new(Mutex::new(vt100::Parser::new(cells(size.1), cells(size.0), 0)));
        let closed = Arc::new(AtomicBool::new(false));
        let (written, over) = (Arc::clone(&screen), Arc::clone(&closed));
        let reader = std::thread::Builder::new().name("terminal".into()).spawn(move || {
            let mut part = [0; 16 << 10];
            while let Ok(n) = output.read(&mut part)
                && n > 0
                && !over.load(Ordering::Acquire)
            {
                written.lock().unwrap_or_else(PoisonError::into_inner).process(&part[..n]);
            }
        })?;
        let master = pair.master;
        let child = Some(child);
        Ok(Self { master, keys, child, screen, closed, reader: Some(reader), before })
    }

    fn screen(&self) -> MutexGuard<'_, vt100::Parser> {
        self.screen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The text on the screen, one line for each row, without trailing blanks.
    #[must_use]
    pub fn text(&self) -> String {
        self.rows().iter().map(|row| row.trim_end().to_owned() + "\n").collect()
    }

    /// The rows of the screen, with trailing blanks.
    #[must_use]
    pub fn rows(&self) -> Vec<String> {
        let parser = self.screen();
        let columns = parser.screen().size().1.get();
        parser.screen().rows(0, columns).collect()
    }

    /// A picture of the screen as SVG.
    #[must_use]
    pub fn svg(&self, title: &str) -> String {
        svg::picture(self.screen().screen(), title)
    }

    /// Whether the program uses the alternate screen, which keeps the earlier contents.
    #[must_use]
    pub fn is_alternate(&self) -> bool {
        self.screen().screen().alternate_screen()
    }

    /// Whether the cursor is hidden.
    #[must_use]
    pub fn hides_cursor(&self) -> bool {
        self.screen().screen().hide_cursor()
    }

    /// Whether the terminal's modes are the same as before the program started.
    #[must_use]
    pub fn is_as_before(&self) -> bool {
        modes(&*self.master) == self.before
    }

    /// Presses keys.
    pub fn press(&mut self, keys: &str) -> io::Result<()> {
        self.keys.write_all(keys.as_bytes())?;
        self.keys.flush()
    }

    /// Changes the size of the terminal, and informs the program.
    pub fn resize(&mut self, size: Size) -> io::Result<()> {
        self.screen().screen_mut().set_size(cells(size.1), cells(size.0));
        self.master.resize(pty_size(size)).map_err(io::Error::other)
    }

    /// The program's process.
    #[must_use]
    pub fn pid(&self) -> i32 {
        let pid = self.child.as_ref().and_then(|child| child.process_id());
        pid.map_or(0, u32::cast_signed)
    }

    /// None until the program has ended and all its output is on the screen. Then its exit code,
    /// which is none if a signal ended it.
    pub fn ended(&mut self) -> io::Result<Option<Option<u32>>> {
        let Some(child) = &mut self.child else { return Ok(None) };
        let is_read = self.reader.as_ref().is_none_or(JoinHandle::is_finished);
        let status = child.try_wait()?.filter(|_| is_read);
        Ok(status.map(|status| status.signal().is_none().then(|| status.exit_code())))
    }

    /// Closes the terminal as a window is closed: the program's output is no longer read. The
    /// program must still write, or have ended, because the reader stops only after its next read.
    /// Returns the program's process.
    ///
    /// # Panics
    ///
    /// Never: the process is present until `close` takes it.
    #[must_use]
    pub fn close(mut self) -> Box<dyn Child + Send + Sync> {
        self.closed.store(true, Ordering::Release);
        if let Some(reader) = self.reader.take() {
            let _ = reader.join();
        }
        self.child.take().expect("it has its program until it is closed")
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.closed.store(true, Ordering::Release);
        let Some(child) = &mut self.child else { return };
        let pid =
            child.process_id().and_then(|pid| rustix::process::Pid::from_raw(pid.cast_signed()));
        let is_over = |child: &mut Box<dyn Child + Send + Sync>| {
            matches!(child.try_wait(), Ok(Some(_)) | Err(_))
        };
        if let (Some(pid), false) = (pid, is_over(child)) {
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::HUP);
            let ended = || is_over(child).then_some(());
            if wait_for("the program to end", TIMEOUT, STEP, ended).is_err() {
                let _ = child.kill();
                let _ = child.wait();
            }
        }
    }
}

fn cells(count: u16) -> NonZeroU16 {
    NonZeroU16::new(count).unwrap_or(NonZeroU16::MIN)
}

fn pty_size((cols, rows): Size) -> PtySize {
    PtySize { rows, cols, pixel_width: 0, pixel_height: 0 }
}

/// The terminal's settings: echo, line mode and signals.
fn modes(master: &dyn MasterPty) -> String {
    format!("{:?}", master.get_termios())
}
