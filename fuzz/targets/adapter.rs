//! Fuzzes `raftq_fuzz::adapter`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::adapter(data));
