# shellcheck shell=bash
# The cases of guest.sh. Each is what a user with sudo would type.

# shellcheck disable=SC2034 # guest.sh runs them in this order.
CASES='doctor demo job tmux agent frozen units restarts compose contained profile own_raft test_code'

SLICE=/sys/fs/cgroup/system.slice
ALLOW=--allow-process-faults

# rules CLUSTER RULE...: writes rules.yaml.
rules() { { printf 'cluster: %s\nrules:\n' "$1" && printf '  - %s\n' "${@:2}"; } >rules.yaml; }

# scenario CLUSTER RULE...: the same with a small load.
scenario() {
    rules "$@"
    printf '%s\n' 'load: { workload: register, clients: 2, keys: 2, rate: 4, timeout: 5s }' \
        'settle: 500ms' >>rules.yaml
}

too_little_memory() {
    scenario '{ adapter: embedded, nodes: 2 }' '{ node: n1, do: { memory: 100kB }, at: 1s, for: 2s }'
}

property() { systemctl show --value --property "$2" "$1"; }

# attach RAFTQ_OPTION...: starts raftq with rules.yaml. `detach CODE` ends it as Ctrl-C does.
attach() {
    # shellcheck disable=SC2024 # The log is meant to belong to the user.
    sudo raftq --rules rules.yaml "$@" >log 2>&1 </dev/null &
    attached=$!
    soon grep -q 'attached to' log
}

detach() {
    local code=0
    sudo pkill -INT --parent "$attached"
    wait "$attached" || code=$?
    run 0 cat log
    [ "$code" = "$1" ] || fail "exit code $code instead of $1"
}

# Three copies of Debian's etcd.service, under ufw, and a service that requires the second one.
start_units() {
    trap 'sudo systemctl stop e1 e2 e3; cat log 2>/dev/null' EXIT
    [ -e /etc/systemd/system/e1.service ] || sudo bash -e <<'END'
for i in 1 2 3; do
    at=http://127.0.0.$i
    grep -v ^Alias /usr/lib/systemd/system/etcd.service >/etc/systemd/system/e$i.service
    printf 'ETCD_%s\n' NAME=e$i DATA_DIR=/var/lib/etcd/e$i {LISTEN,INITIAL_ADVERTISE}_PEER_URLS=$at:2380 \
        {LISTEN,ADVERTISE}_CLIENT_URLS=$at:2379 LOG_LEVEL=error HEARTBEAT_INTERVAL=500 ELECTION_TIMEOUT=2500 \
        INITIAL_CLUSTER=e1=http://127.0.0.1:2380,e2=http://127.0.0.2:2380,e3=http://127.0.0.3:2380 >/etc/default/e$i
done
printf '%s\n' '[Unit]' Requires=e2.service '[Service]' 'ExecStart=sleep infinity' >/etc/systemd/system/app.service
systemctl daemon-reload
ufw --force enable
END
    sudo systemctl start e1 e2 e3 app
    UNITS='{ port: 2380, nodes: { e1: { unit: e1 }, e2: { unit: e2.service, at: 2380 },
        e3: { unit: e3, at: "127.0.0.3:2380" } } }'
}

