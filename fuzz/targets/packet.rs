//! Fuzzes `raftq_fuzz::packet`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::packet(data));
