openapi: 3.1.0
info:
  title: raftq's control API
  version: "1"
  summary: Adds and switches the rules of a running raftq, and reports what it has seen
  description: |
    Every attached raftq serves this API on its control socket `/run/raftq/ID.sock`, for its user
    and root only. With `--listen` it also serves it on a loopback address, for every user of the
    host. `raftq rules` uses the socket, and `curl --unix-socket` can use it, too.

    A request that changes something returns when the change is in force: it applies to every packet
    from `in_force_ns` on. Times are on the rules' clock, which is also used in `events.jsonl`, the
    trace and the status lines. A request that is not completed within 5 s returns 504; one that
    waits, or adds or removes something, has more time. Each connection takes one request. A body
    needs a `Content-Length` and the content type that is given here.

    `raftq exec` serves `/v1/clusters` at the address in `RAFTQ_URL`. Each cluster has an address of
    its own for the other paths.

    With `--listen-token FILE` every request to the loopback address needs the token in that file,
    including those for `/metrics`. Without `--listen-token`, every user of the host can switch
    rules there. The control socket needs no token.

    On the loopback address, the header `Host` has to be this address or `localhost`, with the port.
    Requests from pages of another origin are refused, so that no web page can switch rules.
  license:
    name: MIT OR Apache-2.0
    identifier: MIT OR Apache-2.0
servers:
  - url: http://127.0.0.1:{port}
    description: the address given by `--listen`; on the control socket any host name works
    variables:
      port:
        default: "7780"
security:
  - {}
  - token: []
