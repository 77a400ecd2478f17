//! Fuzzes `raftq_fuzz::udp`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::udp(data));
