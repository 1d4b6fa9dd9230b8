//! Tests of the Marathon engine and the driver `marathon`. The contracts run on the mock and on the real
//! programs; `mock` has the faults that only a mock can show.

mod api_contract;
mod engine_contract;
mod mock;
mod server;