paths:
  /v1/clusters:
    post:
      operationId: attachCluster
      summary: Under `raftq exec`, attaches to a cluster
      description: The nodes need not listen yet. The response is sent within 2 minutes.
      parameters:
        - $ref: "#/components/parameters/Until"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Cluster" }
      responses:
        "200":
          description: raftq is attached
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Attached" }
        default: { $ref: "#/components/responses/Error" }
  /v1/clusters/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The name that the cluster got when raftq attached
        schema: { type: string }
    post:
      operationId: recordTest
      summary: Takes the outcome of a test that has used a cluster, before or after detaching
      description: |
        A failed test becomes a violated check `test` in the report; the cluster's verdict stays. An
        undecided cluster does not count for the exit code if all its tests were skipped.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [test, outcome]
              properties:
                test: { type: string, description: Its name }
                outcome: { enum: [passed, failed, skipped] }
                message: { type: string, description: Why it has failed }
      responses:
        "200":
          description: What has happened since the previous test
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [events, report]
                properties:
                  events:
                    type: array
                    description: The latest faults and elections, as lines for people
                    items: { type: string }
                  report: { type: string, description: "The path of report.html, which is written when raftq detaches" }
        default: { $ref: "#/components/responses/Error" }
    delete:
      operationId: detachCluster
      summary: Ends all rules of a cluster, writes its report, and returns its verdict
      description: It can be repeated. The response is sent within 2 minutes.
      responses:
        "200":
          description: The final verdict
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Judged" }
        default: { $ref: "#/components/responses/Error" }
  /v1/rules:
    get:
      operationId: listRules
      summary: All rules in the order of the file, with their states and counts
      responses:
        "200":
          description: The rules
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Rules" }
        default: { $ref: "#/components/responses/Error" }
    post:
      operationId: addRule
      summary: Adds one rule after all others, which stay as they are
      description: |
        The rule is active at once, or with `on` from its event on. For a rule about processes the
        response is sent when the action is done, within 30 s; it is 409 if the action has failed.
        Loading a file removes all added rules.
      parameters:
        - $ref: "#/components/parameters/Until"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              description: |
                A rule as in a rule file. `at`, `in`, `every` and `times` are refused, unless it has
                `on`. `name` defaults to its action and nodes.
      responses:
        "200":
          description: The rule is in force
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Switched" }
        "422":
          description: The rule has errors
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Refused" }
        default: { $ref: "#/components/responses/Error" }
    put:
      operationId: loadRules
      summary: Replaces the rules in force with those of another file
      description: |
        The clock continues, and only the difference to the rules in force is applied, as
        `life-cycle.md` describes. Held packets keep their due times. The cluster has to be the
        same; if raftq was started with `--cluster FILE`, the body needs no `cluster`.
      parameters:
        - name: name
          in: query
          description: The name of the file in error messages
          schema: { type: string }
      requestBody:
        required: true
        content:
          application/yaml:
            schema: { type: string, description: A whole rule file, maxLength: 4194304 }
      responses:
        "200":
          description: The new rules are in force
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Loaded" }
        "422":
          description: The file has errors; the previous rules stay in force
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Refused" }
        default: { $ref: "#/components/responses/Error" }
  /v1/rules/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The rule's name, percent-encoded
        schema: { type: string }
    get:
      operationId: getRule
      summary: One rule, with its state and counts
      responses:
        "200":
          description: The rule
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Rule" }
        default: { $ref: "#/components/responses/Error" }
    post:
      operationId: switchRule
      summary: Switches a rule on or off, or lets it follow its file again
      description: |
        `on`: the rule is active from now on, regardless of its times and events. It ends after the
        `for` of this request, else after the rule's own `for`, else not by itself. `off`: the rule
        is not active, regardless of its times and events; packets that it holds keep their due
        times. `auto`: the rule follows its file again; if it depends on an event, it waits for the
        next one. For a rule about processes, `on` performs its action and `off` undoes it; if a
        packet triggers the action, `on` arms it. The response is sent when the action is done,
        or after 3 s if it takes longer; it is 409 if the action has failed by then.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Switch" }
      responses:
        "200":
          description: The switch is in force
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Switched" }
        default: { $ref: "#/components/responses/Error" }
    delete:
      operationId: removeRule
      summary: Ends a rule, and removes it from the list
      description: |
        A paused process is resumed before the response is sent. The result still has the counts of
        the rule. If a rule was just added and has not acted yet, raftq first waits a few seconds
        for its first packet.
      responses:
        "200":
          description: The rule is no longer in force
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Switched" }
        default: { $ref: "#/components/responses/Error" }
  /v1/leader:
    get:
      operationId: getLeader
      summary: Waits for a leader
      description: Refused if the cluster has neither a protocol nor an adapter that asks the nodes.
      parameters:
        - name: other_than
          in: query
          description: A node that does not count as the leader
          schema: { type: string }
        - $ref: "#/components/parameters/Within"
      responses:
        "200":
          description: The leader, or null if the time is over
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Leader" }
        default: { $ref: "#/components/responses/Error" }
  /v1/events:
    get:
      operationId: getEvents
      summary: Waits for an event
      description: |
        The latest 1,000 events are kept. `election_started`, `leader_elected` and `violation` are
        refused if the cluster has no protocol.
      parameters:
        - name: kind
          in: query
          description: Without it, events of all kinds count
          schema: { $ref: "#/components/schemas/EventKind" }
        - name: after
          in: query
          description: Only events with a greater `n` count; without it, those from now on
          schema: { type: integer, minimum: 0 }
        - $ref: "#/components/parameters/Within"
      responses:
        "200":
          description: The events, or none if the time is over
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Events" }
        default: { $ref: "#/components/responses/Error" }
  /v1/verdict:
    get:
      operationId: getVerdict
      summary: The violations and gaps that are known so far
      description: It is never `holds`, since some gaps are known only when raftq detaches.
      responses:
        "200":
          description: The verdict so far
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Verdict" }
        default: { $ref: "#/components/responses/Error" }
  /v1/status:
    get:
      operationId: getStatus
      summary: The state of the run
      responses:
        "200":
          description: The state of the run
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Status" }
        default: { $ref: "#/components/responses/Error" }
  /v1/watch:
    get:
      operationId: watch
      summary: All data of a live view in one response, as `raftq watch` uses it
      description: |
        Counts are totals; the difference between two responses gives rates. The first request
        starts a thread that reads round-trip times from the kernel about once a second. It ends
        after ten seconds without a request.
      parameters:
        - name: rules_from
          in: query
          description: Index of the first rule to list, counted from 0; at most 256 are listed
          schema: { type: integer, minimum: 0 }
      responses:
        "200":
          description: The current data
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Watch" }
  /metrics:
    get:
      operationId: getMetrics
      summary: Metrics for Prometheus
      description: |
        In the text format, or in OpenMetrics if `Accept` prefers it. Counters are totals since the
        start of the run. Only the first 1,000 rules have series, and in clusters of more than 32
        nodes only the first 1,024 links with traffic; `raftq_rules_left_out` and
        `raftq_links_left_out` count the others.
      responses:
        "200":
          description: Every metric, with its meaning
          content:
            text/plain:
              schema: { type: string }
            application/openmetrics-text:
              schema: { type: string }
        default: { $ref: "#/components/responses/Error" }
  /v1/openapi.yaml:
    get:
      operationId: getDescription
      summary: This description
      responses:
        "200":
          description: This description
          content:
            application/yaml:
              schema: { type: string }
        default: { $ref: "#/components/responses/Error" }
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: The token in the file given by `--listen-token`, if there is one
  parameters:
    Until:
      name: until
      in: query
      description: |
        `close`: what is created ends when the client closes this connection, or dies. The body of a
        successful response is then one line without a `Content-Length`, and raftq keeps the
        connection open. There can be 256 of these.
      schema: { enum: [close] }
    Within:
      name: within
      in: query
      description: How long to wait, such as 10s; at most 10m. Without it the response comes at once
      schema: { type: string }
  responses:
    Error:
      description: |
        The request was refused. 400: it cannot be parsed; 401: the token is missing or wrong; 403:
        this user, host or page is not allowed; 404: there is no such rule, node, cluster or path;
        405: the path does not support this method; 408: the request did not arrive within 5 s; 409:
        it cannot be done now; 411: the body is chunked; 413: the body is too long; 431: the headers
        are too long; 415: the content type is wrong; 503: too many requests, or raftq is detaching;
        504: the change was not in force in time.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Error" }
  schemas:
    Switch:
      type: object
      additionalProperties: false
      required: [switch]
      properties:
        switch: { enum: ["on", "off", "auto"] }
        for:
          type: string
          description: A duration as in rule files, such as 5s; at least 1ms; only with `on`
          pattern: "^([0-9]+(\\.[0-9]+)?(ns|us|µs|ms|s|m|h))+$"
    Switched:
      type: object
      additionalProperties: false
      required: [rule, switched, until_s, in_force_s, in_force_ns, by, event]
      properties:
        rule: { type: string }
        switched: { enum: ["on", "off", "auto"] }
        until_s: { type: [number, "null"], description: "When the switch ends by itself, on the rules' clock" }
        in_force_s: { type: number, description: "Since when it is in force, in seconds on the rules' clock" }
        in_force_ns: { type: integer, description: The same in nanoseconds }
        by: { type: string, description: "The client that asked, as raftq records it" }
        event: { $ref: "#/components/schemas/LatestEvent" }
    Loaded:
      type: object
      additionalProperties: false
      required: [rules, warnings, passed, in_force_s, in_force_ns, by, event]
      properties:
        rules: { type: integer, minimum: 0, description: The number of rules }
        passed:
          type: array
          description: A sentence for each rule whose time had passed
          items: { type: string }
        warnings:
          type: array
          items: { $ref: "#/components/schemas/Diagnostic" }
        in_force_s: { type: number, description: "Since when it is in force, in seconds on the rules' clock" }
        in_force_ns: { type: integer, description: The same in nanoseconds }
        by: { type: string, description: "The client that asked, as raftq records it" }
        event: { $ref: "#/components/schemas/LatestEvent" }
    LatestEvent:
      type: integer
      minimum: 0
      description: The number of the latest event before the change, for `after` of `/v1/events`
    Cluster:
      type: object
      description: Also takes the other keys of a rule file's `cluster`
      required: [nodes]
      properties:
        name: { type: string, description: Becomes part of the name of the cluster's directory }
        nodes: { type: object, description: "The address at which each node listens for its peers, by its name" }
        protocol: { type: [string, object], description: The name or the description of a protocol }
        adapter: { type: string, description: "The name or the path of an adapter, whose protocol is the default" }
        urls: { type: object, description: "The URL at which the adapter asks each node who leads, by its name" }
    Attached:
      type: object
      additionalProperties: false
      required: [name, url]
      properties:
        name: { type: string }
        url: { type: string, description: The address of this cluster's API }
    Judged:
      type: object
      additionalProperties: false
      required: [name, verdict, why, report]
      properties:
        name: { type: string }
        verdict: { enum: [holds, violated, undecided, failed] }
        why:
          type: array
          description: The violations, or why it is undecided, or that no invariant was checked
          items: { type: string }
        report: { type: [string, "null"], description: The path of report.html }
    Leader:
      type: object
      additionalProperties: false
      required: [leader]
      properties:
        leader: { $ref: "#/components/schemas/Status/properties/leader" }
    EventKind:
      enum: [election_started, leader_elected, rule_started, rule_ended, fault_done, violation]
    Events:
      type: object
      additionalProperties: false
      required: [events]
      properties:
        events:
          type: array
          items:
            type: object
            additionalProperties: false
            required: ["n", t_s, kind, rule, what, nodes]
            properties:
              "n": { type: integer, minimum: 1, description: "Its number; `/v1/watch` counts other events" }
              t_s: { type: number, description: "On the rules' clock" }
              kind: { $ref: "#/components/schemas/EventKind" }
              rule: { type: string, description: "`wire` for events that were read from the nodes' messages" }
              what: { type: string }
              nodes:
                type: array
                items: { type: string }
    Verdict:
      type: object
      additionalProperties: false
      required: [verdict, violations, gaps]
      properties:
        verdict: { enum: [no violation, violated, undecided] }
        violations:
          type: array
          maxItems: 20
          items: { type: string }
        gaps:
          type: array
          items: { type: string }
    Rules:
      type: object
      additionalProperties: false
      required: [t_s, rules]
      properties:
        t_s: { type: number, description: "The current time on the rules' clock" }
        rules:
          type: array
          items: { $ref: "#/components/schemas/Rule" }
    Rule:
      oneOf:
        - $ref: "#/components/schemas/PacketRule"
        - $ref: "#/components/schemas/ProcessRule"
    PacketRule:
      type: object
      additionalProperties: false
      required:
        [name, kind, state, switched, until_s, activations, matched, acted, leaked, links, links_more, do]
      properties:
        name: { type: string }
        kind: { const: packets }
        state: { $ref: "#/components/schemas/State" }
        switched: { enum: ["on", "off", "auto"] }
        until_s: { type: [number, "null"], description: When it ends if it is active or was switched on for a limited time }
        activations: { type: integer, minimum: 0 }
        matched: { type: integer, minimum: 0, description: Segments that matched }
        acted: { type: integer, minimum: 0, description: Segments that the rule acted on }
        leaked: { type: integer, minimum: 0, description: Segments of unknown senders that passed }
        links:
          type: array
          maxItems: 64
          description: As "n1 -> n2"; empty if they are determined only when the rule becomes active
          items: { type: string }
        links_more: { type: integer, minimum: 0, description: The number of links that are not listed }
        do:
          type: array
          items: { type: string }
    ProcessRule:
      type: object
      additionalProperties: false
      required: [name, kind, state, switched, until_s, nodes, do]
      properties:
        name: { type: string }
        kind: { const: process }
        state: { $ref: "#/components/schemas/State" }
        switched: { enum: ["on", "off", "auto"] }
        until_s: { type: [number, "null"], description: When the action is undone }
        nodes:
          type: array
          description: Empty if they are determined only when the action begins
          items: { type: string }
        do:
          type: array
          items: { type: string }
    State:
      enum: [active, waiting, ended]
      description: "`waiting`: for its time, its event or a switch; `ended`: only a switch makes it active again"
    Status:
      type: object
      additionalProperties: false
      required:
        [run, version, pid, t_s, ends_in_s, nodes, leader, active, packets, held, unattributed, lost, warnings]
      properties:
        run: { type: string, description: "The ID in the names of the control socket, the record and the firewall chains" }
        version: { type: string }
        pid: { type: integer }
        t_s: { type: number, description: "The current time on the rules' clock" }
        ends_in_s: { type: [number, "null"], description: "Null if only Ctrl-C ends it" }
        nodes:
          type: array
          items: { type: string }
        leader:
          oneOf:
            - type: "null"
            - type: object
              additionalProperties: false
              required: [node, term]
              properties:
                node: { type: string }
                term: { type: [integer, "null"], description: Null if an adapter reported the leader }
        active:
          type: array
          description: Rules and faults that are active now
          items: { type: string }
        packets: { type: integer, minimum: 0 }
        held: { type: integer, minimum: 0 }
        unattributed: { type: integer, minimum: 0 }
        lost: { type: integer, minimum: 0 }
        warnings:
          type: array
          items: { type: string }
    Watch:
      type: object
      additionalProperties: false
      required:
        [run, version, pid, t_s, ends_in_s, protocol, leader, term, nodes, messages, links, no_round_trips, totals, rules, events, warnings, warnings_more]
      properties:
        run: { type: string, description: "The ID in the names of the control socket, the record and the firewall chains" }
        version: { type: string }
        pid: { type: integer }
        t_s: { type: number, description: "The current time on the rules' clock" }
        ends_in_s: { type: [number, "null"], description: "Null if only a signal ends it" }
        protocol: { type: [string, "null"], description: "The Raft protocol of the nodes, if the cluster names it" }
        leader:
          oneOf:
            - type: "null"
            - type: object
              additionalProperties: false
              required: [node, term]
              properties:
                node: { type: string }
                term: { type: [integer, "null"], description: Null if an adapter reported the leader }
        term: { type: [integer, "null"], description: The highest known term }
        nodes:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, role, term, messages, faults]
            properties:
              name: { type: string }
              role: { enum: [leader, candidate, follower, unknown] }
              term: { type: [integer, "null"], description: The term of its last message }
              messages: { type: integer, minimum: 0, description: Messages that it sent }
              is_cut_off:
                type: boolean
                description: Active rules cut all its links to and from the other members; left out if false
              faults:
                type: array
                description: The faults of its process that are active now
                items:
                  type: object
                  additionalProperties: false
                  required: [rule, action]
                  properties:
                    rule: { type: string }
                    action: { type: string }
        messages:
          type: object
          additionalProperties: false
          required: [kinds, missed]
          properties:
            kinds:
              type: array
              items:
                type: object
                additionalProperties: false
                required: [kind, count]
                properties:
                  kind: { type: string }
                  count: { type: integer, minimum: 0 }
            missed: { type: integer, minimum: 0, description: "Messages that are not counted in `kinds` because raftq could not keep up" }
        links:
          type: array
          description: Links with traffic or with a measured round trip
          items:
            type: object
            additionalProperties: false
            required: [from, to, packets, bytes, dropped, trimmed, delayed, round_trip]
            properties:
              from: { type: integer, minimum: 0, description: Index of the sender in `nodes` }
              to: { type: integer, minimum: 0, description: Index of the receiver }
              packets: { type: integer, minimum: 0, description: Segments that arrived }
              bytes: { type: integer, minimum: 0, description: "Their bytes, including IP headers" }
              dropped: { type: integer, minimum: 0 }
              trimmed: { type: integer, minimum: 0, description: Segments that were reduced to their acknowledgement }
              delayed: { type: integer, minimum: 0 }
              round_trip:
                description: Null also while the link is cut
                oneOf:
                  - type: "null"
                  - $ref: "#/components/schemas/RoundTrip"
        no_round_trips: { type: [string, "null"], description: "Why there are no round trips, if there are none" }
        totals:
          type: object
          additionalProperties: false
          required: [packets, held, unattributed, lost, overflow]
          properties:
            packets: { type: integer, minimum: 0 }
            held: { type: integer, minimum: 0, description: Packets that are held now }
            unattributed: { type: integer, minimum: 0 }
            lost: { type: integer, minimum: 0 }
            overflow: { type: integer, minimum: 0, description: Packets dropped because the limit of held packets was reached }
        rules:
          type: object
          additionalProperties: false
          required: [total, active, from, list]
          properties:
            total: { type: integer, minimum: 0 }
            active: { type: integer, minimum: 0 }
            from: { type: integer, minimum: 0, description: The index of the first rule in the list }
            list:
              type: array
              maxItems: 256
              items: { $ref: "#/components/schemas/Rule" }
        events:
          type: array
          maxItems: 64
          description: The latest ones
          items:
            type: object
            additionalProperties: false
            required: ["n", t_s, rule, what, nodes]
            properties:
              "n": { type: integer, minimum: 1, description: The number of the event since the start }
              t_s: { type: number, description: "On the rules' clock" }
              rule: { type: string, description: "`wire` for events that were read from the nodes' messages" }
              what: { type: string }
              is_warning: { type: boolean, description: "Whether it is a warning; left out if not" }
              is_new_leader: { type: boolean, description: "Whether a node was seen to lead; left out if not" }
              nodes:
                type: array
                items: { type: string }
        warnings:
          type: array
          maxItems: 16
          description: The latest ones
          items: { type: string }
        warnings_more: { type: integer, minimum: 0, description: The number of earlier warnings }
    RoundTrip:
      type: object
      description: Measured by the sender's kernel, including raftq's delays
      additionalProperties: false
      required: [rtt_us, varies_us, least_us, connections, resent]
      properties:
        rtt_us: { type: integer, minimum: 0, description: "Smoothed; of the connection that was used last for sending" }
        varies_us: { type: integer, minimum: 0 }
        least_us: { type: [integer, "null"], description: The minimum of all connections }
        connections: { type: integer, minimum: 0 }
        resent: { type: integer, minimum: 0, description: Retransmitted segments of open connections }
    Error:
      type: object
      additionalProperties: false
      required: [error, way_out]
      properties:
        error: { type: string }
        way_out: { type: string }
    Refused:
      type: object
      additionalProperties: false
      required: [error, way_out, diagnostics, text]
      properties:
        error: { type: string }
        way_out: { type: string }
        diagnostics:
          type: array
          items: { $ref: "#/components/schemas/Diagnostic" }
        text: { type: string, description: The diagnostics as readable text }
    Diagnostic:
      type: object
      additionalProperties: false
      required: [severity, message, help, file, line, column, first_line, rule, field]
      properties:
        severity: { enum: [error, warning] }
        message: { type: string }
        help: { type: [string, "null"] }
        file: { type: [string, "null"] }
        line: { type: [integer, "null"] }
        column: { type: [integer, "null"] }
        first_line: { type: [integer, "null"] }
        rule: { type: [string, "null"] }
        field: { type: [string, "null"] }
