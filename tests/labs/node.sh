#!/bin/sh
# node.sh N: is process 1 of a Kubernetes node. Called by kubernetes.sh, in new namespaces.
set -eu
# shellcheck source=tests/labs/lib.sh
. "$LABS/lib.sh"
n=$1 other=$((3 - $1))
hostname "node$n"
ip link set lo up
ip address add "10.50.0.1$n/24" dev eth0
ip link set eth0 up
ip route add "10.244.$other.0/24" via "10.50.0.1$other"
echo 1 >/proc/sys/net/ipv4/ip_forward
# In place of kube-proxy, for the service `kubernetes`.
ip route add 10.96.0.1 via 10.50.0.1
iptables -t nat -A PREROUTING -d 10.96.0.1 -p tcp -j DNAT --to-destination 10.50.0.1:6443
# The control plane has no route to pods, as a laptop has none.
iptables -t nat -A POSTROUTING -s "10.244.$n.0/24" -d 10.50.0.1 -j MASQUERADE

mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs -o mode=1777 tmpfs /dev/shm
mkdir /run/shared /run/cgroup
mount --bind "$LAB/shared" /run/shared
mount --rbind /sys/fs/cgroup /run/cgroup
mount -t sysfs sysfs /sys
mount --move /run/cgroup /sys/fs/cgroup
umount -l /etc
isolate 10.50.0.1
mkdir "$LAB" "$LAB/cni"
cd "$LAB"
cp /run/shared/kubeconfig "$KUBECONFIG"

# The kubelet would write these, which are the machine's. It gets files with its values.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp -p /run)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done

cat >cni/10-lab.conflist <<END
{ "cniVersion": "1.0.0", "name": "lab", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isGateway": true,
  "ipam": { "type": "host-local", "subnet": "10.244.$n.0/24", "routes": [{ "dst": "0.0.0.0/0" }] } }] }
END
cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:example"
restrict_oom_score_adj = true
disable_hugetlb_controller = true
cni = { bin_dir = "$TOOLS/cni/usr/lib/cni", conf_dir = "$LAB/cni" }
END
containerd --config containerd.toml &
within 60 ctr version
for image in /run/shared/*.tar; do ctr -n k8s.io images import "$image"; done

cat >kubelet.yml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: { x509: { clientCAFile: /run/shared/ca.crt } }
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: []
protectKernelDefaults: true
oomScoreAdj: 0
failSwapOn: false
# On a full disk it would evict pods, and remove images that cannot be pulled again.
evictionHard: { memory.available: 1Mi }
imageGCHighThresholdPercent: 100
volumePluginDir: $LAB/volumes
clusterDNS: [10.50.0.1]
clusterDomain: cluster.local
resolvConf: ""
END
# As in its systemd unit: the kubelet ends at errors, and counts on being started again.
while :; do
    kubelet --config=kubelet.yml --kubeconfig="$KUBECONFIG" --node-ip="10.50.0.1$n" ||
        echo "fatal error: the kubelet has ended with exit code $?"
    sleep 1
done &
wait
