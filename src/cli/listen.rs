//! `--listen` and `--listen-token`: the API at a loopback address.

use raftq_harness::{input, text};
use raftq_kernel::control_socket::listener::{Listen, Token};
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

/// The largest file with a token.
const FILE_MAX: u64 = 64 << 10;

/// The minimum length of a token, so that it cannot be guessed.
const TOKEN_MIN: usize = 16;

/// Where the API is served beside the control socket.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(super) struct ListenArgs {
    /// Also serve the HTTP API (docs/control.md) at this loopback address
    #[arg(long, value_name = "127.0.0.1:PORT")]
    listen: Option<SocketAddr>,
    /// Require the token in this file for requests to --listen: `Authorization: Bearer TOKEN`.
    /// Without it every user of this host can switch rules there
    #[arg(long, value_name = "FILE", requires = "listen", value_parser = token)]
    listen_token: Option<Token>,
}

impl ListenArgs {
    pub(super) fn listen(self) -> Option<Listen> {
        self.listen.map(|at| Listen { at, token: self.listen_token })
    }
}

/// Reads a token from its file.
fn token(path: &str) -> Result<Token, String> {
    let path = Path::new(path);
    let bytes = input::read(path, FILE_MAX).map_err(|e| e.to_string())?;
    let text = text::decode(bytes).map_err(|e| e.to_string())?;
    let token = text.trim();
    if token.len() < TOKEN_MIN || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(format!(
            "a token has at least {TOKEN_MIN} letters, digits or signs, and no spaces; create one \
             with `openssl rand -hex 32`"
        ));
    }
    let mode = fs::metadata(path).map_err(|e| e.to_string())?.permissions().mode();
    if mode & 0o004 != 0 {
        return Err("every user of this host can read it: run `chmod o-r` on the file".into());
    }
    Ok(Token::new(token))
}
