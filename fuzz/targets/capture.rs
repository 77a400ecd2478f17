//! Fuzzes `raftq_fuzz::capture`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::capture(data));
