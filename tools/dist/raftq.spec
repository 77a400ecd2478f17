# Packs the files that dist.sh has prepared.
Name: raftq
Version: %{version_}
Release: 1
Summary: Tests Raft systems under faults
License: MIT OR Apache-2.0
Requires: iptables, iproute
Recommends: e2fsprogs
Suggests: xfsprogs
AutoReqProv: no

%description
raftq controls the network of a real Raft cluster: a rule file says which packets between the nodes
are dropped, delayed, changed or held. It runs whole experiments, and checks whether clients were
answered correctly.

%install
cp -a %{prepared}/. %{buildroot}
mv %{buildroot}/usr/share/zsh/vendor-completions %{buildroot}/usr/share/zsh/site-functions

%post -f %{scripts}/after-install.sh

%preun -f %{scripts}/before-removal.sh

%files
/usr/bin/*
/usr/lib/systemd/system/raftq-agent.service
/usr/lib/systemd/system/raftq-clean.service
/usr/lib/systemd/system/multi-user.target.wants/raftq-clean.service
/usr/share/bash-completion/completions/raftq
/usr/share/fish/vendor_completions.d/raftq.fish
/usr/share/zsh/site-functions/_raftq
/usr/share/man/man1/*
%doc /usr/share/doc/raftq
