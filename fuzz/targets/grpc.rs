//! Fuzzes `raftq_fuzz::grpc`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftq_fuzz::grpc(data));
