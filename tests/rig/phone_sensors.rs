//! The sensor files of a phone, which a test changes while the node reads them.

use std::fs;
use std::path::PathBuf;

/// A directory for `RC_NODE_SENSORS`.
pub struct PhoneSensors(PathBuf);

impl PhoneSensors {
    /// A cool phone on its charger, with 6 of 8 GB free.
    pub fn new(dir: PathBuf) -> Self {
        let sensors = Self(dir);
        for (name, value) in [("BAT0/type", "Battery"), ("BAT0/capacity", "95"), ("AC/type", "Mains")] {
            sensors.write_supply(name, value);
        }
        sensors.set_plugged(true);
        sensors.set_celsius(30);
        sensors.set_free_mb(6_000);
        sensors
    }

    /// The words before a command line that give its node these sensors and the default policy.
    pub fn prefix(&self) -> Vec<String> {
        vec!["env".to_owned(), "-uRC_NODE_POLICY".to_owned(), format!("RC_NODE_SENSORS={}", self.0.display())]
    }

    /// Plugs the charger in, or pulls it.
    pub fn set_plugged(&self, is_plugged: bool) {
        self.write_supply("BAT0/status", if is_plugged { "Charging" } else { "Discharging" });
        self.write_supply("AC/online", if is_plugged { "1" } else { "0" });
    }

    /// Sets the temperature of the battery.
    pub fn set_celsius(&self, celsius: u32) {
        self.write_supply("BAT0/temp", &(celsius * 10).to_string());
    }

    /// Sets the free memory.
    pub fn set_free_mb(&self, mb: u32) {
        self.write("proc/meminfo", &format!("MemTotal: 8000000 kB\nMemAvailable: {mb}000 kB"));
    }

    fn write_supply(&self, name: &str, value: &str) {
        self.write(&format!("sys/class/power_supply/{name}"), value);
    }

    /// Replaces a file at once, so that the node never reads half of it.
    fn write(&self, name: &str, value: &str) {
        let path = self.0.join(name);
        let next = path.with_extension("next");
        fs::create_dir_all(path.parent().expect("it is below the directory")).expect("room");
        fs::write(&next, format!("{value}\n")).expect("room");
        fs::rename(next, path).expect("it is ours");
    }
}
