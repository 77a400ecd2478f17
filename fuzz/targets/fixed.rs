//! Fuzzes `raftq_fuzz::fixed`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::fixed(data));
