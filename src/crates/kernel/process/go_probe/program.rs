//! The BPF program of the probe, assembled here so that building raftq needs no second compiler.
//!
//! ```text
//! writeKeyLog(config, label string, clientRandom []byte, secret []byte)
//!
//! slot  = the one whose key is the first 8 bytes of clientRandom, or return
//! place = the secret of slot for this label, by its length and its first letter, or return
//! copy the secret to place, and then its length
//! ```

use super::{SECRET_WORDS, SLOT_WORDS, SLOTS};
use raftq_core::wire::tls::Label;
use std::os::fd::RawFd;

/// Where Go passes the label and its length, the random bytes, and the secret and its length: the
/// offsets of the registers in `struct pt_regs`.
#[cfg(not(target_arch = "aarch64"))]
const ARGUMENTS: [i16; 5] = [40, 88, 112, 64, 56];
#[cfg(target_arch = "aarch64")]
const ARGUMENTS: [i16; 5] = [8, 16, 24, 48, 56];

const MOVE: u8 = 0xbf;
const SET: u8 = 0xb7;
const ADD: u8 = 0x07;
const LOAD: u8 = 0x79;
const LOAD_BYTE: u8 = 0x71;
const STORE: u8 = 0x7b;
const LOAD_WIDE: u8 = 0x18;
const JUMP: u8 = 0x05;
const UNLESS_SAME: u8 = 0x5d;
const UNLESS: u8 = 0x55;
const IF_ABOVE: u8 = 0x25;
const CALL: u8 = 0x85;
const EXIT: u8 = 0x95;

const PROBE_READ_USER: i32 = 112;
/// In a wide load: the address of the value of a map.
const MAP_VALUE: u8 = 2;

/// The registers that calls leave unchanged, and the stack.
const REGISTERS: u8 = 6;
const PLACE: u8 = 7;
const LENGTH: u8 = 8;
const STACK: u8 = 10;

#[derive(Default)]
struct Code {
    instructions: Vec<u64>,
    /// Jumps whose target is not known yet: those to the end, and those to the next step.
    to_end: Vec<usize>,
    to_next: Vec<usize>,
}

impl Code {
    fn push(&mut self, operation: u8, [target, source]: [u8; 2], offset: i16, value: i32) -> usize {
        let fields =
            u64::from(offset.cast_unsigned()) << 16 | u64::from(value.cast_unsigned()) << 32;
        self.instructions
            .push(u64::from(operation) | u64::from(target | source << 4) << 8 | fields);
        self.instructions.len() - 1
    }

    fn end_if(&mut self, operation: u8, register: u8, value: i32) {
        let at = self.push(operation, [register, 0], 0, value);
        self.to_end.push(at);
    }

    /// Adds this many words to `PLACE`, and goes on with the next step.
    fn choose(&mut self, words: usize) {
        self.push(ADD, [PLACE, 0], 0, i32::try_from(words * 8).expect("the map is small"));
        let at = self.push(JUMP, [0, 0], 0, 0);
        self.to_next.push(at);
    }

    /// Ends the program if nothing was chosen. The next step begins after that.
    fn next_step(&mut self) {
        self.end_if(JUMP, 0, 0);
        let jumps = std::mem::take(&mut self.to_next);
        self.arrive(&jumps);
    }

    fn arrive(&mut self, jumps: &[usize]) {
        let here = self.instructions.len();
        for &at in jumps {
            self.instructions[at] |= ((here - at - 1) as u64) << 16;
        }
    }

    /// Copies the bytes that an argument points to, to the address in a register plus an offset.
    /// Their number is in register 2.
    fn read(&mut self, argument: i16, to: u8, offset: i32) {
        self.push(MOVE, [1, to], 0, 0);
        self.push(ADD, [1, 0], 0, offset);
        self.push(LOAD, [3, REGISTERS], argument, 0);
        self.push(CALL, [0, 0], 0, PROBE_READ_USER);
        self.end_if(UNLESS, 0, 0);
    }
}

pub(super) fn assemble(map: RawFd) -> Vec<u64> {
    let [label, label_len, random, secret, secret_len] = ARGUMENTS;
    let mut code = Code::default();
    code.push(MOVE, [REGISTERS, 1], 0, 0);
    for (argument, offset) in [(random, -8), (label, -16)] {
        code.push(SET, [2, 0], 0, 8);
        code.read(argument, STACK, offset);
    }
    code.push(LOAD_WIDE, [PLACE, MAP_VALUE], 0, map);
    code.push(0, [0, 0], 0, 0);
    code.push(LOAD, [1, STACK], -8, 0);
    code.push(MOVE, [3, PLACE], 0, 0);
    for slot in 0..SLOTS {
        code.push(LOAD, [2, 3], 0, 0);
        code.push(ADD, [3, 0], 0, i32::try_from(SLOT_WORDS * 8).expect("a slot is small"));
        code.push(UNLESS_SAME, [1, 2], 2, 0);
        code.choose(slot * SLOT_WORDS);
    }
    code.next_step();
    code.push(LOAD, [1, REGISTERS], label_len, 0);
    code.push(LOAD_BYTE, [2, STACK], -16, 0);
    for (own, name) in Label::ALL {
        code.push(UNLESS, [1, 0], 3, i32::try_from(name.len()).expect("a name is short"));
        code.push(UNLESS, [2, 0], 2, name.as_bytes()[0].into());
        code.choose(1 + own as usize * SECRET_WORDS);
    }
    code.next_step();
    code.push(LOAD, [LENGTH, REGISTERS], secret_len, 0);
    code.end_if(IF_ABOVE, LENGTH, 48);
    code.push(MOVE, [2, LENGTH], 0, 0);
    code.read(secret, PLACE, 8);
    code.push(STORE, [PLACE, LENGTH], 0, 0);
    let jumps = std::mem::take(&mut code.to_end);
    code.arrive(&jumps);
    code.push(SET, [0, 0], 0, 0);
    code.push(EXIT, [0, 0], 0, 0);
    code.instructions
}
