//! Tests of the parts that have no I/O.

mod engine_crowds;
mod engine_divert;
mod engine_golden;
mod engine_twin;
mod equivalents;
mod flows;
mod impairments;
mod inputs;
mod lint;
mod openapi;
mod outcome;
mod packet_view;
mod rules_by_messages;
mod rules_fuzz;
mod rules_shipped;
mod rules_sources;
mod rules_twins;
mod serve;
mod statistics;
mod wall_clock;
mod watch;
mod window;
mod wire_cuts;
mod wire_gaps;
mod wire_golden;
