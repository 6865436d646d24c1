//! Dates, times of day and time zones, as people and other programs write them.

pub mod past_time;
pub mod time_of_day;
pub mod time_zone;
pub mod timestamp;
