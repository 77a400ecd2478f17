//! Fuzzes `raftq_fuzz::gob`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::gob(data));
