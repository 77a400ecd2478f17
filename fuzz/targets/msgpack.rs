//! Fuzzes `raftq_fuzz::msgpack`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::msgpack(data));
