//! Fuzzes `raftq_fuzz::json`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::json(data));
