//! Fuzzes `raftq_fuzz::hashicorp`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::hashicorp(data));
