//! Tests of the parts that have no I/O.

mod engine_crowds;
mod engine_divert;
mod engine_golden;
mod engine_twin;
mod equivalents;
mod flows;
mod impairments;
mod lint;
mod observe_simulated;
mod packet_view;
mod rules_by_messages;
mod rules_fuzz;
mod rules_shipped;
mod rules_sources;
mod rules_twins;
mod statistics;
mod window;
mod wire_balance;
mod wire_cuts;
mod wire_described;
mod wire_entries;
mod wire_gaps;
mod wire_golden;
mod wire_kraft;
mod wire_tls;
