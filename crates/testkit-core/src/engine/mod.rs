//! Shared by the tests of the engine. Each test binary uses a part of it.

pub mod asked;
pub mod driver;
pub mod lab;
pub mod naive;
pub mod packet;
pub mod script;
pub mod words;
