//! One build cache for the tests that compile Go. Its standard library takes a minute of CPU time.

use crate::containers::succeed;
use std::process::Command;

/// Go locks nothing, so tests that start together would each compile the same packages.
const FILL: &str = r#"
    GOCACHE=~root/.cache/go-build
    export GOCACHE
    mkdir -p "$GOCACHE"
    flock "$GOCACHE" go build encoding/json net/rpc os/exec testing/...
    printf %s "$GOCACHE"
"#;

/// The directory of a cache that has what the tests use of the standard library. It is root's
/// usual one, which a setup or lint as root has filled already.
pub fn cache() -> String {
    succeed(Command::new("sh").args(["-ec", FILL]))
}
