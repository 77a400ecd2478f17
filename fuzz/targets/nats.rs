//! Fuzzes `raftq_fuzz::nats`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::nats(data));
