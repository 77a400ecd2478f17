//! Fuzzes `raftq_fuzz::history`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::history(data));
