//! `windows`: the hours in which the device works, in local time: `22:00-07:00, sat-sun 00:00-24:00`.

use rc_node_base::calendar::time_of_day::{
    DAY_MINUTES as DAY, DAYS, clock, parse_days, parse_hours, with_plain_dashes,
};
use rc_node_base::clock::LocalTime;
use std::fmt;
use std::str::FromStr;

/// More windows than anyone needs.
const WINDOWS_MAX: usize = 16;

/// Starts at a minute of certain days and ends at another minute, after midnight if that one is not later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TimeWindow {
    /// The first and the last day on which it starts; 0 is Monday.
    days: (u8, u8),
    from: u16,
    to: u16,
}

/// The working hours; at least one window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkingHours(Vec<TimeWindow>);

impl TimeWindow {
    const fn begins_on(&self, weekday: u8) -> bool {
        let (first, last) = self.days;
        if first <= last { first <= weekday && weekday <= last } else { weekday >= first || weekday <= last }
    }

    const fn contains(&self, now: LocalTime) -> bool {
        let yesterday = (now.weekday() + 6) % 7;
        if self.from < self.to {
            self.begins_on(now.weekday()) && self.from <= now.minute && now.minute < self.to
        } else {
            (self.begins_on(now.weekday()) && now.minute >= self.from)
                || (self.begins_on(yesterday) && now.minute < self.to)
        }
    }
}

impl WorkingHours {
    /// Returns why the device may not work, with the minutes until the next window opens, or `None`.
    pub(super) fn judge(&self, now: Option<LocalTime>) -> Option<(String, Option<u16>)> {
        let Some(now) = now else {
            return Some(("its clock is not set, so its working hours are unknown".to_owned(), None));
        };
        if self.0.iter().any(|window| window.contains(now)) {
            return None;
        }

        let opens = |ahead: u16| {
            let weekday = ((u16::from(now.weekday()) + ahead) % 7) as u8;
            let today = self.0.iter().filter(move |window| window.begins_on(weekday));
            today.map(move |window| (ahead * DAY + window.from, weekday, window.from))
        };

        // Windows that open later today or on one of the next seven days.
        let next = (0..=7).flat_map(opens).filter(|(at, ..)| *at > now.minute).min();
        let until = next.map_or_else(String::new, |(at, weekday, from)| {
            let day = if at >= DAY + now.minute { DAYS[usize::from(weekday)] } else { "" };
            format!(", until {}", format!("{day} {}", clock(from)).trim_start())
        });
        Some((format!("outside its working hours ({self}){until}"), next.map(|(at, ..)| at - now.minute)))
    }
}

impl fmt::Display for WorkingHours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, window) in self.0.iter().enumerate() {
            let comma = if place == 0 { "" } else { ", " };
            let day = |day: u8| DAYS[usize::from(day % 7)];
            match window.days {
                (0, 6) => write!(f, "{comma}")?,
                (first, last) if first == last => write!(f, "{comma}{} ", day(first))?,
                (first, last) => write!(f, "{comma}{}-{} ", day(first), day(last))?,
            }
            write!(f, "{}-{}", clock(window.from), clock(window.to))?;
        }
        Ok(())
    }
}

impl FromStr for WorkingHours {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        Self::read(text).map_err(drop)
    }
}

impl WorkingHours {
    /// Parses windows with commas between them. Days without hours share those of the next days, and are whole days at
    /// the end. The error names the cause.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let mut windows = Vec::new();
        let mut days = Vec::<(u8, u8)>::new();
        let text = with_plain_dashes(text).replace(" and ", ",");
        for part in text.split([',', ';']).map(str::trim).filter(|part| !part.is_empty()) {
            let starts = [part.find(|c: char| c.is_ascii_digit()), part.find("noon"), part.find("midnight")];
            let (named, hours) = part.split_at(starts.into_iter().flatten().min().unwrap_or(part.len()));
            if named.is_empty() && !days.is_empty() {
                return Err(format!(
                    "a comma stands between days and {hours}; remove it, or give the days their hours"
                ));
            }

            let (first, last) = if named.is_empty() { (0, 6) } else { parse_days(named.trim_end_matches([' ', ':']))? };
            match days.last_mut() {
                Some((begin, end)) if *begin <= *end && *end + 1 == first && first <= last => *end = last,
                _ => days.push((first, last)),
            }

            if !hours.is_empty() {
                let (from, to) = parse_hours(hours)?;
                // A window without length is a mistake and does not mean a whole day.
                if from == to || from == DAY {
                    return Err(format!("{hours} has no length, or starts at 24:00"));
                }
                windows.extend(days.drain(..).map(|days| TimeWindow { days, from, to }));
            }
        }

        windows.extend(days.into_iter().map(|days| TimeWindow { days, from: 0, to: DAY }));
        match windows.len() {
            0 => Err("it is empty".to_owned()),
            1..=WINDOWS_MAX => Ok(Self(windows)),
            count => Err(format!("these are {count} windows, and the limit is {WINDOWS_MAX}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::WorkingHours;

    #[test]
    fn hours_are_read_as_people_type_them() {
        let nights =
            ["22:00-7:00", "22:00 - 07:00", "10pm-7am", "10 P.M. to 7 A.M.", "22.00–7.00", "22-7", "daily 22-07"];
        let weekends = ["sat,sun", "Saturday, Sunday", "weekends", "SAT - SUN 0:00-24:00", "sat and sun 0-24"];
        let others = [
            ("mon,wed,thu 9am-5:30pm", "mon 09:00-17:30, wed-thu 09:00-17:30"),
            ("22:00-7:00, sat,sun", "22:00-07:00, sat-sun 00:00-24:00"),
            ("fri-mon noon-midnight", "fri-mon 12:00-00:00"),
            ("mon-fri 09:00-12:00, 11:00-10:00", "mon-fri 09:00-12:00, 11:00-10:00"),
        ];
        let nights = nights.map(|typed| (typed, "22:00-07:00"));
        for (typed, stored) in
            nights.into_iter().chain(weekends.map(|typed| (typed, "sat-sun 00:00-24:00"))).chain(others)
        {
            assert_eq!(WorkingHours::read(typed).map(|read| read.to_string()).as_deref(), Ok(stored), "{typed}");
        }
        for (typed, why) in [
            ("9-5", "after noon"),
            ("1:00-5pm", "after noon"),
            ("sat,sun, 22:00-7:00", "a comma"),
            ("satruday 8-18", "did you mean saturday?"),
            ("22:00-25:00", "\"25:00\" is not a time"),
            ("22:00", "a start and an end"),
        ] {
            assert!(WorkingHours::read(typed).is_err_and(|said| said.contains(why)), "{typed}");
        }
    }
}
