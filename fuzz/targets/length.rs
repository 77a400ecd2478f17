//! Fuzzes `raftq_fuzz::length`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::length(data));
