//! The simulator's tests, in one program: each program of its own would compile the scheduler's generic code and link
//! once more.

mod data;
mod enumerated;
mod failover;
mod flows;
mod lessons;
mod load;
mod mutations;
mod old_image;
mod order;
mod properties;
mod purge;
mod regressions;
mod seeds;
mod speed;
mod stragglers;
mod traces;
mod urgent;
mod versions;
mod week;
