# Shared by the scripts in this folder: runs commands as root or as the user. Source it; it runs
# nothing.
#
# Changing the host's network needs root. The build must not run as root: root's files in target/
# would get in the way of the owner of the tree. So each command is run by `as_root` or `as_user`.
# Both work as plain root, as a user with sudo, and inside `sudo make`.

# On Debian an ordinary user's PATH does not contain these, and root's under sudo has no cargo.
PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"

# say LINE...
say() { printf '%s\n' "$@" >&2; }

die() {
    say "$@"
    exit 5
}

# as_root COMMAND...: runs it as root, with the environment of the caller.
as_root() {
    if [ "$(id -u)" = 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo -E env "PATH=$PATH" "$@"
    else
        die "needs root for: $*" "Run it as root (there is no sudo here)." \
            'Without root, `cargo run -- demo` runs the demo, and `cargo test` most of the tests.'
    fi
}

# as_user COMMAND...: runs it as the user who called sudo, or as the current user.
as_user() {
    if [ "$(id -u)" = 0 ] && [ "${SUDO_USER:-root}" != root ]; then
        home=$(getent passwd "$SUDO_USER" | cut -d: -f6)
        # sudo gave root its own HOME and PATH; cargo and its cache are in the user's.
        sudo -u "$SUDO_USER" -E env "HOME=$home" "PATH=$home/.cargo/bin:$PATH" "$@"
    else
        PATH="$PATH:${HOME:-/root}/.cargo/bin" "$@"
    fi
}
