//! The distribution that this host runs, and the command by which it installs what is missing.

use std::fs;

/// Something that raftq needs and a distribution has as a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Package {
    /// The programs `iptables-restore` and `iptables-save`.
    Iptables,
    /// The same for IPv6, on distributions that have a separate package for it.
    Ip6tables,
    /// The program `ip`.
    Iproute,
    /// Kernel modules that the kernel's package leaves out.
    Modules,
}

/// How packages are named and installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Family {
    Debian,
    Ubuntu,
    Fedora,
    /// Red Hat Enterprise Linux, its rebuilds, and Amazon Linux 2023.
    RedHat,
    /// Amazon Linux 2 and others without `dnf`.
    Yum,
    Suse,
    Arch,
    Alpine,
    Unknown,
}

/// A distribution, and whether it runs under WSL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Distribution {
    family: Family,
    is_wsl: bool,
}

impl Distribution {
    /// The distribution that this process sees; in a container that is the image's.
    #[must_use]
    pub fn of_this_host() -> Self {
        let paths = ["/etc/os-release", "/usr/lib/os-release"];
        let text = paths.iter().find_map(|path| fs::read_to_string(path).ok());
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        Self::known(&text.unwrap_or_default(), &kernel)
    }

    /// Recognizes a distribution by the text of `os-release(5)` and the kernel's release.
    fn known(os_release: &str, kernel: &str) -> Self {
        let field = |name: &str| {
            let mut lines = os_release.lines().filter_map(|line| line.split_once('='));
            let value = lines.find(|(key, _)| *key == name).map_or("", |(_, value)| value);
            value.trim_matches(['"', '\'']).to_owned()
        };
        let (id, like, version) = (field("ID"), field("ID_LIKE"), field("VERSION_ID"));
        let family = match (id.as_str(), version.as_str()) {
            ("amzn", "2") | ("centos" | "rhel", "7") => Family::Yum,
            ("amzn", _) => Family::RedHat,
            _ => {
                let words = [id.as_str()].into_iter().chain(like.split_whitespace());
                words.map(family_of).find(|f| *f != Family::Unknown).unwrap_or(Family::Unknown)
            }
        };
        Self { family, is_wsl: kernel.to_lowercase().contains("microsoft") }
    }

    /// The command that installs a package, or what to do if there is none.
    #[must_use]
    pub fn install(self, package: Package) -> String {
        use Package::{Ip6tables, Iproute, Iptables, Modules};
        if package == Modules && self.is_wsl {
            return "run `wsl --update` in Windows, then `wsl --shutdown`".into();
        }
        let (command, name) = match (self.family, package) {
            (Family::Debian | Family::Ubuntu, Iptables | Ip6tables) => {
                ("apt-get install", "iptables")
            }
            (Family::Debian | Family::Ubuntu, Iproute) => ("apt-get install", "iproute2"),
            // Debian's cloud kernels have no separate package of modules.
            (Family::Debian, Modules) => ("apt-get install", "linux-image-amd64 and reboot"),
            (Family::Ubuntu, Modules) => ("apt-get install", "linux-modules-extra-$(uname -r)"),
            (Family::Fedora | Family::RedHat, Iptables | Ip6tables) => {
                ("dnf install", "iptables-nft")
            }
            (Family::Fedora | Family::RedHat, Iproute) => ("dnf install", "iproute"),
            (Family::Fedora | Family::RedHat, Modules) => {
                ("dnf install", "kernel-modules-extra-$(uname -r)")
            }
            (Family::Yum, Iptables | Ip6tables) => ("yum install", "iptables"),
            (Family::Yum, Iproute) => ("yum install", "iproute"),
            (Family::Yum, Modules) => ("yum install", "kernel and reboot"),
            (Family::Suse, Iptables | Ip6tables) => ("zypper install", "iptables"),
            (Family::Suse, Iproute) => ("zypper install", "iproute2"),
            (Family::Suse, Modules) => ("zypper install", "kernel-default and reboot"),
            (Family::Arch, Iptables | Ip6tables) => ("pacman -S", "iptables"),
            (Family::Arch, Iproute) => ("pacman -S", "iproute2"),
            // After an upgrade the modules of the running kernel are gone until a reboot.
            (Family::Arch, Modules) => return "reboot into the kernel that is installed".into(),
            (Family::Alpine, Iptables) => ("apk add", "iptables"),
            (Family::Alpine, Ip6tables) => ("apk add", "ip6tables"),
            (Family::Alpine, Iproute) => ("apk add", "iproute2"),
            (Family::Alpine, Modules) => ("apk add", "linux-lts and reboot"),
            (Family::Unknown, Iptables | Ip6tables) => return "install iptables".into(),
            (Family::Unknown, Iproute) => return "install iproute2".into(),
            (Family::Unknown, Modules) => {
                return "install a kernel with netfilter's modules".into();
            }
        };
        format!("{command} {name}")
    }
}

fn family_of(id: &str) -> Family {
    match id {
        "ubuntu" => Family::Ubuntu,
        "debian" => Family::Debian,
        "fedora" => Family::Fedora,
        "rhel" | "centos" => Family::RedHat,
        "suse" | "opensuse" | "sles" => Family::Suse,
        "arch" => Family::Arch,
        "alpine" => Family::Alpine,
        _ => Family::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The relevant fields of `/etc/os-release` in released images, and how each installs iptables.
    const RELEASES: [(&str, &str); 14] = [
        ("PRETTY_NAME=\"Debian GNU/Linux 12\"\nID=debian\n", "apt-get install iptables"),
        ("ID=ubuntu\nID_LIKE=debian\nVERSION_ID=\"24.04\"\n", "apt-get install iptables"),
        ("ID=linuxmint\nID_LIKE=\"ubuntu debian\"\n", "apt-get install iptables"),
        ("ID=fedora\nVERSION_ID=42\n", "dnf install iptables-nft"),
        ("ID=\"rhel\"\nID_LIKE=\"fedora\"\nVERSION_ID=\"9.4\"\n", "dnf install iptables-nft"),
        ("ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n", "dnf install iptables-nft"),
        ("ID=\"almalinux\"\nID_LIKE=\"rhel centos fedora\"\n", "dnf install iptables-nft"),
        ("ID=\"centos\"\nID_LIKE=\"rhel fedora\"\nVERSION_ID=\"7\"\n", "yum install iptables"),
        ("ID=\"amzn\"\nID_LIKE=\"fedora\"\nVERSION_ID=\"2023\"\n", "dnf install iptables-nft"),
        ("ID=\"amzn\"\nID_LIKE=\"centos rhel fedora\"\nVERSION_ID=\"2\"\n", "yum install iptables"),
        ("ID=arch\n", "pacman -S iptables"),
        ("ID=alpine\nVERSION_ID=3.20.3\n", "apk add iptables"),
        ("ID=\"opensuse-leap\"\nID_LIKE=\"suse opensuse\"\n", "zypper install iptables"),
        ("", "install iptables"),
    ];

    #[test]
    fn each_distribution_has_its_own_command() {
        for (text, command) in RELEASES {
            let host = Distribution::known(text, "6.1.0-18-amd64\n");
            assert_eq!(host.install(Package::Iptables), command, "{text}");
        }
    }

    #[test]
    fn modules_for_a_kernel_of_windows_come_from_windows() {
        let kernel = "5.15.167.4-microsoft-standard-WSL2\n";
        let host = Distribution::known("ID=ubuntu\nID_LIKE=debian\n", kernel);
        assert!(host.install(Package::Modules).contains("wsl --update"));
        assert_eq!(host.install(Package::Iproute), "apt-get install iproute2");
    }
}
