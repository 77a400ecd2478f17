#!/bin/sh
# Starts Kubernetes with two nodes, DNS, and the images of etcd, NATS and raftq. Called by lab.sh.
#
# The control plane is at 10.50.0.1. Node N is at 10.50.0.1N, and has its pods in 10.244.N.0/24.
# There is no kube-proxy, so only headless services work. `$LAB/nodeN COMMAND...` runs it on a node.
set -eu
# shellcheck source=tests/labs/lib.sh
. "$LABS/lib.sh"
at=10.50.0.1

# One authority, and one certificate for all servers and clients.
certificate() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "$@"; }
certificate -subj /CN=lab -keyout ca.key -out ca.crt
certificate -subj /O=system:masters/CN=admin -CA ca.crt -CAkey ca.key -keyout tls.key -out tls.crt \
    -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:127.0.0.1,IP:10.96.0.1,IP:$at"
openssl genrsa -out accounts.key 2048
kubectl config set-cluster lab --server="https://$at:6443" --certificate-authority=ca.crt --embed-certs
kubectl config set-credentials lab --client-certificate=tls.crt --client-key=tls.key --embed-certs
kubectl config set-context lab --cluster=lab --user=lab
kubectl config use-context lab

ip link add nodes type bridge
ip address add $at/24 dev nodes
ip link set nodes up
"$TOOLS/etcd/usr/bin/etcd" --data-dir store --listen-client-urls http://127.0.0.1:3379 \
    --advertise-client-urls http://127.0.0.1:3379 --listen-peer-urls http://127.0.0.1:3380 \
    >store.log 2>&1 &
kube-apiserver --etcd-servers=http://127.0.0.1:3379 --advertise-address=$at --bind-address=$at \
    --cert-dir="$LAB" --tls-cert-file=tls.crt --tls-private-key-file=tls.key --client-ca-file=ca.crt \
    --kubelet-client-certificate=tls.crt --kubelet-client-key=tls.key \
    --kubelet-preferred-address-types=InternalIP --service-account-key-file=accounts.key \
    --service-account-signing-key-file=accounts.key --service-account-issuer=lab \
    --service-cluster-ip-range=10.96.0.0/24 --authorization-mode=RBAC --allow-privileged \
    >apiserver.log 2>&1 &
mkdir shared
for name in pause etcd nats raftq; do "$LABS/image.sh" $name >"shared/$name.tar"; done
cp ca.crt "$KUBECONFIG" shared
within 180 kubectl get --raw /readyz
kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \
    --root-ca-file=ca.crt --service-account-private-key-file=accounts.key \
    --flex-volume-plugin-dir="$LAB/volumes" >controllers.log 2>&1 &
kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 >scheduler.log 2>&1 &
cat >Corefile <<END
cluster.local {
    bind $at
    kubernetes cluster.local {
        kubeconfig $KUBECONFIG lab
        ttl 2
    }
}
END
coredns -conf Corefile >coredns.log 2>&1 &

for n in 1 2; do
    ip netns add node$n
    ip link add node$n type veth peer eth0 netns node$n
    ip link set node$n master nodes up
    groups=$(new_cgroups node$n)
    weigh_cgroups "$groups" k8s.io
    (join_cgroups "$groups" && exec nsenter --net=/run/netns/node$n unshare --cgroup --uts --mount \
        --pid --fork --mount-proc "$LABS/node.sh" $n) >node$n.log 2>&1 &
    within 10 grep . "/proc/$!/task/$!/children"
    cat >node$n <<END
#!/bin/sh
. "$LABS/lib.sh"
join_cgroups "$groups"
exec nsenter --target $(cat "/proc/$!/task/$!/children") --net --mount --pid --cgroup --uts \\
    --wdns="\$PWD" "\$@"
END
    chmod +x node$n
done
within 180 kubectl wait --for=condition=Ready node/node1 node/node2 --timeout=1s
within 60 kubectl get serviceaccount default
