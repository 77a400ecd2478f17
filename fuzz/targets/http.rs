//! Fuzzes `raftq_fuzz::http`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::http(data));
