//! Promises about members, their roles and their sessions.

pub mod a_revoked_device_stays_out;
pub mod a_short_silence_costs_no_work;
pub mod a_slow_crowd_loses_nobody;
pub mod a_starting_crowd_loses_nobody;
pub mod devices_in_contact_agree_who_belongs;
pub mod roles_bind_whatever_a_device_says;
pub mod the_phrase_has_the_last_word;
pub mod what_a_revoked_device_held_ends_elsewhere;