# The packaged agent, with a server. FLEET has the controller's options.
start_agent() {
    raftq fleet keys keys
    sudo install -D -m 600 -t /etc/raftq keys/key keys/controller.pub
    echo URL=nats://127.0.0.1:4747 | sudo tee /etc/default/raftq-agent
    /usr/sbin/nats-server --config keys/nats.conf --addr 127.0.0.1 >server.log 2>&1 &
    server=$!
    trap 'sudo systemctl stop raftq-agent; kill "$server"' EXIT
    sudo systemctl start raftq-agent
    soon sh -c 'sudo journalctl -I -u raftq-agent | grep "serves the fleet"'
    FLEET=(--fleet nats://127.0.0.1:4747 --fleet-nkey keys/key --fleet-signing-key keys/controller.key)
}

# image NAME BINARY: an image that runs a binary of this host, if /usr is mounted.
image() {
    tar -C / -c bin sbin lib lib64 etc/alternatives etc/protocols |
        docker import --change "ENTRYPOINT [\"$2\"]" - "$1"
}

# examples/compose, with this host's etcd.
start_project() {
    sudo systemctl start docker
    image localhost/etcd:example /usr/bin/etcd
    cp -r /share/examples/compose .
    cd compose || exit
    sed -i -e 's|:/data]|:/data, /usr:/usr:ro]|' -e 's|  ETCD_LOGGER: zap|  ETCD_LOG_LEVEL: error\
  ETCD_HEARTBEAT_INTERVAL: 500\
  ETCD_ELECTION_TIMEOUT: 2500|' compose.yml
    trap 'docker compose down --volumes --timeout 0' EXIT
    run 0 docker compose up --detach --pull never --no-build
    for i in 1 2 3; do
        at=$(docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "compose-etcd$i-1")
        soon curl -sf "http://$at:2379/health"
    done
}

case_doctor() {
    run 5 raftq doctor
    has 'need no root here' 'sudo raftq doctor'
    run 0 sudo raftq doctor
}

case_demo() {
    scenario '{ adapter: embedded }' '{ between: [leader, rest], do: drop, for: 2s }'
    run 0 sudo raftq run rules.yaml
    run 0 raftq run rules.yaml
    has 'without root' 'holds +linearizable'
    rm -r runs
}

# As under a CI runner.
case_job() {
    too_little_memory
    run 0 sudo systemd-run --collect --uid tester --same-dir --wait --pipe \
        sh -c 'sudo raftq run rules.yaml && sleep 2 && echo the job continues'
    has 'OOM killer' '^the job continues'
}

case_tmux() {
    too_little_memory
    trap 'tmux kill-server' EXIT
    # tmux moves a pane into its scope after it has started it.
    tmux new -d 'until grep tmux-spawn /proc/self/cgroup >log; do sleep 0.2; done
        sudo raftq run rules.yaml >>log 2>&1; echo "code $?" >>log; bash'
    soon sh -c 'grep ^code log || ! tmux has'
    run 0 cat log
    has 'tmux-spawn.*scope' 'OOM killer' '^code 0'
    tmux has
}

case_agent() {
    start_agent
    too_little_memory
    # One agent has one node, which sends no messages.
    echo 'checks: [linearizable, recovers]' >>rules.yaml
    run 0 raftq run rules.yaml --nodes 1 "${FLEET[@]}"
    has 'OOM killer'
    [ "$(property raftq-agent NRestarts)" = 0 ] || fail "the agent was restarted"
    ! sudo journalctl -u raftq-agent | grep OPTIONS || fail "systemd has warned"
}

group_of() { cut -d: -f3 "/proc/$(cat "$1.pid")/cgroup"; }
is_frozen() { grep 'frozen 1' "/sys/fs/cgroup$(group_of "$1")/cgroup.events"; }
responds() { curl -sf --max-time 5 "127.0.0.1:$1"; }

# Nodes whose parents would notice SIGSTOP: the job of a shell in tmux, the only process of a pane,
# and the job of a script that is a service. They are paused from this host, and through an agent.
case_frozen() {
    start_agent
    trap 'tmux kill-server; sudo systemctl stop raftq-agent nodes; kill "$server"; cat log' EXIT
    # shellcheck disable=SC2016 # The node's shell expands them.
    echo 'echo $$ >$1.pid; exec python3 -m http.server --bind 127.0.0.1 $1' >node
    tmux new -d \; send-keys 'sh node 7001; touch noticed' Enter \; new-window 'exec sh node 7002'
    sudo systemd-run --collect --unit nodes --same-dir bash -c 'set -m; sh node 7003; touch noticed'
    for port in 7001 7002 7003; do
        soon responds $port
        group_of $port >$port.group
    done
    rules '{ nodes: { a: "127.0.0.1:7001", b: "127.0.0.1:7002", c: "127.0.0.1:7003" }, optional: any }' \
        '{ node: [a, b, c], do: pause }'
    for options in '' "${FLEET[*]}"; do
        # shellcheck disable=SC2086 # One option for each word.
        attach $ALLOW $options
        for port in 7001 7002 7003; do soon is_frozen $port; done
        sudo systemctl daemon-reload
        for port in 7001 7002 7003; do is_frozen $port || fail "systemd has thawed $port"; done
        detach 0
        for port in 7001 7002 7003; do
            soon responds $port
            group_of $port | diff $port.group -
        done
        [ ! -e noticed ] || fail "a shell has run its next command"
    done
}

case_units() {
    start_units
    run 0 sudo raftq cut --for 3s
    run 0 sudo raftq new rules found.yaml
    run 0 cat found.yaml
    has 'e1.service' 'e2.service' 'e3.service'

    # Its unit would restart it at once.
    rules "$UNITS" '{ node: e2, do: kill, for: 1h }' '{ node: e3, do: stop, for: 2s }'
    e3=$(property e3 MainPID)
    attach $ALLOW
    soon grep 'e2 kill done' log
    soon grep 'e3 started again' log
    [ "$(property e2 MainPID)" = 0 ] || fail "e2 runs"
    [ "$(property e3 MainPID)" != "$e3" ] || fail "e3 was not stopped"
    detach 0
    soon systemctl is-active e2
    systemctl is-active app || fail "a unit that requires e2 was stopped"

    rules "${UNITS/unit: e3/unit: cron}" '{ node: e3, do: kill, for: 1s }'
    run 5 sudo raftq $ALLOW --rules rules.yaml
    has 'systemd has no unit cron.service'
    rules "${UNITS/unit: e3/unit: app}" '{ node: e3, do: kill, for: 1s }'
    run 5 sudo raftq $ALLOW --rules rules.yaml
    has 'is not in app.service'

    rules "$UNITS" '{ node: e3, do: stop, for: 1s }'
    sudo mkdir -p /run/systemd/system/e3.service.d
    for setting in Unit:RefuseManualStart=yes Unit:OnFailure=app.service 'Service:ExecStop=echo leave'; do
        printf '[%s]\n%s\n' "${setting%%:*}" "${setting#*:}" | sudo tee /run/systemd/system/e3.service.d/own.conf
        sudo systemctl daemon-reload
        run 5 sudo raftq $ALLOW --rules rules.yaml
        key=${setting#*:}
        has "${key%%=*}=" 'disposable'
    done
    sudo rm -r /run/systemd/system/e3.service.d
    sudo systemctl daemon-reload
}

has_faults() {
    local pid
    pid=$(property e2 MainPID)
    [ "$pid" != "$1" ] && grep '^50000' $SLICE/e2.service/cpu.max && grep 'open files *500 ' "/proc/$pid/limits" &&
        curl -si 127.0.0.2:2379/version | grep "^Date: $(date -u -d tomorrow '+%a, %d')"
}

case_restarts() {
    start_units
    rules "$UNITS" '{ node: e2, do: { cpu: 50% } }' '{ node: e2, do: { files: 500 } }' \
        '{ node: e2, do: { clock: { jump: +24h } } }'
    attach $ALLOW
    soon has_faults 0
    first=$(property e2 MainPID)
    sudo kill -KILL "$first"
    soon has_faults "$first"
    detach 0
    ! grep '^50000' $SLICE/e2.service/cpu.max || fail "the limit was left"

    rules "$UNITS" '{ node: e3, do: { memory: 2MB }, for: 8s }'
    run 0 sudo raftq $ALLOW --rules rules.yaml
    has 'killed by the OOM killer; the fault was applied again after'
    soon curl -sf 127.0.0.3:2379/health
}

# The first way in of the README.
case_compose() {
    start_project
    run 0 sudo raftq cut --for 4s
    run 0 sudo raftq new rules my.yaml
    run 0 sudo raftq --rules my.yaml
    sed -i 's/clients: 9/clients: 2/; s/rate: 90/rate: 4/; s/500ms/5s/' scenario.yaml
    run 0 sudo raftq run scenario.yaml --compose . $ALLOW
    rules '{ compose: ., port: 2380 }' '{ node: etcd3, do: { memory: 2MB }, for: 8s }'
    run 0 sudo raftq $ALLOW --rules rules.yaml
    has 'killed by the OOM killer' 'etcd3 runs'
}

# The command of the manual, and the same with Docker's profile.
case_contained() {
    start_project
    command=$(sed -n '/^docker run/,/ doctor$/{s/\\$//; s/ doctor$//; p}' /share/docs/containers.md | xargs)
    image "${command##* }" /usr/bin/raftq
    read -ra open <<<"${command/--rm/--rm -v /usr:/usr:ro}"
    read -ra confined <<<"${open[*]/apparmor=unconfined/apparmor=docker-default}"
    run 0 "${open[@]}" cut --compose compose --for 3s
    run 5 "${confined[@]}" doctor
    has 'MISSING +AppArmor' 'apparmor=unconfined'
    run 5 "${confined[@]}" cut --compose compose
    has 'docker-default hides'
}

# Debian's kernel does not need the profile. This shows that it applies, and does no harm.
case_profile() {
    start_project
    run 0 sudo raftq doctor --allow-user-namespaces
    run 0 raftq exec -- cat /proc/self/attr/apparmor/current
    has '^usr.bin.raftq \(unconfined\)'
    rules '{ compose: ., port: 2380 }' '{ node: etcd1, do: pause, for: 2s }'
    run 0 sudo raftq $ALLOW --rules rules.yaml
    has 'etcd1 pause done'
    run 0 sudo apt-get remove -qq -y raftq
    ! sudo grep raftq /sys/kernel/security/apparmor/profiles || fail "the profile is loaded"
    [ ! -e /etc/apparmor.d/usr.bin.raftq ] || fail "the profile is left"
    run 0 sudo apt-get install -qq -y /share/raftq.deb
}

# The second way in.
case_own_raft() {
    run 0 raftq new adapter
    cp -r /share/examples/own-raft .
    run 0 sudo raftq hunt ./own-raft/adapter.yaml --for 1m
}

# The third way in.
case_test_code() {
    cp -r /share/examples/{pytest,own-raft} /share/clients/python .
    cd pytest || exit
    PYTHONPATH=../python run 0 raftq exec -- pytest -q -p raftq.pytest_plugin -k failover
    has '1 passed' '1 of 1 clusters without a violation'
}
