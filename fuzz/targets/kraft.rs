//! Fuzzes `raftq_fuzz::kraft`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::kraft(data));
