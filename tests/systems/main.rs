//! Tests of whole clusters, and tests that need outside servers, containers, ssh or a browser. Each
//! runs as root in its own sandbox.

mod adapters;
mod attach_calm;
mod attach_cut_short;
mod attach_etcd;
mod ci;
mod clean_restored;
mod cluster_actions;
mod cluster_processes;
mod cluster_start;
mod containers;
mod failing_runs;
mod fleet;
mod host_faults;
mod hunt;
mod inputs;
mod loopback;
mod metrics;
mod moving;
mod partition;
mod pcap;
mod prometheus;
mod repeat;
mod report;
mod report_page;
mod run;
mod shutdown;
mod switch_run;
mod tutorial;
mod verdict;
mod view;
mod wire_messages;
mod wire_opaque;
mod wire_roles;
mod wire_run;
mod workloads;
